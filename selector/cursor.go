package selector

import "math/rand/v2"

// Cursor picks peers for one goroutine. It shares no counter with others, so that a pick
// takes the same time no matter how many goroutines pick. The peers get equal or weighted
// shares of each cursor's picks, but cursors are not coordinated with each other. A cursor
// uses weighted round robin even if the policy is LeastLoaded, Random or Fastest.
//
// Its methods must not be called by several goroutines at a time.
type Cursor[T any] struct {
	selector  *Selector[T]
	ring      *ring[T]
	fastPeers []T // the peers in order if a pick need only index them, else empty
	pos       int // position of the next pick in ring
}

// Cursor returns a new cursor over the peers of s. It starts at a random position, and
// follows later changes of the peers.
func (s *Selector[T]) Cursor() *Cursor[T] {
	c := &Cursor[T]{selector: s, ring: new(ring[T])}
	c.switchTo(s.currentRing())
	if n := c.ring.size; n > 0 {
		c.pos = rand.IntN(n)
	}
	return c
}

// Next returns the cursor's next peer. Its errors are those of Selector.Next.
func (c *Cursor[T]) Next() (T, error) {
	if i := c.pos; i < len(c.fastPeers) && c.ring == c.selector.ring.Load() {
		c.pos++
		return c.fastPeers[i], nil
	}
	return c.nextSlow()
}

// nextSlow is the slow path of Next: for the end of a round, a new ring, weights or slow start.
func (c *Cursor[T]) nextSlow() (T, error) {
	if r := c.selector.currentRing(); r != c.ring {
		c.switchTo(r)
	}
	r := c.ring
	if r.size == 0 {
		var zero T
		return zero, r.noPeerError()
	}
	if c.pos >= r.size {
		c.pos = 0
	}
	at := c.pos
	c.pos++
	if r.slowStart {
		at = c.selector.applySlowStart(r, at, rand.Uint64())
	}
	return r.peers[r.peerAt(at)], nil
}

// switchTo moves the cursor to another ring without losing its progress. It continues with the
// peer that was next, or with the first later one that is still in the rotation. In a
// weighted ring each position has a mark, a point in a cyclic schedule that survives a rebuild.
// So between two weighted rings the cursor continues at the next mark.
func (c *Cursor[T]) switchTo(to *ring[T]) {
	old := c.ring
	at := c.pos
	c.ring = to
	c.pos = 0
	c.fastPeers = to.fastPeers // empty with weights, slow start or a random policy
	if to.size == 0 || old.size == 0 {
		return
	}
	if at == old.size {
		at = 0
	}
	if old.counts != nil && to.counts != nil { // both rings are weighted
		c.pos = to.positionAfter(old.markBefore(at))
		return
	}
	if i := to.positionOf(old.entries[old.peerAt(at)]); i >= 0 { // the usual case
		c.pos = i
		return
	}
	positions := make(map[*entry[T]]int, to.poolEnd)
	for i := range to.size {
		positions[to.entries[to.peerAt(i)]] = i
	}
	for k := 1; k < old.size; k++ {
		if i, ok := positions[old.entries[old.peerAt(old.wrap(at, k))]]; ok {
			c.pos = i
			return
		}
	}
}

// positionOf returns the first position of the peer with the entry p, or -1 if that peer is
// not in the rotation.
func (r *ring[T]) positionOf(p *entry[T]) int {
	for i := range r.size {
		if r.entries[r.peerAt(i)] == p {
			return i
		}
	}
	return -1
}
