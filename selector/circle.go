package selector

import (
	"math/bits"
	"slices"
)

// circle says which peer a key belongs to: consistent hashing with more than one
// probe (Appleton and O'Reilly, 2015). Each peer has some points on a circle of 2^64
// steps, the same on every client; a key has [probes] of them, and belongs to the peer
// whose point follows most closely on one. A peer that leaves gives up its keys to
// many others, one that joins takes some from many, and no other key moves.
//
// A circle is never changed. The next one shares all of its pages in which no peer came
// or went.
type circle struct {
	pages  []*page  // equal parts of the circle
	shift  int      // leaves of a position its page
	all    int      // points
	peers  []uint32 // index among the peers, by seat number
	shares []uint32 // points of each peer
}

// probes is how many places a key looks at, and pointsEach how many points a peer of
// middling weight has. The shares of equal peers have a standard deviation of
// 1/√(pointsEach·(2·probes-1)), which is 4 %: of a hundred, one has about a tenth more
// than its share. With one probe it would take three times the points.
const (
	probes     = 2
	pointsEach = 192
)

// point is a position on the circle, whose last bits are the number of the seat that it
// belongs to.
type point uint64

const seatBits = 24

// position is where p lies. Every key has positions of the same kind.
func (p point) position() uint64 { return uint64(p) &^ (1<<seatBits - 1) }

func (p point) seat() int { return int(p & (1<<seatBits - 1)) }

// pointOf returns the k-th point of the peer with that key in the seat of that number.
func pointOf(key uint64, k int, number uint32) point {
	return point(point(fold(key^mulA, uint64(k+1)*mulB)).position() | uint64(number))
}

// page is a part of the circle with its points, sorted. It is never changed.
type page struct {
	// first[i] is the first point in the i-th of the equal parts of the page, or after it:
	// from there it is a step or two to the one that is wanted.
	first  [1 << partBits]uint8
	points []point
}

const (
	partBits = 5
	// pageSize is how many points a page has on average, within a factor of two. With half
	// of it a pick takes 8 % longer, and a Change among 10,000 peers 40 %.
	pageSize = 48
)

func (c *circle) newPage(points []point) *page {
	p := &page{}
	c.fill(p, points)
	return p
}

func (c *circle) fill(p *page, points []point) {
	p.points = points
	i := 0
	for part := range p.first {
		for i < len(points) && c.part(uint64(points[i])) < part {
			i++
		}
		p.first[part] = uint8(min(i, 255))
	}
}

// part is which part of its page position h lies in.
func (c *circle) part(h uint64) int { return int(h << ((64 - c.shift) & 63) >> (64 - partBits)) }

// with returns the circle without the points of gone and with those of come.
func (c *circle) with(gone, come []point) *circle {
	next := &circle{shift: c.shift, all: c.all - len(gone) + len(come)}
	if n := len(c.pages); next.all < n*pageSize/2 || next.all > n*pageSize*2 || len(gone)+len(come) > next.all/4 {
		next.lay(c.pages, gone, come)
		return next
	}
	next.pages = slices.Clone(c.pages)
	edit := func(at point, gone int, come ...point) {
		page := &next.pages[uint64(at)>>c.shift]
		points := (*page).points
		i, _ := slices.BinarySearch(points, at)
		*page = c.newPage(slices.Concat(points[:i], come, points[i+gone:]))
	}
	for _, p := range gone {
		edit(p, 1)
	}
	for _, p := range come {
		edit(p, 0, p)
	}
	return next
}

// lay makes all pages of c anew, from those of the one before: it counts how many points
// each has, and puts them side by side.
func (c *circle) lay(old []*page, gone, come []point) {
	slices.Sort(gone)
	c.shift = 64 - max(1, bits.Len(uint(c.all/pageSize)))
	each := func(yield func(point)) {
		for _, page := range old {
			for _, p := range page.points {
				if _, left := slices.BinarySearch(gone, p); !left {
					yield(p)
				}
			}
		}
		for _, p := range come {
			yield(p)
		}
	}
	pages := make([]page, 1<<(64-c.shift))
	ends := make([]int, len(pages)+1)
	each(func(p point) { ends[uint64(p)>>c.shift+1]++ })
	for i := range pages {
		ends[i+1] += ends[i]
	}
	points := make([]point, c.all)
	each(func(p point) {
		at := &ends[uint64(p)>>c.shift]
		points[*at] = p
		*at++
	})
	c.pages = make([]*page, len(pages))
	start := 0
	for i := range pages {
		own := points[start:ends[i]:ends[i]]
		start = ends[i]
		slices.Sort(own)
		c.fill(&pages[i], own)
		c.pages[i] = &pages[i]
	}
}

// spot is a point of a circle: the i-th of a page.
type spot struct{ page, i int }

// find returns the first point at or after position h.
func (c *circle) find(h uint64) spot {
	s := spot{page: int(h >> c.shift)}
	page := c.pages[s.page]
	s.i = int(page.first[c.part(h)])
	for s.i < len(page.points) && uint64(page.points[s.i]) < h {
		s.i++
	}
	if s.i == len(page.points) {
		return c.next(s)
	}
	return s
}

// next returns the first point after the page of s.
func (c *circle) next(s spot) spot {
	for {
		if s.page++; s.page == len(c.pages) {
			s.page = 0
		}
		if len(c.pages[s.page].points) > 0 {
			return spot{page: s.page}
		}
	}
}

func (c *circle) point(s spot) point { return c.pages[s.page].points[s.i] }

// keySeed keeps the probes of keys apart from the points of peers so called.
const keySeed = mulC

// probesOf returns the positions of a key.
func probesOf(key string) (a, b uint64) {
	h := hash(keySeed, key)
	return point(h).position(), point(fold(h, mulB)).position()
}

// owner returns the peer that key belongs to.
func (c *circle) owner(key string) int {
	a, b := probesOf(key)
	p := c.first(a)
	q := c.first(b)
	if q.position()-b < p.position()-a {
		p = q
	}
	return int(c.peers[p.seat()])
}

// first is the point that find returns. It stands in the path of each pick: by way of
// find a pick takes twice as long.
func (c *circle) first(h uint64) point {
	page := c.pages[h>>(c.shift&63)]
	points := page.points
	for i := int(page.first[c.part(h)]); i < len(points); i++ {
		if uint64(points[i]) >= h {
			return points[i]
		}
	}
	return c.point(c.next(spot{page: int(h >> c.shift)}))
}

// walk goes over the points that follow the probes of a key, the closest first:
// the peer that the key belongs to, then those to which it would go on.
type walk struct {
	circle *circle
	probes [probes]uint64
	next   [probes]spot
}

func (c *circle) walk(key string) walk {
	a, b := probesOf(key)
	w := walk{circle: c, probes: [probes]uint64{a, b}}
	for i, h := range w.probes {
		w.next[i] = c.find(h)
	}
	return w
}

// step returns the next peer. Peers have several points and so come again; all
// have come once each probe has gone round.
func (w *walk) step() int {
	k := 0
	least := ^uint64(0)
	for i, s := range w.next {
		if way := w.circle.point(s).position() - w.probes[i]; way < least {
			k = i
			least = way
		}
	}
	s := w.next[k]
	p := w.circle.point(s)
	if s.i++; s.i == len(w.circle.pages[s.page].points) {
		s = w.circle.next(s)
	}
	w.next[k] = s
	return int(w.circle.peers[p.seat()])
}
