package selector

import (
	"math/rand/v2"
	"slices"
)

// A builder builds the rings of one selector. It is guarded by peerSet.mu; picks only read the rings.
type builder[T any] struct {
	peerSet *peerSet[T] // the peers to build from
	isRoot  bool        // the selector is the one that New returned
	policy  Policy
	match   func(T) bool // the filter; nil matches all peers
	rand    *rand.Rand
}

// rebuild builds and publishes a ring for the current peers, which continues the rotation of
// the previous ring. The caller holds peerSet.mu.
func (s *Selector[T]) rebuild() *ring[T] {
	old := s.ring.Load()
	next, from, resumeAt := s.builder.build(old)
	s.publish(old, next, from, resumeAt)
	return next
}

// publish replaces the ring old with next, without losing or repeating a turn. from is a position
// of old. resumeAt[k] is the position at which next resumes after k turns of old, counted from
// there.
func (s *Selector[T]) publish(old, next *ring[T], from int, resumeAt []int) {
	old.handOver(next, from, resumeAt)
	s.ring.Store(next)
	old.successor.Store(nil)
}

// build returns the ring that continues the rotation of old. from is the position of old's next
// turn. resumeAt[k] is the position at which next resumes if concurrent picks have taken k more
// turns from old.
func (b *builder[T]) build(old *ring[T]) (next *ring[T], from int, resumeAt []int) {
	ps := b.peerSet
	ps.builds++
	next = &ring[T]{version: ps.version.Load(), totalPeers: len(ps.byID)}
	// ps.builds is the ID of this build. An entry is marked by storing that ID in one of its fields.
	pool, fallback := b.classify(old, next)
	for _, p := range pool {
		p.pooledIn = ps.builds
	}

	from = old.position()
	kept := old.upcomingEntries(from)
	var removed []*entry[T]
	for _, p := range kept {
		p.keptIn = ps.builds
		if p.pooledIn != ps.builds {
			removed = append(removed, p)
		}
	}
	kept = slices.DeleteFunc(kept, func(p *entry[T]) bool { return p.pooledIn != ps.builds })
	var added []*entry[T]
	for _, p := range pool {
		if p.keptIn != ps.builds {
			added = append(added, p)
		}
	}

	next.poolEnd = len(pool)
	equalShares := allotPositions(pool)
	if equalShares {
		next.size = len(pool)
		next.entries = b.interleave(kept, added)
	} else {
		next.entries = append(kept, added...)
	}
	next.setEntries(append(next.entries, fallback...))
	if !equalShares {
		b.schedule(old, next, from, len(kept))
	}
	if b.policy == ByKey {
		next.hashRing = ps.buildHashRing(old, next, removed)
	}
	if !b.isRoot && old.size == 0 && next.size > 0 {
		// Start at a random position. Otherwise many derived selectors with few picks each
		// would all favor the first peer.
		next.turn.Store(uint64(b.rand.IntN(next.size)))
	}
	b.setFastPaths(next)
	return next, from, old.resumePositions(next, from, ps.builds)
}

// setEntries sets the entries of r and the peers that correspond to them.
func (r *ring[T]) setEntries(entries []*entry[T]) {
	r.entries = entries
	r.peers = make([]T, len(entries))
	for i, p := range entries {
		r.peers[i] = p.state.peer
		p.index = i
	}
}

// setFastPaths sets the fields that let a pick from r skip work, and the salt for random picks.
func (b *builder[T]) setFastPaths(r *ring[T]) {
	if b.policy.isRandom() {
		r.salt = b.rand.Uint64()
	}
	r.stable = b.isRoot && r.expires == 0
	r.inOrder = r.stable && r.size > 0 && !b.policy.isRandom()
	if r.inOrder && r.slots == nil {
		r.fastPeers = r.peers[:r.size]
	}
}

// interleave merges added into kept at random, keeping the order of both. Each interleaving is
// equally likely. So a new peer's wait is uniform over the rotation, and a peer that comes and
// goes gets its fair share whatever its timing.
func (b *builder[T]) interleave(kept, added []*entry[T]) []*entry[T] {
	if len(added) == 0 {
		return kept
	}
	out := make([]*entry[T], 0, len(kept)+len(added))
	for len(kept) > 0 && len(added) > 0 {
		if b.rand.IntN(len(kept)+len(added)) < len(added) {
			out = append(out, added[0])
			added = added[1:]
		} else {
			out = append(out, kept[0])
			kept = kept[1:]
		}
	}
	return append(append(out, kept...), added...)
}

// upcomingEntries returns the entries in r's rotation, in the order of their next turns from
// position at on.
func (r *ring[T]) upcomingEntries(at int) []*entry[T] {
	out := make([]*entry[T], 0, r.poolEnd)
	for i := range r.rotation(at) {
		out = append(out, r.entries[i])
	}
	return out
}

// resumePositions returns, for each number of turns taken from r starting at position at, the
// position at which next continues the rotation. build is the ID of next's build.
func (r *ring[T]) resumePositions(next *ring[T], at int, build uint64) []int {
	out := make([]int, r.size+1)
	out[0] = next.position()
	positions := next.positionsByPeer()
	for k := range r.size {
		p := r.entries[r.peerAt(r.wrap(at, k))]
		if p.pooledIn != build { // p is not in the rotation of next
			out[k+1] = out[k]
			continue
		}
		if positions == nil {
			out[k+1] = p.index + 1
			continue
		}
		out[k+1] = positions[p.firstPosition+min(p.seenPositions, p.positions-1)] + 1
		p.seenPositions++
	}
	return out
}

// positionsByPeer returns the positions of r grouped by peer, each group in the order of its
// upcoming turns. It sets entry.firstPosition to the start of each group. It returns
// nil if each peer has one position.
func (r *ring[T]) positionsByPeer() []int {
	if r.slots == nil {
		return nil
	}
	n := 0
	for _, p := range r.entries[:r.poolEnd] {
		p.firstPosition = n
		p.seenPositions = 0
		n += p.positions
	}
	out := make([]int, n)
	at := r.position()
	for k := range r.slots {
		pos := r.wrap(at, k)
		p := r.entries[r.slots[pos]]
		out[p.firstPosition+p.seenPositions] = pos
		p.seenPositions++
	}
	for _, p := range r.entries[:r.poolEnd] {
		p.seenPositions = 0
	}
	return out
}
