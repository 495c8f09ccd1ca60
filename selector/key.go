package selector

import (
	"iter"
	"math"
)

// NextFor returns the peer that key belongs to under ByKey. It is the same on every
// client with the same peers. When a peer is removed, only its own keys move. There is one
// exception: the hash ring is rescaled when the mean weight of the peers crosses 5.7, 45 or 362
// (steps of a factor of eight), and then up to half of all keys move. With another policy or an
// empty key, NextFor is like Next.
//
// With Config.Overflow, if callers use [Selector.Take] with Want.Key, the load is bounded: when a
// peer has more than 5/4 of its share of the requests in flight, further requests for its keys go
// to the next peer, unless that peer has a clearly higher failure rate. So one busy key does not
// overload one peer.
func (s *Selector[T]) NextFor(key string) (T, error) {
	if s.policy != ByKey || key == "" {
		return s.Next()
	}
	r := s.currentRing()
	if i := s.peerForKey(r, key, nil); i >= 0 {
		return r.peers[i], nil
	}
	var zero T
	return zero, r.noPeerError()
}

// picksByKey reports whether a pick with the options w uses consistent hashing of w.Key.
func (s *Selector[T]) picksByKey(w Want) bool { return s.policy == ByKey && w.Key != "" }

// peerForKey returns the index of the first peer for key that is not excluded and has capacity. It
// falls back to an overloaded peer, then to a peer outside the rotation, and returns -1 if
// there is none.
func (s *Selector[T]) peerForKey(r *ring[T], key string, exclude []string) int {
	if r.poolEnd == 0 {
		return -1
	}
	owner := r.hashRing.owner(key)
	load := s.inFlight.Load()
	sticky := !s.peerSet.cfg.Overflow
	ownerHasCapacity := load <= 0 || sticky || r.hasCapacity(owner, load)
	if len(exclude) == 0 && ownerHasCapacity {
		return owner
	}
	overloaded := -1 // the first peer that was skipped only for its load
	w := r.hashRing.walk(key)
	for range probes * r.hashRing.numPoints {
		i := w.step()
		if r.excludes(i, exclude) {
			continue
		}
		if sticky || r.hasCapacity(i, load) {
			// A busy peer is better than an idle one that fails clearly more requests.
			if overloaded >= 0 && s.peerSet.failsMore(r.entries[i].state, r.entries[overloaded].state) {
				return overloaded
			}
			return i
		}
		if overloaded < 0 {
			overloaded = i
		}
	}
	if overloaded < 0 {
		// The whole rotation is excluded.
		for i := range r.fallbacks(hash(keySeed, key), exclude) {
			return i
		}
	}
	return overloaded
}

// hasCapacity reports whether one more request keeps peer i within 5/4 of its share of the
// requests in flight, rounded up. load is the number of requests in flight to all peers.
func (r *ring[T]) hasCapacity(i int, load int64) bool {
	peerLoad := r.entries[i].inFlight.Load()
	peerPoints := int64(r.hashRing.peerPoints[i])
	allPoints := int64(r.hashRing.numPoints)
	// This is peerLoad < 5/4 * (load+1) * peerPoints/allPoints, without division.
	return 4*allPoints*peerLoad < 5*(load+1)*peerPoints
}

// keyOrder yields the index of each peer that is not excluded, once: first the peers in the
// rotation, in the order in which they follow key on the hash ring, and then the others.
func (r *ring[T]) keyOrder(key string, exclude []string) iter.Seq[int] {
	return func(yield func(int) bool) {
		if r.poolEnd > 0 {
			seen := newBitset(r.poolEnd)
			w := r.hashRing.walk(key)
			for unseen := r.poolEnd; unseen > 0; {
				i := w.step()
				if isNew := seen.add(i); isNew {
					if !r.excludes(i, exclude) && !yield(i) {
						return
					}
					unseen--
				}
			}
		}
		for i := range r.fallbacks(hash(keySeed, key), exclude) {
			if !yield(i) {
				return
			}
		}
	}
}

// buildHashRing returns the hash ring for the snapshot next, derived from that of the previous
// snapshot old. removedPeers lists the peers that have left the rotation. The caller holds ps.mu.
func (ps *peerSet[T]) buildHashRing(old, next *ring[T], removedPeers []*entry[T]) *hashRing {
	sum := 0.0
	for i := range next.rotation(0) {
		sum += float64(next.entries[i].state.weight)
	}
	// unit is the weight that gets pointsPerPeer points. Changing unit moves keys of all
	// peers. So unit is a power of eight, which changes only when the mean weight passes 5.7, 45,
	// 362 and so on.
	mean := sum / float64(next.poolEnd)
	unit := math.Exp2(3 * math.Floor((math.Log2(mean)+0.5)/3))
	var removed []point
	added := make([]point, 0, pointsPerPeer*max(1, next.poolEnd-old.poolEnd))
	setPoints := func(p *entry[T], points int) {
		for k := points; k < p.points; k++ {
			removed = append(removed, pointOf(p.state.idHash, k, p.state.serial))
		}
		for k := p.points; k < points; k++ {
			added = append(added, pointOf(p.state.idHash, k, p.state.serial))
		}
		p.points = points
	}
	for _, p := range removedPeers {
		setPoints(p, 0)
	}
	peerPoints := make([]uint32, next.poolEnd)
	peerIndex := make([]uint32, ps.nextSerial)
	for i := range next.rotation(0) {
		p := next.entries[i]
		points := int(pointsPerPeer * float64(p.state.weight) / unit)
		setPoints(p, min(max(1, points), 100*pointsPerPeer))
		peerPoints[i] = uint32(p.points)
		peerIndex[p.state.serial] = uint32(i)
	}
	previous := old.hashRing
	if previous == nil {
		previous = &hashRing{}
	}
	hr := previous.withChanges(removed, added)
	hr.peerIndex = peerIndex
	hr.peerPoints = peerPoints
	return hr
}
