package leases

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// A grant is a live lease that its client has yet to receive.
type grant struct {
	id    string
	lease *liveLease
}

// waitForGrant gets the lock called name for u's request q, and registers its lease. If the lock is
// lost before that, it asks again for as long as q may wait. emit receives the events of the wait, and
// is nil unless q is streamed. The caller must have called beginRequest for u.
func (t *Table) waitForGrant(ctx context.Context, u access.User, name string, q lockRequest, emit func(api.HoldEvent) error) (grant, error) {
	waitCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.stopped, func() { cancel(stoppingProblem()) })()
	onRetry := func(why error) {
		if !q.streamed {
			return
		}
		reason, problem := delayOf(why)
		if err := emit(api.HoldEvent{Type: api.HoldWaiting, Reason: reason, Problem: problem}); err != nil {
			cancel(err)
		}
	}
	w := lockinfo.NewWait(q.wait, q.ttl, onRetry)
	for {
		rest := q
		rest.wait = w.Left()
		rest.waited = q.wait - rest.wait
		g, err := t.requestGrant(ctx, u, name, rest, emit)
		if err == nil {
			return g, nil
		}
		pause, err := w.PauseAfter(err)
		switch {
		case errors.Is(err, lockinfo.ErrGrantLost):
			return grant{}, redisProblem(err)
		case err != nil:
			return grant{}, err
		case !retry.Sleep(waitCtx, pause):
			return grant{}, context.Cause(waitCtx)
		}
	}
}

// delayOf returns the fields of a waiting event for why, the error that delays a lock. It may be nil.
func delayOf(why error) (reason string, problem *api.Problem) {
	if u, ok := lockinfo.UnavailableOf(why); ok {
		problem, _ = errors.AsType[*api.Problem](redisProblem(u))
	}
	return text.OneLine(why), problem
}

// requestGrant makes one attempt for waitForGrant. Each attempt has a lease id of its own, because
// Redis identifies a resumable request by it, and an earlier attempt may still be being withdrawn.
func (t *Table) requestGrant(ctx context.Context, u access.User, name string, q lockRequest, emit func(api.HoldEvent) error) (grant, error) {
	id, opts, err := t.newLeaseID(u, q)
	if err != nil {
		return grant{}, err
	}
	began := time.Now()
	var l *lockclient.Lock
	if q.streamed {
		l, err = t.waitWithEvents(ctx, u, name, q, emit, opts)
	} else {
		l, err = t.getLock(ctx, u, name, q, opts...)
	}
	if err != nil {
		return grant{}, err
	}
	if !q.streamed {
		l.DisableAutoRenew()
	}
	lockinfo.TopUp(ctx, l, began, q.wait) // a lock handed over from the queue starts with a short lease, so renew it
	lease, err := t.addLease(ctx, id, l, u, q)
	return grant{id, lease}, err
}

// releaseUndelivered frees a lock that its client never received, in spite of its minimum hold time.
// It waits at most redisTimeout.
func releaseUndelivered(l *lockclient.Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), redisTimeout)
	defer cancel()
	_ = l.AtLeast(0)
	_ = lockclient.Private(private.LockOptions{Undelivered: true}).Release(ctx, l)
}
