package lease

import "time"

// maxClaim is the longest claim: how long a waiter that is cut off can delay those behind it.
const maxClaim = time.Minute

// Claim returns for how long Redis keeps the place of a waiter with this time to live, and for how
// long it hands the lock over to it.
func Claim(ttl time.Duration) time.Duration { return min(ttl, max(time.Second, ttl/3), maxClaim) }

// A Grant is a hold that Redis has handed over.
type Grant struct {
	Fence uint64 // 0 for none
	Since int64  // Unix ms on Redis's clock
}

// A Place is what Redis says of a waiter in the queue.
type Place struct {
	Position  int           // from 1
	Fence     uint64        // of the last grant
	Holder    string        // as it is stored
	ExpiresIn time.Duration // until the first hold ends; negative if unknown
}

// A Waiter knows what a client in the queue of a lock must do next.
type Waiter struct {
	Claim time.Duration
	Place Place  // by the last answer
	Asked Moment // when the call with that answer was sent; zero before the first

	expires        Moment        // when the first hold ends; zero if unknown
	rtt            time.Duration // the shortest round trip
	grant          Grant         // newer than Place
	mustAsk        bool          // a message may have been missed
	awaitingAnswer bool          // the answer to that is missing, so heartbeats leave it out
}

// Queued records an answer, to a call sent at sent, that found the waiter in the queue.
func (w *Waiter) Queued(now, sent Moment, p Place) {
	w.awaitingAnswer = false
	if took := now.Sub(sent); w.rtt == 0 || took < w.rtt {
		w.rtt = took
	}
	if w.Asked.IsZero() || sent.After(w.Asked) {
		w.Asked = sent
		w.Place = p
		w.expires = Moment{}
		if p.ExpiresIn >= 0 {
			w.expires = now.Add(p.ExpiresIn)
		}
	}
	if w.grant.Fence <= w.Place.Fence { // from before that answer
		w.grant = Grant{}
	}
}

// Granted records a message that hands the lock over.
func (w *Waiter) Granted(g Grant) {
	if g.Fence > w.Place.Fence {
		w.grant = g
	}
}

// AskAgain makes Next ask for the lock.
func (w *Waiter) AskAgain() {
	w.mustAsk = true
	w.awaitingAnswer = true
}

// Next returns a grant, which lasts for Claim from Asked on, or else whether to ask for the lock.
// If too little of a grant is left for its first renewal, which may take a new connection, it
// asks too: the answer grants a whole time to live.
func (w *Waiter) Next(now Moment) (g Grant, ask bool) {
	g = w.grant
	ask = w.mustAsk
	w.grant = Grant{}
	w.mustAsk = false
	if g.Fence != 0 && w.Claim-now.Sub(w.Asked) <= max(w.Claim/4, SettleAfter+4*w.rtt) {
		return Grant{}, true
	}
	return g, ask
}

// BeatIn returns the time until the waiter needs a heartbeat; ok is false if it is asking instead.
// One is due every half claim. For the first two waiters one is due when the holder's time is
// over, because a dead holder calls nobody.
func (w *Waiter) BeatIn(now Moment) (d time.Duration, ok bool) {
	d = w.Asked.Add(w.Claim / 2).Sub(now)
	if p := w.Place.Position; (p == 1 || p == 2) && !w.expires.IsZero() {
		d = min(d, w.expires.Sub(now)+time.Duration(p)*2*time.Millisecond)
	}
	return d, !w.awaitingAnswer
}
