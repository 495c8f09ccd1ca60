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

// requestTable are those of a client, from their first call until they or their locks have ended. It
// passes messages from Redis on to them, and sends the heartbeats of those that wait.
type requestTable struct {
	c       *Client
	channel *backend.Channel // of all locks; nil in a Cluster, where each has its own

	mu     sync.Mutex
	byID   map[string]*request
	queues map[string]*queue // by name
}

// A queue has this process's waiters for one lock. Its timer sends heartbeats for all of
// them in one call.
type queue struct {
	waiters  []*request
	timer    *time.Timer
	failures int // of heartbeats, in a row
}

func (rs *requestTable) init(c *Client) {
	rs.c = c
	rs.byID = map[string]*request{}
	rs.queues = map[string]*queue{}
	if keys := script.KeysOf(c.cfg.Prefix, ""); !c.store.Sharded() {
		rs.channel = c.store.UseChannel(keys.Channel(false, c.id))
	}
}

// add adds r before its first call, because the message with a grant may arrive before the answer.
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

// notifyTarget tells the scripts how to reach this process through ch.
func (rs *requestTable) notifyTarget(ch *backend.Channel) script.Notify {
	return script.Notify{Channel: ch.Name, Sharded: rs.channel == nil, Subscribed: ch.Subscribed()}
}

// markHeld ends the wait of l's request and starts l's timer. ok is false if the client closes. lost
// is the reason if l was lost before its grant arrived: the two arrive on different connections.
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

// heldLocks returns the locks held. The caller holds rs.mu.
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

// wakeForClose wakes the waiters, which then see that the client closes, and returns the locks held.
func (rs *requestTable) wakeForClose() []*Lock {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.byID {
		r.signal()
	}
	return rs.heldLocks()
}

// enqueue adds r to the queue of its lock, after the answer a to a call sent at sent.
func (rs *requestTable) enqueue(r *request, sent lease.Moment, a script.Answer) {
	rs.mu.Lock()
	q := rs.queues[r.name]
	if q == nil {
		q = &queue{}
		q.timer = time.AfterFunc(time.Hour, func() { rs.sendHeartbeats(q) })
		rs.queues[r.name] = q
	}
	q.waiters, r.failure = append(q.waiters, r), r.channel.Refusal()
	rs.mu.Unlock()
	rs.recordAnswers(sent, []*request{r}, []script.Answer{a})
}

// dequeue undoes enqueue. The caller holds rs.mu.
func (rs *requestTable) dequeue(r *request) {
	if q := rs.queues[r.name]; q != nil {
		if q.waiters = slices.DeleteFunc(q.waiters, func(w *request) bool { return w == r }); len(q.waiters) == 0 {
			q.timer.Stop()
			delete(rs.queues, r.name)
		}
	}
}

// nextStep returns what the waiter r must do, its state, and what has failed last.
func (rs *requestTable) nextStep(r *request) (g lease.Grant, ask bool, w lease.Waiter, failure error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	g, ask = r.waiter.Next(lease.Now())
	return g, ask, r.waiter, r.failure
}

// retryAfter makes r ask again after a pause, because of err.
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

// setFailure records what has failed, or nil, unless something final has. The caller holds requests.mu.
func (r *request) setFailure(err error) {
	if !isFinal(r.failure) && (err != nil || r.failure != nil) {
		r.failure = err
		r.signal()
	}
}

// foreignPollInterval is how often the first two waiters look at the lock of another library, whose release
// calls nobody. It is within the pauses between the attempts of redsync, 50 to 250 ms.
const foreignPollInterval = 100 * time.Millisecond

// recordAnswers records the answers for waiters of one lock to a call sent at sent, and sets the timer for
// their next heartbeat.
func (rs *requestTable) recordAnswers(sent lease.Moment, waiters []*request, answers []script.Answer) {
	now := lease.Now()
	foreign := answers[0].Foreign()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i, r := range waiters {
		a := answers[i]
		before := r.waiter.Place
		switch {
		case a.Position == 0: // it was granted the lock, or forgotten
			r.askAgain()
			continue
		case foreign && a.Blocked():
			r.setFailure(rs.c.foreignValueError(r))
			continue
		case a.Position < 0:
			a.Position = before.Position
		}
		if foreign {
			a.ExpiresIn = min(a.ExpiresIn, foreignPollInterval)
		}
		r.setFailure(nil)
		r.waiter.Queued(now, sent, lease.Place{Position: a.Position, Fence: a.Fence, Holder: a.Holder, ExpiresIn: a.ExpiresIn})
		if r.onWait != nil && (a.Position != before.Position || a.Holder != before.Holder) || a.ExpiresIn < 0 {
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

func (rs *requestTable) sendHeartbeatBatch(waiters []*request, holder string) error {
	first := waiters[0]
	ids := make([]string, len(waiters))
	for i, r := range waiters {
		ids[i] = r.ID
	}
	wantsPosition := func(i int) bool { return i < 2 || waiters[i].onWait != nil } // the first two may be next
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
