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
type hashRing struct {
	pages      []*page  // equal parts of the circle
	shift      int      // leaves of a position its page
	numPoints  int      // points
	peerIndex  []uint32 // index among the peers, by seat number
	peerPoints []uint32 // points of each peer
}

// probes is how many places a key looks at, and pointsEach how many points a peer of
// middling weight has. The shares of equal peers have a standard deviation of
// 1/√(pointsEach·(2·probes-1)), which is 4 %: of a hundred, one has about a tenth more
// than its share. With one probe it would take three times the points.
const (
	probes        = 2
	pointsPerPeer = 192
)

// point is a position on the circle, whose last bits are the number of the seat that it
// belongs to.
type point uint64

const numberBits = 24

// position is where p lies. Every key has positions of the same kind.
func (p point) position() uint64 { return uint64(p) &^ (1<<numberBits - 1) }

func (p point) peerNumber() int { return int(p & (1<<numberBits - 1)) }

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

func (c *hashRing) newPage(points []point) *page {
	p := &page{}
	c.fill(p, points)
	return p
}

func (c *hashRing) fill(p *page, points []point) {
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
func (c *hashRing) part(h uint64) int { return int(h << ((64 - c.shift) & 63) >> (64 - partBits)) }

// withChanges returns the circle without the points of gone and with those of come.
func (c *hashRing) withChanges(removed, added []point) *hashRing {
	next := &hashRing{shift: c.shift, numPoints: c.numPoints - len(removed) + len(added)}
	if n := len(c.pages); next.numPoints < n*pageSize/2 || next.numPoints > n*pageSize*2 || len(removed)+len(added) > next.numPoints/4 {
		next.repaginate(c.pages, removed, added)
		return next
	}
	next.pages = slices.Clone(c.pages)
	edit := func(at point, removed int, added ...point) {
		page := &next.pages[uint64(at)>>c.shift]
		points := (*page).points
		i, _ := slices.BinarySearch(points, at)
		*page = c.newPage(slices.Concat(points[:i], added, points[i+removed:]))
	}
	for _, p := range removed {
		edit(p, 1)
	}
	for _, p := range added {
		edit(p, 0, p)
	}
	return next
}

// repaginate makes all pages of c anew, from those of the one before: it counts how many points
// each has, and puts them side by side.
func (c *hashRing) repaginate(old []*page, removed, added []point) {
	slices.Sort(removed)
	c.shift = 64 - max(1, bits.Len(uint(c.numPoints/pageSize)))
	each := func(yield func(point)) {
		for _, page := range old {
			for _, p := range page.points {
				if _, left := slices.BinarySearch(removed, p); !left {
					yield(p)
				}
			}
		}
		for _, p := range added {
			yield(p)
		}
	}
	pages := make([]page, 1<<(64-c.shift))
	ends := make([]int, len(pages)+1)
	each(func(p point) { ends[uint64(p)>>c.shift+1]++ })
	for i := range pages {
		ends[i+1] += ends[i]
	}
	points := make([]point, c.numPoints)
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

// pointRef is a point of a circle: the i-th of a page.
type pointRef struct{ page, i int }

// find returns the first point at or after position h.
func (c *hashRing) find(h uint64) pointRef {
	s := pointRef{page: int(h >> c.shift)}
	page := c.pages[s.page]
	s.i = int(page.first[c.part(h)])
	for s.i < len(page.points) && uint64(page.points[s.i]) < h {
		s.i++
	}
	if s.i == len(page.points) {
		return c.nextPageStart(s)
	}
	return s
}

// nextPageStart returns the first point after the page of s.
func (c *hashRing) nextPageStart(s pointRef) pointRef {
	for {
		if s.page++; s.page == len(c.pages) {
			s.page = 0
		}
		if len(c.pages[s.page].points) > 0 {
			return pointRef{page: s.page}
		}
	}
}

func (c *hashRing) point(s pointRef) point { return c.pages[s.page].points[s.i] }

// keySeed keeps the probes of keys apart from the points of peers so called.
const keySeed = mulC

// probesOf returns the positions of a key.
func probesOf(key string) (a, b uint64) {
	h := hash(keySeed, key)
	return point(h).position(), point(fold(h, mulB)).position()
}

// owner returns the peer that key belongs to.
func (c *hashRing) owner(key string) int {
	a, b := probesOf(key)
	p := c.firstPoint(a)
	q := c.firstPoint(b)
	if q.position()-b < p.position()-a {
		p = q
	}
	return int(c.peerIndex[p.peerNumber()])
}

// firstPoint is the point that find returns. It stands in the path of each pick: by way of
// find a pick takes twice as long.
func (c *hashRing) firstPoint(h uint64) point {
	page := c.pages[h>>(c.shift&63)]
	points := page.points
	for i := int(page.first[c.part(h)]); i < len(points); i++ {
		if uint64(points[i]) >= h {
			return points[i]
		}
	}
	return c.point(c.nextPageStart(pointRef{page: int(h >> c.shift)}))
}

// keyWalk goes over the points that follow the probes of a key, the closest first:
// the peer that the key belongs to, then those to which it would go on.
type keyWalk struct {
	ring   *hashRing
	probes [probes]uint64
	next   [probes]pointRef
}

func (c *hashRing) walk(key string) keyWalk {
	a, b := probesOf(key)
	w := keyWalk{ring: c, probes: [probes]uint64{a, b}}
	for i, h := range w.probes {
		w.next[i] = c.find(h)
	}
	return w
}

// step returns the next peer. Peers have several points and so come again; all
// have come once each probe has gone round.
func (w *keyWalk) step() int {
	k := 0
	least := ^uint64(0)
	for i, s := range w.next {
		if distance := w.ring.point(s).position() - w.probes[i]; distance < least {
			k = i
			least = distance
		}
	}
	s := w.next[k]
	p := w.ring.point(s)
	if s.i++; s.i == len(w.ring.pages[s.page].points) {
		s = w.ring.nextPageStart(s)
	}
	w.next[k] = s
	return int(w.ring.peerIndex[p.peerNumber()])
}
