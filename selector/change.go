package selector

import "slices"

// Change adds or replaces the peers in now, and removes those with the IDs in gone. The
// result is that of [Selector.Set] with all peers. With thousands of peers Change is much
// faster, as long as all are live and have equal weights.
func (s *Selector[T]) Change(now []T, gone []string) {
	ps := s.roster
	ps.mu.Lock()
	defer ps.mu.Unlock()
	var e delta[T]
	for _, id := range gone {
		if state := ps.byID[id]; state != nil {
			ps.leave(state)
			e.removed = append(e.removed, state)
		}
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, hasLeft)
	slowStart := len(ps.byID) > 0
	for _, p := range now {
		id := ps.cfg.ID(p)
		state := ps.byID[id]
		if state != nil {
			e.updated = append(e.updated, state)
		} else {
			state = ps.join(id, slowStart, ps.now())
			e.added = append(e.added, state)
		}
		ps.update(state, p)
	}
	if len(ps.joined) > len(ps.byID) {
		ps.all() // drops peers that have already left again, to bound ps.joined
	}
	ps.version.Add(1)
	old := ps.root.ring.Load()
	if next, from, follow := ps.root.builder.patch(old, e); next != nil {
		ps.root.publish(old, next, from, follow)
	} else {
		ps.root.rebuild()
	}
	ps.notifyWaiters()
}

// delta lists the peers that one call of Change affects.
type delta[T any] struct{ removed, updated, added []*peerState[T] }

// canPatch reports whether applying e to old only inserts and removes positions. That
// requires all peers to be live and to have one position each.
func (b *builder[T]) canPatch(old *ring[T], e delta[T]) bool {
	ps := b.roster
	allLive := old.live == len(old.places)
	weighted := old.counts != nil
	tooManyStale := old.gone > old.size/4
	expired := old.due != 0 && ps.now() >= old.due
	byLocation := b.policy == Nearest || ps.cfg.Zone != nil
	removesAll := len(e.removed) >= old.size
	if !allLive || weighted || tooManyStale || expired || byLocation || removesAll {
		return false
	}
	usesWeights := b.policy != RoundRobin && b.policy != ByKey
	for _, state := range slices.Concat(e.removed, e.updated, e.added) {
		otherWeight := usesWeights && float64(state.weight) != old.places[0].rate
		if state.standby || state.id == ps.cfg.Self || otherWeight {
			return false
		}
	}
	return true
}

// patch is a cheaper form of build: it returns the ring that results from applying e to old, or
// nil if a full build is needed. It copies only the table that maps positions to peers. So
// removed peers stay in ring.places and ring.peers as stale entries, until they are a fifth of
// all entries and force a full build.
func (b *builder[T]) patch(old *ring[T], e delta[T]) (next *ring[T], from int, follow func(passed int) int) {
	ps := b.roster
	if !b.canPatch(old, e) {
		return nil, 0, nil
	}

	from = old.position()
	next = &ring[T]{
		version: ps.version.Load(), known: len(ps.byID), due: old.due, cold: old.cold,
		places: old.places, peers: old.peers, slots: old.slotsFrom(from, len(e.added)),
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
	var left []*place[T]
	for _, state := range e.removed {
		left = append(left, state.rootPlace)
		i := slices.Index(next.slots, uint32(state.rootPlace.index))
		next.slots = slices.Delete(next.slots, i, i+1)
		removedAt = append(removedAt, i)
	}
	for _, state := range e.added {
		state.rootPlace = &place[T]{seat: state, rate: old.places[0].rate}
		i := b.rand.IntN(len(next.slots) + 1)
		next.slots = slices.Insert(next.slots, i, add(state))
		insertedAt = append(insertedAt, i)
		if state.joinedAt >= 0 {
			next.cold = true
			next.dueBy(state.joinedAt + ps.cfg.SlowStart)
		}
	}
	for _, state := range e.updated {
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
	n := len(next.places)
	next.pool = n
	next.live = n
	next.cool = n
	next.gone = n - next.size
	if b.policy == ByKey {
		next.keys = ps.buildHashRing(old, next, left)
	}
	b.setFastPaths(next)
	return next, from, func(passed int) int {
		for _, i := range removedAt {
			if i < passed {
				passed--
			}
		}
		last := passed - 1 // position of the remaining peer that was picked last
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
// has capacity for more additional positions.
func (r *ring[T]) slotsFrom(at, more int) []uint32 {
	out := make([]uint32, 0, r.size+more)
	if r.slots != nil {
		return append(append(out, r.slots[at:]...), r.slots[:at]...)
	}
	for k := range r.size {
		out = append(out, uint32(r.wrap(at, k)))
	}
	return out
}
