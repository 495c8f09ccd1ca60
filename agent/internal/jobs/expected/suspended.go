package expected

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// maxOpenSuspension is how long a suspension without an end may last before it counts as forgotten.
	maxOpenSuspension = 24 * time.Hour
	// lastStart is how long after a suspension a run may begin whose grant came before it.
	lastStart = 10 * time.Second
)

// problemOf returns what is wrong with n, unless a suspension or a pause of Redis explains it. A failure stands, because a
// suspension causes none.
func (s Snapshot) problemOf(n Name) (api.RunProblem, string) {
	problem, text := n.judge(s.At)
	var isExcused bool
	switch problem {
	case api.RunOverdue:
		isExcused = s.isOverdueBySuspension(n)
	case api.RunNoCandidates, api.RunFailing:
		isExcused = s.Suspensions.Excuses(n.Name)
	}
	if isExcused || s.pauseExplains(n, problem) {
		return "", ""
	}
	return problem, text
}

// isOverdueBySuspension reports whether the overdue job n has missed no time outside its suspension.
func (s Snapshot) isOverdueBySuspension(n Name) bool {
	if s.Suspensions.Of(n.Name).InForce(s.Suspensions.Now) {
		return true
	}
	window, _ := n.windowAfter(s.afterSuspension(n), s.At)
	return !window.EndsBefore(s.At)
}

// afterSuspension returns the run from which the next time of the job n follows. A start that a suspension has made skip
// counts as a run, because it shows that the scheduler works. So does the end of a suspension in which the job was due.
// Any other suspension changes nothing, or a daily deploy would hide a job that never starts.
func (s Snapshot) afterSuspension(n Name) ledger.Run {
	suspension := s.Suspensions.Of(n.Name)
	last := asIfRunAt(n.newestRun(), suspension.Skipped)
	window, _ := n.windowAfter(last, s.At)
	if !window.Due.After(suspension.Until) && !window.EndsBefore(suspension.Since) {
		return asIfRunAt(last, suspension.Until)
	}
	return last
}

// asIfRunAt returns a run at t that keeps the schedule of last, or last itself if that is newer.
func asIfRunAt(last ledger.Run, t time.Time) ledger.Run {
	if t.After(last.Started) {
		last.Started = t
		last.Expect = 0
	}
	return last
}

// readIgnored sets IgnoredOn. Only the records of jobs that have run in spite of a suspension are read.
func (s *Snapshot) readIgnored(ctx context.Context, c *lockclient.Client) error {
	return inParallel(ctx, s.Names, func(ctx context.Context, n *Name) error {
		suspension := s.Suspensions.Of(n.Name)
		if len(n.Runs) == 0 || !suspension.InForce(s.Suspensions.Now) {
			return nil
		}
		last := n.lastRun()
		switch {
		case last.Started.Sub(suspension.Since) < lastStart:
		case n.Kind == ledger.KindPeriodic:
			state, err := jobs.ReadJob(ctx, c, n.Name)
			if !jobs.IsInRecord(last, state) { // as a run by hand would be
				n.IgnoredOn = last.Node
			}
			return err
		case last.Outcome == ledger.RunRunning:
			n.IgnoredOn = last.Node
		}
		return nil
	})
}

// suspensionProblems returns the suspensions that are ignored, or that seem to be forgotten.
func (s Snapshot) suspensionProblems() (out []api.ExpectedName) {
	now := s.Suspensions.Now
	for _, suspension := range s.Suspensions.InForce() {
		problem := api.ExpectedName{Name: suspension.Name, Problem: api.RunSuspended}
		i := slices.IndexFunc(s.Names, func(n Name) bool { return n.Name == suspension.Name })
		switch age := now.Sub(suspension.Since); {
		case i >= 0 && s.Names[i].IgnoredOn != "":
			problem.Text = fmt.Sprintf("%s has started on %s although it is suspended, as it does under `peer lock` or in a program",
				suspension.Name, s.Names[i].IgnoredOn)
		case suspension.Until == nil && age >= maxOpenSuspension:
			problem.Text = fmt.Sprintf("%s has been suspended for %s: %s", suspension.Name, text.ShortDuration(age), describe.Suspension(suspension, now))
		default:
			continue
		}
		out = append(out, problem)
	}
	return out
}
