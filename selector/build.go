package selector

import (
	"math/rand/v2"
	"slices"
)

// A builder builds the rings of one selector. A ring is an immutable snapshot of the rotation:
// a cycle of positions, each of which belongs to a peer. A place is the entry of one peer,
// which lasts from one ring to the next.
//
// A builder is guarded by peerSet.mu; picks only read the rings.
type builder[T any] struct {
	roster *peerSet[T] // the peers to build from
	root   bool        // the selector is the one that New returned
	policy Policy
	match  func(T) bool // the filter; nil matches all peers
	rand   *rand.Rand
}

// rebuild builds and publishes a ring for the current peers, which continues the rotation of
// the previous ring. The caller holds peerSet.mu.
func (s *Selector[T]) rebuild() *ring[T] {
	old := s.ring.Load()
	next, from, follow := s.builder.build(old)
	s.publish(old, next, from, func(passed int) int { return follow[passed] })
	return next
}

// publish replaces the ring old with next, without losing or repeating a turn. For from and
// follow, see [ring.hand].
func (s *Selector[T]) publish(old, next *ring[T], from int, follow func(passed int) int) {
	old.hand(next, from, follow)
	s.ring.Store(next)
	old.heir.Store(nil)
}

// build returns the ring that continues the rotation of old. from is the position of old's next
// turn. follow[k] is the position at which next resumes if concurrent picks have taken k more
// turns from old.
func (b *builder[T]) build(old *ring[T]) (next *ring[T], from int, follow []int) {
	ps := b.roster
	ps.builds++
	next = &ring[T]{version: ps.version.Load(), known: len(ps.byID)}
	pool, rest := b.classify(old, next)
	for _, p := range pool {
		p.pool = ps.builds // marks p as in the new rotation
	}

	from = old.position()
	stay := old.queue(from)
	var left []*place[T]
	for _, p := range stay {
		p.stays = ps.builds // marks p as in the old rotation
		if p.pool != ps.builds {
			left = append(left, p)
		}
	}
	stay = slices.DeleteFunc(stay, func(p *place[T]) bool { return p.pool != ps.builds })
	var joined []*place[T]
	for _, p := range pool {
		if p.stays != ps.builds {
			joined = append(joined, p)
		}
	}

	next.pool = len(pool)
	even := allotPositions(pool)
	if even {
		next.size = len(pool)
		next.places = b.interleave(stay, joined)
	} else {
		next.places = append(stay, joined...)
	}
	b.setPlaces(next, append(next.places, rest...))
	if !even {
		b.schedule(old, next, from, len(stay))
	}
	if b.policy == ByKey {
		next.keys = ps.buildHashRing(old, next, left)
	}
	if !b.root && old.size == 0 && next.size > 0 {
		// Start at a random position. Otherwise many derived selectors with few picks each
		// would all favor the first peer.
		next.turn.Store(uint64(b.rand.IntN(next.size)))
	}
	b.setFastPaths(next)
	return next, from, old.resumePositions(next, from, ps.builds)
}

// setPlaces sets the places of r and the peers that correspond to them.
func (b *builder[T]) setPlaces(r *ring[T], places []*place[T]) {
	r.places = places
	r.peers = make([]T, len(places), cap(places))
	for i, p := range places {
		r.peers[i] = p.seat.peer
		p.index = i
		if b.root {
			p.seat.rootPlace = p
		}
	}
}

// setFastPaths sets the fields that let a pick from r skip work, and the salt for random picks.
func (b *builder[T]) setFastPaths(r *ring[T]) {
	if b.policy.draws() {
		r.salt = b.rand.Uint64()
	}
	r.steady = b.root && r.due == 0
	r.plain = r.steady && r.size > 0 && !b.policy.draws()
	if r.plain && r.slots == nil {
		r.quick = r.peers[:r.size]
	}
}

// interleave merges joined into stay at random, keeping the order of both. Each interleaving is
// equally likely. So a new peer's wait is uniform over the rotation, and a peer that comes and
// goes gets its fair share whatever its timing.
func (b *builder[T]) interleave(stay, joined []*place[T]) []*place[T] {
	if len(joined) == 0 {
		return stay
	}
	out := make([]*place[T], 0, len(stay)+len(joined))
	for len(stay) > 0 && len(joined) > 0 {
		if b.rand.IntN(len(stay)+len(joined)) < len(joined) {
			out = append(out, joined[0])
			joined = joined[1:]
		} else {
			out = append(out, stay[0])
			stay = stay[1:]
		}
	}
	return append(append(out, stay...), joined...)
}

// queue returns the peers in r's rotation, in the order of their next turns from
// position at on.
func (r *ring[T]) queue(at int) []*place[T] {
	out := make([]*place[T], 0, r.pool)
	for i := range r.rotation(at) {
		out = append(out, r.places[i])
	}
	return out
}

// resumePositions returns, for each number of turns taken from r starting at position at, the
// position at which next continues the rotation. build is the ID of next's build.
func (r *ring[T]) resumePositions(next *ring[T], at int, build uint64) []int {
	out := make([]int, r.size+1)
	out[0] = next.position()
	listed := next.positionsByPeer()
	for k := range r.size {
		p := r.places[r.owner(r.wrap(at, k))]
		if p.pool != build {
			out[k+1] = out[k]
			continue
		}
		if listed == nil {
			out[k+1] = p.index + 1
			continue
		}
		out[k+1] = listed[p.first+min(p.seen, p.count-1)] + 1
		p.seen++
	}
	return out
}

// positionsByPeer returns the positions of r grouped by peer, each group in the order of its
// upcoming turns. It sets place.first to the start of the peer's group. It returns nil if each
// peer has one position.
func (r *ring[T]) positionsByPeer() []int {
	if r.slots == nil {
		return nil
	}
	n := 0
	for _, p := range r.places[:r.pool] {
		p.first = n
		p.seen = 0
		n += p.count
	}
	out := make([]int, n)
	at := r.position()
	for k := range r.slots {
		pos := r.wrap(at, k)
		p := r.places[r.slots[pos]]
		out[p.first+p.seen] = pos
		p.seen++
	}
	for _, p := range r.places[:r.pool] {
		p.seen = 0
	}
	return out
}
