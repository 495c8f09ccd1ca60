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

func (rs *requestTable) init(c *Client) {
	rs.c = c
	rs.byID = map[string]*request{}
	rs.queues = map[string]*queue{}
	if keys := script.KeysOf(c.cfg.Prefix, ""); !c.store.Sharded() {
		rs.channel = c.store.UseChannel(keys.Channel(false, c.id))
	}
}

// add registers r and picks its pub/sub channel. It must be called before r's first call to Redis,
// because the message with a grant may arrive before the reply.
func (rs *requestTable) add(r *request) {
	r.channel = rs.channel
	if client := clientOf(r.ID); rs.channel == nil || client != rs.c.id {
		r.channel = rs.c.store.UseChannel(r.Keys.Channel(rs.channel == nil, client))
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.byID[r.ID] = r
}

// remove undoes add.
func (rs *requestTable) remove(r *request) {
	rs.mu.Lock()
	known := rs.byID[r.ID] == r
	if known {
		delete(rs.byID, r.ID)
	}
	rs.dequeue(r)
	rs.mu.Unlock()
	if known && r.channel != rs.channel {
		rs.c.store.ReleaseChannel(r.channel)
	}
}

// lockOf returns the lock that the request id holds, or nil.
func (rs *requestTable) lockOf(id string) *Lock {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.byID[id]; r != nil {
		return r.lock
	}
	return nil
}

// notifyTarget returns the arguments with which the scripts send messages to this process on ch.
func (rs *requestTable) notifyTarget(ch *backend.Channel) script.Notify {
	return script.Notify{Channel: ch.Name, Sharded: rs.channel == nil, Subscribed: ch.Subscribed()}
}

// markHeld removes l's request from its queue and starts l's renewal timer. ok is false if the
// client is closing. lost is not nil if the loss of l was reported before its grant arrived, which
// can happen because the two use different connections.
func (rs *requestTable) markHeld(l *Lock) (ok bool, lost error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.c.closing.Load() {
		return false, nil
	}
	rs.dequeue(l.r)
	l.r.lock = l
	rs.c.renewer.Set(&l.timer, l.holder.WakeAt())
	if l.r.earlyLoss.fence == l.fence {
		return true, l.r.earlyLoss.reason
	}
	return true, nil
}

// heldLocks returns the locks that the client holds. The caller holds rs.mu.
func (rs *requestTable) heldLocks() (locks []*Lock) {
	for _, r := range rs.byID {
		if r.lock != nil {
			locks = append(locks, r.lock)
		}
	}
	return locks
}

func (rs *requestTable) count() (held, waiting int) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, q := range rs.queues {
		waiting += len(q.waiters)
	}
	return len(rs.heldLocks()), waiting
}

// wakeForClose wakes the waiters, so that they see that the client is closing, and returns the
// locks held.
func (rs *requestTable) wakeForClose() []*Lock {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.byID {
		r.signal()
	}
	return rs.heldLocks()
}

// enqueue adds r to the local queue of its lock. a is the answer that queued r in Redis, and sent
// is when that call was sent.
func (rs *requestTable) enqueue(r *request, sent lease.Moment, a script.Answer) {
	rs.mu.Lock()
	q := rs.queues[r.name]
	if q == nil {
		q = &queue{}
		q.timer = time.AfterFunc(time.Hour, func() { rs.sendHeartbeats(q) })
		rs.queues[r.name] = q
	}
	q.waiters = append(q.waiters, r)
	r.failure = r.channel.Refusal()
	rs.mu.Unlock()
	rs.recordAnswers(sent, []*request{r}, []script.Answer{a})
}

// dequeue undoes enqueue. The caller holds rs.mu.
func (rs *requestTable) dequeue(r *request) {
	if q := rs.queues[r.name]; q != nil {
		q.waiters = slices.DeleteFunc(q.waiters, func(w *request) bool { return w == r })
		if len(q.waiters) == 0 {
			q.timer.Stop()
			delete(rs.queues, r.name)
		}
	}
}

// nextStep returns the pending grant of the waiter r, or whether r must repeat its acquisition. It
// also returns a copy of r's state, and its last failure.
func (rs *requestTable) nextStep(r *request) (g lease.Grant, ask bool, w lease.Waiter, failure error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	g, ask = r.waiter.Next(lease.Now())
	return g, ask, r.waiter, r.failure
}

