package lockinfo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// ErrGrantLost means that a lock was granted, but lost before its requester could use it. Usually
// Redis fell silent before the short first lease of a waiter was renewed. No work has run under the
// grant, so the requester may ask again.
var ErrGrantLost = errors.New("the lock was lost before it could be used")

// GrantLost returns an ErrGrantLost that explains loss. It does not wrap loss, because the requester
// must not act like a holder that has lost its lock.
func GrantLost(loss error) error { return fmt.Errorf("%w: %s", ErrGrantLost, loss.Error()) }

// ErrNotClaimed is an ErrGrantLost for which neither Redis nor the time to live is to blame.
var ErrNotClaimed = GrantLost(errors.New("this process was stopped or slow, and did not claim it in time"))

// requeueBackoff paces the requests that follow a lost grant.
var requeueBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// maxLostGrants ends a wait in which no grant can be renewed in time. Fewer losses may be outages.
const maxLostGrants = 3

// A Wait has the rules of a wait for a lock that may take several requests. It continues after a lost grant, and
// also after an outage of Redis if it has been queued, since a waiter that had stayed in the queue would have outlasted it.
type Wait struct {
	// Queued is true once a request has been in the lock's queue, or has been granted the lock.
	// PauseAfter notices a grant, but the caller must set the field when a request joins the queue.
	Queued bool

	limit, ttl time.Duration
	onRetry    func(why error)
	began      time.Time // zero before the first request
	failures   int
	losses     int
	inOutage   bool
}

// NewWait returns a Wait that lasts for limit from its first request, or without a limit if that is negative. It
// calls onRetry for each lost grant, and when an outage begins.
func NewWait(limit, ttl time.Duration, onRetry func(why error)) *Wait {
	return &Wait{limit: limit, ttl: ttl, onRetry: onRetry}
}

// Left returns how long the request that begins now may wait. It is negative if there is no limit.
func (w *Wait) Left() time.Duration {
	if w.limit < 0 {
		return w.limit
	}
	if w.began.IsZero() {
		w.began = time.Now()
		return w.limit
	}
	return max(w.limit-time.Since(w.began), 0)
}

// Outlasts reports whether w has time left after pause.
func (w *Wait) Outlasts(pause time.Duration) bool { return w.limit < 0 || w.Left() > pause }

// PauseAfter returns how long to pause before the request that follows the failure err, or else the error
// that ends the wait.
func (w *Wait) PauseAfter(err error) (time.Duration, error) {
	lost := errors.Is(err, ErrGrantLost)
	w.Queued = w.Queued || lost
	interrupted := w.Queued && isOutage(err)
	if !lost && !interrupted {
		return 0, err
	}
	if lost && !errors.Is(err, ErrNotClaimed) {
		w.losses++
	}
	if w.losses == maxLostGrants {
		return 0, fmt.Errorf("%w; that has happened %d times, so raise the time to live, because %v seems too short for the way to Redis", err, w.losses, w.ttl)
	}
	pause := requeueBackoff.Jittered(w.failures)
	if !w.Outlasts(pause) {
		return 0, err
	}
	if lost || !w.inOutage {
		w.onRetry(err)
	}
	w.failures++
	w.inOutage = interrupted
	return pause, nil
}

// TopUp calls l.TopUp for a request that began at began with this wait. While Redis is silent and the
// wait lasts, it tries again until l is renewed or lost. Work that started under the rest of a first
// lease would be stopped within moments.
func TopUp(ctx context.Context, l *lockclient.Lock, began time.Time, wait time.Duration) {
	firstDeadline := l.Deadline()
	for {
		l.TopUp(ctx)
		u, failed := errors.AsType[*lockclient.UnavailableError](l.RenewErr())
		silent := failed && u.Cause == lockclient.CauseTimeout
		settled := l.Err() != nil || l.Deadline().After(firstDeadline)
		outOfTime := wait >= 0 && time.Since(began) >= wait
		if !silent || settled || outOfTime || !retry.Sleep(ctx, requeueBackoff.First) {
			return
		}
	}
}

// isOutage reports whether err is a failure of Redis that no setting is to blame for.
func isOutage(err error) bool {
	u, ok := UnavailableOf(err)
	if !ok {
		return false
	}
	switch u.Cause {
	case lockclient.CausePassword, lockclient.CausePermission, lockclient.CauseWrongType,
		lockclient.CauseTLS, lockclient.CauseDatabase, lockclient.CauseCommand:
		return false
	}
	return true
}
