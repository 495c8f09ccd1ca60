package selector

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// classify sorts the peers that match the filter into tiers, and returns their entries
// (places), reusing the entries of old. pool holds the peers in the rotation, sorted by rank.
// rest holds the fallback peers, in the order in which to try them. classify also sets the tier
// boundaries of next and the time at which next must be rebuilt.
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

// dueBy records that r must be rebuilt no later than t.
func (r *ring[T]) dueBy(t time.Duration) {
	if r.due == 0 || t < r.due {
		r.due = t
	}
}

// estimateHomePeers estimates how many peers in the home zone match a filter, including the
// failed ones that only SetHome counts. matching is the number of present peers that match. It
// assumes that the same fraction is missing among them as in the whole zone.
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
	return (matching*ps.knownAtHome + present - 1) / present // rounded up
}

// splitByZone splits candidates into the rotation and the fallback peers, preferring the home
// zone. home is the number of peers in that zone, in any tier. If too few candidates are at
// home, all are in the rotation, with rates that give other zones the missing share.
func (ps *peerSet[T]) splitByZone(candidates []*place[T], home int) (pool, rest []*place[T]) {
	var local, remote []*place[T]
	var localRate, remoteRate float64
	for _, p := range candidates {
		if p.seat.zone == ps.cfg.Home {
			local = append(local, p)
			localRate += p.rate
		} else {
			remote = append(remote, p)
			remoteRate += p.rate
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
	// Restore the rank order, which build relies on for new peers.
	return merge(local, remote, func(a, b *place[T]) int { return byRank(a.seat, b.seat) }), nil
}

// splitByDistance splits candidates by round-trip time: the nearest form the rotation, and the
// others are fallback peers, sorted by distance.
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
		// Without Config.RTT only requests measure the distance, so a peer with an unknown
		// distance must get some.
		needsMeasuring := p.distance == unknown && ps.cfg.RTT == nil
		if p.distance-least <= margin || needsMeasuring {
			pool = append(pool, p)
		} else {
			rest = append(rest, p)
		}
	}
	slices.SortStableFunc(rest, func(a, b *place[T]) int { return cmp.Compare(a.distance, b.distance) })
	return pool, rest
}
