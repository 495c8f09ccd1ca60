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

// A Wait is a wait for a lock that may take several requests.
type Wait struct {
	Limit   time.Duration // negative for none
	TTL     time.Duration
	OnRetry func(why error) // called for each lost grant, and when an outage begins

	// Queued is true once a request has been in the lock's queue, or has been granted the lock.
	// KeepWaiting notices a grant, but the request must set the field when it joins the queue.
	Queued bool
}

// KeepWaiting calls request with the rest of w's time. It calls it again after a lost grant, and also after an
// outage of Redis if w has been queued, since a waiter that had stayed in the queue would have outlasted it.
func KeepWaiting[T any](ctx context.Context, w *Wait, request func(wait time.Duration) (T, error)) (T, error) {
	began := time.Now()
	left := w.Limit
	losses := 0
	inOutage := false
	for failures := 0; ; failures++ {
		result, err := request(left)
		lost := errors.Is(err, ErrGrantLost)
		w.Queued = w.Queued || lost
		interrupted := w.Queued && isOutage(err)
		if !lost && !interrupted {
			return result, err
		}
		if lost && !errors.Is(err, ErrNotClaimed) {
			losses++
		}
		if losses == maxLostGrants {
			return result, fmt.Errorf("%w; that has happened %d times, so raise the time to live, because %v seems too short for the way to Redis", err, losses, w.TTL)
		}
		pause := requeueBackoff.Jittered(failures)
		if w.Limit >= 0 && w.Limit-time.Since(began) <= pause {
			return result, err
		}
		if lost || !inOutage {
			w.OnRetry(err)
		}
		inOutage = interrupted
		if !retry.Sleep(ctx, pause) {
			return result, context.Cause(ctx)
		}
		if w.Limit >= 0 {
			left = max(w.Limit-time.Since(began), 0)
		}
	}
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
