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

// retryPatience is how long a failure with attempts left is withheld. A waiting host begins the next one within 25 s.
const retryPatience = time.Minute

// readRetries sets IsRetrying, Attempt and Attempts. It reads only the records of jobs whose runs look like attempts.
func (s *Snapshot) readRetries(ctx context.Context, c *lockclient.Client) error {
	return inParallel(ctx, s.Names, func(ctx context.Context, n *Name) error {
		if n.Kind != ledger.KindPeriodic || len(n.Runs) == 0 {
			return nil
		}
		runs := n.Runs[0]
		problem, _ := n.judgeJob(s.At)
		mayBeRetrying := problem == api.RunFailed && (runs[0].Ended.IsZero() || s.At.Sub(runs[0].Ended) < retryPatience)
		hasRecovered := succeeded(runs[0]) && len(runs) > 1 && !succeeded(runs[1])
		if !mayBeRetrying && !hasRecovered {
			return nil
		}
		state, err := jobs.ReadJob(ctx, c, n.Name)
		n.IsRetrying = mayBeRetrying && isRetrying(state, runs)
		if record := state.Record; record != nil && record.Last.Fence == runs[0].Fence {
			if n.IsRetrying || hasRecovered && record.Last.Attempt > 1 {
				n.Attempt = record.Last.Attempt
				n.Attempts = record.Last.Attempts
			}
		}
		return err
	})
}

// isRetrying reports whether all failures with which runs end are attempts of a scheduled time that may yet succeed. So
// a failure of an earlier time stands while the next one is being tried.
func isRetrying(state api.JobState, runs []ledger.Run) bool {
	if state.Record == nil {
		return false
	}
	last := state.Record.Last
	isRunning := last.Outcome == api.RunRunning && state.Hold != nil && state.Hold.Fence == last.Fence
	awaitsAttempt := last.Attempt < last.Attempts && state.Now.Sub(last.Ended) < retryPatience
	// The history gets the end of a run a moment after the record.
	hasJustSucceeded := jobs.Succeeded(last.Outcome, last.ExitCode) && state.Now.Sub(last.Ended) < retryPatience
	if last.Attempts < 2 || !(isRunning || awaitsAttempt || hasJustSucceeded) {
		return false
	}
	attempts := slices.IndexFunc(runs, func(r ledger.Run) bool { return r.Fence < last.FirstFence })
	return attempts < 0 || succeeded(runs[attempts])
}
