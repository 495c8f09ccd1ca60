package selector

import (
	"iter"
	"sync/atomic"
	"time"
)

// A ring is a snapshot of a selector's rotation: a cycle of positions, each of which belongs to a
// peer. Each pick takes a turn, which is the next value of a counter, and turn t falls on position
// t%size. Only turn and successor change after a ring is published, so picks need no lock.
//
// The pool is the set of peers in the rotation. The other peers are fallbacks, which have no position.
type ring[T any] struct {
	turn atomic.Uint64 // the number of the next turn; has closedBit once the ring is replaced
	// successor takes the turns of a closed ring until it is published. The link is then dropped, so
	// that a ring which a caller still holds keeps no later ring alive.
	successor atomic.Pointer[ring[T]]
	fastPeers []T      // the pool, if inOrder is set and each peer has one position; otherwise empty
	peers     []T      // the pool, followed by the fallbacks in order of tier
	slots     []uint32 // maps each position to an index in peers; nil if each peer has one position
	size      int      // the number of positions

	stable     bool // picks need not check whether the ring is outdated
	inOrder    bool // the ring is stable and not empty, and picks follow the order of its positions
	slowStart  bool // some peer is in slow start, and declines turns
	byDistance bool // the fallbacks are sorted by distance

	version    uint64        // the peerSet.version that the ring was built from
	expires    time.Duration // when the ring must be rebuilt, by peerSet.now; 0 is never
	totalPeers int           // the size of the peerSet, including peers that the filter rejects

	entries    []*entry[T] // parallel to peers
	poolEnd    int         // peers[:poolEnd] are the pool
	liveEnd    int         // peers[:liveEnd] are Live
	coolingEnd int         // peers[liveEnd:coolingEnd] are Cooling, and the rest are LastResort
	salt       uint64      // seeds the random policies
	marks      []mark      // the mark of each position; nil unless the ring is weighted
	counts     []uint32    // the number of positions of each peer in the pool; nil unless the ring is weighted
	hashRing   *hashRing   // nil unless the policy is ByKey
}

// closedBit marks the turn counter of a ring that has been replaced. At a billion picks a second, a
// counter would take 292 years to reach it.
const closedBit = 1 << 63

// An entry is the state of one peer in one selector. It lasts from one ring to the next.
type entry[T any] struct {
	state    *peerState[T] // shared by all selectors of the peerSet
	inFlight atomic.Int64  // calls of Take without Done or Cancel

	// Only a build uses the remaining fields, under peerSet.mu.
	index         int     // in ring.peers
	weight        float64 // the relative share of the turns, after the policy and zones are applied
	positions     int     // the number of positions in a weighted ring
	newPositions  int     // the same for the ring that is being built
	phase         uint64  // where the first of the peer's marks lies
	points        int     // the number of points on the hash ring
	firstPosition int     // where the peer's group starts in the result of positionsByPeer
	seenPositions int     // the offset within that group
	pooledIn      uint64  // the ID of the last build that put the peer in the pool
	keptIn        uint64  // the ID of the last build that found the peer in the previous pool

	distance time.Duration // the round-trip time under Nearest
}

// peerAt returns the index of the peer that has position at.
func (r *ring[T]) peerAt(at int) int {
	if r.slots != nil {
		return int(r.slots[at])
	}
	return at
}

// wrap returns the position k steps after at. Both must be below r.size.
func (r *ring[T]) wrap(at, k int) int {
	if at += k; at >= r.size {
		at -= r.size
	}
	return at
}

// takeTurn takes the next turn of r, or of its successor if r is closed. It returns that ring and the
// number of the turn.
func (s *Selector[T]) takeTurn(r *ring[T]) (*ring[T], uint64) {
	for {
		t := r.turn.Add(1) - 1
		if t < closedBit {
			return r, t
		}
		r = s.successorOf(r)
	}
}

