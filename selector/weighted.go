package selector

import (
	"math"
	"sort"
)

// This file builds the rings for weighted round robin, in which each peer has a number of positions
// in proportion to its weight.

// maxPositions returns the maximum number of positions in a weighted rotation of n peers. It
// bounds the rotation's memory, and thereby the ratio between weights.
func maxPositions(n int) int { return max(4096, 8*n) }

// allotPositions converts the relative weights (entry.weight) of the peers in pool into whole
// numbers of positions, and stores those in entry.newPositions.
// If all weights are equal, allotPositions sets nothing and
// returns true: each peer then has one position.
func allotPositions[T any](pool []*entry[T]) (allEqual bool) {
	allEqual = true
	sum := 0.0
	divisor := uint64(0)
	for _, p := range pool {
		allEqual = allEqual && p.weight == pool[0].weight
		sum += p.weight
		divisor = gcd(divisor, uint64(min(p.weight, 1<<53)))
	}
	if allEqual {
		return true
	}
	factor := min(float64(maxPositions(len(pool)))/sum, 1/float64(divisor))
	for _, p := range pool {
		p.newPositions = max(1, int(math.Round(p.weight*factor)))
	}
	return false
}

// schedule assigns the positions of the weighted ring next. A mark is one scheduled pick: a
// point on a circle of 2^64 units. Each peer has entry.positions evenly spaced marks, the first at
// entry.phase. The rotation visits all marks in order, and continues from position from of old.
//
// The first numKept peers of next were also in old, and keep their marks. If the share of such a
// peer has changed, the distance to its next mark is scaled in proportion. A new peer gets a
// random phase.
func (b *builder[T]) schedule(old, next *ring[T], from, numKept int) {
	lastMark := old.markBefore(from)
	n := 0
	for k, p := range next.entries[:next.poolEnd] {
		switch {
		case k >= numKept && numKept > 0: // a new peer
			p.phase = b.rand.Uint64()
		case k >= numKept: // all peers are new
			p.phase = advance(lastMark, evenOffset(k, next.poolEnd, p.state.rank), p.newPositions)
		case old.counts == nil: // the old ring was not weighted
			p.phase = advance(lastMark, evenOffset(k, numKept, p.state.rank), p.newPositions)
		case p.positions != p.newPositions: // the peer's share has changed
			p.phase = advance(lastMark, p.fractionToNextMark(lastMark), p.newPositions)
		}
		p.positions = p.newPositions
		n += p.positions
	}
	marks := make([]mark, 0, n)
	next.counts = make([]uint32, next.poolEnd)
	for i, p := range next.entries[:next.poolEnd] {
		next.counts[i] = uint32(p.positions)
		for k := range uint64(p.positions) {
			marks = append(marks, mark{p.phase + k*p.step(), uint32(i)})
		}
	}
	next.marks = sortMarks(marks)
	next.slots = make([]uint32, n)
	for i, m := range next.marks {
		next.slots[i] = m.peer
	}
	next.size = n
	next.turn.Store(uint64(next.positionAfter(lastMark)))
}

// markBefore returns the point on the circle at which the mark of the position before pos
// lies. It returns 0 if r is not weighted.
func (r *ring[T]) markBefore(pos int) uint64 {
	if r.counts == nil {
		return 0
	}
	return r.marks[r.wrap(pos, r.size-1)].at
}

// positionAfter returns the position of the first mark after the given point on the circle.
func (r *ring[T]) positionAfter(point uint64) int {
	return sort.Search(r.size, func(i int) bool { return r.marks[i].at > point }) % r.size
}

// step returns the distance between two consecutive marks of p.
func (p *entry[T]) step() uint64 { return math.MaxUint64 / uint64(p.positions) }

// fractionToNextMark returns the distance from a point on the circle to the next mark of p, as
// a fraction of p's step. It is more than 0, and 1 if p has just had its turn.
func (p *entry[T]) fractionToNextMark(point uint64) float64 {
	next := p.phase
	step := p.step()
	if k := (point-p.phase)/step + 1; k < uint64(p.positions) {
		next += k * step
	}
	distance := next - point - 1 // one less, so that 0 wraps around to the whole circle
	return min(1, (float64(distance)+1)/(1<<64)*float64(p.positions))
}

// advance returns the point that lies a fraction of one step after point, for a peer with count
// marks.
func advance(point uint64, fraction float64, count int) uint64 {
	distance := fraction / float64(count) * (1 << 64)
	if distance >= math.MaxUint64 {
		return point
	}
	return point + uint64(distance)
}

// evenOffset returns the fraction of a step at which peer k of n starts, so that the peers are
// spread evenly. A small jitter from rank, a hash of the peer, keeps their marks from coinciding.
func evenOffset(k, n int, rank uint64) float64 {
	return (float64(k) + 0.5 + float64(rank)/(1<<66)) / float64(n)
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
