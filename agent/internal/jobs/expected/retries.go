package expected

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

const (
	// retryDelay is the time within which a waiting host begins the next attempt: 25 s, and a margin for its start.
	retryDelay = 30 * time.Second
	// retryPatience is how long a failure with attempts left is withheld. It allows for a busy host.
	retryPatience = 2 * retryDelay
)

// readRetries sets what a Name says about attempts. It reads only the records of jobs that have failed or just recovered.
func (s *Snapshot) readRetries(ctx context.Context, c *lockclient.Client) error {
	return inParallel(ctx, s.Names, func(ctx context.Context, n *Name) error {
		if n.Kind != ledger.KindPeriodic || len(n.Runs) == 0 {
			return nil
		}
		runs := n.Runs[0]
		problem, _ := n.judgeJob(s.At)
		hasRecovered := succeeded(runs[0]) && len(runs) > 1 && !succeeded(runs[1])
		if problem != api.RunFailed && !hasRecovered {
			return nil
		}
		state, err := jobs.ReadJob(ctx, c, n.Name)
		isRecent := runs[0].Ended.IsZero() || s.At.Sub(runs[0].Ended) < retryPatience
		n.IsRetrying = problem == api.RunFailed && isRecent && isRetrying(state, runs)
		n.numberAttempt(state)
		return err
	})
}

// numberAttempt numbers the newest run of n, if the job has several attempts.
func (n *Name) numberAttempt(state api.JobState) {
	newest := n.newestRun()
	if state.Record == nil || state.Record.Last.Fence != newest.Fence || state.Record.Last.Attempts < 2 {
		return
	}
	last := state.Record.Last
	isRunning := newest.Outcome == ledger.RunRunning
	isRetryDue := n.IsRetrying && (isRunning || state.Now.Sub(last.Ended) < retryDelay)
	switch {
	case isRetryDue, succeeded(newest) && last.Attempt > 1:
		n.Attempt = last.Attempt
	case !isRunning && !succeeded(newest):
		n.FailedAttempt = last.Attempt
	default:
		return
	}
	n.Attempts = last.Attempts
}

// isRetrying reports whether all failures with which runs end are attempts of a scheduled time that may yet succeed. So
// a failure of an earlier time stands while the next one is being tried.
func isRetrying(state api.JobState, runs []ledger.Run) bool {
	if state.Record == nil {
		return false
	}
	last := state.Record.Last
	isRunning := last.Outcome == api.RunRunning && state.Hold != nil && state.Hold.Fence == last.Fence
	hostsStopWaiting := state.IsSuspended || !last.Next.IsZero() && !state.Now.Before(last.Next)
	awaitsAttempt := last.Attempt < last.Attempts && !hostsStopWaiting && state.Now.Sub(last.Ended) < retryPatience
	// The history gets the end of a run a moment after the record.
	hasJustSucceeded := jobs.Succeeded(last.Outcome, last.ExitCode) && state.Now.Sub(last.Ended) < retryPatience
	if last.Attempts < 2 || !(isRunning || awaitsAttempt || hasJustSucceeded) {
		return false
	}
	attempts := slices.IndexFunc(runs, func(r ledger.Run) bool { return r.Fence < last.FirstFence })
	return attempts < 0 || succeeded(runs[attempts])
}
