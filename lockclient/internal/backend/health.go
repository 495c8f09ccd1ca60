package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// pingInterval is how often an idle client pings Redis, and pingTimeout how long Redis may take
	// to answer.
	pingInterval = 2 * time.Second
	pingTimeout  = 2 * time.Second
	// firstPingDelay is after the start. A process that calls Redis at once has its answer first.
	firstPingDelay = 20 * time.Millisecond
)

// Health is the state of Redis.
type Health struct {
	Known   bool          // there has been an answer or a failure
	Up      bool          // it answered the last call
	Err     error         // why it or a primary of a Cluster is down, or what it refuses; nil if neither
	Latency time.Duration // of the last ping; 0 before the first answer
}

// health derives Health from the results of all calls, and pings while there are none.
type health struct {
	b         *Backend
	healthy   atomic.Bool  // up and without an error
	wrote     atomic.Bool  // a write has succeeded since it was last down
	lastReply atomic.Int64 // when Redis last answered, since began
	notifyMu  sync.Mutex   // keeps the calls of OnHealth in order

	mu         sync.Mutex
	state      Health
	primaryErr error // why one primary of a Cluster is down
}

// Health returns the state of Redis, without calling it.
func (b *Backend) Health() Health {
	h := &b.health
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.state
	if s.Err == nil {
		s.Err = h.primaryErr
	}
	return s
}

// Refuses records that Redis answers, but grants nothing for the reason err.
func (b *Backend) Refuses(err error) { b.health.set(true, err) }

// recordReply records a reply. Only a write shows that a refusal has ended.
func (h *health) recordReply(wrote bool) {
	h.b.dialer.limiter.reset()
	h.lastReply.Store(int64(time.Since(clockOrigin)))
	if wrote && !h.wrote.Load() {
		h.wrote.Store(true)
	}
	if !h.healthy.Load() && (wrote || !h.b.Health().Up) {
		h.set(true, nil)
	}
}

// recordFailure records the error of a call.
func (h *health) recordFailure(err error, readOnly bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return
	}
	if e.Cause == CausePassword || e.Action == Reconnect { // each attempt takes a new connection
		h.b.dialer.limiter.recordFailure(&dialError{addr: e.Addr, err: e})
	} else if e.replied {
		h.b.dialer.limiter.reset()
	}
	switch {
	case readOnly && (e.Cause == CausePermission || e.Cause == CauseCommand) && h.b.slotsKnown.Load() == h.b.Sharded():
		h.recordReply(false) // locks may work without this command
	case e.Cause == CauseWrongType: // concerns only one key
	case (e.Cause == CauseTimeout || h.b.Sharded() && !e.replied) && h.repliedWithin(pingInterval*3/2):
		// An old call on a dead connection, or one primary of a Cluster.
	default:
		h.set(e.replied && e.Cause != CausePassword && e.Cause != CauseLoading, err)
	}
}

func (h *health) repliedWithin(d time.Duration) bool {
	last := h.lastReply.Load()
	return last != 0 && time.Since(clockOrigin)-time.Duration(last) < d
}

func (h *health) set(up bool, err error) {
	h.notifyMu.Lock()
	defer h.notifyMu.Unlock()
	h.mu.Lock()
	before := h.state
	h.state.Known = true
	h.state.Up = up
	h.state.Err = err
	now := h.state
	if h.healthy.Store(err == nil); err != nil {
		h.wrote.Store(false)
	}
	h.mu.Unlock()
	if !before.Known || before.Up != up || up && (before.Err == nil) != (err == nil) {
		h.b.cfg.OnHealth(before, now)
	}
}

// watch pings Redis while no other calls show that it is up. Those to a Cluster show that only of
// some of its primaries.
func (h *health) watch() {
	b := h.b
	var replyAtLastPing int64 // after the last ping
	for wait := firstPingDelay; sleep(b.lifetime, wait, nil); wait += jitter(wait / 10) {
		before := b.Health()
		if b.Sharded() || !before.Up || before.Latency == 0 || h.lastReply.Load() == replyAtLastPing || !h.repliedWithin(pingInterval*3/2) {
			timeout := max(pingTimeout, 3*time.Duration(b.lastRoundTrip.Load()))
			ctx, cancel := context.WithTimeoutCause(b.lifetime, timeout, fmt.Errorf("ping: no answer within %v: %w", timeout, context.DeadlineExceeded))
			if _, err := b.Ping(ctx); ctx.Err() != nil {
				h.recordFailure(err, true)
			}
			cancel()
			if b.Health().Up && !h.wrote.Load() && (!before.Up || !h.healthy.Load()) {
				b.cfg.Probe()
			}
			replyAtLastPing = h.lastReply.Load()
		}
		if wait = pingInterval; !b.Health().Up {
			wait /= 2
		}
	}
}

// Ping pings every primary, and returns the shortest round trip. Its error names one that does not
// answer.
func (b *Backend) Ping(ctx context.Context) (time.Duration, error) {
	all, err := b.primaries(ctx)
	if err != nil {
		return 0, classifyError(b.Addr, err)
	}
	errs := make([]error, len(all))
	took := make([]time.Duration, len(all))
	var wg sync.WaitGroup
	for i, s := range all {
		wg.Go(func() {
			start := time.Now()
			// A new connection answers before Redis counts as down.
			r := s.do(ctx, Command{Args: []any{"ping"}, ReadOnly: true}, pingTimeout/2, 0)
			if e, ok := errors.AsType[*Error](r.Err); r.Err != nil && (!ok || e.Cause != CausePermission) {
				errs[i] = s.classifyError(r.Err)
			} else {
				took[i] = max(time.Since(start)-r.Delay, 1)
			}
		})
	}
	wg.Wait()
	took = slices.DeleteFunc(took, func(d time.Duration) bool { return d == 0 })
	if err = cmp.Or(errs...); len(took) == 0 {
		return 0, err
	}
	if e, ok := errors.AsType[*Error](err); ok {
		e.text = e.Error() + "; locks at other primaries work"
	}
	b.health.mu.Lock()
	defer b.health.mu.Unlock()
	b.health.state.Latency = slices.Min(took)
	b.health.primaryErr = err
	return b.health.state.Latency, err
}

// sleep waits for d, or until early is closed. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration, interrupt <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-interrupt:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Slowly is passed instead of a number of failures, to ask for a long pause.
const Slowly = -1

// Backoff returns the random pause after so many failures in a row: longer each time, up to 1.5 s,
// and 10 to 30 s for Slowly.
func Backoff(failures int) time.Duration {
	d := 20 * time.Second
	if failures != Slowly {
		d = min(100*time.Millisecond<<min(failures, 4), time.Second)
	}
	return d/2 + jitter(d)
}

// Pause waits for Backoff, or until a failover. It returns false if ctx is done first.
func (b *Backend) Pause(ctx context.Context, failures int) bool {
	var failover <-chan struct{}
	if b.sentinels != nil {
		failover = b.sentinels.term().Done()
	}
	return sleep(ctx, Backoff(failures), failover)
}

// jitter returns a random duration less than d.
func jitter(d time.Duration) time.Duration { return rand.N(max(d, 1)) }
