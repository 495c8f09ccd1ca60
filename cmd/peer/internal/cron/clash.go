package cron

import (
	"cmp"
	"slices"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// Two files of one host that share a job's name run only one of those jobs. A file that has been moved or tried under
// another path is no such clash, so the two files must be called side by side in two minutes.

// stillCalled is how long after its last call a file counts. It allows for one call that has failed to declare it.
const stillCalled = 150 * time.Second

// findClash returns a job of the file at path whose name another file of this host has too. It remembers those files for
// the next call.
func findClash(path string, jobs []crontab.Job, host jobapi.Crontabs) (clash crontab.Job, isFound bool) {
	id := fileID(path)
	memory := memoryOf[map[string]time.Time](path, "clashes")
	before := memory.load()
	foundAt := map[string]time.Time{} // the first minute with a call for both files, by the other file's ID
	for _, other := range host.Crontabs {
		isCalled := host.Now.Sub(other.Called) <= stillCalled
		if !isCalled || other.ID == id {
			continue
		}
		i := slices.IndexFunc(jobs, func(job crontab.Job) bool { return declares(other.Crontab, job.Name) })
		if i < 0 {
			continue
		}
		called := other.Called.Truncate(time.Minute)
		firstCommon := host.Now.Truncate(time.Minute)
		if wasCalledIn(host, id, called) {
			firstCommon = called
		}
		foundAt[other.ID] = cmp.Or(before[other.ID], firstCommon)
		if called.After(foundAt[other.ID]) {
			clash = jobs[i]
			isFound = true
		}
	}
	if len(before)+len(foundAt) > 0 {
		memory.store(foundAt)
	}
	return clash, isFound
}

func wasCalledIn(host jobapi.Crontabs, id string, minute time.Time) bool {
	return slices.ContainsFunc(host.Crontabs, func(c jobapi.CalledCrontab) bool { return c.ID == id && c.Called.Truncate(time.Minute).Equal(minute) })
}

func declares(c jobapi.Crontab, name string) bool {
	return slices.ContainsFunc(c.Jobs, func(job jobapi.DeclaredJob) bool { return job.Name == name })
}
