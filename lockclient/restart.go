package lockclient

import (
	"context"
	"time"

	"github.com/peerhq/peer/internal/rideout"
	"github.com/peerhq/peer/lockclient/internal/backend"
)

// minRestartPause keeps the pauses from shrinking to nothing at the end of a caller's wait.
const minRestartPause = 10 * time.Millisecond

// rideOutRestart reports whether to repeat a call that returned err, and if so, waits until the
// next attempt is due. A call is repeated if ctx allows it (see package rideout) and Redis may just
// be restarting.
func (s *store) rideOutRestart(ctx context.Context, err error) bool {
	pause, restarting := backend.RestartPause(err)
	if !restarting {
		return false
	}
	until, allowed := rideout.Allowed(ctx)
	if !allowed {
		return false
	}
	if !until.IsZero() {
		left := time.Until(until)
		if left <= 0 {
			return false
		}
		pause = min(pause, max(left/2, minRestartPause))
	}
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
	case <-s.lifetime.Done():
	}
	return false
}

// outageOf returns why Redis cannot serve the queued request r, whose last failure is given. It
// returns nil if Redis works, or if ctx does not ride out restarts.
func (c *Client) outageOf(ctx context.Context, r *request, failure error) error {
	if _, allowed := rideout.Allowed(ctx); !allowed {
		return nil
	}
	if failure != nil && isTransient(failure) {
		return failure
	}
	return asUnavailable(c.store.Outage(ctx, r.Keys.Lock), "")
}
