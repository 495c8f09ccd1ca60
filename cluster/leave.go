package cluster

import (
	"context"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

// leaveTimeout is how long Leave waits for messages that are sent over TCP because UDP is
// blocked. It allows for a TCP handshake on a slow link.
const leaveTimeout = 600 * time.Millisecond

// leaveLinger is how long Leave waits for its messages to arrive, so that other members stop
// sending work before the operator goes on to stop this host's services. Within one data center 50
// ms is many round trips.
const leaveLinger = 50 * time.Millisecond

// leaveFanout is how many members get a memberlist leave message directly. They gossip it to the
// rest. The message only spares them a failed ping: every member has already received this
// peer's own leave announcement.
const leaveFanout = 64

// leaveSyncTimeout is how long Leave waits for full state syncs (memberlist's push/pull) in
// progress.
const leaveSyncTimeout = 250 * time.Millisecond

// Leave announces to all members that this peer is leaving, so that they show it as left at once.
// It returns 50 ms after the announcement is sent, or within a second after ctx is done. The peer
// keeps answering until Close, but cannot join again. Right after a user event (Call), Leave first
// waits up to half a second so that the other members get the event.
func (c *Cluster) Leave(ctx context.Context) error {
	c.mu.Lock()
	if c.left || c.closed {
		c.mu.Unlock()
		return nil
	}
	c.left = true
	close(c.leaving)
	c.mu.Unlock()
	c.keys.Leave()
	c.announcer.waitForCallDelivery(ctx)
	// The other side of an exchange may know this peer by now, and must learn that it leaves.
	waitWhile(leaveSyncTimeout, c.joiner.Exchanging)
	alone := c.alone()
	c.loop.exec(func(k *core.Core) {
		c.loop.apply(k.Step(c.now(), core.Leave{}))
		c.publisher.publishNow()
	})
	c.session.Load().watch.Leave()
	c.sender.outbox.flush()
	if alone {
		return nil
	}
	timeout := leaveTimeout
	if d, ok := ctx.Deadline(); ok {
		timeout = min(timeout, max(time.Until(d), time.Millisecond))
	}
	s := c.session.Load()
	s.leave()
	for _, addr := range c.sessions.sampleAlive(leaveFanout) {
		c.port.SendLeave(nodeName(c.cfg.Name, s.instance), addr)
	}
	lingerUntil := time.Now().Add(leaveLinger)
	waitWhile(timeout, func() bool { return time.Now().Before(lingerUntil) || c.sender.fallback.sending() })
	return nil
}

// leave stops memberlist from refuting the news that this peer has left. It does not wait for
// memberlist's gossip, which takes several rounds. If a concurrent Close has shut memberlist down,
// its Leave panics. That panic is recovered, because a lock to prevent it would make Close wait.
func (s *session) leave() {
	defer func() {
		if p := recover(); p != nil && p != "leave after shutdown" {
			panic(p)
		}
	}()
	_ = s.ml.Leave(time.Nanosecond) // 0 would mean no timeout
}

// waitForCallDelivery waits until other members have had time to fetch this peer's last user event.
func (an *announcer) waitForCallDelivery(ctx context.Context) {
	var wait time.Duration
	an.loop.exec(func(*core.Core) { wait = an.calls.FetchDeadline() - an.now() })
	if wait <= 0 || an.alone() {
		return
	}
	select {
	case <-time.After(wait):
	case <-ctx.Done():
	case <-an.closing:
	}
}

// waitWhile polls until busy returns false, for at most d.
func waitWhile(d time.Duration, busy func() bool) {
	for end := time.Now().Add(d); busy() && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
}
