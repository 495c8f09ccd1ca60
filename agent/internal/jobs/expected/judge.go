// Package expected reports the work that has run before and does not run now. A name that has run
// is expected until somebody forgets it. The history in Redis has a summary of each name, so the
// names are read directly, without a scan. The result serves reports only: it never decides who
// owns a lock, nor whether the status is ok.
package expected

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/app/stall"
	"github.com/peerhq/peer/internal/ledger"
)

// A Name is an election or a periodic job, as Redis shows it.
type Name struct {
	Name string
	Kind ledger.RunKind
	// Runs has the runs of each of its locks that has any, newest first. Maintenance is left out.
	Runs [][]ledger.Run
	// IsRetrying is set if the job's last run has failed, and another attempt is running or about to start.
	IsRetrying bool
	// Attempt and Attempts number the newest run while IsRetrying is set, and after a retry has succeeded.
	Attempt, Attempts int
	// FailedAttempt replaces Attempt if the newest run is an attempt that has failed, and no other has followed in time.
	FailedAttempt int

	hasMaintenance bool
	LastSuccess    time.Time // when its last successful run ended, or zero
	IgnoredOn      string    // the host on which it has started although it is suspended
	// Periods are the schedules that `peer cron` has declared for the job. They are empty unless some file has it now.
	Periods        []declared.Period
	isOnlyDeclared bool // the history has no summary of it, as before its first run
	// Lock is the lock of the leader or of shard 0, and Roster lists the candidates. Both are read
	// for elections only.
	Lock, Roster api.Lock
}

// judge returns what is wrong with n at the time now, or an empty problem.
func (n Name) judge(now time.Time) (api.RunProblem, string) {
	switch {
	case n.Kind == ledger.KindPeriodic:
		problem, text := n.judgeJob(now)
		if problem == api.RunFailed && n.IsRetrying {
			return "", ""
		}
		return problem, text
	case len(n.Runs) == 0:
		return "", ""
	}
	if why := n.withoutCandidates(now); why != "" {
		return api.RunNoCandidates, why
	}
	if why := n.keepsFailing(now); why != "" {
		return api.RunFailing, why
	}
	return "", ""
}

// withoutCandidates describes an election whose last candidate has been gone for longer than a
// restart takes, or returns "".
func (n Name) withoutCandidates(now time.Time) string {
	if len(n.Lock.Holds()) > 0 || len(n.Lock.Waiters) > 0 || len(n.Roster.Holds()) > 0 {
		return ""
	}
	last := n.lastRun()
	// A command that ends because peer was stopped has a reason, and has not finished its work. A
	// leader that has finished, and later cannot be started, records nothing and is missed.
	finished := n.Kind == ledger.KindLeader && succeeded(last) && last.Reason == ""
	if finished || recorder.Interrupted(last) || last.Outcome == ledger.RunRunning || now.Sub(lastSeen(last)) < stall.Threshold {
		return ""
	}
	return fmt.Sprintf("the election %s has no candidate; its last run %s", n.Name, describeEnd(last, now))
}

// lastRun returns the run that was seen last, under any lock of n.
func (n Name) lastRun() ledger.Run {
	last := n.Runs[0][0]
	for _, runs := range n.Runs {
		if lastSeen(runs[0]).After(lastSeen(last)) {
			last = runs[0]
		}
	}
	return last
}

const (
	// maxFailingRun is the longest run that counts towards a streak of failures. Work that fails
	// less often than this is mostly done. It is also the age at which a streak without a further
	// run is over, as for a shard that no longer exists.
	maxFailingRun = 5 * time.Minute
	// longStreak is the number of failures that is reported however little time they took.
	longStreak = 10
)

// A streak is the consecutive failures with which the runs of one lock end.
type streak struct {
	failures []ledger.Run // newest first
	running  *ledger.Run  // the run after them, which has yet to prove itself
}

// streakOf returns the streak of runs, which are sorted newest first. A run ends the streak when it
// has lasted twice as long as the last failure, as it ends the failures of a candidate.
func streakOf(runs []ledger.Run, now time.Time) streak {
	var s streak
	if runs[0].Outcome == ledger.RunRunning {
		s.running = &runs[0]
		runs = runs[1:]
	}
	for _, run := range runs {
		if !crashedOrHung(run) || lasted(run) > maxFailingRun {
			break
		}
		s.failures = append(s.failures, run)
	}
	switch {
	case len(s.failures) == 0:
	case s.running == nil && now.Sub(s.failures[0].Ended) > maxFailingRun:
		return streak{}
	case s.running != nil && now.Sub(s.running.Started) >= max(2*lasted(s.failures[0]), stall.StableAfter):
		return streak{}
	}
	return s
}

