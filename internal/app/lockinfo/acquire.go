package lockinfo

import (
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

// WaitForever is a wait without a limit.
const WaitForever time.Duration = -1

// firstLockDelay is how long lockclient delays the first lock in a Redis, in case that has lost earlier ones.
const firstLockDelay = 3 * time.Second

// AcquireWithin waits for a lock for at most wait, or without a limit if wait is negative. timedOut
// is the cause when that time is over.
//
// A short wait could end before Redis answers, even if the lock is free. So a TryAcquire, for which
// Redis has replyTimeout, comes first. Thus the caller can also tell a held lock from a silent
// Redis. The opposite order would not work: the cancelled wait might have acquired the lock in
// Redis, and TryAcquire would then report it as held.
//
// The first lock that a Redis ever grants takes firstLockDelay, which counts towards neither wait nor
// replyTimeout.
func AcquireWithin(
	ctx context.Context, c *lockclient.Client, name string, wait, replyTimeout time.Duration, timedOut error, opts []lockclient.Option,
) (*lockclient.Lock, error) {
	l, err := acquireWithin(ctx, c, name, wait, replyTimeout, timedOut, opts)
	if errors.Is(err, private.ErrDelayed) { // the wait is not over
		return nil, err
	}
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok && u.Cause == lockclient.CauseStarted {
		return acquireWithin(ctx, c, name, 0, max(firstLockDelay, replyTimeout), timedOut, opts)
	}
	return l, err
}

func acquireWithin(
	ctx context.Context, c *lockclient.Client, name string, wait, replyTimeout time.Duration, timedOut error, opts []lockclient.Option,
) (*lockclient.Lock, error) {
	if wait < 0 {
		return c.Acquire(ctx, name, opts...)
	}
	waitCtx, cancel := context.WithTimeoutCause(ctx, wait, timedOut)
	defer cancel()
	var tryErr error
	if wait < replyTimeout {
		tryCtx, cancel := context.WithTimeoutCause(ctx, replyTimeout, timedOut)
		defer cancel()
		l, err := c.TryAcquire(tryCtx, name, opts...)
		// If Redis was unavailable, go on to wait, because it may recover in time. But do not
		// repeat a request that was interrupted (CauseCut): it may have acquired the lock.
		u, ok := errors.AsType[*lockclient.UnavailableError](err)
		mayRecover := ok && u.Cause != lockclient.CauseCut && waitCtx.Err() == nil
		tryErr = err
		if !mayRecover && !errors.Is(err, lockclient.ErrHeld) {
			return l, err
		}
	}
	l, err := c.Acquire(waitCtx, name, opts...)
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok && u.Cause != lockclient.CauseTimeout {
		return nil, err // Redis has failed since TryAcquire, so that result is out of date
	}
	if tryErr != nil && errors.Is(err, timedOut) && !errors.Is(err, lockclient.ErrHeld) {
		return nil, tryErr
	}
	return l, err
}
