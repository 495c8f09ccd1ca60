package selector

import (
	"iter"
	"math"
	"slices"
	"time"
)

// Want restricts a pick. The zero value has no restrictions.
type Want struct {
	// Key selects the peer under ByKey. Other policies ignore it.
	Key string
	// Exclude has the IDs of peers that must not be picked, such as those already tried.
	Exclude []string
}

// Turn is a picked peer. It counts as load of the peer until Done or Cancel.
type Turn[T any] struct {
	Peer T
	// Tier is the peer's tier. It is not Live only if no live peer was left.
	Tier Tier

	selector *Selector[T]
	place    *place[T]
}

// Take picks a peer like Next, or like NextFor if w has a key, and counts a request to it
// until [Turn.Done] or [Turn.Cancel]. The turns of excluded peers are spread over all
// others. If all are excluded, the error is a *NoMatchError.
func (s *Selector[T]) Take(w Want) (Turn[T], error) {
	r := s.fresh()
	i := 0
	if s.keyed(w) {
		i = s.byKey(r, w.Key, w.Exclude)
	} else {
		var at int
		var t uint64
		r, at, t = s.choose(r, w.Exclude)
		i = r.resolve(at, t, w.Exclude)
	}
	if i < 0 {
		return Turn[T]{}, r.none()
	}
	p := r.places[i]
	p.load.Add(1)
	s.load.Add(1)
	return Turn[T]{Peer: r.peers[i], Tier: r.tier(i), selector: s, place: p}, nil
}

// Done ends the turn and reports its result, as [Selector.Report] does. Call either Done
// or Cancel, once.
func (t Turn[T]) Done(err error, latency time.Duration) {
	t.place.load.Add(-1)
	t.selector.load.Add(-1)
	t.selector.roster.report(t.place.seat, err, latency)
}

// Cancel ends the turn without a result, for example because the caller gave up.
func (t Turn[T]) Cancel() {
	t.place.load.Add(-1)
	t.selector.load.Add(-1)
}

// Order is like All, with the restrictions of w and the tier of each peer. Under ByKey
// the order is the one in which the key moves on if peers fail. The peers do not count as
// loaded.
func (s *Selector[T]) Order(w Want) iter.Seq2[T, Tier] {
	return func(yield func(T, Tier) bool) {
		r := s.fresh()
		var order iter.Seq[int]
		if s.keyed(w) {
			order = r.keyOrder(w.Key, w.Exclude)
		} else {
			var at int
			var t uint64
			r, at, t = s.choose(r, w.Exclude)
			order = r.from(at, t, w.Exclude)
		}
		for i := range order {
			if !yield(r.peers[i], r.tier(i)) {
				return
			}
		}
	}
}

// choose takes a turn and returns the position that the policy of s gives it, -1
// when there is nobody, and its number. The ring may be a later one than r. When the peer
// there is excluded it takes the next turn, until one falls on another peer, if any in the
// rotation is left: the peer after an excluded one would get twice its share otherwise.
func (s *Selector[T]) choose(r *ring[T], exclude []string) (_ *ring[T], at int, t uint64) {
	for {
		r, t = s.take(r)
		at = s.positionFor(r, t, exclude)
		if r.cold {
			at = s.applySlowStart(r, at, fold(t^mulA, mulC))
		}
		if at < 0 || !r.excludes(r.owner(at), exclude) || !r.anyAllowed(exclude) {
			return r, at, t
		}
	}
}

// maxPasses bounds how often a turn is passed on. If all peers have just joined, one turn
// in a thousand gets that far.
const maxPasses = 64

