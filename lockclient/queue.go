package lockclient

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/lease"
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
}

// A queue contains this process's waiters for one lock. Its timer sends heartbeats for all of them
// in one call.
type queue struct {
	waiters  []*request
	timer    *time.Timer
	failures int // consecutive failed heartbeats
}

func (rt *requestTable) init(c *Client) {
	rt.c = c
	rt.byID = map[string]*request{}
	rt.queues = map[string]*queue{}
	if keys := script.KeysOf(c.cfg.Prefix, ""); !c.store.IsCluster() {
		rt.channel = c.store.UseChannel(keys.Channel(false, c.id))
	}
}

// add registers r and picks its pub/sub channel. It must be called before r's first call to Redis,
// because the message with a grant may arrive before the reply.
func (rt *requestTable) add(r *request) {
	r.channel = rt.channel
	if client := clientOf(r.ID); rt.channel == nil || client != rt.c.id {
		r.channel = rt.c.store.UseChannel(r.Keys.Channel(rt.channel == nil, client))
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	rt.byID[r.ID] = r
}

// remove undoes add.
func (rt *requestTable) remove(r *request) {
	rt.mu.Lock()
	known := rt.byID[r.ID] == r
	if known {
		delete(rt.byID, r.ID)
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
		waiting += len(q.waiters)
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

// enqueue adds r to the local queue of its lock. a is the answer that queued r in Redis, and sent
// is when that call was sent.
func (rt *requestTable) enqueue(r *request, sent lease.Moment, a script.Answer) {
	rt.mu.Lock()
	q := rt.queues[r.name]
	if q == nil {
		q = &queue{}
		q.timer = time.AfterFunc(time.Hour, func() { rt.sendHeartbeats(q) })
		rt.queues[r.name] = q
	}
	q.waiters = append(q.waiters, r)
	r.failure = asUnavailable(r.channel.Refusal(), "")
	rt.mu.Unlock()
	rt.recordAnswers(sent, []*request{r}, []script.Answer{a})
}

// dequeue undoes enqueue. The caller holds rt.mu.
func (rt *requestTable) dequeue(r *request) {
	if q := rt.queues[r.name]; q != nil {
		q.waiters = slices.DeleteFunc(q.waiters, func(w *request) bool { return w == r })
		if len(q.waiters) == 0 {
			q.timer.Stop()
			delete(rt.queues, r.name)
		}
	}
}

// nextStep tells the waiter r what to do next: accept the grant g if g.Fence is not 0, repeat its
// acquisition if retry is true, and otherwise keep waiting. It also returns a copy of r's state,
// and its last failure.
func (rt *requestTable) nextStep(r *request) (g lease.Grant, retry bool, w lease.Waiter, failure error) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	g, retry = r.waiter.Next(lease.Now())
	return g, retry, r.waiter, r.failure
}

// retryAfter records the failure err, and makes r repeat its acquisition after pause.
func (rt *requestTable) retryAfter(r *request, err error, pause time.Duration) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	r.setFailure(err)
	time.AfterFunc(pause, func() {
		rt.mu.Lock()
		defer rt.mu.Unlock()
		r.retryNow()
	})
}

// setFailure records err as the last failure of r and wakes r; nil clears the failure. A failure
// that retrying cannot fix (isFinal) is never replaced. The caller holds requestTable.mu.
func (r *request) setFailure(err error) {
	if !isFinal(r.failure) && (err != nil || r.failure != nil) {
		r.failure = err
		r.signal()
	}
}

// foreignPollInterval is how often the first two waiters poll a lock that another library holds,
// because its release sends no message. The value lies within the retry delay of the redsync
// library, 50 to 250 ms.
const foreignPollInterval = 100 * time.Millisecond

// recordAnswers stores the answer of Redis for each of the waiters, which all wait for one lock,
// and schedules their next heartbeat. sent is when the call was sent.
func (rt *requestTable) recordAnswers(sent lease.Moment, waiters []*request, answers []script.Answer) {
	now := lease.Now()
	foreign := answers[0].IsForeign()
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for i, r := range waiters {
		a := answers[i]
		before := r.waiter.Queue
		switch {
		case a.Position == 0: // no longer queued: it was granted the lock, or timed out
			r.retryNow()
			continue
		case foreign && a.IsForeignWithoutExpiry():
			r.setFailure(rt.c.foreignValueError(r))
			continue
		case a.Position < 0: // the heartbeat did not ask for this waiter's position
			a.Position = before.Position
		}
		if foreign {
			a.ExpiresIn = min(a.ExpiresIn, foreignPollInterval)
		}
		r.setFailure(nil)
		r.waiter.RecordAnswer(now, sent, lease.QueueState{Position: a.Position, Fence: a.Fence, Holder: a.Holder, ExpiresIn: a.ExpiresIn})
		changed := a.Position != before.Position || a.Holder != before.Holder
		callOnWait := r.onWait != nil && changed
		if callOnWait || a.ExpiresIn < 0 {
			r.signal()
		}
	}
	if q := rt.queues[waiters[0].name]; q != nil {
		next := time.Hour
		for _, r := range q.waiters {
			if d, ok := r.waiter.NextHeartbeat(now); ok {
				next = min(next, d)
			}
		}
		q.failures = 0
		q.timer.Reset(max(next, time.Millisecond))
	}
}

// sendHeartbeats sends heartbeats for the waiters in q. It is called by q's timer.
func (rt *requestTable) sendHeartbeats(q *queue) {
	s := &rt.c.store
	if rt.c.closing.Load() || !s.tasks.Begin() {
		return
	}
	defer s.tasks.End()
	var waiters []*request
	var holder string
	rt.mu.Lock()
	for _, r := range slices.Backward(q.waiters) {
		if _, ok := r.waiter.NextHeartbeat(lease.Moment{}); ok {
			waiters = append(waiters, r)
			holder = r.waiter.Queue.Holder
		}
	}
	rt.mu.Unlock()
	slices.Reverse(waiters)
	for part := range slices.Chunk(waiters, script.MaxHeartbeatWaiters) {
		if err := rt.sendHeartbeatBatch(part, holder); err != nil {
			rt.mu.Lock()
			defer rt.mu.Unlock()
			for _, r := range waiters {
				r.setFailure(err)
			}
			if len(q.waiters) > 0 {
				q.timer.Reset(backend.Backoff(q.failures))
				q.failures++
			}
			return
		}
	}
}

// sendHeartbeatBatch sends one heartbeat call for waiters, and records the answers. holder is the
// last known holder of the lock, as encoded in Redis.
func (rt *requestTable) sendHeartbeatBatch(waiters []*request, holder string) error {
	first := waiters[0]
	ids := make([]string, len(waiters))
	for i, r := range waiters {
		ids[i] = r.ID
	}
	// Only the first two waiters, which may be next, and waiters with OnWait need their position.
	wantsPosition := func(i int) bool { return i < 2 || waiters[i].onWait != nil }
	timeout := max(first.Claim/2, minCallTimeout)
	ctx, cancel := context.WithTimeout(rt.c.store.lifetime, timeout)
	defer cancel()
	sent := lease.Now()
	reply := rt.c.store.run(ctx, first.Keys.Heartbeat(rt.notifyTarget(first.channel), ids, wantsPosition, holder), 0)
	if reply.Err != nil && ctx.Err() != nil {
		return rt.c.timeoutError(reply.Err)
	} else if reply.Err != nil {
		return reply.Err
	}
	answers, err := script.DecodeHeartbeat(reply.Value, len(waiters))
	if err == nil {
		rt.recordAnswers(sent.Add(reply.Delay), waiters, answers)
	}
	return err
}
