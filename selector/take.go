package selector

import (
	"iter"
	"math"
	"slices"
	"time"
)

// Want holds the options of one pick. The zero value has no restrictions.
type Want struct {
	// Key selects the peer under ByKey. Other policies ignore it.
	Key string
	// Exclude has the IDs of peers that must not be picked, such as those already tried.
	Exclude []string
}

// Turn is one pick: a handle for a request to the picked peer. The request counts as in flight,
// and so toward the load of the peer, until Done or Cancel is called.
type Turn[T any] struct {
	Peer T
	// Tier is the peer's priority class. It is Live unless no live peer was left.
	Tier Tier

	selector *Selector[T]
	entry    *entry[T]
}

// Take picks a peer like Next, or like NextFor if w has a key, and counts a request to it
// until [Turn.Done] or [Turn.Cancel]. A pick with exclusions rotates over the peers that it allows, and
// uses up no turn of other picks. If all are excluded, the error is a *NoMatchError.
func (s *Selector[T]) Take(w Want) (Turn[T], error) {
	r := s.currentRing()
	i := 0
	if s.picksByKey(w) {
		i = s.peerForKey(r, w.Key, w.Exclude)
	} else {
		var at int
		var t uint64
		r, at, t = s.choose(r, w.Exclude)
		i = r.peerForTurn(at, t, w.Exclude)
	}
	if i < 0 {
		return Turn[T]{}, r.noPeerError()
	}
	p := r.entries[i]
	p.inFlight.Add(1)
	s.inFlight.Add(1)
	return Turn[T]{Peer: r.peers[i], Tier: r.tier(i), selector: s, entry: p}, nil
}

// Done ends the turn and reports its result, as [Selector.Report] does. Call either Done
// or Cancel, once.
func (t Turn[T]) Done(err error, latency time.Duration) {
	t.entry.inFlight.Add(-1)
	t.selector.inFlight.Add(-1)
	t.selector.peerSet.report(t.entry.state, err, latency)
}

// Cancel ends the turn without a result, for example because the caller gave up.
func (t Turn[T]) Cancel() {
	t.entry.inFlight.Add(-1)
	t.selector.inFlight.Add(-1)
}

// Order yields the next peer and then the others, in failover order and each with its tier. It
// skips the peers in w.Exclude. Under ByKey it
// yields the key's owner, then the peers that the key falls back to. Unlike Take, it counts no
// request as in flight.
func (s *Selector[T]) Order(w Want) iter.Seq2[T, Tier] {
	return func(yield func(T, Tier) bool) {
		r := s.currentRing()
		var order iter.Seq[int]
		if s.picksByKey(w) {
			order = r.keyOrder(w.Key, w.Exclude)
		} else {
			var at int
			var t uint64
			r, at, t = s.choose(r, w.Exclude)
			order = r.failoverOrder(at, t, w.Exclude)
		}
		for i := range order {
			if !yield(r.peers[i], r.tier(i)) {
				return
			}
		}
	}
}

// choose takes a turn from r, or from its successor if r was replaced meanwhile. It returns
// that ring, the position that the policy selects (-1 if the ring is empty), and the number of
// the turn. A pick with exclusions takes its turn from sideTurns instead.
func (s *Selector[T]) choose(r *ring[T], exclude []string) (_ *ring[T], at int, t uint64) {
	if len(exclude) == 0 {
		r, t = s.takeTurn(r)
		return r, s.warmPositionFor(r, t, nil), t
	}
	t = s.sideTurns.take(exclude, func(t uint64) bool {
		at = s.warmPositionFor(r, t, exclude)
		return r.endsSearch(at, exclude)
	})
	return r, at, t
}

// endsSearch reports whether the peer at position at is allowed, or no other peer in the rotation is.
func (r *ring[T]) endsSearch(at int, exclude []string) bool {
	return at < 0 || !r.excludes(r.peerAt(at), exclude) || !r.anyAllowed(exclude)
}

// warmPositionFor is positionFor with slow start.
func (s *Selector[T]) warmPositionFor(r *ring[T], t uint64, exclude []string) int {
	at := s.positionFor(r, t, exclude)
	if r.slowStart {
		// fold hashes two words; mulA, mulB and mulC are its mixing constants.
		at = s.applySlowStart(r, at, fold(t^mulA, mulC))
	}
	return at
}

// maxRedirects bounds how often slow start redirects one turn. If all peers have just joined, one
// turn in a thousand reaches the limit.
const maxRedirects = 64

