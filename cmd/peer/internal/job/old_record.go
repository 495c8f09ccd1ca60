//go:build unix

package job

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// The oldest format of a job's record consists of locks that a minimum hold time keeps in Redis:
//
//	NAME/.run/TIME      the scheduled time was taken; the holder's command is "FENCE UID DIGEST"
//	NAME/.run/TIME/ok   its run has succeeded
//
// Nothing writes them. A job without a record reads them, so that it does not repeat the time of an upgrade.

// findOldRun returns the run of the scheduled time in those locks, or nil.
func (j *job) findOldRun(ctx context.Context) (*api.JobRun, error) {
	name := j.name + "/.run/" + j.due.Time.UTC().Format("20060102T1504Z")
	taken, err := j.holdOn(ctx, name)
	if err != nil {
		return nil, err
	}
	if taken == nil {
		return j.findExpiredRun(ctx), nil
	}
	run := api.JobRun{Attempt: 1, Node: taken.Node, Outcome: api.RunRunning}
	_, _ = fmt.Sscan(taken.Command, &run.Fence, &run.Command.UID, &run.Command.Exact) // what is missing counts as unknown
	run.FirstFence = run.Fence
	success, err := j.holdOn(ctx, name+"/ok")
	if success != nil || err != nil {
		run.Outcome = api.RunExited
		return &run, err
	}
	if ended := j.findRun(ctx, func(r api.Run) bool { return r.Fence == run.Fence && r.Ended != nil }); ended != nil {
		run.Outcome = ended.Outcome
		run.ExitCode = ended.ExitCode
		run.Reason = ended.Reason
	}
	return &run, nil
}

// findExpiredRun looks in the history for a time whose lock may have expired, such as that of a monthly job.
func (j *job) findExpiredRun(ctx context.Context) *api.JobRun {
	if time.Since(j.due.Time) <= lockclient.MaxAtLeast {
		return nil
	}
	return j.findRun(ctx, func(run api.Run) bool {
		o, _ := j.schedule.OccurrenceAt(run.Started)
		return o.Time.Equal(j.due.Time) && !run.Maintenance
	})
}

// holdOn returns the hold on the lock name, or nil if that is free.
func (j *job) holdOn(ctx context.Context, name string) (*api.LockHold, error) {
	if len(name) > lockclient.MaxName {
		return nil, nil
	}
	lock, err := call(ctx, j, func(ctx context.Context) (api.Lock, error) { return j.locks.Inspect(ctx, name) })
	if err != nil || len(lock.Holds()) == 0 {
		return nil, err
	}
	return &lock.Holds()[0], nil
}
