package expected

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/ledger"
)

func TestFailureIsWithheldOnlyWhileAnotherAttemptMaySucceed(t *testing.T) {
	now := time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)
	exited := func(fence uint64, code int) ledger.Run {
		return ledger.Run{Fence: fence, Outcome: ledger.RunExited, ExitCode: code}
	}
	ended := func(attempt, attempts, code int, ago time.Duration) api.JobRun {
		return api.JobRun{Attempt: attempt, Attempts: attempts, Fence: 20, FirstFence: 10, Outcome: api.RunExited, ExitCode: code, Ended: now.Add(-ago)}
	}
	running := api.JobRun{Attempt: 2, Attempts: 2, Fence: 20, FirstFence: 10, Outcome: api.RunRunning}
	afterSuccess := []ledger.Run{exited(10, 1), exited(5, 0)}
	for name, tt := range map[string]struct {
		last api.JobRun
		hold *api.LockHold
		runs []ledger.Run
		want bool
	}{
		"an attempt is left":            {ended(1, 2, 1, time.Second), nil, afterSuccess, true},
		"it is the job's first run":     {ended(1, 2, 1, time.Second), nil, afterSuccess[:1], true},
		"no host has made that attempt": {ended(1, 2, 1, retryPatience), nil, afterSuccess, false},
		"the last attempt has failed":   {ended(2, 2, 1, time.Second), nil, afterSuccess, false},
		"the job has no --attempts":     {ended(1, 1, 1, time.Second), nil, afterSuccess, false},
		"the last attempt is running":   {running, &api.LockHold{Fence: 20}, afterSuccess, true},
		"it has vanished":               {running, nil, afterSuccess, false},
		"another holder has the lock":   {running, &api.LockHold{Fence: 21}, afterSuccess, false},
		"the history lacks its success": {ended(2, 2, 0, time.Second), nil, afterSuccess, true},
		"an earlier time has failed":    {running, &api.LockHold{Fence: 20}, []ledger.Run{exited(10, 1), exited(5, 1)}, false},
	} {
		state := api.JobState{Record: &api.JobRecord{Last: tt.last}, Hold: tt.hold, Now: now}
		if got := isRetrying(state, tt.runs); got != tt.want {
			t.Errorf("%s: isRetrying = %v, want %v", name, got, tt.want)
		}
	}
	if isRetrying(api.JobState{Now: now}, afterSuccess) {
		t.Error("isRetrying = true for a job without a record, want false")
	}
}
