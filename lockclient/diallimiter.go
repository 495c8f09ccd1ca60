package lockclient

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A dialLimiter limits failing dials to about one a second for the whole client. Dials
// beyond that fail at once with the last error.
type dialLimiter struct {
	failing atomic.Bool // true from failed until answered

	mu      sync.Mutex
	tokens  float64
	refill  time.Time
	lastErr error
}

const (
	dialBurst = 3.0 // failing dials at once
	dialRate  = 1.0 // further ones a second
)

func (d *dialLimiter) dial(ctx context.Context, dial func() (net.Conn, error)) (net.Conn, error) {
	if err := d.enter(time.Now()); err != nil {
		return nil, err
	}
	conn, err := dial()
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		d.failed(err)
	}
	return conn, err
}

// enter takes a token, or returns the last error if there is none.
func (d *dialLimiter) enter(now time.Time) error {
	if !d.failing.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tokens = min(dialBurst, d.tokens+dialRate*now.Sub(d.refill).Seconds())
	d.refill = now
	if d.tokens < 1 {
		return d.lastErr
	}
	d.tokens--
	return nil
}

// failed starts the limit. It is called when a dial or the handshake after it has failed.
func (d *dialLimiter) failed(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.failing.Load() {
		d.tokens, d.refill = dialBurst-1, time.Now()
	}
	d.lastErr = err
	d.failing.Store(true)
}

// answered ends the limit. It is called when Redis has answered a command, and after a failover.
func (d *dialLimiter) answered() {
	if d.failing.Load() {
		d.failing.Store(false)
	}
}
