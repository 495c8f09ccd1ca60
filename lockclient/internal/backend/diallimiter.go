package backend

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/base/restart"
)

// A dialLimiter limits failing dials to about one a second for each address: a dead node of a
// Cluster must not use up the dials to a live one. Dials beyond that fail at once with the last
// error for that address, or else the last error for any address.
//
// While Redis may just be restarting, dials are slowed down instead, so that no call gets an old
// error once Redis is back.
type dialLimiter struct {
	failing atomic.Bool // true from recordFailure until reset

	mu      sync.Mutex
	buckets map[string]bucket // keyed by address; "" is the initial bucket of every address
	lastErr error
	since   time.Time // when failing was set
}

// A bucket is the token bucket of one address.
type bucket struct {
	tokens float64
	at     time.Time // when tokens was computed
	err    error     // error of the last dial
}

const (
	dialBurst = 3.0 // failing dials that are allowed in a burst
	dialRate  = 1.0 // further dials per second
	// restartDialDelay precedes each dial during a restart. Concurrent calls share a dial, so even
	// callers that retry without a pause cause only a few hundred dials a second.
	restartDialDelay = 10 * time.Millisecond
	// restartDialTime includes the last attempts of all callers, which are due together.
	restartDialTime = restart.RedisWindow + restartRetryInterval
)

// dial calls dial unless the limit is reached.
func (d *dialLimiter) dial(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error) {
	if d.mayBeRestarting(addr) {
		sleep(ctx, restartDialDelay, nil)
	} else if err := d.takeToken(addr, time.Now()); err != nil {
		return nil, err
	}
	conn, err := dial()
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		d.recordFailure(err)
		d.recordResult(addr, err)
	} else if err == nil {
		d.recordResult(addr, nil)
	}
	return conn, err
}

// mayBeRestarting reports whether addr is down, and dials began to fail within restartDialTime.
func (d *dialLimiter) mayBeRestarting(addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.failing.Load() || time.Since(d.since) >= restartDialTime {
		return false
	}
	last := cmp.Or(d.bucket(addr).err, d.lastErr)
	e, ok := errors.AsType[*Error](classifyError(addr, last))
	return ok && e.isDown()
}

// recordResult records how a dial to addr has ended.
func (d *dialLimiter) recordResult(addr string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failing.Load() {
		b := d.bucket(addr)
		b.err = err
		d.buckets[addr] = b
	}
}

// bucket returns the bucket of addr. The caller holds d.mu.
func (d *dialLimiter) bucket(addr string) bucket {
	if b, ok := d.buckets[addr]; ok {
		return b
	}
	return d.buckets[""]
}

// takeToken takes a token for a dial to addr, or returns the last error if there is none.
func (d *dialLimiter) takeToken(addr string, now time.Time) error {
	if !d.failing.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	b := d.bucket(addr)
	tokens := min(dialBurst, b.tokens+dialRate*now.Sub(b.at).Seconds())
	if tokens < 1 {
		return cmp.Or(b.err, d.lastErr)
	}
	d.buckets[addr] = bucket{tokens - 1, now, b.err}
	return nil
}

// AllowDial lets the next dial to each address through, so that a retry does not get an old error.
func (b *Backend) AllowDial() { b.dialer.limiter.refill() }

func (d *dialLimiter) refill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for addr, b := range d.buckets {
		b.tokens = max(b.tokens, 1)
		d.buckets[addr] = b
	}
}

// recordFailure turns the limit on. It is called when a dial has failed, or its connection was
// unusable.
func (d *dialLimiter) recordFailure(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.failing.Load() {
		d.since = time.Now()
		d.buckets = map[string]bucket{"": {tokens: dialBurst - 1, at: d.since}}
	}
	d.lastErr = err
	d.failing.Store(true)
}

// reset turns the limit off. It is called when Redis has answered a command or confirmed a
// subscription, and after a failover.
func (d *dialLimiter) reset() {
	if d.failing.Load() {
		d.failing.Store(false)
	}
}
