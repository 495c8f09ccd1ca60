package selector

import (
	"fmt"
	"time"
)

// Standing is the status of one peer in a selector, as Explain reports it. A turn is one pick.
type Standing[T any] struct {
	Peer T
	ID   string
	Tier Tier // priority class: Live, Cooling or LastResort
	// Rank is the position in the order of Selector.Order, from 0, or -1 if Order leaves
	// the peer out.
	Rank    int
	Share   float64       // share of the turns, or under ByKey of the keys; 0 to 1
	Load    int           // requests in flight: calls of Take without Done or Cancel
	Latency time.Duration // moving average of the reported requests; 0 if there are none
	Strikes int           // number of consecutive failed requests
	Why     string        // human-readable reason for Tier and Rank
}

// Explain returns the state of every peer: first those that Order would yield for the
// pick options w, in that order, and then the others. It does not advance the rotation.
// LeastLoaded, Random and Fastest pick at random, so their next pick may differ from the first
// peer listed.
func (s *Selector[T]) Explain(w Want) []Standing[T] {
	r := s.currentRing()
	ps := s.peerSet
	ps.mu.Lock()
	defer ps.mu.Unlock()
	order := r.failoverOrder(s.upcoming(r, w.Exclude))
	if s.picksByKey(w) {
		order = r.keyOrder(w.Key, w.Exclude)
	}
	now := ps.now()
	out := make([]Standing[T], 0, len(ps.byID))
	shown := make(map[*peerState[T]]bool, len(r.entries))
	add := func(i int) *Standing[T] {
		p := r.entries[i]
		shown[p.state] = true
		st := p.state.standing()
		st.Tier = r.tier(i)
		st.Load = int(p.inFlight.Load())
		out = append(out, st)
		return &out[len(out)-1]
	}
	shares := r.shares(w.Exclude)
	for i := range order {
		st := add(i)
		st.Rank = len(out) - 1
		st.Share = shares[i]
		st.Why = s.reason(r, i, now)
	}
	for i := range r.failoverOrder(0, 0, nil) { // all peers of r
		if r.excludes(i, w.Exclude) {
			add(i).Why = "excluded by the caller"
		}
	}
	for _, state := range ps.sortedPeers() {
		if shown[state] {
			continue
		}
		st := state.standing()
		st.Tier = LastResort
		st.Why = "does not match"
		if state.id == ps.cfg.Self && ps.cfg.SelfRule == SelfNever {
			st.Why = "is this client itself, which is never selected"
		}
		out = append(out, st)
	}
	return out
}

// standing returns the fields of a Standing that are the same in every selector.
func (state *peerState[T]) standing() Standing[T] {
	return Standing[T]{
		Peer:    state.peer,
		ID:      state.id,
		Rank:    -1,
		Latency: time.Duration(state.stats.latency.mean()),
		Strikes: int(state.stats.consecutiveFailures.Load()),
	}
}

// upcoming returns the position and the number of the next turn whose peer is not excluded,
// without taking the turn. It also returns exclude, so that its results can be passed directly
// to [ring.failoverOrder].
func (s *Selector[T]) upcoming(r *ring[T], exclude []string) (at int, t uint64, _ []string) {
	t = r.turn.Load() &^ closedBit
	if r.size == 0 {
		return 0, t, exclude
	}
	positionOf := func(t uint64) int { return int(t % uint64(r.size)) }
	if len(exclude) > 0 {
		t = s.sideTurns.peek(exclude, func(t uint64) bool { return r.endsSearch(positionOf(t), exclude) })
	}
	return positionOf(t), t, exclude
}

// shares returns each peer's share of the turns or keys, by index in r.peers.
func (r *ring[T]) shares(exclude []string) []float64 {
	out := make([]float64, len(r.peers))
	sum := 0.0
	for i := range r.rotation(0) {
		switch {
		case r.excludes(i, exclude):
			continue
		case r.hashRing != nil:
			out[i] = float64(r.hashRing.peerPoints[i])
		case r.counts != nil: // a weighted rotation
			out[i] = float64(r.counts[i])
		default:
			out[i] = 1
		}
		sum += out[i]
	}
	if sum == 0 {
		// The whole rotation is excluded, so the best tier outside it gets the turns.
		// In a ranked tier, the first peer gets all.
		var tier Tier
		for i := range r.fallbacks(0, exclude) {
			if sum > 0 && (r.tier(i) != tier || r.isRanked(tier)) {
				break
			}
			tier = r.tier(i)
			out[i] = 1
			sum++
		}
	}
	for i := range out {
		out[i] /= max(sum, 1)
	}
	return out
}

// reason returns Standing.Why for peer i of r. The caller holds peerSet.mu.
func (s *Selector[T]) reason(r *ring[T], i int, now time.Duration) string {
	state := r.entries[i].state
	ps := s.peerSet
	switch r.tier(i) {
	case Cooling:
		failed := "a failed request"
		n := state.stats.consecutiveFailures.Load()
		if s.policy == ByKey {
			n = state.failureStreak()
		}
		if n > 1 {
			failed = fmt.Sprintf("%d failed requests in a row", n)
		}
		return fmt.Sprintf("cooling down for %v after %s", (state.coolUntil - now).Round(time.Millisecond), failed)
	case LastResort:
		if state.id == ps.cfg.Self && ps.cfg.SelfRule == SelfLast {
			return "is this client itself, the last resort"
		}
		return "on standby"
	}
	if i >= r.poolEnd { // outside the rotation
		if s.policy == Nearest {
			return "live, but farther than others"
		}
		return "live, but in another zone"
	}
	switch {
	case state.joinedAt >= 0 && now-state.joinedAt < ps.cfg.SlowStart:
		return "in slow start: it has just joined"
	case s.policy == ByKey:
		return "selected by key"
	case s.policy.isRandom():
		return "selected at random"
	}
	return "takes turns"
}
