package lockclient

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
)

// Stats are statistics of a client and its Redis.
type Stats struct {
	Addr    string        // address of Redis, without credentials
	Primary string        // the server that the Sentinels name; empty without Sentinels, or until one has answered
	Up      bool          // Redis answered the last call
	Latency time.Duration // round trip of the last ping; 0 before the first answer
	// LastError is why Redis or a primary of a Cluster is down, or why it refuses locks; otherwise
	// nil.
	LastError error
	Held      int // locks held
	Waiting   int // waiters in queues
	// Term describes the primary, and is zero with Config.AllowTwoHolders. While it is younger than
	// Config.TTL, LastError has CauseNewPrimary.
	Term Term

	// Counts since the start.
	Acquired, Lost                   uint64
	Expired, Deleted, Stolen, Forced uint64 // parts of Lost, by reason
	Renewed, RenewFailed             uint64
}

// counters are the counters of Stats.
type counters struct {
	acquired, lost, expired, deleted, stolen, forced, renewed, renewFailed atomic.Uint64
}

// Stats returns the current statistics without waiting for Redis. After a call, the client measures
// Latency again within about two seconds.
func (c *Client) Stats() Stats {
	c.store.RefreshLatency()
	h := c.store.Health()
	n := &c.counters
	s := Stats{
		Addr: c.store.Addr, Up: h.Up, Latency: h.Latency, LastError: asUnavailable(h.Err, ""),
		Acquired: n.acquired.Load(), Lost: n.lost.Load(),
		Expired: n.expired.Load(), Deleted: n.deleted.Load(), Stolen: n.stolen.Load(), Forced: n.forced.Load(),
		Renewed: n.renewed.Load(), RenewFailed: n.renewFailed.Load(),
	}
	if primary, _ := c.store.Primary(); primary != s.Addr {
		s.Primary = primary
	}
	term, problem := c.terms.state()
	s.Term = term
	refusal := c.refusal()
	if errors.Is(refusal, ErrUncompared) { // an ordinary part of a start
		refusal = nil
	}
	s.LastError = cmp.Or(s.LastError, refusal, problem)
	s.Held, s.Waiting = c.requests.count()
	return s
}

// countLost counts a lock lost for reason.
func (n *counters) countLost(reason error) {
	n.lost.Add(1)
	switch {
	case errors.Is(reason, ErrExpired):
		n.expired.Add(1)
	case errors.Is(reason, ErrDeleted):
		n.deleted.Add(1)
	case errors.Is(reason, ErrStolen):
		n.stolen.Add(1)
	case errors.Is(reason, ErrForced):
		n.forced.Add(1)
	}
}

// healthChanged logs and sends events when Redis goes up or down, or starts or stops refusing
// locks.
func (c *Client) healthChanged(before, now backend.Health) {
	if c.closing.Load() {
		return
	}
	log := c.cfg.Logger
	addr := c.store.Addr
	err := asUnavailable(now.Err, "")
	if !now.Up {
		c.events.send(Event{Type: RedisDown, Reason: err.Error()})
		log.Warn("redis is down; no lock can be acquired or renewed until it is back", "addr", addr, "err", err)
		return
	}
	if !before.Up {
		c.events.send(Event{Type: RedisUp})
	}
	switch {
	case err != nil:
		log.Warn("redis refuses locks; acquisitions and renewals may fail", "addr", addr, "err", err)
	case before.Known:
		log.Info("redis is back", "addr", addr)
	}
	if before.Known && !before.Up {
		c.terms.checkSoon()
		c.requests.retryAll(nil) // waiters and holders retry now instead of after their backoff
	}
}
