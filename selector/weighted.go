package selector

import (
	"math"
	"sort"
)

// slotsLimit bounds the positions of a weighted rotation of n peers: the memory
// of it, and how far weights may lie apart.
func slotsLimit(n int) int { return max(4096, 8*n) }

// allotPositions turns the rates of those in the rotation into whole numbers of
// positions in one period. It says whether all are alike; then each has one.
func allotPositions[T any](pool []*place[T]) (even bool) {
	even = true
	sum := 0.0
	divisor := uint64(0)
	for _, p := range pool {
		even = even && p.rate == pool[0].rate
		sum += p.rate
		divisor = gcd(divisor, uint64(min(p.rate, 1<<53)))
	}
	if even {
		return true
	}
	factor := min(float64(slotsLimit(len(pool)))/sum, 1/float64(divisor))
	for _, p := range pool {
		p.want = max(1, int(math.Round(p.rate*factor)))
	}
	return false
}

// schedule gives the peers in next's rotation their positions: marks on a
// circle, each peer's as far apart from one another as its share is small. A
// peer that stays keeps its marks; when its share has changed, so has the
// distance that is left to its next one, in proportion; one that is new starts
// anywhere. The rotation goes on from where old stands.
func (b *builder[T]) schedule(old, next *ring[T], from, stay int) {
	at := old.markBefore(from)
	n := 0
	for k, p := range next.places[:next.pool] {
		switch {
		case k >= stay && stay > 0:
			p.phase = b.rand.Uint64()
		case k >= stay:
			p.phase = advance(at, evenOffset(k, next.pool, p.seat.rank), p.want)
		case old.counts == nil:
			p.phase = advance(at, evenOffset(k, stay, p.seat.rank), p.want)
		case p.count != p.want:
			p.phase = advance(at, p.remaining(at), p.want)
		}
		p.count = p.want
		n += p.count
	}
	marks := make([]mark, 0, n)
	next.counts = make([]uint32, next.pool)
	for i, p := range next.places[:next.pool] {
		next.counts[i] = uint32(p.count)
		for k := range uint64(p.count) {
			marks = append(marks, mark{p.phase + k*p.step(), uint32(i)})
		}
	}
	next.marks = sortMarks(marks)
	next.slots = make([]uint32, n)
	for i, m := range next.marks {
		next.slots[i] = m.peer
	}
	next.size = n
	next.turn.Store(uint64(next.positionAfter(at)))
}

// markBefore is where on the circle the turn before position at fell.
func (r *ring[T]) markBefore(at int) uint64 {
	if r.counts == nil {
		return 0
	}
	return r.marks[r.wrap(at, r.size-1)].at
}

// positionAfter is the position whose mark comes next after the point at of the circle.
func (r *ring[T]) positionAfter(at uint64) int {
	return sort.Search(r.size, func(i int) bool { return r.marks[i].at > at }) % r.size
}

// step is the distance from one mark of p to its next.
func (p *place[T]) step() uint64 { return math.MaxUint64 / uint64(p.count) }

// remaining is what is left of the way from one mark of p to its next, seen from at:
// more than 0, and 1 when it has just had its turn.
func (p *place[T]) remaining(at uint64) float64 {
	next, step := p.phase, p.step()
	if k := (at-p.phase)/step + 1; k < uint64(p.count) {
		next += k * step
	}
	distance := next - at - 1 // of the whole circle, when it is 0 away
	return min(1, (float64(distance)+1)/(1<<64)*float64(p.count))
}

// advance is the point that lies a part of the way between two of count marks
// behind at.
func advance(at uint64, fraction float64, count int) uint64 {
	distance := fraction / float64(count) * (1 << 64)
	if distance >= math.MaxUint64 {
		return at
	}
	return at + uint64(distance)
}

// evenOffset spreads n peers over the way between two marks; the rank of each keeps
// their marks from falling together.
func evenOffset(k, n int, rank uint64) float64 {
	return (float64(k) + 0.5 + float64(rank)/(1<<66)) / float64(n)
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
