package backend

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/base/restart"
)

// restartRetryInterval is the pause between attempts during a restart. go-redis redials at the
// same interval by default.
const restartRetryInterval = 100 * time.Millisecond

// isDown reports whether a restart of Redis could have caused e. That includes DNS and routing
// errors, because a container loses its name and address while it restarts.
func (e *Error) isDown() bool {
	if e.replied {
		return e.Cause == CauseLoading
	}
	return e.Action != Final && e.Cause != CauseTimeout
}

// An outageTracker knows whether one server is down, and since when.
type outageTracker struct {
	current atomic.Pointer[outage] // nil while the server is up
}

type outage struct {
	began time.Time
	err   Error // the latest failure
}

// recordFailure records the error of an attempt that started at sent. If the server may be
// restarting, it marks err for RestartPause, so err must not be shared yet.
func (t *outageTracker) recordFailure(err error, sent time.Time) {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return
	}
	if !e.isDown() {
		if e.replied {
			t.recordReply()
		}
		return
	}
	previous := t.current.Load()
	next := &outage{began: time.Now(), err: *e}
	if previous != nil {
		next.began = previous.began
	}
	t.current.CompareAndSwap(previous, next) // a concurrent result is just as recent
	if end := next.began.Add(restart.RedisWindow); sent.Before(end) {
		e.restartEnds = end
	}
}

// recordReply ends the outage.
func (t *outageTracker) recordReply() { t.current.Store(nil) }

// recordSubscribed ends the outage, unless Redis is loading its data: it accepts subscriptions
// before it runs commands.
func (t *outageTracker) recordSubscribed() {
	current := t.current.Load()
	if current != nil && current.err.Cause != CauseLoading {
		t.recordReply()
	}
}

// RestartPause reports whether Redis may just be restarting after the failure err, and if so, how
// long to wait before the next attempt. The last attempt is due at the end of restart.RedisWindow.
func RestartPause(err error) (pause time.Duration, ok bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.restartEnds.IsZero() {
		return 0, false
	}
	return min(restartRetryInterval, time.Until(e.restartEnds)), true
}

// Outage returns why the server that has key is down, or nil if it is not known to be down.
func (b *Backend) Outage(ctx context.Context, key string) error {
	s, err := b.serverFor(ctx, key)
	if err != nil {
		return err
	}
	current := s.outage.current.Load()
	if current == nil {
		return nil
	}
	return &current.err
}
