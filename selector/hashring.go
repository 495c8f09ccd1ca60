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
// A hashRing is immutable. Its points are stored in pages, so that a modified copy can share all
// pages in which no point has changed.
//
// A peer is identified in two ways. Its serial (peerState.serial) is a small integer that is
// stable while the peer exists, so points store it. Its index in the selector's current list of
// peers (ring.peers) may differ after each change; lookups return that index.
type hashRing struct {
	pages      []*page  // each page covers an equal range of the ring
	shift      int      // position >> shift is the index of the page
	numPoints  int      // total number of points
	peerIndex  []uint32 // maps a peer's serial to its index
	peerPoints []uint32 // maps a peer's index to its number of points
}

// probes is the number of positions that a key hashes to, and pointsPerPeer the number of
// points of a peer with a typical weight. The shares of equal peers have a standard deviation
// of 1/√(pointsPerPeer·(2·probes-1)), which is 4 %: among a hundred peers, one has about a
// tenth more than its share. One probe would need three times as many points.
const (
	probes        = 2
	pointsPerPeer = 192
)

// point is a position on the ring. Its low serialBits bits hold the serial of its peer.
type point uint64

const serialBits = 24

// position returns p with the serial bits cleared.
func (p point) position() uint64 { return uint64(p) &^ (1<<serialBits - 1) }

func (p point) peerSerial() int { return int(p & (1<<serialBits - 1)) }

// pointOf returns the k-th point of a peer, given the hash of its ID and its serial. fold mixes
// two words into a hash; mulA, mulB and mulC are arbitrary mixing constants.
func pointOf(idHash uint64, k int, serial uint32) point {
	return point(point(fold(idHash^mulA, uint64(k+1)*mulB)).position() | uint64(serial))
}

// page holds the sorted points in one range of the ring. It is immutable.
type page struct {
	// The page's range is divided into equal buckets. first[i] is the index of the first point in
	// or after bucket i, so that a search takes only a step or two from there.
	first  [1 << bucketBits]uint8
	points []point
}

const (
	// bucketBits is log2 of the number of buckets in a page.
	bucketBits = 5
	// pageSize is the mean number of points in a page, within a factor of two. With half the
	// size a pick takes 8 % longer.
	pageSize = 48
)

func (hr *hashRing) newPage(points []point) *page {
	p := &page{}
	hr.fill(p, points)
	return p
}

// fill sets the points of p and computes its index p.first.
func (hr *hashRing) fill(p *page, points []point) {
	p.points = points
	i := 0
	for bucket := range p.first {
		for i < len(points) && hr.bucket(uint64(points[i])) < bucket {
			i++
		}
		p.first[bucket] = uint8(min(i, 255))
	}
}

// bucket returns the index of the bucket that contains pos, within the page that contains pos.
func (hr *hashRing) bucket(pos uint64) int {
	// The mask spares the compiler's check for shifts of 64 or more.
	offsetInPage := pos << ((64 - hr.shift) & 63)
	return int(offsetInPage >> (64 - bucketBits))
}

// withChanges returns a copy of hr with points removed and added. The caller sets peerIndex and
// peerPoints.
func (hr *hashRing) withChanges(removed, added []point) *hashRing {
	next := &hashRing{shift: hr.shift, numPoints: hr.numPoints - len(removed) + len(added)}
	idealPoints := len(hr.pages) * pageSize
	wrongPageCount := next.numPoints < idealPoints/2 || next.numPoints > idealPoints*2
	manyChanges := len(removed)+len(added) > next.numPoints/4
	if wrongPageCount || manyChanges {
		next.repaginate(hr.pages, removed, added)
		return next
	}
	next.pages = slices.Clone(hr.pages)
	splice := func(at point, deleteCount int, insert ...point) {
		page := &next.pages[uint64(at)>>hr.shift]
		points := (*page).points
		i, _ := slices.BinarySearch(points, at)
		*page = hr.newPage(slices.Concat(points[:i], insert, points[i+deleteCount:]))
	}
	for _, p := range removed {
		splice(p, 1)
	}
	for _, p := range added {
		splice(p, 0, p)
	}
	return next
}

