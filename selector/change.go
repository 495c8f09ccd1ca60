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
		ps.all() // forgets those that have left again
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

// delta is what a Change does to a rotation.
type delta[T any] struct{ removed, updated, added []*peerState[T] }

// patch makes the rotation that goes on from old after e, like build. It returns nil when
// that takes more than to put some in or out: not all are live, or have one turn each. It
// copies nothing but whose the turns are. So those that leave stay among the places and
// peers until they are a fifth of them: then it is time to build anew.
func (b *builder[T]) patch(old *ring[T], e delta[T]) (next *ring[T], from int, follow func(passed int) int) {
	ps := b.roster
	if old.live != len(old.places) || old.counts != nil || old.gone > old.size/4 ||
		old.due != 0 && ps.now() >= old.due || b.policy == Nearest || ps.cfg.Zone != nil ||
		len(e.removed) >= old.size {
		return nil, 0, nil
	}
	usesWeights := b.policy != RoundRobin && b.policy != ByKey
	for _, state := range slices.Concat(e.removed, e.updated, e.added) {
		if state.standby || state.id == ps.cfg.Self || usesWeights && float64(state.weight) != old.places[0].rate {
			return nil, 0, nil
		}
	}

	from = old.position()
	next = &ring[T]{
		version: ps.version.Load(), known: len(ps.byID), due: old.due, cold: old.cold,
		places: old.places, peers: old.peers, slots: old.slotsFrom(from, len(e.added)),
	}
	// add appends to what old has, beyond its length: nobody reads there yet.
	add := func(state *peerState[T]) uint32 {
		state.rootPlace.index = len(next.places)
		next.places, next.peers = append(next.places, state.rootPlace), append(next.peers, state.peer)
		return uint32(state.rootPlace.index)
	}
	var removedAt, insertedAt []int // positions, each as of its turn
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
		places := make([]*place[T], next.size, next.size+8) // room for those of the next Change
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
		last := passed - 1 // the one that had the last turn, of those that stay
		for _, i := range insertedAt {
			if i <= last {
				last++
			}
		}
		return last + 1
	}
}

// maxFlatPeers is how many peers a Change still lays out in the order of their turns, as Set does:
// a pick then takes a step less.
const maxFlatPeers = 1000

// slotsFrom returns whose the positions of r are from position at on, with room for more.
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
