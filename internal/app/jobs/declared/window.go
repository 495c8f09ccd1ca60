package declared

import (
	"slices"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
)

// A Window is the time in which a job's next run must start. The zero value expects no run.
type Window struct {
	Due, Deadline time.Time
	Schedule      string // from which it follows, without its zone
}

// EndsBefore reports whether a job that has not started by t is overdue.
func (w Window) EndsBefore(t time.Time) bool { return !w.Deadline.IsZero() && w.Deadline.Before(t) }

// NextWindow returns the window of the run after last, which is zero before the first run. periods are those of the job,
// and recorded is the window by the history alone.
//
// Every schedule in force counts, because each one runs the job. A replaced schedule counts only if the job was already
// overdue by it. So an edit moves a deadline, but clears none that has passed.
func NextWindow(periods []Period, last ledger.Run, recorded Window) (next Window) {
	periods = slices.DeleteFunc(slices.Clone(periods), func(p Period) bool { return !p.isInForce() && p.Until.Before(last.Started) })
	if len(periods) == 0 || recorded.EndsBefore(periods[0].Since) {
		return recorded
	}
	for _, p := range periods {
		w := p.windowAfter(last, recorded)
		counts := w.EndsBefore(p.Until) || p.isInForce()
		isEarlier := next.Deadline.IsZero() || w.EndsBefore(next.Deadline)
		if counts && isEarlier {
			next = w
		}
	}
	return next
}

func (p Period) windowAfter(last ledger.Run, recorded Window) Window {
	// A run has stated its deadline as a duration, which holds even if the clock of Redis is wrong.
	hasStatedIt := p.Since.Before(last.Started) && recorded.Schedule == p.Schedule && recorded.Due.Location().String() == p.TimeZone
	if hasStatedIt {
		return recorded
	}
	due, deadline := p.schedule.DueAfter(latest(p.Since, last.Started), time.Duration(p.ConnectWaitMS)*time.Millisecond)
	return Window{due, deadline, p.Schedule}
}

// A Variant is one of the schedules of a job.
type Variant struct {
	Schedule, TimeZone string
	Nodes              []string // sorted
}

// Variants returns the schedules under which cron has been calling the job name for at least d, if they differ.
// periods are those of the job.
func (s State) Variants(name string, periods []Period, d time.Duration) (variants []Variant) {
	if len(periods) < 2 {
		return nil
	}
	var known []job
	for _, host := range s.index.Hosts {
		t := s.texts[host.Digest]
		if t == nil || !s.isCalled(host) {
			continue
		}
		j := t.jobs[name]
		isLasting := slices.ContainsFunc(periods, func(p Period) bool {
			return p.DeclaredJob == j.DeclaredJob && p.isInForce() && s.index.Now.Sub(p.Since) >= d
		})
		if !isLasting {
			continue
		}
		i := slices.IndexFunc(known, func(other job) bool { return schedule.Agree(j.schedule, other.schedule, s.index.Now) })
		if i < 0 {
			i = len(known)
			known = append(known, j)
			variants = append(variants, Variant{Schedule: j.Schedule, TimeZone: j.TimeZone})
		}
		variants[i].Nodes = append(variants[i].Nodes, host.Node)
	}
	if len(variants) < 2 {
		return nil
	}
	for _, v := range variants {
		slices.Sort(v.Nodes)
	}
	slices.SortFunc(variants, func(a, b Variant) int { return slices.Compare(a.Nodes, b.Nodes) })
	return variants
}