// applySlowStart returns the position that gets a turn which fell on position at. A peer in
// slow start declines turns: at first nine of ten, then linearly fewer. A declined turn goes to
// a random position, whose peer may decline it too. random seeds these decisions.
func (s *Selector[T]) applySlowStart(r *ring[T], at int, random uint64) int {
	ps := s.peerSet
	for range maxRedirects {
		state := r.entries[r.peerAt(at)].state
		if state.joinedAt < 0 { // slow start does not apply to this peer
			break
		}
		age := ps.now() - state.joinedAt
		acceptChance := 0.1 + 0.9*float64(age)/float64(ps.cfg.SlowStart)
		uniform := float64(random>>11) / (1 << 53) // in [0, 1)
		if uniform < acceptChance {
			break
		}
		at = scaleRandom(fold(random, mulB), r.size)
		random = fold(random^mulA, mulC)
	}
	return at
}

// positionFor returns the position that the policy of s selects for turn t of r, or -1 if r is
// empty. Among several random candidates it prefers a peer that is not excluded.
func (s *Selector[T]) positionFor(r *ring[T], t uint64, exclude []string) int {
	switch {
	case r.size == 0:
		return -1
	case !s.policy.isRandom():
		return int(t % uint64(r.size))
	}
	// Hashing the turn's number is cheaper than a random number generator, and gives the same
	// picks for the same seed.
	random := fold(r.salt^t, mulB)
	a := scaleRandom(random, r.size)
	if s.policy == Random {
		return a
	}
	b := r.wrap(a, 1+scaleRandom(random<<32, r.size-1)) // uniform over the other positions
	if s.policy == Fastest {
		return s.fastest(r, exclude, a, b, scaleRandom(fold(random, mulC), r.size))
	}
	i := r.peerAt(a)
	j := r.peerAt(b)
	if r.excludes(i, exclude) {
		return b
	}
	lessLoaded := !r.excludes(j, exclude) && r.loadScore(j) < r.loadScore(i)
	if lessLoaded && !s.peerSet.failsMore(r.entries[j].state, r.entries[i].state) {
		return b
	}
	return a
}

// fastest returns the candidate position whose peer has the lowest expected cost. A cheaper
// peer is passed over if it fails clearly more requests than the best peer so far.
func (s *Selector[T]) fastest(r *ring[T], exclude []string, candidates ...int) int {
	ps := s.peerSet
	now := time.Duration(ps.clock.Load())
	best := candidates[0]
	least := math.Inf(1)
	var bestPeer *peerState[T]
	for _, at := range candidates {
		i := r.peerAt(at)
		if r.excludes(i, exclude) {
			continue
		}
		state := r.entries[i].state
		cost := ps.cost(state, r.inFlight(i), now)
		cheaper := cost < least
		if cheaper && (bestPeer == nil || !ps.failsMore(state, bestPeer)) {
			best = at
			least = cost
			bestPeer = state
		}
	}
	return best
}

// scaleRandom maps the high 32 bits of random to a number in [0, n).
func scaleRandom(random uint64, n int) int { return int((random >> 32) * uint64(n) >> 32) }

// inFlight returns the number of unfinished turns of peer i, divided by its weight relative to
// the mean. Latency and reported load need no such scaling, because the policies that compare
// them already draw their candidates by weight.
func (r *ring[T]) inFlight(i int) float64 {
	n := float64(r.entries[i].inFlight.Load())
	if r.counts != nil { // weighted: peer i has counts[i] of size positions, among poolEnd peers
		n *= float64(r.size) / float64(r.poolEnd) / float64(r.counts[i])
	}
	return n
}

// loadScore returns the value that LeastLoaded minimizes: the requests in flight to peer i,
// scaled up by the load that the peer reports, plus that load for the next request.
func (r *ring[T]) loadScore(i int) float64 {
	reportedLoad := r.entries[i].state.reported.load.get()
	return r.inFlight(i)*(1+reportedLoad) + reportedLoad
}

// excludes reports whether the ID of peer i is in ids.
func (r *ring[T]) excludes(i int, ids []string) bool {
	return len(ids) > 0 && slices.Contains(ids, r.entries[i].state.id)
}

// anyAllowed reports whether any peer in the rotation is not excluded.
func (r *ring[T]) anyAllowed(exclude []string) bool {
	for i := range r.rotation(0) {
		if !r.excludes(i, exclude) {
			return true
		}
	}
	return false
}

// peerForTurn returns the index of the peer for turn t, which fell on position at. If that peer is
// excluded, it returns the first fallback peer that is not, or -1.
func (r *ring[T]) peerForTurn(at int, t uint64, exclude []string) int {
	if at < 0 {
		return -1
	}
	if i := r.peerAt(at); !r.excludes(i, exclude) {
		return i
	}
	for i := range r.fallbacks(t, exclude) {
		return i
	}
	return -1
}
