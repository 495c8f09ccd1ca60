package selector

import "slices"

// Change adds or replaces the peers in upserts, and removes the peers whose IDs are in
// removeIDs. The result is the same as that of [Selector.Set] with the full list.
// With thousands of peers Change is much faster, as long as all are live and have equal
// weights.
func (s *Selector[T]) Change(upserts []T, removeIDs []string) {
	ps := s.roster // the peerSet that s shares with related selectors
	ps.mu.Lock()
	defer ps.mu.Unlock()
	var d delta[T]
	for _, id := range removeIDs {
		if state := ps.byID[id]; state != nil {
			ps.remove(state)
			d.removed = append(d.removed, state)
		}
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, isRemoved)
	slowStart := len(ps.byID) > 0 // slow start does not apply to the first peers
	for _, p := range upserts {
		id := ps.cfg.ID(p)
		state := ps.byID[id]
		if state != nil {
			d.updated = append(d.updated, state)
		} else {
			state = ps.add(id, slowStart, ps.now())
			d.added = append(d.added, state)
		}
		ps.update(state, p)
	}
	if len(ps.added) > len(ps.byID) {
		ps.sortedPeers() // drops peers that have already left again, to bound ps.added
	}
	ps.version.Add(1)
	old := ps.root.ring.Load()
	if next, from, resumeAt := ps.root.builder.patch(old, d); next != nil {
		ps.root.publish(old, next, from, resumeAt)
	} else {
		ps.root.rebuild()
	}
	ps.notifyWaiters()
}

// A ring is an immutable snapshot of the rotation: a cycle of positions, each of which belongs to
// a peer. ring.slots maps a position to an index in ring.peers and in ring.places, which holds
// each peer's entry (a place; its seat is the peer's state, its rate the peer's effective weight).
// A turn is one pick. The root is the selector that New returned.
// The functions below derive a ring from the previous one.

// delta lists the peers that one call of Change affects.
type delta[T any] struct{ removed, updated, added []*peerState[T] }

// canPatch reports whether applying d to old only inserts and removes positions. That
// requires all peers to be live and to have one position each.
func (b *builder[T]) canPatch(old *ring[T], d delta[T]) bool {
	ps := b.peerSet
	allLive := old.live == len(old.places)
	weighted := old.counts != nil
	tooManyStale := old.gone > old.size/4          // gone counts the entries of removed or replaced peers
	expired := old.due != 0 && ps.now() >= old.due // due is when old must be rebuilt
	byLocation := b.policy == Nearest || ps.cfg.Zone != nil
	removesAll := len(d.removed) >= old.size
	if !allLive || weighted || tooManyStale || expired || byLocation || removesAll {
		return false
	}
	usesWeights := b.policy != RoundRobin && b.policy != ByKey
	for _, state := range slices.Concat(d.removed, d.updated, d.added) {
		otherWeight := usesWeights && float64(state.weight) != old.places[0].rate
		if state.standby || state.id == ps.cfg.Self || otherWeight {
			return false
		}
	}
	return true
}

// patch is a cheaper form of build: it returns the ring that results from applying d to old, or
// nil if a full build is needed. It copies only the table that maps positions to peers. So
// removed peers stay in ring.places and ring.peers as stale entries, until they are a fifth of
// all entries and force a full build.
//
// from is the position of old's next pick. resumeAt(k) is the position at which next resumes if
// concurrent picks have taken k more turns from old.
func (b *builder[T]) patch(old *ring[T], d delta[T]) (next *ring[T], from int, resumeAt func(turnsTaken int) int) {
	ps := b.peerSet
	if !b.canPatch(old, d) {
		return nil, 0, nil
	}

	from = old.position()
	next = &ring[T]{
		version: ps.version.Load(), known: len(ps.byID), due: old.due, cold: old.cold,
		places: old.places, peers: old.peers, slots: old.slotsFrom(from, len(d.added)),
	}
	// add appends a peer and returns its index. The slices may share their arrays with old,
	// which is safe because readers of old never look beyond its length.
	add := func(state *peerState[T]) uint32 {
		state.rootPlace.index = len(next.places)
		next.places = append(next.places, state.rootPlace)
		next.peers = append(next.peers, state.peer)
		return uint32(state.rootPlace.index)
	}
	var removedAt, insertedAt []int // positions in next.slots at the time of each edit
	var removedPlaces []*place[T]
	for _, state := range d.removed {
		removedPlaces = append(removedPlaces, state.rootPlace)
		i := slices.Index(next.slots, uint32(state.rootPlace.index))
		next.slots = slices.Delete(next.slots, i, i+1)
		removedAt = append(removedAt, i)
	}
	for _, state := range d.added {
		state.rootPlace = &place[T]{seat: state, rate: old.places[0].rate}
		i := b.rand.IntN(len(next.slots) + 1)
		next.slots = slices.Insert(next.slots, i, add(state))
		insertedAt = append(insertedAt, i)
		if state.joinedAt >= 0 {
			next.cold = true // some peer is in slow start
			next.expireBy(state.joinedAt + ps.cfg.SlowStart)
		}
	}
	for _, state := range d.updated {
		i := slices.Index(next.slots, uint32(state.rootPlace.index))
		next.slots[i] = add(state)
	}
	next.size = len(next.slots)
	if next.size <= maxFlatPeers {
		places := make([]*place[T], next.size, next.size+8) // with room for the next Change
		for i, k := range next.slots {
			places[i] = next.places[k]
		}
		b.setPlaces(next, places)
		next.slots = nil
	}
	// pool, live and cool are the indexes at which the rotation, the live peers and the cooling
	// peers end. All entries count as live and in the rotation; the stale ones have no position.
	n := len(next.places)
	next.pool = n
	next.live = n
	next.cool = n
	next.gone = n - next.size
	if b.policy == ByKey {
		next.keys = ps.buildHashRing(old, next, removedPlaces)
	}
	b.setFastPaths(next)
	return next, from, func(turnsTaken int) int {
		for _, i := range removedAt {
			if i < turnsTaken {
				turnsTaken--
			}
		}
		last := turnsTaken - 1 // position of the remaining peer that was picked last
		for _, i := range insertedAt {
			if i <= last {
				last++
			}
		}
		return last + 1
	}
}

// maxFlatPeers is the number of peers up to which Change stores them in rotation order, as Set
// does. That saves each pick a lookup in ring.slots.
const maxFlatPeers = 1000

// slotsFrom returns the peer index of each position of r, starting at position at. The result
// has capacity for spare additional positions.
func (r *ring[T]) slotsFrom(at, spare int) []uint32 {
	out := make([]uint32, 0, r.size+spare)
	if r.slots != nil {
		return append(append(out, r.slots[at:]...), r.slots[:at]...)
	}
	for k := range r.size {
		out = append(out, uint32(r.wrap(at, k)))
	}
	return out
}
