package selector

import "math/rand/v2"

// Cursor picks peers for one goroutine. It shares no counter with others, so that a pick
// takes the same time no matter how many goroutines pick. Turns are equal, or in
// proportion to the weights, only among the picks of one cursor. A cursor also takes
// turns under LeastLoaded, Random and Fastest.
//
// Its methods must not be called by several goroutines at a time.
type Cursor[T any] struct {
	selector *Selector[T]
	ring     *ring[T] // the snapshot of the rotation that at refers to
	quick    []T      // ring.quick: the peers in order if the fast path applies, else empty
	at       int      // position of the next turn
}

// Cursor returns a new cursor over the peers of s. It starts at a random place, and
// follows later changes of the peers.
func (s *Selector[T]) Cursor() *Cursor[T] {
	c := &Cursor[T]{selector: s, ring: new(ring[T])}
	c.switchTo(s.fresh())
	if n := c.ring.size; n > 0 {
		c.at = rand.IntN(n)
	}
	return c
}

// Next returns the cursor's next peer. Its errors are those of Selector.Next.
func (c *Cursor[T]) Next() (T, error) {
	if i := c.at; i < len(c.quick) && c.ring == c.selector.ring.Load() {
		c.at++
		return c.quick[i], nil
	}
	return c.next()
}

// next is the slow path of Next: for the end of a round, a new ring, weights or slow start.
func (c *Cursor[T]) next() (T, error) {
	if r := c.selector.fresh(); r != c.ring {
		c.switchTo(r)
	}
	r := c.ring
	if r.size == 0 {
		var zero T
		return zero, r.none()
	}
	if c.at >= r.size {
		c.at = 0
	}
	at := c.at
	c.at++
	if r.cold {
		at = c.selector.applySlowStart(r, at, rand.Uint64())
	}
	return r.peers[r.owner(at)], nil
}

// switchTo moves the cursor to another ring without losing its place. It continues with the
// peer that was next, or with the first later one that is still in the rotation. Between two
// weighted rings it continues at the next mark, because marks survive a rebuild.
func (c *Cursor[T]) switchTo(to *ring[T]) {
	old := c.ring
	at := c.at
	c.ring = to
	c.at = 0
	c.quick = to.quick
	if to.size == 0 || old.size == 0 {
		return
	}
	if at == old.size {
		at = 0
	}
	if old.counts != nil && to.counts != nil {
		c.at = to.positionAfter(old.markBefore(at))
		return
	}
	if i := to.positionOf(old.places[old.owner(at)]); i >= 0 { // the usual case
		c.at = i
		return
	}
	turns := make(map[*place[T]]int, to.pool)
	for i := range to.size {
		turns[to.places[to.owner(i)]] = i
	}
	for k := 1; k < old.size; k++ {
		if i, ok := turns[old.places[old.owner(old.wrap(at, k))]]; ok {
			c.at = i
			return
		}
	}
}

// positionOf returns the first position of p, or -1 if p is not in the rotation.
func (r *ring[T]) positionOf(p *place[T]) int {
	for i := range r.size {
		if r.places[r.owner(i)] == p {
			return i
		}
	}
	return -1
}
