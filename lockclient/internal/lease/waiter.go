package lease

import "time"

// maxClaim bounds the result of ClaimFor, and so how long a disconnected waiter can delay the
// waiters behind it.
const maxClaim = time.Minute

// ClaimFor returns the claim of a waiter that requests a lock with this time to live. The claim is
// the waiter's own timeout: Redis keeps the waiter in the queue for that long without a heartbeat.
// It is also the initial lease of a lock that is handed over to the waiter.
func ClaimFor(ttl time.Duration) time.Duration { return min(ttl, max(time.Second, ttl/3), maxClaim) }

// A Grant is a hold that Redis has handed over.
type Grant struct {
	Fence uint64 // fencing token; 0 means no grant
	Since int64  // time of the grant, in Unix ms on Redis's clock

	// Only a message has these two.
	Span     time.Duration // for how long Redis keeps the hold
	Evidence string        // describes the server and its term at the time of the grant, or is empty
}

// A QueueState is the state of a waiter in the queue, as Redis has reported it.
type QueueState struct {
	Position  int           // position in the queue, from 1
	Fence     uint64        // fencing token of the lock's last grant
	Holder    string        // the holder's value, as stored in Redis
	ExpiresIn time.Duration // time until the first hold ends; negative if unknown
}

// A Waiter tracks a client in the queue of a lock, and decides its next step.
type Waiter struct {
	Claim  time.Duration // the waiter's timeout in the queue, see ClaimFor
	Queue  QueueState    // state in the last answer
	SentAt Moment        // when the call with that answer was sent; zero before the first

	holdExpiry     Moment        // when the earliest current hold expires; zero if unknown
	rtt            time.Duration // the shortest round trip
	grant          Grant         // pending grant that is newer than Queue
	mustRetry      bool          // the acquisition must be repeated: a message may have been missed
	awaitingAnswer bool          // the repeated acquisition is unanswered, so heartbeats skip this waiter
}

// RecordAnswer records an answer, to a call sent at sent, that found the waiter in the queue.
func (w *Waiter) RecordAnswer(now, sent Moment, state QueueState) {
	w.awaitingAnswer = false
	if took := now.Sub(sent); w.rtt == 0 || took < w.rtt {
		w.rtt = took
	}
	if w.SentAt.IsZero() || sent.After(w.SentAt) {
		w.SentAt = sent
		w.Queue = state
		w.holdExpiry = Moment{}
		if state.ExpiresIn >= 0 {
			w.holdExpiry = now.Add(state.ExpiresIn)
		}
	}
	if w.grant.Fence <= w.Queue.Fence { // the grant predates that answer, so it is stale
		w.grant = Grant{}
	}
}

// RecordGrant records a message that hands the lock over.
func (w *Waiter) RecordGrant(g Grant) {
	if g.Fence > w.Queue.Fence {
		w.grant = g
	}
}

// RequireRetry makes the next call of Next report that the acquisition must be repeated.
func (w *Waiter) RequireRetry() {
	w.mustRetry = true
	w.awaitingAnswer = true
}

// Next returns the pending grant, which lasts for at least Claim, counted from SentAt, or else whether to
// repeat the acquisition. If too little of the grant is left for its first renewal, which may need
// a new connection, Next drops the grant and reports retry, because a repeated acquisition grants a
// whole time to live.
func (w *Waiter) Next(now Moment) (g Grant, retry bool) {
	g = w.grant
	retry = w.mustRetry
	w.grant = Grant{}
	w.mustRetry = false
	remaining := w.Claim - now.Sub(w.SentAt)
	needed := max(w.Claim/4, LongHoldAfter+4*w.rtt)
	if g.Fence != 0 && remaining <= needed {
		return Grant{}, true
	}
	return g, retry
}

// NextHeartbeat returns the time until the waiter needs a heartbeat; ok is false while it repeats its
// acquisition instead. A heartbeat is due every half claim. For the first two waiters one is also
// due just after the hold expires, because a dead holder hands nothing over.
func (w *Waiter) NextHeartbeat(now Moment) (d time.Duration, ok bool) {
	d = w.SentAt.Add(w.Claim / 2).Sub(now)
	if p := w.Queue.Position; (p == 1 || p == 2) && !w.holdExpiry.IsZero() {
		d = min(d, w.holdExpiry.Sub(now)+time.Duration(p)*2*time.Millisecond)
	}
	return d, !w.awaitingAnswer
}
