package leases

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// RecordRun writes a run to the history. Unlike RenewLock, it does not recover a lease from before a
// restart of the agent: that would renew a lock that the client may no longer need.
func (t *Table) RecordRun(ctx context.Context, name string, r api.RunReport) error {
	if t == nil {
		return NoRedisProblem()
	}
	if r.Outcome == api.RunLost {
		t.recordLostRun(name, r.Lease)
	}
	// Ignore the request's cancellation: an exiting client may disconnect at once, and its
	// last report should still be written.
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), redisTimeout, errSlowRedis)
	defer cancel()
	defer context.AfterFunc(t.stopped, cancel)()
	fence, err := t.fenceOfRun(ctx, name, r)
	if err != nil {
		return err
	}
	switch err := jobs.Ledger(t.client).RecordRun(ctx, jobs.RunReport(name, fence, r)); {
	case errors.Is(err, ledger.ErrBadReport):
		return api.KindBadRequest.Problem(err.Error(), "see RunReport in /openapi.json")
	case err != nil:
		return redisProblem(err)
	}
	return nil
}

// fenceOfRun returns the fence (fencing token) of the run that r reports. It comes from the lease
// that r names, so that a client can write only its own runs.
//
// There is one exception. If a resumable lease ends while the agent is down, nothing is left to
// verify it against. Its final report may then complete an orphaned run, if exactly one matches.
func (t *Table) fenceOfRun(ctx context.Context, name string, r api.RunReport) (uint64, error) {
	live, ended, leaseErr := t.findLease(name, api.LeaseRequest{Lease: r.Lease})
	switch {
	case live != nil:
		return live.Fence(), nil
	case leaseErr == nil || !isResumable(r.Lease) || r.Outcome == "" || r.Outcome == api.RunRunning:
		return ended.fence, leaseErr
	}
	fences, err := t.orphanedRuns(ctx, name, time.Duration(r.AgeMS)*time.Millisecond)
	if err != nil {
		return 0, lockError(name, err)
	}
	if len(fences) != 1 {
		return 0, leaseErr
	}
	return fences[0], nil
}

// maxRunsPerName is how many runs of one lock the history keeps.
const maxRunsPerName = 100

// orphanedRuns returns the fences of this host's runs of that age that have neither a recorded end nor
// a holder. The age may be off by the time that a report takes to reach Redis.
func (t *Table) orphanedRuns(ctx context.Context, name string, age time.Duration) ([]uint64, error) {
	runs, now, err := jobs.Ledger(t.client).LatestRuns(ctx, []string{name}, maxRunsPerName)
	if err != nil {
		return nil, err
	}
	lock, err := t.client.Inspect(ctx, name)
	if err != nil {
		return nil, err
	}
	var fences []uint64
	for _, run := range runs[name] {
		held := slices.ContainsFunc(lock.Holds, func(h lockclient.Hold) bool { return h.Fence == run.Fence && !h.Released })
		sameStart := (now.Sub(run.Started) - age).Abs() <= redisTimeout
		if run.Node == t.node && run.Ended.IsZero() && !held && sameStart {
			fences = append(fences, run.Fence)
		}
	}
	return fences, nil
}
