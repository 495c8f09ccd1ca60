package lockclient

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// pingEvery is how often an idle client pings Redis, and pingTimeout how long Redis may
// take to answer.
const (
	pingEvery   = 2 * time.Second
	pingTimeout = 2 * time.Second
	firstPing   = 20 * time.Millisecond // after the start
)

// Stats are figures of a client and its Redis.
type Stats struct {
	Addr      string        // of Redis, without credentials
	Up        bool          // Redis answered the last call
	Latency   time.Duration // of the last ping; 0 before the first answer
	LastError error         // why Redis or a primary of a Cluster is down, or what it refuses; nil if neither
	Held      int           // locks held
	Waiting   int           // waiters in queues

	// Counts since the start.
	Acquired, Lost                   uint64
	Expired, Deleted, Stolen, Forced uint64 // parts of Lost, by reason
	Renewed, RenewFailed             uint64
}

// health has the state of Redis and the counters for Stats.
type health struct {
	up          atomic.Bool
	told        atomic.Bool // an event has reported that it is up or down
	troubled    atomic.Bool // not known to be up, or lastErr is set
	latency     atomic.Int64
	answered    atomic.Int64 // when Redis last answered, in ns since began
	acquired    atomic.Uint64
	lost        atomic.Uint64
	expired     atomic.Uint64
	deleted     atomic.Uint64
	stolen      atomic.Uint64
	forced      atomic.Uint64
	renewed     atomic.Uint64
	renewFailed atomic.Uint64

	mu      sync.Mutex
	lastErr error
	partErr error // why one primary of a Cluster is down
}

// Stats returns the present figures. It does not call Redis.
func (c *Client) Stats() Stats {
	s := Stats{
		Addr: c.addr, Up: c.health.up.Load(), Latency: time.Duration(c.health.latency.Load()),
		Acquired: c.health.acquired.Load(), Lost: c.health.lost.Load(),
		Expired: c.health.expired.Load(), Deleted: c.health.deleted.Load(), Stolen: c.health.stolen.Load(), Forced: c.health.forced.Load(),
		Renewed: c.health.renewed.Load(), RenewFailed: c.health.renewFailed.Load(),
	}
	c.health.mu.Lock()
	if s.LastError = c.health.lastErr; s.LastError == nil {
		s.LastError = c.health.partErr
	}
	c.health.mu.Unlock()
	c.mu.Lock()
	s.Held = len(c.held())
	for _, q := range c.queues {
		s.Waiting += len(q.waiters)
	}
	c.mu.Unlock()
	return s
}

// countLost counts a lock lost for reason.
func (c *Client) countLost(reason error) {
	c.health.lost.Add(1)
	switch {
	case errors.Is(reason, ErrExpired):
		c.health.expired.Add(1)
	case errors.Is(reason, ErrDeleted):
		c.health.deleted.Add(1)
	case errors.Is(reason, ErrStolen):
		c.health.stolen.Add(1)
	case errors.Is(reason, ErrForced):
		c.health.forced.Add(1)
	}
}

// noteResult updates health after a call under ctx, which returned err.
func (c *Client) noteResult(ctx context.Context, err error) {
	if err != nil {
		c.noteError(ctx, err)
		return
	}
	c.dials.answered()
	c.health.answered.Store(int64(time.Since(began)))
	if c.health.troubled.Load() {
		c.setUp(true, nil)
	}
}

func (c *Client) noteError(ctx context.Context, err error) {
	var u *UnavailableError
	if !errors.As(err, &u) || errors.Is(context.Cause(ctx), context.Canceled) {
		return // not caused by Redis
	}
	if u.Cause == CausePassword {
		c.dials.failed(u.Err)
	} else if u.replied() {
		c.dials.answered()
	}
	switch {
	case u.Cause == CauseWrongType: // concerns only one key
	case (u.Cause == CauseTimeout || c.clustered && !u.replied()) && c.sinceAnswer() < pingEvery*3/2:
		// An old call on a dead connection, or one primary of a Cluster: Redis has answered
		// others since.
	case u.replied() && u.Cause != CausePassword && u.Cause != CauseLoading:
		c.setUp(true, err) // it is up, but refuses
	default:
		c.setUp(false, err)
	}
}

// sinceAnswer returns the time since the last answer of Redis.
func (c *Client) sinceAnswer() time.Duration {
	return time.Since(began) - time.Duration(c.health.answered.Load())
}

// calling reports whether a call is in progress.
func (c *Client) calling() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running > 1 // one is watchHealth itself
}

