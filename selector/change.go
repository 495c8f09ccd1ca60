package selector

import "slices"

// Change adds or replaces the peers in now, and removes those with the IDs in gone. The
// result is that of [Selector.Set] with all peers. With thousands of peers Change is much
// faster, as long as all are live and have equal weights.
func (s *Selector[T]) Change(now []T, gone []string) {
	x := s.roster
	x.mu.Lock()
	defer x.mu.Unlock()
	var e edit[T]
	for _, id := range gone {
		if c := x.seats[id]; c != nil {
			x.leave(c)
			e.gone = append(e.gone, c)
		}
	}
	x.cooling = slices.DeleteFunc(x.cooling, hasLeft)
	slow := len(x.seats) > 0
	for _, p := range now {
		id := x.cfg.ID(p)
		c := x.seats[id]
		if c != nil {
			e.stay = append(e.stay, c)
		} else {
			c = x.join(id, slow, x.now())
			e.come = append(e.come, c)
		}
		x.read(c, p)
	}
	if len(x.joined) > len(x.seats) {
		x.all() // forgets those that have left again
	}
	x.version.Add(1)
	old := x.first.ring.Load()
	if next, from, follow := x.first.builder.edit(old, e); next != nil {
		x.first.publish(old, next, from, follow)
	} else {
		x.first.rebuild()
	}
	x.wake()
}

// edit is what a Change does to a rotation.
type edit[T any] struct{ gone, stay, come []*seat[T] }

// edit makes the rotation that goes on from old after e, like build. It returns nil when
// that takes more than to put some in or out: not all are live, or have one turn each. It
// copies nothing but whose the turns are. So those that leave stay among the places and
// peers until they are a fifth of them: then it is time to build anew.
func (b *builder[T]) edit(old *ring[T], e edit[T]) (next *ring[T], from int, follow func(passed int) int) {
	x := b.roster
	if old.live != len(old.places) || old.counts != nil || old.gone > old.size/4 ||
		old.due != 0 && x.now() >= old.due || b.policy == Nearest || x.cfg.Zone != nil ||
		len(e.gone) >= old.size {
		return nil, 0, nil
	}
	weighs := b.policy != RoundRobin && b.policy != ByKey
	for _, c := range slices.Concat(e.gone, e.stay, e.come) {
		if c.standby || c.id == x.cfg.Self || weighs && float64(c.weight) != old.places[0].rate {
			return nil, 0, nil
		}
	}

	from = old.position()
	next = &ring[T]{
		version: x.version.Load(), known: len(x.seats), due: old.due, cold: old.cold,
		places: old.places, peers: old.peers, slots: old.turns(from, len(e.come)),
	}
	// add appends to what old has, beyond its length: nobody reads there yet.
	add := func(c *seat[T]) uint32 {
		c.first.index = len(next.places)
		next.places, next.peers = append(next.places, c.first), append(next.peers, c.peer)
		return uint32(c.first.index)
	}
	var out, in []int // positions, each as of its turn
	var left []*place[T]
	for _, c := range e.gone {
		left = append(left, c.first)
		i := slices.Index(next.slots, uint32(c.first.index))
		next.slots = slices.Delete(next.slots, i, i+1)
		out = append(out, i)
	}
	for _, c := range e.come {
		c.first = &place[T]{seat: c, rate: old.places[0].rate}
		i := b.rand.IntN(len(next.slots) + 1)
		next.slots = slices.Insert(next.slots, i, add(c))
		in = append(in, i)
		if c.joined >= 0 {
			next.cold = true
			next.dueBy(c.joined + x.cfg.SlowStart)
		}
	}
	for _, c := range e.stay {
		i := slices.Index(next.slots, uint32(c.first.index))
		next.slots[i] = add(c)
	}
	next.size = len(next.slots)
	if next.size <= flat {
		places := make([]*place[T], next.size, next.size+8) // room for those of the next Change
		for i, k := range next.slots {
			places[i] = next.places[k]
		}
		b.lay(next, places)
		next.slots = nil
	}
	n := len(next.places)
	next.pool = n
	next.live = n
	next.cool = n
	next.gone = n - next.size
	if b.policy == ByKey {
		next.keys = x.layKeys(old, next, left)
	}
	b.ready(next)
	return next, from, func(passed int) int {
		for _, i := range out {
			if i < passed {
				passed--
			}
		}
		last := passed - 1 // the one that had the last turn, of those that stay
		for _, i := range in {
			if i <= last {
				last++
			}
		}
		return last + 1
	}
}

// flat is how many peers a Change still lays out in the order of their turns, as Set does:
// a pick then takes a step less.
const flat = 1000

// turns returns whose the positions of r are from position at on, with room for more.
func (r *ring[T]) turns(at, more int) []uint32 {
	out := make([]uint32, 0, r.size+more)
	if r.slots != nil {
		return append(append(out, r.slots[at:]...), r.slots[:at]...)
	}
	for k := range r.size {
		out = append(out, uint32(r.wrap(at, k)))
	}
	return out
}
