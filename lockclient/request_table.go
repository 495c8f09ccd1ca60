package lockclient

import (
	"sync"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A requestTable tracks the requests of a client, from their first call to Redis until they fail or
// their locks end. It routes pub/sub messages to them, and sends the heartbeats that keep waiters
// in their queues.
type requestTable struct {
	c       *Client
	channel *backend.Channel // shared by all locks; nil in a Cluster, where each lock has its own

	mu     sync.Mutex
	byID   map[string]*request
	queues map[string]*queue // keyed by lock name
	// byChannel divides byID among the channels of a Cluster. It is empty on other servers.
	byChannel map[*backend.Channel]map[string]*request
}

func (rt *requestTable) init(c *Client) {
	rt.c = c
	rt.byID = map[string]*request{}
	rt.byChannel = map[*backend.Channel]map[string]*request{}
	rt.queues = map[string]*queue{}
	if keys := script.KeysOf(c.cfg.Prefix, ""); !c.store.IsCluster() {
		rt.channel = c.store.UseChannel(keys.Channel(false, c.id))
	}
}

// add registers r and picks its pub/sub channel. It must be called before r's first call to Redis,
// because the message with a grant may arrive before the reply.
func (rt *requestTable) add(r *request) {
	r.channel = rt.channel
	if rt.channel == nil {
		r.channel = rt.c.store.UseChannel(r.Keys.Channel(true, rt.c.id))
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	rt.byID[r.ID] = r
	if rt.channel != nil {
		return
	}
	if rt.byChannel[r.channel] == nil {
		rt.byChannel[r.channel] = map[string]*request{}
	}
	rt.byChannel[r.channel][r.ID] = r
}

// on returns the requests that use the channel ch, or all if ch is nil. The caller holds rt.mu.
func (rt *requestTable) on(ch *backend.Channel) map[string]*request {
	if ch == nil || ch == rt.channel {
		return rt.byID
	}
	return rt.byChannel[ch]
}

// remove undoes add.
func (rt *requestTable) remove(r *request) {
	rt.mu.Lock()
	known := rt.byID[r.ID] == r
	if known {
		delete(rt.byID, r.ID)
		delete(rt.byChannel[r.channel], r.ID)
		if len(rt.byChannel[r.channel]) == 0 {
			delete(rt.byChannel, r.channel)
		}
	}
	rt.dequeue(r)
	rt.mu.Unlock()
	if known && r.channel != rt.channel {
		rt.c.store.ReleaseChannel(r.channel)
	}
}

// lockOf returns the lock that the request id holds, or nil.
func (rt *requestTable) lockOf(id string) *Lock {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if r := rt.byID[id]; r != nil {
		return r.lock
	}
	return nil
}

// notifyTarget returns the arguments with which the scripts send messages to this process on ch.
func (rt *requestTable) notifyTarget(ch *backend.Channel) script.Notify {
	return script.Notify{Channel: ch.Name, Sharded: rt.channel == nil, Subscribed: ch.Subscribed()}
}

// markHeld removes l's request from its queue and starts l's renewal timer. ok is false if the
// client is closing. lost is not nil if the loss of l was reported before its grant arrived, which
// can happen because messages and replies use different connections.
func (rt *requestTable) markHeld(l *Lock) (ok bool, lost error) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.c.closing.Load() {
		return false, nil
	}
	rt.dequeue(l.req)
	l.req.lock = l
	rt.c.renewer.Set(&l.timer, l.leaseState.WakeAt())
	if l.req.earlyLoss.fence == l.fence {
		return true, l.req.earlyLoss.reason
	}
	return true, nil
}

// heldLocks returns the locks that the client holds. The caller holds rt.mu.
func (rt *requestTable) heldLocks() (locks []*Lock) {
	for _, r := range rt.byID {
		if r.lock != nil {
			locks = append(locks, r.lock)
		}
	}
	return locks
}

func (rt *requestTable) count() (held, waiting int) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for _, q := range rt.queues {
		waiting += q.waiters.Len()
	}
	return len(rt.heldLocks()), waiting
}

// wakeWaitersAndListLocks wakes the waiters, so that they see that the client is closing, and
// returns the locks held.
func (rt *requestTable) wakeWaitersAndListLocks() []*Lock {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for _, r := range rt.byID {
		r.signal()
	}
	return rt.heldLocks()
}
