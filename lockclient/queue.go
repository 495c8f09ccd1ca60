package lockclient

import (
	"container/list"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// A queue contains this process's waiters for one lock. Its timer sends heartbeats for all of them
// together. Only a heartbeat looks at all waiters, so joining and leaving take constant time.
// requestTable.mu guards it.
type queue struct {
	waiters  list.List // of *request, in the order of arrival
	timer    *time.Timer
	due      time.Time // when the next heartbeat is due; zero if none is
	beating  bool      // a heartbeat is under way, and sets the timer when it ends
	failures int       // consecutive failed heartbeats
}

// all yields the waiters in the order of arrival.
func (q *queue) all() iter.Seq[*request] {
	return func(yield func(*request) bool) {
		for e := q.waiters.Front(); e != nil && yield(e.Value.(*request)); {
			e = e.Next()
		}
	}
}

// beatBy makes the next heartbeat due at the time at, unless it is due earlier.
func (q *queue) beatBy(at time.Time) {
	if q.due.IsZero() || at.Before(q.due) {
		q.due = at
		q.setTimer()
	}
}

func (q *queue) setTimer() {
	if !q.beating && !q.due.IsZero() && q.waiters.Len() > 0 {
		q.timer.Reset(max(time.Until(q.due), time.Millisecond))
	}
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
	r.wake = make(chan struct{}, 1)
	r.queued = q.waiters.PushBack(r)
	r.failure = asUnavailable(r.channel.Refusal(), "")
	rt.mu.Unlock()
	rt.recordAnswers(sent, []*request{r}, []script.Answer{a})
}

// dequeue undoes enqueue. The caller holds rt.mu.
func (rt *requestTable) dequeue(r *request) {
	if r.queued == nil {
		return
	}
	q := rt.queues[r.name]
	q.waiters.Remove(r.queued)
	r.queued = nil
	if q.waiters.Len() == 0 {
		q.timer.Stop()
		delete(rt.queues, r.name)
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
	q := rt.queues[waiters[0].name]
	for i, r := range waiters {
		a := answers[i]
		before := r.waiter.Queue
		switch {
		case r.queued == nil: // its wait has ended meanwhile
			continue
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
		d, _ := r.waiter.NextHeartbeat(now)
		q.beatBy(now.Time.Add(d))
		q.failures = 0
	}
}

// sendHeartbeats sends heartbeats for the waiters in q. It is called by q's timer.
func (rt *requestTable) sendHeartbeats(q *queue) {
	s := &rt.c.store
	if rt.c.closing.Load() || !s.tasks.Begin() {
		return
	}
	defer s.tasks.End()
	waiters, holder, ok := rt.beginHeartbeat(q)
	if !ok {
		return
	}
	var err error
	for part := range slices.Chunk(waiters, script.MaxHeartbeatWaiters) {
		if err = rt.sendHeartbeatBatch(part, holder); err != nil {
			break
		}
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if err != nil {
		for _, r := range waiters {
			r.setFailure(err)
		}
		q.beatBy(time.Now().Add(backend.Backoff(q.failures)))
		q.failures++
	}
	q.beating = false
	q.setTimer()
}

// beginHeartbeat returns the waiters in q that need a heartbeat, and the holder that the first of
// them knows. The others repeat their acquisition, whose answer schedules their next heartbeat. ok
// is false if a heartbeat is under way.
func (rt *requestTable) beginHeartbeat(q *queue) (waiters []*request, holder string, ok bool) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if q.beating {
		return nil, "", false
	}
	q.beating = true
	q.due = time.Time{}
	for r := range q.all() {
		if _, needed := r.waiter.NextHeartbeat(lease.Moment{}); needed {
			waiters = append(waiters, r)
		}
	}
	if len(waiters) > 0 {
		holder = waiters[0].waiter.Queue.Holder
	}
	return waiters, holder, true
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
