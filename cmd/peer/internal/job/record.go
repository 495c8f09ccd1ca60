package job

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
)

const (
	// maxTaken scheduled times are kept, rather than only the latest, so that a host whose clock is a year ahead
	// does not block the job for a year.
	maxTaken = 16
	// maxFailers keeps the head starts of the failing hosts about a second apart.
	maxFailers = 8
)

// takenRun returns the newest attempt of the scheduled time due, or nil.
func takenRun(record *api.JobRecord, due time.Time) *api.JobRun {
	if record == nil || due.IsZero() {
		return nil
	}
	if i := slices.IndexFunc(record.Taken, func(r api.JobRun) bool { return r.Due.Equal(due) }); i >= 0 {
		return &record.Taken[i]
	}
	return nil
}

// withTaken returns record with run as the newest attempt of its scheduled time.
func withTaken(record api.JobRecord, run api.JobRun) api.JobRecord {
	record.Taken = slices.DeleteFunc(slices.Clone(record.Taken), func(r api.JobRun) bool { return r.Due.Equal(run.Due) })
	record.Taken = newest(append(record.Taken, run), maxTaken)
	return record
}

// withRun returns record with run as its last one. run may have ended. One that has not started, and so is no
// attempt, leaves its scheduled time to the other hosts.
func withRun(record api.JobRecord, run api.JobRun) api.JobRecord {
	record.Last = run
	if !run.Due.IsZero() && run.Attempt > 0 {
		record = withTaken(record, run)
	}
	if run.Outcome == api.RunRunning {
		return record
	}
	record.Failers = slices.DeleteFunc(slices.Clone(record.Failers), func(node string) bool { return node == run.Node })
	if !succeeded(run) {
		record.Failers = newest(append(record.Failers, run.Node), maxFailers)
	}
	return record
}

// endedBy returns run with the outcome in report.
func endedBy(run api.JobRun, report api.RunReport, at time.Time) api.JobRun {
	run.Outcome = report.Outcome
	run.ExitCode = report.ExitCode
	run.Reason = clip(report.Reason)
	run.Ended = at
	return run
}

// clip keeps a reason as short as the history does.
func clip(reason string) string { return string([]rune(reason)[:min(len([]rune(reason)), 200)]) }

func succeeded(run api.JobRun) bool { return jobs.Succeeded(run.Outcome, run.ExitCode) }

func newest[T any](list []T, limit int) []T { return list[max(len(list)-limit, 0):] }

// fromHistory returns what the history's run tells of a run that is missing from the record.
func fromHistory(run api.Run) api.JobRun {
	out := api.JobRun{Attempt: 1, Node: run.Node, Fence: run.Fence, FirstFence: run.Fence, Outcome: run.Outcome, Reason: run.Reason}
	if run.ExitCode != nil {
		out.ExitCode = *run.ExitCode
	}
	return out
}
