package lockclient

import (
	"context"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// minRestartPause keeps the pauses from shrinking to nothing at the end of a caller's wait.
const minRestartPause = 10 * time.Millisecond

// rideOutRestart reports whether to repeat a call that returned err, and if so, waits until the
// next attempt is due. A call is repeated if o allows it and Redis may just be restarting.
func (s *store) rideOutRestart(ctx context.Context, o private.RideOut, err error) bool {
	pause, restarting := backend.RestartPause(err)
	return restarting && s.pauseIfAllowed(ctx, o, pause)
}

// rideOutRefusal is like rideOutRestart, for replies such as READONLY. Only releases use it.
func (s *store) rideOutRefusal(ctx context.Context, o private.RideOut, err error, firstFailure time.Time) bool {
	pause, recent := backend.RefusalPause(err, firstFailure)
	retry := recent && s.pauseIfAllowed(ctx, o, pause)
	if retry {
		s.AllowDial() // after READONLY, dials are limited to one a second
	}
	return retry
}

// A releaseResult is the result of a release's last attempt. Its MayHaveRun covers all attempts.
type releaseResult struct {
	backend.Result
	retried bool
	refused bool // a running Redis has refused an attempt
}

// release runs the script call, and repeats it during a restart or failover if o allows that.
func (s *store) release(ctx context.Context, o private.RideOut, call script.Call) releaseResult {
	r := releaseResult{Result: s.run(ctx, call, releaseGrace)}
	firstFailure := time.Now()
	for r.Err != nil {
		refused := s.rideOutRefusal(ctx, o, r.Err, firstFailure)
		retry := refused || s.rideOutRestart(ctx, o, r.Err)
		if !retry {
			break
		}
		next := s.run(ctx, call, releaseGrace)
		next.MayHaveRun = next.MayHaveRun || r.MayHaveRun
		r = releaseResult{Result: next, retried: true, refused: refused || r.refused}
	}
	return r
}

// pauseIfAllowed waits for at most pause, and reports whether o allows another attempt.
func (s *store) pauseIfAllowed(ctx context.Context, o private.RideOut, pause time.Duration) bool {
	if !o.Allowed {
		return false
	}
	if !o.Until.IsZero() {
		left := time.Until(o.Until)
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
// returns nil if Redis works, or if r does not ride out restarts.
func (c *Client) outageOf(ctx context.Context, r *request, failure error) error {
	if !r.rideOut.Allowed {
		return nil
	}
	if failure != nil && isTransient(failure) {
		return failure
	}
	return asUnavailable(c.store.Outage(ctx, r.Keys.Lock), "")
}