// retryAfter records the failure err, and makes r repeat its acquisition after pause.
func (rs *requestTable) retryAfter(r *request, err error, pause time.Duration) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.setFailure(err)
	time.AfterFunc(pause, func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		r.askAgain()
	})
}

// setFailure records err as the last failure of r and wakes r; nil clears the failure. A final
// failure is never replaced. The caller holds requestTable.mu.
func (r *request) setFailure(err error) {
	if !isFinal(r.failure) && (err != nil || r.failure != nil) {
		r.failure = err
		r.signal()
	}
}

// foreignPollInterval is how often the first two waiters poll a lock that another library holds,
// because its release sends no message. It lies within redsync's retry delay of 50 to 250 ms.
const foreignPollInterval = 100 * time.Millisecond

// recordAnswers stores the answer of Redis for each of the waiters, which all wait for one lock,
// and schedules their next heartbeat. sent is when the call was sent.
func (rs *requestTable) recordAnswers(sent lease.Moment, waiters []*request, answers []script.Answer) {
	now := lease.Now()
	foreign := answers[0].Foreign()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i, r := range waiters {
		a := answers[i]
		before := r.waiter.Place
		switch {
		case a.Position == 0: // no longer queued: it was granted the lock, or timed out
			r.askAgain()
			continue
		case foreign && a.Blocked():
			r.setFailure(rs.c.foreignValueError(r))
			continue
		case a.Position < 0: // the heartbeat did not ask for this waiter's position
			a.Position = before.Position
		}
		if foreign {
			a.ExpiresIn = min(a.ExpiresIn, foreignPollInterval)
		}
		r.setFailure(nil)
		r.waiter.Queued(now, sent, lease.Place{Position: a.Position, Fence: a.Fence, Holder: a.Holder, ExpiresIn: a.ExpiresIn})
		changed := a.Position != before.Position || a.Holder != before.Holder
		callOnWait := r.onWait != nil && changed
		if callOnWait || a.ExpiresIn < 0 {
			r.signal()
		}
	}
	if q := rs.queues[waiters[0].name]; q != nil {
		next := time.Hour
		for _, r := range q.waiters {
			if d, ok := r.waiter.BeatIn(now); ok {
				next = min(next, d)
			}
		}
		q.failures = 0
		q.timer.Reset(max(next, time.Millisecond))
	}
}

// sendHeartbeats sends heartbeats for the waiters in q. It is called by q's timer.
func (rs *requestTable) sendHeartbeats(q *queue) {
	s := &rs.c.store
	if rs.c.closing.Load() || !s.tasks.Begin() {
		return
	}
	defer s.tasks.End()
	var waiters []*request
	var holder string
	rs.mu.Lock()
	for _, r := range slices.Backward(q.waiters) {
		if _, ok := r.waiter.BeatIn(lease.Moment{}); ok {
			waiters = append(waiters, r)
			holder = r.waiter.Place.Holder
		}
	}
	rs.mu.Unlock()
	slices.Reverse(waiters)
	for part := range slices.Chunk(waiters, script.MaxBeat) {
		if err := rs.sendHeartbeatBatch(part, holder); err != nil {
			rs.mu.Lock()
			defer rs.mu.Unlock()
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
// stored value of the last known holder.
func (rs *requestTable) sendHeartbeatBatch(waiters []*request, holder string) error {
	first := waiters[0]
	ids := make([]string, len(waiters))
	for i, r := range waiters {
		ids[i] = r.ID
	}
	// Only the first two waiters, which may be next, and waiters with OnWait need their position.
	wantsPosition := func(i int) bool { return i < 2 || waiters[i].onWait != nil }
	timeout := max(first.Claim/2, minCallTimeout)
	ctx, cancel := context.WithTimeout(rs.c.store.lifetime, timeout)
	defer cancel()
	sent := lease.Now()
	reply := rs.c.store.run(ctx, first.Keys.Beat(rs.notifyTarget(first.channel), ids, wantsPosition, holder), 0)
	if reply.Err != nil && ctx.Err() != nil {
		return rs.c.timeoutError(reply.Err)
	} else if reply.Err != nil {
		return reply.Err
	}
	answers, err := script.DecodeBeat(reply.Value, len(waiters))
	if err == nil {
		rs.recordAnswers(sent.Add(reply.Delay), waiters, answers)
	}
	return err
}
