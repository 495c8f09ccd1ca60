package lockinfo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/lockclient"
)

// ErrGrantLost means that a lock was granted, but lost before its requester could use it. Usually
// Redis fell silent before the short first lease of a waiter was renewed. No work has run under the
// grant, so the requester may ask again.
var ErrGrantLost = errors.New("the lock was lost before it could be used")

// GrantLost returns an ErrGrantLost that explains loss. It does not wrap loss, because the requester
// must not act like a holder that has lost its lock.
func GrantLost(loss error) error { return fmt.Errorf("%w: %s", ErrGrantLost, loss.Error()) }

// requeueBackoff paces the requests that follow a lost grant.
var requeueBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// WaitPastLostGrants calls request with wait, which is negative for no limit. If request returns
// ErrGrantLost, it calls onLoss, and then request again with the rest of wait.
//
// From then on it also repeats a request that fails because Redis is down, since a waiter that had
// stayed in the queue would have outlasted that outage.
func WaitPastLostGrants[T any](
	ctx context.Context, wait time.Duration, onLoss func(error), request func(wait time.Duration) (T, error),
) (T, error) {
	began := time.Now()
	left := wait
	wasGranted := false
	for failures := 0; ; failures++ {
		result, err := request(left)
		lost := errors.Is(err, ErrGrantLost)
		wasGranted = wasGranted || lost
		interrupted := wasGranted && isOutage(err)
		if !lost && !interrupted {
			return result, err
		}
		pause := requeueBackoff.Jittered(failures)
		if wait >= 0 && wait-time.Since(began) <= pause {
			return result, err
		}
		if lost {
			onLoss(err)
		}
		if !retry.Sleep(ctx, pause) {
			return result, context.Cause(ctx)
		}
		if wait >= 0 {
			left = max(wait-time.Since(began), 0)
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
