package declared

import (
	"slices"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

// maxPause is the longest break after which a difference between two schedules is still the same one. Without a limit, a
// difference that was fixed months ago would count against the next deploy of the old schedule.
const maxPause = 24 * time.Hour

// A Variant is one of the schedules of a job.
type Variant struct {
	Schedule, TimeZone string
	Nodes              []string // sorted
}

// Variants returns the schedules under which cron is calling the job name, if they have differed for at least d.
func (s State) Variants(name string, d time.Duration) (variants []Variant) {
	periods := s.past.periods[name]
	first := slices.IndexFunc(periods, Period.isInForce)
	if !slices.ContainsFunc(periods[first+1:], Period.isInForce) {
		return nil
	}
	var called []*job
	nodesOf := map[*job][]string{}
	for _, host := range s.index.Hosts {
		j := s.texts[host.Digest].job(name)
		if j == nil || !s.isCalled(host) {
			continue
		}
		if nodesOf[j] == nil {
			called = append(called, j)
		}
		nodesOf[j] = append(nodesOf[j], host.Node)
	}
	now := s.index.Now
	var known []*job
	for _, j := range called {
		agrees := func(other *job) bool { return schedule.Agree(j.schedule, other.schedule, now) }
		hasLongDiffered := func(other *job) bool { return !agrees(other) && timeTogether(periods, j, other, now) >= d }
		if !slices.ContainsFunc(called, hasLongDiffered) {
			continue
		}
		i := slices.IndexFunc(known, agrees)
		if i < 0 {
			i = len(known)
			known = append(known, j)
			variants = append(variants, Variant{Schedule: j.Schedule, TimeZone: j.TimeZone})
		}
		variants[i].Nodes = append(variants[i].Nodes, nodesOf[j]...)
	}
	for _, v := range variants {
		slices.Sort(v.Nodes)
	}
	slices.SortFunc(variants, func(a, b Variant) int { return slices.Compare(a.Nodes, b.Nodes) })
	return variants
}

// timeTogether returns for how long both a and b have been in force, since their last break of more than maxPause.
func timeTogether(periods []Period, a, b *job, now time.Time) (total time.Duration) {
	of := func(j *job) []Period {
		return slices.DeleteFunc(slices.Clone(periods), func(p Period) bool { return p.DeclaredJob != j.DeclaredJob })
	}
	ofA, ofB := of(a), of(b)
	since := now // the start of the overlaps that are in total
	for len(ofA) > 0 && len(ofB) > 0 {
		lastA, lastB := ofA[len(ofA)-1], ofB[len(ofB)-1]
		from := latest(lastA.Since, lastB.Since)
		until := slices.MinFunc([]time.Time{lastA.endBy(now), lastB.endBy(now)}, time.Time.Compare)
		if since.Sub(until) > maxPause {
			break
		}
		if until.After(from) {
			total += until.Sub(from)
			since = from
		}
		if lastA.Since.After(lastB.Since) {
			ofA = ofA[:len(ofA)-1]
		} else {
			ofB = ofB[:len(ofB)-1]
		}
	}
	return total
}

func (p Period) endBy(now time.Time) time.Time {
	if p.isInForce() {
		return now
	}
	return p.Until
}
