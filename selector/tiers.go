package selector

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// classify finds a place for every member that matches, and returns those that are
// in the rotation, by rank, and the others in the order in which to try them
// after. It sets the tiers of next and when it is due.
func (b *builder[T]) classify(old, next *ring[T]) (pool, rest []*place[T]) {
	ps := b.roster
	now := ps.now()
	for _, p := range old.places {
		p.seat.buildPlace = p
		p.seat.build = ps.builds
	}
	var tiers [3][]*place[T]
	tiers[Live] = make([]*place[T], 0, len(ps.byID))
	for _, state := range ps.all() {
		if b.match != nil && !b.match(state.peer) {
			continue
		}
		self := state.id == ps.cfg.Self && ps.cfg.SelfRule != SelfIncluded
		if self && ps.cfg.SelfRule == SelfNever {
			continue
		}
		p := state.buildPlace
		if state.build != ps.builds {
			p = &place[T]{seat: state}
		}
		switch {
		case self || state.standby:
			tiers[LastResort] = append(tiers[LastResort], p)
		case state.coolUntil > now:
			tiers[Cooling] = append(tiers[Cooling], p)
			next.dueBy(state.coolUntil)
		default:
			tiers[Live] = append(tiers[Live], p)
		}
		p.rate = 1
		if b.policy != RoundRobin && b.policy != ByKey {
			p.rate = float64(state.weight)
		}
		if state.joinedAt >= 0 && now-state.joinedAt < ps.cfg.SlowStart {
			next.cold = true
			next.dueBy(state.joinedAt + ps.cfg.SlowStart)
		}
	}
	slices.SortStableFunc(tiers[Cooling], func(p, q *place[T]) int { return cmp.Compare(p.seat.coolUntil, q.seat.coolUntil) })
	next.live = len(tiers[Live])
	next.cool = next.live + len(tiers[Cooling])

	first := Live
	for first < LastResort && len(tiers[first]) == 0 {
		first++
	}
	pool = tiers[first]
	switch {
	case b.policy == Nearest:
		pool, rest = ps.splitByDistance(pool, now)
		next.byDistance = true
		if ps.cfg.RTT == nil {
			next.dueBy(now + time.Second)
		}
	case ps.cfg.Zone != nil:
		home := 0
		for _, t := range tiers {
			for _, p := range t {
				if p.seat.zone == ps.cfg.Home {
					home++
				}
			}
		}
		pool, rest = ps.splitByZone(pool, ps.estimateHomePeers(home))
	}
	for t := first + 1; t <= LastResort; t++ {
		rest = append(rest, tiers[t]...)
	}
	return pool, rest
}

// dueBy notes that r must be made anew at t at the latest.
func (r *ring[T]) dueBy(t time.Duration) {
	if r.due == 0 || t < r.due {
		r.due = t
	}
}

// estimateHomePeers returns how many peers are at home of which home are set and match, if as large
// a part of those that match is missing as of all.
func (ps *peerSet[T]) estimateHomePeers(matching int) int {
	present := 0
	for _, state := range ps.all() {
		if state.zone == ps.cfg.Home {
			present++
		}
	}
	if ps.knownAtHome <= present || present == 0 {
		return matching
	}
	return (matching*ps.knownAtHome + present - 1) / present
}

// splitByZone splits what is fit into those that take turns and those that come
// after. home counts the peers at home whatever their tier.
func (ps *peerSet[T]) splitByZone(candidates []*place[T], home int) (pool, rest []*place[T]) {
	var local, remote []*place[T]
	var localRate, remoteRate float64
	for _, p := range candidates {
		if p.seat.zone == ps.cfg.Home {
			local = append(local, p)
			localRate = localRate + p.rate
		} else {
			remote = append(remote, p)
			remoteRate = remoteRate + p.rate
		}
	}
	enough := ps.cfg.HomeEnough
	if enough < 1 {
		enough = int(math.Ceil(0.7 * float64(home)))
	}
	switch {
	case len(local) == 0:
		return remote, nil
	case len(local) >= enough || len(remote) == 0:
		return local, remote
	}
	for _, p := range local {
		p.rate *= float64(len(local)) * remoteRate
	}
	for _, p := range remote {
		p.rate *= float64(enough-len(local)) * localRate
	}
	// By rank again, so that joiners are.
	return merge(local, remote, func(a, b *place[T]) int { return byRank(a.seat, b.seat) }), nil
}

// splitByDistance splits what is fit by round trip: the nearest take turns, the others
// come after in order.
func (ps *peerSet[T]) splitByDistance(candidates []*place[T], now time.Duration) (pool, rest []*place[T]) {
	const unknown = math.MaxInt64
	distanceOf := func(p *place[T]) time.Duration {
		switch l := &p.seat.stats.latency; {
		case p.seat.id == ps.cfg.Self:
			return 0
		case p.seat.rtt > 0:
			return p.seat.rtt
		case l.known():
			return max(1, time.Duration(l.decayed(now)))
		}
		return unknown
	}
	// Reports change latencies at any time, so each is read once.
	least := time.Duration(unknown)
	for _, p := range candidates {
		p.distance = distanceOf(p)
		least = min(least, p.distance)
	}
	margin := max(least/4, 250*time.Microsecond)
	for _, p := range candidates {
		// Where requests are all that measures, nobody is known who gets none.
		if d := p.distance; d-least <= margin || d == unknown && ps.cfg.RTT == nil {
			pool = append(pool, p)
		} else {
			rest = append(rest, p)
		}
	}
	slices.SortStableFunc(rest, func(a, b *place[T]) int { return cmp.Compare(a.distance, b.distance) })
	return pool, rest
}
