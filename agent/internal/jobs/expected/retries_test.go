package expected

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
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

func TestNoAttemptIsPromisedOnceNoneCanFollow(t *testing.T) {
	for name, tt := range map[string]struct {
		attempt     int
		ago, toNext time.Duration
		isSuspended bool
		want        string
	}{
		"an attempt is left":     {1, second, hour, false, "retrying: attempt 1 of 3 has failed, and another follows"},
		"no host has begun it":   {1, retryDelay, hour, false, "retrying: attempt 1 of 3 has failed, and no other has begun"},
		"the job is suspended":   {1, second, hour, true, "failed: attempt 1 of 3 has failed, and no other has begun"},
		"its next time has come": {2, second, 0, false, "failed: attempt 2 of 3 has failed, and no other has begun"},
		"it was the last":        {3, day, hour, false, "failed: all 3 attempts have failed"},
	} {
		run := exited("a", tt.ago+second, tt.ago, 1)
		last := api.JobRun{Attempt: tt.attempt, Attempts: 3, Outcome: api.RunExited, ExitCode: 1, Ended: run.Ended, Next: now.Add(tt.toNext)}
		state := api.JobState{Record: &api.JobRecord{Last: last}, Now: now, IsSuspended: tt.isSuspended}
		n := Name{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{run}}, IsRetrying: isRetrying(state, runs{run})}
		n.numberAttempt(state)
		job := Snapshot{At: now, Names: []Name{n}}.Jobs().Jobs[0]
		if got := string(job.State) + ": " + describe.Attempt(job); got != tt.want {
			t.Errorf("%s: the job is %q, want %q", name, got, tt.want)
		}
	}
}