// successorOf returns a later ring than r, which must be closed. If the link is gone, the successor
// has been published.
func (s *Selector[T]) successorOf(r *ring[T]) *ring[T] {
	if next := r.successor.Load(); next != nil {
		return next
	}
	return s.ring.Load()
}

// position returns the position on which the next turn falls.
func (r *ring[T]) position() int {
	if r.size == 0 {
		return 0
	}
	return int((r.turn.Load() &^ closedBit) % uint64(r.size))
}

// tier returns the tier of peer i.
func (r *ring[T]) tier(i int) Tier {
	switch {
	case i < r.liveEnd:
		return Live
	case i < r.coolingEnd:
		return Cooling
	}
	return LastResort
}

// failoverOrder yields the index of each peer that is not excluded, once: first the pool, starting at
// position at, and then the fallbacks in their order for turn t.
func (r *ring[T]) failoverOrder(at int, t uint64, exclude []string) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range r.rotation(at) {
			if !r.excludes(i, exclude) && !yield(i) {
				return
			}
		}
		for i := range r.fallbacks(t, exclude) {
			if !yield(i) {
				return
			}
		}
	}
}

// rotation yields the index of each peer in the pool once, in the order of their next turns from
// position at.
func (r *ring[T]) rotation(at int) iter.Seq[int] {
	return func(yield func(int) bool) {
		if r.size == 0 {
			return
		}
		if r.slots == nil {
			for i := at; i < r.poolEnd; i++ {
				if !yield(i) {
					return
				}
			}
			for i := range at {
				if !yield(i) {
					return
				}
			}
			return
		}
		seen := newBitset(r.poolEnd)
		for k := range r.slots {
			i := r.peerAt(r.wrap(at, k))
			if seen.add(i) && !yield(i) {
				return
			}
		}
	}
}

// fallbacks yields the index of each fallback that is not excluded, tier by tier. Unless a tier is
// ranked, the turn t selects its first peer, which spreads the failovers over the tier.
func (r *ring[T]) fallbacks(t uint64, exclude []string) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := r.poolEnd; i < len(r.peers); {
			var allowed []int
			tier := r.tier(i)
			for ; i < len(r.peers) && r.tier(i) == tier; i++ {
				if !r.excludes(i, exclude) {
					allowed = append(allowed, i)
				}
			}
			first := 0
			if len(allowed) > 0 && !r.isRanked(tier) {
				first = int((t + r.version) % uint64(len(allowed))) // a rebuild may reset t
			}
			for k := range allowed {
				if !yield(allowed[(first+k)%len(allowed)]) {
					return
				}
			}
		}
	}
}

// isRanked reports whether the fallbacks of a tier are sorted best first: by distance, or by the end
// of their cool-down.
func (r *ring[T]) isRanked(tier Tier) bool { return r.byDistance || tier == Cooling }

// handOver moves the rotation from r to next atomically, so that no turn is repeated or lost.
// resumeAt[k] is the position at which next continues after k turns of r, counted from position from.
// The caller holds peerSet.mu.
//
// The compare-and-swap that closes r succeeds only if no pick has taken a turn since next was
// positioned. A later pick sees closedBit and continues in next, so picks never wait.
func (r *ring[T]) handOver(next *ring[T], from int, resumeAt []int) {
	r.successor.Store(next)
	for {
		t := r.turn.Load()
		turnsTaken := 0
		if n := r.size; n > 0 {
			turnsTaken = (int(t%uint64(n)) - from + n) % n
		}
		next.turn.Store(uint64(resumeAt[turnsTaken]))
		if r.turn.CompareAndSwap(t, t|closedBit) {
			return
		}
	}
}

// bitset is a set of small numbers.
type bitset []uint64

func newBitset(n int) bitset { return make(bitset, (n+63)/64) }

// add adds i, and reports whether it is new.
func (b bitset) add(i int) bool {
	w, m := i/64, uint64(1)<<(i%64)
	if b[w]&m != 0 {
		return false
	}
	b[w] |= m
	return true
}
