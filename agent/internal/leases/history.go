package leases

import (
	"context"
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// History returns the recorded runs that q selects.
func (t *Table) History(ctx context.Context, q api.HistoryQuery) (api.History, error) {
	if t == nil {
		return api.History{}, noRedisProblem()
	}
	history, err := lockinfo.History(ctx, t.locks, q)
	if err != nil {
		return history, lockError(q.Name, err)
	}
	return history, nil
}

// RecordRun writes a run to the history. It takes the fence from the lease, so a client
// can write only its own runs. It does not resume a lease, because that would renew a
// lock that may be unused.
func (t *Table) RecordRun(ctx context.Context, name string, r api.RunReport) error {
	if t == nil {
		return noRedisProblem()
	}
	live, ended, err := t.find(name, api.LeaseRequest{Lease: r.Lease})
	if err != nil {
		return err
	}
	fence := ended.fence
	if live != nil {
		fence = live.Fence()
	}
	// An exiting client does not wait long, but its last report should still be written.
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), redisTimeout, errSlowRedis)
	defer cancel()
	defer context.AfterFunc(t.stopped, cancel)()
	switch err := t.locks.RecordRun(ctx, lockinfo.Report(name, fence, r)); {
	case errors.Is(err, lockclient.ErrBadReport):
		return api.KindBadRequest.Problem(err.Error(), "see RunReport in /openapi.json")
	case err != nil:
		return redisProblem(err)
	}
	return nil
}
