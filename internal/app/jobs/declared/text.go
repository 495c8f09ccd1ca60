package declared

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

// A text is a parsed declaration. It is immutable.
type text struct {
	header jobapi.Crontab // without its Jobs
	jobs   []*job         // those whose schedule this host can read, sorted by name
}

// A job is shared by all texts that declare it alike, so an edit adds only the jobs that it changes.
type job struct {
	jobapi.DeclaredJob
	schedule   schedule.Schedule
	isReadable bool
}

// job returns the job called name, or nil. t may be nil.
func (t *text) job(name string) *job {
	if t == nil {
		return nil
	}
	i, found := slices.BinarySearchFunc(t.jobs, name, func(j *job, name string) int { return cmp.Compare(j.Name, name) })
	if !found {
		return nil
	}
	return t.jobs[i]
}

// sharesAJobWith reports whether both texts have a job of one name. other may be nil.
func (t *text) sharesAJobWith(other *text) bool {
	if other != nil && len(other.jobs) < len(t.jobs) {
		t, other = other, t
	}
	return slices.ContainsFunc(t.jobs, func(j *job) bool { return other.job(j.Name) != nil })
}

// A parser parses the new texts of one read.
type parser struct {
	jobs  map[jobapi.DeclaredJob]*job
	zones map[string]schedule.Zone // a look-up reads a file
}

func newParser(known map[string]*text) parser {
	p := parser{map[jobapi.DeclaredJob]*job{}, map[string]schedule.Zone{}}
	for _, t := range known {
		if t == nil {
			continue
		}
		for _, j := range t.jobs {
			p.jobs[j.DeclaredJob] = j
		}
	}
	return p
}

// parse returns nil for a text that is missing or damaged.
func (p parser) parse(encoded string) *text {
	t := &text{}
	if json.Unmarshal([]byte(encoded), &t.header) != nil {
		return nil
	}
	for _, declared := range t.header.Jobs {
		if p.jobs[declared] == nil {
			p.jobs[declared] = p.parseJob(declared)
		}
		t.jobs = append(t.jobs, p.jobs[declared])
	}
	t.header.Jobs = nil
	t.jobs = slices.DeleteFunc(t.jobs, func(j *job) bool { return !j.isReadable })
	slices.SortStableFunc(t.jobs, func(a, b *job) int { return cmp.Compare(a.Name, b.Name) })
	t.jobs = slices.CompactFunc(t.jobs, func(a, b *job) bool { return a.Name == b.Name })
	return t
}

func (p parser) parseJob(declared jobapi.DeclaredJob) *job {
	zone, isLoaded := p.zones[declared.TimeZone]
	if !isLoaded {
		var err error
		if zone, err = schedule.ZoneNamed(declared.TimeZone); err != nil {
			return &job{DeclaredJob: declared}
		}
		p.zones[declared.TimeZone] = zone
	}
	s, err := zone.ParseCrontab(strings.Fields(declared.Schedule))
	return &job{declared, s, err == nil}
}
