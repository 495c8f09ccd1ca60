package expected

import (
	"time"

	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
)

// newestRun returns the newest run of the job n, which is zero before the first.
func (n Name) newestRun() ledger.Run {
	if len(n.Runs) == 0 {
		return ledger.Run{}
	}
	return n.Runs[0][0]
}

// statedWindow returns when the run of the job n after last must start, according to its runs and its declarations.
func (n Name) statedWindow(last ledger.Run) declared.Window {
	recorded := declared.Window{Schedule: schedule.Stated(last)}
	recorded.Due, recorded.Deadline = schedule.Due(last)
	return declared.NextWindow(n.Periods, last, recorded)
}

// windowAfter is statedWindow, or else a guess from the earlier runs. Its times are zero if neither is known. basis tells
// the user where the deadline comes from.
func (n Name) windowAfter(last ledger.Run, now time.Time) (w declared.Window, basis string) {
	if w = n.statedWindow(last); !w.Due.IsZero() {
		return w, "its " + describe.Due(w.Due, w.Due.Location().String(), now)
	}
	if len(n.Runs) == 0 || len(n.Periods) > 0 {
		return w, ""
	}
	limit, basis := guessLimit(n.Runs[0])
	if limit > 0 {
		w.Due = last.Started.Add(limit)
		w.Deadline = w.Due
	}
	return w, basis
}

// guessLimit returns how long after its last start a job without a usable schedule is overdue, or 0 if that is not known.
func guessLimit(runs []ledger.Run) (limit time.Duration, basis string) {
	pause := longestPause(runs)
	if pause > 0 {
		limit = pause + max(pause/8, minLateness)
	}
	// A deadline that was kept without its schedule may be the shortest gap of a cron expression, so
	// it counts only if the job has made no longer pauses.
	if kept := runs[0].KeptExpect; kept > limit {
		return kept, "an earlier run expected the next one within " + text.ShortDuration(kept)
	}
	return limit, "used to start at least every " + text.ShortDuration(pause) + " (a guess from earlier runs; set its schedule with --expect)"
}

// minLateness is how late any job may be. It covers the --connect-wait of the manual's cron line. A
// job may also be late by an eighth of its period, which covers a change of summer time for a daily
// job, and the lengths of months.
const minLateness = 5 * time.Minute

// longestPause returns the longest time between the starts of two runs, or 0 if the period is not
// known yet. It is the longest and not the usual one, so that a job may rest at weekends. Two runs
// on one day may be the trials of a new job, and tell nothing.
func longestPause(runs []ledger.Run) time.Duration {
	var longest time.Duration
	for i := 1; i < len(runs); i++ {
		longest = max(longest, runs[i-1].Started.Sub(runs[i].Started))
	}
	if len(runs) < 3 && longest < 23*time.Hour {
		return 0
	}
	return longest
}