// setUp records whether Redis is up and what is wrong with it, and reports changes.
func (c *Client) setUp(up bool, err error) {
	h := &c.health
	h.mu.Lock()
	known := h.told.Swap(true)
	first, changed := !known, !known || h.up.Load() != up
	h.lastErr = err
	h.up.Store(up)
	h.troubled.Store(err != nil)
	if changed && !c.closing.Load() {
		// With h.mu held, so that events are in order. send does not block.
		if up {
			c.events.send(Event{Type: RedisUp})
		} else {
			c.events.send(Event{Type: RedisDown, Reason: err.Error()})
		}
	}
	h.mu.Unlock()
	switch {
	case !changed || c.closing.Load():
	case !up:
		c.cfg.Logger.Warn("redis is down", "addr", c.addr, "err", err)
	case !first:
		c.cfg.Logger.Info("redis is back", "addr", c.addr)
		c.askAgain(nil) // instead of waiting for their backoff
	}
}

// watchHealth pings Redis while no other calls show that it is up. A slow ping is not
// canceled, because that would cost its connection. Redis counts as down until it answers.
func (c *Client) watchHealth() {
	// A process that calls Redis at once needs no first ping.
	t := time.NewTimer(firstPing)
	defer t.Stop()
	start, asleep := time.Now(), suspended()
	var asked time.Time // when the unanswered ping was sent; zero if there is none
	answered := make(chan struct{}, 1)
	var ours int64 // health.answered after the last ping
	for {
		select {
		case <-c.life.Done():
			return
		case <-answered:
			asked = time.Time{}
			ours = c.health.answered.Load()
			continue
		case <-t.C:
		}
		if s := suspended(); s-asleep > minSleep {
			asleep = s
			slept.Store(int64(s))
			c.wokeUp()
		}
		if asked.IsZero() && time.Since(start) < pingTimeout && !c.health.told.Load() && c.calling() {
			t.Reset(firstPing)
			continue
		}
		patience := max(pingTimeout, 3*time.Duration(c.health.latency.Load()))
		switch {
		case !asked.IsZero():
			if time.Since(asked) >= patience {
				c.noteResult(c.life, explain(c.addr, fmt.Errorf("ping: no answer within %v: %w", patience, context.DeadlineExceeded)))
			}
		case c.health.up.Load() && c.health.latency.Load() > 0 && c.health.answered.Load() != ours && c.sinceAnswer() < pingEvery*3/2:
			// Redis has answered another call.
		default:
			asked = time.Now()
			c.background(func() {
				c.ping()
				answered <- struct{}{}
			})
		}
		pause := pingEvery
		if !c.health.up.Load() {
			pause /= 2
		}
		t.Reset(pause + jitter(pause/10))
	}
}

// ping pings Redis once and updates health.
func (c *Client) ping() {
	start, was := time.Now(), c.health.up.Load()
	err := c.sendPing()
	if err == nil {
		took := int64(time.Since(start))
		c.health.latency.Store(took)
		c.health.answered.Store(int64(time.Since(began)))
	}
	c.noteReadResult(c.life, explain(c.addr, err))
	if c.health.up.Load() && (!was || c.health.troubled.Load()) {
		c.probe()
	}
}

// noteReadResult updates health after a call that changes nothing. Its success shows that
// Redis answers, but not whether it grants locks.
func (c *Client) noteReadResult(ctx context.Context, err error) {
	var u *UnavailableError
	if errors.As(err, &u) && (u.Cause == CausePermission || u.Cause == CauseCommand) {
		err = nil // locks may work without this command
	}
	if err == nil && c.health.up.Load() {
		c.dials.answered()
		return
	}
	c.noteResult(ctx, err)
}

// probe finds out whether Redis grants locks: a replica answers pings, too.
func (c *Client) probe() { _, _ = c.Mark(c.life) }

// wokeUp checks all locks after this machine was suspended, because timers do not count
// that time.
func (c *Client) wokeUp() {
	c.mu.Lock()
	held := c.held()
	c.mu.Unlock()
	c.wake(held)
}

// slowly is passed instead of the number of an attempt, to ask for a long pause.
const slowly = -1

// backoff returns the random pause after a failed attempt: longer each time, up to 1.5 s,
// and 10 to 30 s for slowly.
func (c *Client) backoff(attempt int) time.Duration {
	d := 20 * time.Second
	if attempt != slowly {
		d = min(100*time.Millisecond<<min(attempt, 4), time.Second)
	}
	return d/2 + jitter(d)
}

// jitter returns a random duration less than d.
func jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return rand.N(d)
}