// repaginate builds all pages of hr from the pages of the previous ring and the changes. It
// distributes the points by a counting sort, so that all pages share one array.
func (hr *hashRing) repaginate(old []*page, removed, added []point) {
	slices.Sort(removed)
	hr.shift = 64 - max(1, bits.Len(uint(hr.numPoints/pageSize)))
	forEachPoint := func(yield func(point)) {
		for _, page := range old {
			for _, p := range page.points {
				if _, isRemoved := slices.BinarySearch(removed, p); !isRemoved {
					yield(p)
				}
			}
		}
		for _, p := range added {
			yield(p)
		}
	}
	pages := make([]page, 1<<(64-hr.shift))
	ends := make([]int, len(pages)+1)
	forEachPoint(func(p point) { ends[uint64(p)>>hr.shift+1]++ })
	for i := range pages {
		ends[i+1] += ends[i]
	}
	points := make([]point, hr.numPoints)
	forEachPoint(func(p point) {
		at := &ends[uint64(p)>>hr.shift]
		points[*at] = p
		*at++
	})
	hr.pages = make([]*page, len(pages))
	start := 0
	for i := range pages {
		pagePoints := points[start:ends[i]:ends[i]]
		start = ends[i]
		slices.Sort(pagePoints)
		hr.fill(&pages[i], pagePoints)
		hr.pages[i] = &pages[i]
	}
}

// pointRef locates a point: it is pages[page].points[i].
type pointRef struct{ page, i int }

// find returns the first point at or after position pos.
func (hr *hashRing) find(pos uint64) pointRef {
	ref := pointRef{page: int(pos >> hr.shift)}
	page := hr.pages[ref.page]
	ref.i = int(page.first[hr.bucket(pos)])
	for ref.i < len(page.points) && uint64(page.points[ref.i]) < pos {
		ref.i++
	}
	if ref.i == len(page.points) {
		return hr.nextPageStart(ref)
	}
	return ref
}

// nextPageStart returns the first point after the page of ref, wrapping around at the end.
func (hr *hashRing) nextPageStart(ref pointRef) pointRef {
	for {
		ref.page++
		if ref.page == len(hr.pages) {
			ref.page = 0
		}
		if len(hr.pages[ref.page].points) > 0 {
			return pointRef{page: ref.page}
		}
	}
}

func (hr *hashRing) point(ref pointRef) point { return hr.pages[ref.page].points[ref.i] }

// keySeed is the hash seed for keys. It differs from the seed for peer IDs, so that a key that
// equals an ID is not related to that peer's points.
const keySeed = mulC

// probesOf returns the two positions on the ring that key hashes to.
func probesOf(key string) (a, b uint64) {
	keyHash := hash(keySeed, key)
	return point(keyHash).position(), point(fold(keyHash, mulB)).position()
}

// owner returns the index in ring.peers of the peer that key belongs to.
func (hr *hashRing) owner(key string) int {
	a, b := probesOf(key)
	p := hr.firstPoint(a)
	q := hr.firstPoint(b)
	if q.position()-b < p.position()-a {
		p = q
	}
	return int(hr.peerIndex[p.peerSerial()])
}

// firstPoint is a faster hr.point(hr.find(pos)). Each pick by key calls it, and would take
// twice as long with find.
func (hr *hashRing) firstPoint(pos uint64) point {
	page := hr.pages[pos>>(hr.shift&63)]
	points := page.points
	for i := int(page.first[hr.bucket(pos)]); i < len(points); i++ {
		if uint64(points[i]) >= pos {
			return points[i]
		}
	}
	return hr.point(hr.nextPageStart(pointRef{page: int(pos >> hr.shift)}))
}

// keyWalk iterates over the points that follow the probes of a key, the closest first. It
// yields the key's owner, and then the peers that the key would fall back to.
type keyWalk struct {
	ring   *hashRing
	probes [probes]uint64
	next   [probes]pointRef // for each probe, the next point to visit
}

func (hr *hashRing) walk(key string) keyWalk {
	a, b := probesOf(key)
	w := keyWalk{ring: hr, probes: [probes]uint64{a, b}}
	for i, pos := range w.probes {
		w.next[i] = hr.find(pos)
	}
	return w
}

// step returns the index of the next peer. A peer is returned once for each of its points. All
// peers have been returned when each probe has gone around the ring.
func (w *keyWalk) step() int {
	closest := 0
	least := ^uint64(0)
	for i, ref := range w.next {
		if distance := w.ring.point(ref).position() - w.probes[i]; distance < least {
			closest = i
			least = distance
		}
	}
	ref := w.next[closest]
	p := w.ring.point(ref)
	ref.i++
	if ref.i == len(w.ring.pages[ref.page].points) {
		ref = w.ring.nextPageStart(ref)
	}
	w.next[closest] = ref
	return int(w.ring.peerIndex[p.peerSerial()])
}
