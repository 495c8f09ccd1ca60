package lockclient

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A dialLimiter limits failing dials to about one a second for the whole client, or for each
// node of a Cluster: a dead one must not use up the dials to the one that replaces it. Dials
// beyond that fail at once with the last error.
type dialLimiter struct {
	failing atomic.Bool // true from failed until answered

	mu      sync.Mutex
	buckets map[string]bucket // by node
	lastErr error
}

// A bucket has the tokens for dials, as of a time.
type bucket struct {
	tokens float64
	at     time.Time
}

const (
	dialBurst = 3.0 // failing dials at once
	dialRate  = 1.0 // further ones a second
)

// dial calls dial unless the limit is reached. node is empty except in a Cluster.
func (d *dialLimiter) dial(ctx context.Context, node string, dial func() (net.Conn, error)) (net.Conn, error) {
	if err := d.enter(node, time.Now()); err != nil {
		return nil, err
	}
	conn, err := dial()
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		d.failed(err)
	}
	return conn, err
}

// enter takes a token, or returns the last error if there is none.
func (d *dialLimiter) enter(node string, now time.Time) error {
	if !d.failing.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	b, ok := d.buckets[node]
	if !ok {
		b = d.buckets[""]
	}
	tokens := min(dialBurst, b.tokens+dialRate*now.Sub(b.at).Seconds())
	if tokens < 1 {
		return d.lastErr
	}
	d.buckets[node] = bucket{tokens - 1, now}
	return nil
}

// failed starts the limit. It is called when a dial or the handshake after it has failed.
func (d *dialLimiter) failed(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.failing.Load() {
		d.buckets = map[string]bucket{"": {dialBurst - 1, time.Now()}}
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
