package leases

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// slowGrant is how long a request must have taken to count as a wait, although it has sent no event. That happens
// while Redis is silent, which is when a user is tempted to type Ctrl-Z.
const slowGrant = time.Second

// claimTimeout returns how long a client has to claim a lock. It is the first lease of a waiter that uses Redis
// directly, so a host that is too slow for it needs a longer time to live on either route.
func claimTimeout(ttl time.Duration) time.Duration {
	return min(max(ttl/3, time.Second), time.Minute, ttl)
}

// offer returns nil once the client has claimed g by renewing it, and otherwise releases g. An open
// connection does not show that the client's process is running.
func (t *Table) offer(ctx context.Context, g grant, emit func(api.HoldEvent) error) error {
	l := g.lease
	claimed := make(chan struct{})
	l.claimed.Store(&claimed)
	if err := emit(api.HoldEvent{Type: api.HoldOffered, Lease: g.id}); err == nil {
		select {
		case <-claimed:
		case <-time.After(claimTimeout(l.ttl)):
		case <-l.Context().Done():
		case <-t.stopped.Done():
		case <-ctx.Done():
		}
	}
	isClaimed := l.claimed.Swap(nil) == nil
	loss := l.Err()
	if isClaimed && loss == nil {
		return nil
	}
	releaseUndelivered(l.Lock)
	switch {
	case t.stopped.Err() != nil:
		return stoppingProblem()
	case loss != nil:
		return lostProblem(l.Name(), loss)
	}
	return api.KindLockLost.Problem(fmt.Sprintf("lock %q was not claimed within %v", l.Name(), claimTimeout(l.ttl)), "ask for the lock again")
}

// claim accepts the offer of l, and reports whether there was one.
func (l *liveLease) claim() bool {
	claimed := l.claimed.Swap(nil)
	if claimed != nil {
		close(*claimed)
	}
	return claimed != nil
}