func (s streak) hosts() []string {
	var hosts []string
	for _, run := range s.failures {
		hosts = append(hosts, run.Node)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// keepsFailing describes a leader or shard whose runs fail one after the other, or returns "".
func (n Name) keepsFailing(now time.Time) string {
	streaks := n.failingStreaks(now)
	if len(streaks) == 0 {
		return ""
	}
	last := streaks[0].failures[0]
	return fmt.Sprintf("the election %s keeps failing on %s; the last run of %s %s",
		n.Name, describe.ShortList(streaks[0].hosts()), last.Name, describeEnd(last, now))
}

// failingStreaks returns the streaks that are a problem. Work that has failed on a single host and has moved to a
// host without failures is none: that is what an election is for.
func (n Name) failingStreaks(now time.Time) (failing []streak) {
	var streaks []streak
	var badHosts []string
	for _, runs := range n.Runs {
		if s := streakOf(runs, now); len(s.failures) >= 2 {
			streaks = append(streaks, s)
			badHosts = append(badHosts, s.hosts()...)
		}
	}
	for _, s := range streaks {
		first := s.failures[len(s.failures)-1]
		persists := len(s.failures) >= longStreak || now.Sub(first.Ended) >= stall.Threshold
		movedOn := len(s.hosts()) == 1 && s.running != nil && !slices.Contains(badHosts, s.running.Node)
		if persists && !movedOn {
			failing = append(failing, s)
		}
	}
	return failing
}

// judgeJob judges the periodic job n. A failure stands until a run succeeds, or a job that always fails would look
// healthy for as long as each run takes.
func (n Name) judgeJob(now time.Time) (api.RunProblem, string) {
	last := n.newestRun()
	window, basis := n.windowAfter(last, now)
	overdue := window.EndsBefore(now)
	if len(n.Runs) == 0 {
		if overdue { // it may have run before Redis lost its data
			return api.RunOverdue, fmt.Sprintf("the job %s is overdue: no run is on record, and %s", n.Name, basis)
		}
		return "", ""
	}
	runs := n.Runs[0]
	running := last.Outcome == ledger.RunRunning
	age := now.Sub(last.Started)
	lastEnded := lastEndedRun(runs)
	switch {
	case last.KeptExpect == ledger.ExpectNever && len(n.Periods) == 0:
		return "", ""
	case overdue && running:
		return api.RunOverdue, fmt.Sprintf("the job %s is overdue: it has been running on %s for %s, and %s",
			last.Name, last.Node, text.ShortDuration(age), basis)
	case lastEnded >= 0 && !succeeded(runs[lastEnded]):
		failure := describeFailure(runs[lastEnded], running, now)
		if n.FailedAttempt > 0 {
			failure += fmt.Sprintf("; that was attempt %d of %d", n.FailedAttempt, n.Attempts)
		}
		return api.RunFailed, failure
	case overdue:
		return api.RunOverdue, fmt.Sprintf("the job %s is overdue: it last started %s ago, and %s", last.Name, text.ShortDuration(age), basis)
	}
	return "", ""
}

// lastEndedRun returns the index of the newest run that has ended, or -1.
func lastEndedRun(runs []ledger.Run) int {
	return slices.IndexFunc(runs, func(r ledger.Run) bool { return r.Outcome != ledger.RunRunning })
}

func describeFailure(failed ledger.Run, runningAgain bool, now time.Time) string {
	run := "its last run "
	if runningAgain {
		run = "it is running again, but its previous run "
	}
	if failed.Outcome == ledger.RunVanished {
		return fmt.Sprintf("the outcome of the job %s is unknown: %s", failed.Name, run+describeEnd(failed, now))
	}
	return fmt.Sprintf("the job %s has failed: %s", failed.Name, run+describeEnd(failed, now))
}

func succeeded(r ledger.Run) bool {
	return jobs.Succeeded(api.RunOutcome(r.Outcome), r.ExitCode)
}

// crashedOrHung reports whether the work itself has failed, rather than its host or its lock.
func crashedOrHung(r ledger.Run) bool {
	if r.Outcome == ledger.RunYielded {
		return r.StopCause == ledger.StopHung
	}
	return r.Outcome == ledger.RunExited && r.ExitCode != 0 && !wasAskedToStop(r)
}

func wasAskedToStop(r ledger.Run) bool {
	return r.StopCause == ledger.StopSignal || r.StopCause == ledger.StopInterrupt
}

func lasted(r ledger.Run) time.Duration { return r.Ended.Sub(r.Started) }

// lastSeen returns the last time at which r is known to have run.
func lastSeen(r ledger.Run) time.Time {
	if r.Ended.IsZero() {
		return r.Started
	}
	return r.Ended
}

// describeEnd completes the phrase "its last run …".
func describeEnd(r ledger.Run, now time.Time) string {
	ago := text.ShortDuration(now.Sub(lastSeen(r)))
	var how string
	switch r.Outcome {
	case ledger.RunVanished:
		return fmt.Sprintf("began on %s %s ago, and has not reported an end", r.Node, ago)
	case ledger.RunLost:
		how = "lost its lock"
	case ledger.RunYielded:
		how = "was stopped"
	default:
		how = fmt.Sprint("exited with ", r.ExitCode)
		if wasAskedToStop(r) { // a job's status may then stand for the signal, and not be the command's
			how = "was cut off"
		}
	}
	described := fmt.Sprintf("%s on %s %s ago", how, r.Node, ago)
	if r.Reason != "" {
		described += " (" + r.Reason + ")"
	}
	return described
}
