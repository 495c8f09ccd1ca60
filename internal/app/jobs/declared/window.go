package declared

import (
	"slices"
	"time"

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
	matters := func(p Period) bool { return p.isInForce() || !p.Until.Before(last.Started) }
	first := slices.IndexFunc(periods, matters)
	if first < 0 || recorded.EndsBefore(periods[first].Since) {
		return recorded
	}
	for _, p := range periods[first:] {
		if next.EndsBefore(p.Since) { // no later period can have an earlier deadline
			break
		}
		if !matters(p) {
			continue
		}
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
	due, deadline := p.schedule.DueAfter(latest(p.Since, last.Started), p.connectWait())
	return Window{due, deadline, p.Schedule}
}
