//go:build unix

package job

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// v0.18.0 records a scheduled time in locks that a minimum hold time keeps in Redis:
//
//	NAME/.run/TIME      taken before COMMAND starts, while NAME is held; its holder's command is "FENCE UID DIGEST"
//	NAME/.run/TIME/ok   taken after COMMAND has succeeded, before NAME is released
//
// This file reads and writes them, so that no job runs twice during an upgrade or after a rollback. Through an agent of
// v0.18.0 they are the only record. Delete the file once that release need not share a cluster.

// maxClockLag is how long an old record outlasts the next scheduled time, for hosts whose clocks are behind.
const maxClockLag = 10 * time.Minute

// An oldRecord is held until its run ends.
type oldRecord struct{ hold locker.Hold }

func (j *job) oldRecordName() string {
	return lockinfo.JobRecord(j.name, j.due.Time.UTC().Format("20060102T1504Z"))
}

// holdOn returns the hold on the lock name, or nil if that is free.
func (j *job) holdOn(ctx context.Context, name string) (*api.LockHold, error) {
	lock, err := call(ctx, j, func(ctx context.Context) (api.Lock, error) { return j.locks.Inspect(ctx, name) })
	if err != nil || len(lock.Holds()) == 0 {
		return nil, err
	}
	return &lock.Holds()[0], nil
}

// readWithoutRecord is ReadJob through an agent of v0.18.0.
func (j *job) readWithoutRecord(ctx context.Context) (state api.JobState, err error) {
	state.Now = time.Now()
	state.Node = j.node
	if state.Node == "" {
		if state.Node, err = call(ctx, j, j.locks.Node); err != nil {
			return state, err
		}
	}
	state.Hold, err = j.holdOn(ctx, j.name)
	return state, err
}

// addOldRecord returns state with the run of the scheduled time that only an old record shows, if there is one.
func (j *job) addOldRecord(ctx context.Context, state api.JobState) (api.JobState, error) {
	hold, err := j.holdOn(ctx, j.oldRecordName())
	if err != nil {
		return state, err
	}
	if hold == nil {
		return j.addExpiredRecord(ctx, state), nil
	}
	state, err = j.readState(ctx) // the run may have begun since
	if err != nil || takenRun(state.Record, j.due.Time) != nil {
		return state, err
	}
	run := api.JobRun{Attempt: 1, Node: hold.Node, Outcome: api.RunRunning}
	_, _ = fmt.Sscan(hold.Command, &run.Fence, &run.Command.UID, &run.Command.Exact) // what is missing counts as unknown
	run.FirstFence = run.Fence
	if !isRunning(view{JobState: state}, run) {
		if run, err = j.withOldOutcome(ctx, run); err != nil {
			return state, err
		}
	}
	return j.withOldRun(state, run), nil
}

// withOldOutcome returns run, which no longer holds the lock, with its outcome.
func (j *job) withOldOutcome(ctx context.Context, run api.JobRun) (api.JobRun, error) {
	success, err := j.holdOn(ctx, j.oldRecordName()+"/ok")
	if success != nil || err != nil {
		run.Outcome = api.RunExited
		return run, err
	}
	if recorded := j.findRun(ctx, func(r api.Run) bool { return r.Fence == run.Fence && r.Ended != nil }); recorded != nil {
		run.Outcome = recorded.Outcome
		run.ExitCode = recorded.ExitCode
		run.Reason = recorded.Reason
	}
	return run, nil
}

// addExpiredRecord looks in the history for a time whose old record may have expired, as that of a monthly job.
func (j *job) addExpiredRecord(ctx context.Context, state api.JobState) api.JobState {
	if time.Since(j.due.Time) <= lockclient.MaxAtLeast || state.Record != nil {
		return state
	}
	run := j.findRun(ctx, func(run api.Run) bool {
		o, _ := j.schedule.OccurrenceAt(run.Started)
		return o.Time.Equal(j.due.Time) && !run.Maintenance
	})
	if run == nil {
		return state
	}
	return j.withOldRun(state, *run)
}

func (j *job) withOldRun(state api.JobState, run api.JobRun) api.JobState {
	run.Due = j.due.Time.UTC()
	run.Next = j.due.Next.UTC()
	state.Record = new(withTaken(recordOf(state), run))
	return state
}

// takeOldRecord takes the old record of the scheduled time, for the run under held. It returns a *lockclient.HeldError
// if another run has it.
func (j *job) takeOldRecord(ctx context.Context, held locker.Hold) (*oldRecord, error) {
	record, err := j.keepOldLock(ctx, j.oldRecordName(), fmt.Sprint(held.Fence(), " ", j.command.UID, " ", j.command.Exact))
	if err == nil {
		return &oldRecord{record}, nil
	}
	if len(j.abandoned) > 0 && j.ownsOldRecord(ctx) { // an outage has prevented its withdrawal
		return nil, nil
	}
	return nil, err
}

func (j *job) ownsOldRecord(ctx context.Context) bool {
	hold, _ := j.holdOn(ctx, j.oldRecordName())
	if hold == nil {
		return false
	}
	var fence uint64
	_, _ = fmt.Sscan(hold.Command, &fence)
	return slices.Contains(j.abandoned, fence)
}

// keepOldLock acquires the lock name without waiting, and has Redis keep it beyond the next scheduled time if it can.
func (j *job) keepOldLock(ctx context.Context, name, text string) (locker.Hold, error) {
	hold, err := j.locks.Acquire(ctx, locker.Request{Name: name, TTL: j.spec.TTL, Command: text, Role: api.RoleRecord}, noObserver{})
	if err != nil {
		return nil, err
	}
	keep := min(max(time.Until(j.due.Next)+maxClockLag, 0), lockclient.MaxAtLeast)
	if err := locker.KeepAtLeast(ctx, hold, keep); err != nil {
		locker.Withdraw(j.locks, hold)
		return nil, j.spec.NotStoredError(err)
	}
	return hold, nil
}

// withdraw gives the scheduled time back. r may be nil.
func (r *oldRecord) withdraw(locks locker.Locker) {
	if r != nil {
		locker.Withdraw(locks, r.hold)
	}
}

// endOldRecord records a success, and lets go of r, which may be nil. If that fails, old hosts rely on the history.
func (j *job) endOldRecord(r *oldRecord, isSuccess bool) {
	retry.WaitAtMost(endTimeout, func() {
		if r != nil {
			defer j.locks.Release(r.hold)
		}
		if !isSuccess || !j.hasDue() || time.Since(j.due.Next) > maxClockLag {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
		defer cancel()
		if success, err := j.keepOldLock(ctx, j.oldRecordName()+"/ok", ""); err == nil {
			_ = j.locks.Release(success)
		}
	})
}

// A noObserver ignores the progress of a request that does not wait.
type noObserver struct{}

func (noObserver) Waiting(int, lockclient.Holder) {}
func (noObserver) NearFront(locker.Tie)           {}
func (noObserver) TieBroken()                     {}
func (noObserver) Retrying(error)                 {}
func (noObserver) AgentEnded(string, error)       {}