// applySlowStart returns position at, unless the peer there has joined a moment ago and passes the
// turn on: at first nine of ten, then ever fewer. The turn goes to a random position, whose
// peer may pass it on too. So a new peer counts as a part of its weight.
func (s *Selector[T]) applySlowStart(r *ring[T], at int, random uint64) int {
	ps := s.roster
	for range maxPasses {
		state := r.places[r.owner(at)].seat
		if state.joinedAt < 0 {
			break
		}
		age := ps.now() - state.joinedAt
		if float64(random>>11)/(1<<53) < 0.1+0.9*float64(age)/float64(ps.cfg.SlowStart) {
			break
		}
		at = draw(fold(random, mulB), r.size)
		random = fold(random^mulA, mulC)
	}
	return at
}

// positionFor returns the position that turn t of r falls on by the policy of s. Of several
// that are drawn it is not that of an excluded peer, unless all are excluded.
func (s *Selector[T]) positionFor(r *ring[T], t uint64, exclude []string) int {
	switch {
	case r.size == 0:
		return -1
	case !s.policy.draws():
		return int(t % uint64(r.size))
	}
	// Drawn from the number of the turn: that costs less than a generator of
	// random numbers, and gives the same picks for the same seed.
	random := fold(r.salt^t, mulB)
	a := draw(random, r.size)
	if s.policy == Random {
		return a
	}
	b := r.wrap(a, 1+draw(random<<32, r.size-1)) // another one, each as likely
	if s.policy == Fastest {
		return s.fastest(r, exclude, a, b, draw(fold(random, mulC), r.size))
	}
	i := r.owner(a)
	j := r.owner(b)
	if r.excludes(i, exclude) || !r.excludes(j, exclude) && r.loadScore(j) < r.loadScore(i) && !s.roster.failsMore(r.places[j].seat, r.places[i].seat) {
		a = b
	}
	return a
}

// fastest returns the one of several positions whose peer has the least cost. A later
// one does not win if it fails more.
func (s *Selector[T]) fastest(r *ring[T], exclude []string, at ...int) int {
	ps := s.roster
	now := time.Duration(ps.clock.Load())
	best, least := at[0], math.Inf(1)
	var bestPeer *peerState[T] // at best
	for _, at := range at {
		i := r.owner(at)
		if r.excludes(i, exclude) {
			continue
		}
		state := r.places[i].seat
		if cost := ps.cost(state, r.inFlight(i), now); cost < least && (bestPeer == nil || !ps.failsMore(state, bestPeer)) {
			best = at
			least = cost
			bestPeer = state
		}
	}
	return best
}

// draw makes a number below n of the first bits of lots.
func draw(random uint64, n int) int { return int((random >> 32) * uint64(n) >> 32) }

// inFlight returns the turns of peer i in hand, for its share: one of twice the mean weight
// has half of what it has. Nothing else goes by weight here, as peers are drawn by it.
func (r *ring[T]) inFlight(i int) float64 {
	n := float64(r.places[i].load.Load())
	if r.counts != nil {
		n *= float64(r.size) / float64(r.pool) / float64(r.counts[i])
	}
	return n
}

// loadScore is the turns of peer i in hand, each of which takes the longer the busier the peer
// says it is, and what the next one would take on top.
func (r *ring[T]) loadScore(i int) float64 {
	busy := r.places[i].seat.reported.load.get()
	return r.inFlight(i)*(1+busy) + busy
}

// excludes says whether the caller does not want peer i.
func (r *ring[T]) excludes(i int, ids []string) bool {
	return len(ids) > 0 && slices.Contains(ids, r.places[i].seat.id)
}

// anyAllowed says whether any peer in the rotation is not excluded.
func (r *ring[T]) anyAllowed(exclude []string) bool {
	for i := range r.rotation(0) {
		if !r.excludes(i, exclude) {
			return true
		}
	}
	return false
}

// resolve returns the index of the peer that gets turn t, which fell on position at, or -1.
func (r *ring[T]) resolve(at int, t uint64, exclude []string) int {
	if at < 0 {
		return -1
	}
	if i := r.owner(at); !r.excludes(i, exclude) {
		return i
	}
	for i := range r.rest(t, exclude) {
		return i
	}
	return -1
}
