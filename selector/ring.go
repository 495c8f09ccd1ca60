package selector

import (
	"iter"
	"sync/atomic"
	"time"
)

// ring is one rotation of the peers, immutable but for its turn. Readers share
// it without a lock. A turn falls on a position of the ring, and a position
// belongs to a peer.
type ring[T any] struct {
	// turn counts the turns given so far; turn t falls on position t%size. With
	// the bit closed set no more turns are given here, and the next ring gives
	// them: heir, until that is published as the selector's ring. Then heir is
	// nil, so that a ring that somebody still holds keeps none of the later ones.
	turn      atomic.Uint64
	successor atomic.Pointer[ring[T]]
	fastPeers []T      // those in the rotation when it is plain and has no slots, otherwise empty
	peers     []T      // those in the rotation first, then the others in order of tier
	slots     []uint32 // whose the positions are; nil: one each, in the order of peers
	size      int      // positions
	// A steady ring stays as it is until the next Set puts another in its place:
	// nothing falls due. A plain one is steady, not empty and goes by turns.
	stable, inOrder bool
	slowStart       bool // some have just joined, and pass on turns
	byDistance      bool // those outside the rotation are

	version    uint64        // of the roster it shows
	expires    time.Duration // by roster.now, when it must be made anew; 0 is never
	totalPeers int           // members of the roster

	entries    []*entry[T] // of the peers
	poolEnd    int         // peers[:pool] are in the rotation
	liveEnd    int         // peers[:live] are Live
	coolingEnd int         // peers[live:cool] are Cooling, the others LastResort
	salt       uint64      // of draws
	marks      []mark      // of the positions, when turns go by weight
	counts     []uint32    // positions of each peer in the rotation, when turns go by weight
	hashRing   *hashRing   // under ByKey
}

// closed is far above any number of turns: at a thousand million picks a
// second it takes 292 years to get there.
const closedBit = 1 << 63

// place is a seat in the rotations of one selector.
type entry[T any] struct {
	state    *peerState[T]
	inFlight atomic.Int64 // turns taken and not done

	// The rest belongs to whoever builds a rotation, under roster.mu.
	index         int     // among the peers
	weight        float64 // share of the turns, relative to the others
	positions     int     // positions, when turns go by weight
	newPositions  int     // positions in the rotation being built
	phase         uint64  // one of its marks on the circle
	points        int     // on the circle of keys
	firstPosition int     // where its positions begin in a list of them
	seenPositions int     // of its positions, when they are counted
	pooledIn      uint64  // the last build that has it in the rotation
	keptIn        uint64  // the last build that found it in the one before

	distance time.Duration // under Nearest
}

// owner returns the index of the peer whose position at is.
func (r *ring[T]) peerAt(at int) int {
	if r.slots != nil {
		return int(r.slots[at])
	}
	return at
}

// wrap returns the position k after at, going round; both below size.
func (r *ring[T]) wrap(at, k int) int {
	if at += k; at >= r.size {
		at -= r.size
	}
	return at
}

// take gives out the next turn of r, or of the ring that came after it: its
// number, and the ring that it belongs to.
func (s *Selector[T]) takeTurn(r *ring[T]) (*ring[T], uint64) {
	for {
		t := r.turn.Add(1) - 1
		if t < closedBit {
			return r, t
		}
		r = s.successorOf(r)
	}
}

// after returns a ring that came after r, which is closed. A published ring was
// handed all turns before.
func (s *Selector[T]) successorOf(r *ring[T]) *ring[T] {
	if next := r.successor.Load(); next != nil {
		return next
	}
	return s.ring.Load()
}

// position is where the next turn falls.
func (r *ring[T]) position() int {
	if r.size == 0 {
		return 0
	}
	return int((r.turn.Load() &^ closedBit) % uint64(r.size))
}

// tier is that of peer i.
func (r *ring[T]) tier(i int) Tier {
	switch {
	case i < r.liveEnd:
		return Live
	case i < r.coolingEnd:
		return Cooling
	}
	return LastResort
}

// from yields the index of each peer once that is not excluded: those in the rotation in
// the order of their turns from position at on, then the others, by turn t. An empty ring
// yields none.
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

// rotation yields the index of each peer in the rotation once, in the order of their
// turns from position at on.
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

// rest yields the index of each peer outside the rotation that is not excluded, tier by
// tier. Those of one tier take turns, by t: somebody goes on to them when all in the
// rotation have failed, or are excluded.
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
				first = int((t + r.version) % uint64(len(allowed))) // t starts anew with each version
			}
			for k := range allowed {
				if !yield(allowed[(first+k)%len(allowed)]) {
					return
				}
			}
		}
	}
}

// ordered says whether the first peer of a tier outside the rotation is the best one: the
// nearest, or the one whose cool-down ends first.
func (r *ring[T]) isRanked(tier Tier) bool { return r.byDistance || tier == Cooling }

// hand passes the rotation from r on to next in one step, so that no turn is
// given twice and none is lost. resumeAt[k] is the position in next that comes
// after k turns of r, counted from r's position from. The caller is the only
// writer.
//
// The step is the compare-and-swap that closes r: it succeeds only when next
// already stands at the turn which r was about to give. A reader that comes
// too late sees the closed bit and goes on in next, which is complete; readers
// never wait.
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

// add says whether i was not there yet.
func (b bitset) add(i int) bool {
	w, m := i/64, uint64(1)<<(i%64)
	if b[w]&m != 0 {
		return false
	}
	b[w] |= m
	return true
}
