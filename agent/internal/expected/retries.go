package expected

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// retryPatience is how long a failure with attempts left is withheld. A waiting host begins the next one within 25 s.
const retryPatience = time.Minute

// readRetries sets IsRetrying. Only the records of failed jobs are read.
func (s *Snapshot) readRetries(ctx context.Context, c *lockclient.Client) error {
	return inParallel(ctx, s.Names, func(ctx context.Context, n *Name) error {
		if problem, _ := n.judge(s.At); problem != api.RunFailed {
			return nil
		}
		state, err := lockinfo.ReadJob(ctx, c, n.Name)
		n.IsRetrying = isRetrying(state, n.Runs[0])
		return err
	})
}

// isRetrying reports whether all failures with which runs end are attempts of a scheduled time that may yet succeed. So
// a failure of an earlier time stands while the next one is being tried.
func isRetrying(state api.JobState, runs []lockclient.Run) bool {
	if state.Record == nil {
		return false
	}
	last := state.Record.Last
	isRunning := last.Outcome == api.RunRunning && state.Hold != nil && state.Hold.Fence == last.Fence
	awaitsAttempt := last.Attempt < last.Attempts && state.Now.Sub(last.Ended) < retryPatience
	// The history gets the end of a run a moment after the record.
	hasJustSucceeded := lockinfo.Succeeded(last.Outcome, last.ExitCode) && state.Now.Sub(last.Ended) < retryPatience
	if last.Attempts < 2 || !(isRunning || awaitsAttempt || hasJustSucceeded) {
		return false
	}
	attempts := slices.IndexFunc(runs, func(r lockclient.Run) bool { return r.Fence < last.FirstFence })
	return attempts < 0 || succeeded(runs[attempts])
}
