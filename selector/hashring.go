package selector

import (
	"math/bits"
	"slices"
)

// hashRing maps keys to peers by multi-probe consistent hashing (Appleton and O'Reilly, 2015).
// Each peer has points on a ring of 2^64 positions, the same on every client. A key hashes to
// [probes] positions, and belongs to the peer whose point follows one of them most closely. The
// keys of a removed peer are spread over many others, a new peer takes keys from many, and no
// other key moves.
//
// A hashRing is immutable. Its successor shares all pages in which no point has changed.
type hashRing struct {
	pages      []*page  // equal ranges of the ring
	shift      int      // position >> shift is the index of the page
	numPoints  int      // in all pages
	peerIndex  []uint32 // index in ring.peers, by peerState.number
	peerPoints []uint32 // number of points, by index in ring.peers
}

// probes is the number of positions that a key hashes to, and pointsPerPeer the number of
// points of a peer with a typical weight. The shares of equal peers have a standard deviation
// of 1/√(pointsPerPeer·(2·probes-1)), which is 4 %: among a hundred peers, one has about a
// tenth more than its share. One probe would need three times as many points.
const (
	probes        = 2
	pointsPerPeer = 192
)

// point is a position on the ring. Its low numberBits bits hold the peerState.number of its
// peer.
type point uint64

const numberBits = 24

// position returns p without the peer's number. The probes of keys are masked in the same way.
func (p point) position() uint64 { return uint64(p) &^ (1<<numberBits - 1) }

func (p point) peerNumber() int { return int(p & (1<<numberBits - 1)) }

// pointOf returns the k-th point of the peer whose ID hashes to key and that has that number.
func pointOf(key uint64, k int, number uint32) point {
	return point(point(fold(key^mulA, uint64(k+1)*mulB)).position() | uint64(number))
}

// page holds the sorted points in one range of the ring. It is immutable.
type page struct {
	// The page's range is divided into equal parts. first[i] is the index of the first point in
	// or after part i, so that a search takes only a step or two from there.
	first  [1 << partBits]uint8
	points []point
}

const (
	partBits = 5
	// pageSize is the mean number of points in a page, within a factor of two. With half the
	// size a pick takes 8 % longer, and a Change among 10,000 peers 40 % longer.
	pageSize = 48
)

func (c *hashRing) newPage(points []point) *page {
	p := &page{}
	c.fill(p, points)
	return p
}

// fill sets the points of p and computes its index p.first.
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

// part returns the part of its page in which position h lies.
func (c *hashRing) part(h uint64) int {
	// The mask spares the compiler's check for shifts of 64 or more.
	offsetInPage := h << ((64 - c.shift) & 63)
	return int(offsetInPage >> (64 - partBits))
}

// withChanges returns a copy of c with points removed and added. The caller sets peerIndex and
// peerPoints.
func (c *hashRing) withChanges(removed, added []point) *hashRing {
	next := &hashRing{shift: c.shift, numPoints: c.numPoints - len(removed) + len(added)}
	idealPoints := len(c.pages) * pageSize
	wrongPageCount := next.numPoints < idealPoints/2 || next.numPoints > idealPoints*2
	manyChanges := len(removed)+len(added) > next.numPoints/4
	if wrongPageCount || manyChanges {
		next.repaginate(c.pages, removed, added)
		return next
	}
	next.pages = slices.Clone(c.pages)
	splice := func(at point, deleteCount int, insert ...point) {
		page := &next.pages[uint64(at)>>c.shift]
		points := (*page).points
		i, _ := slices.BinarySearch(points, at)
		*page = c.newPage(slices.Concat(points[:i], insert, points[i+deleteCount:]))
	}
	for _, p := range removed {
		splice(p, 1)
	}
	for _, p := range added {
		splice(p, 0, p)
	}
	return next
}

// repaginate builds all pages of c from the pages of the previous ring and the changes. It
// distributes the points by a counting sort, so that all pages share one array.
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

// pointRef locates a point: it is pages[page].points[i].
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

// nextPageStart returns the first point after the page of s, wrapping around at the end.
func (c *hashRing) nextPageStart(s pointRef) pointRef {
	for {
		s.page++
		if s.page == len(c.pages) {
			s.page = 0
		}
		if len(c.pages[s.page].points) > 0 {
			return pointRef{page: s.page}
		}
	}
}

func (c *hashRing) point(s pointRef) point { return c.pages[s.page].points[s.i] }

// keySeed is the hash seed for keys. It differs from the seed for peer IDs, so that a key that
// equals an ID is not related to that peer's points.
const keySeed = mulC

// probesOf returns the positions of a key.
func probesOf(key string) (a, b uint64) {
	h := hash(keySeed, key)
	return point(h).position(), point(fold(h, mulB)).position()
}

// owner returns the index in ring.peers of the peer that key belongs to.
func (c *hashRing) owner(key string) int {
	a, b := probesOf(key)
	p := c.firstPoint(a)
	q := c.firstPoint(b)
	if q.position()-b < p.position()-a {
		p = q
	}
	return int(c.peerIndex[p.peerNumber()])
}

// firstPoint is a faster c.point(c.find(h)). It is on the path of each pick, which takes twice
// as long with find.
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

// keyWalk iterates over the points that follow the probes of a key, the closest first. It
// yields the key's owner, and then the peers that the key would fall back to.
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

// step returns the index of the next peer. A peer is returned once for each of its points. All
// peers have been returned when each probe has gone around the ring.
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
	s.i++
	if s.i == len(w.ring.pages[s.page].points) {
		s = w.ring.nextPageStart(s)
	}
	w.next[k] = s
	return int(w.ring.peerIndex[p.peerNumber()])
}
