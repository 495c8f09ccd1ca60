package selector

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// This file decides which peers are in the pool, and which are only fallbacks. The home zone is the
// client's own zone, Config.Home.

// classify sorts the peers that match the filter into tiers, and returns their entries,
// reusing those of old. pool holds the peers in the rotation, sorted by rank.
// fallback holds the fallback peers, in the order in which to try them. classify also sets the tier
// boundaries of next and the time at which next must be rebuilt.
func (b *builder[T]) classify(old, next *ring[T]) (pool, fallback []*entry[T]) {
	ps := b.peerSet
	now := ps.now()
	// Link each peer to its existing entry. ps.builds, the ID of this build, marks the link valid.
	for _, p := range old.entries {
		p.state.buildEntry = p
		p.state.build = ps.builds
	}
	var tiers [3][]*entry[T]
	tiers[Live] = make([]*entry[T], 0, len(ps.byID))
	for _, state := range ps.sortedPeers() {
		if b.match != nil && !b.match(state.peer) {
			continue
		}
		isSelf := state.id == ps.cfg.Self && ps.cfg.SelfRule != SelfIncluded
		if isSelf && ps.cfg.SelfRule == SelfNever {
			continue
		}
		p := state.buildEntry
		if state.build != ps.builds {
			p = &entry[T]{state: state}
		}
		switch {
		case isSelf || state.standby:
			tiers[LastResort] = append(tiers[LastResort], p)
		case state.coolUntil > now && b.honorsCooldown(state):
			tiers[Cooling] = append(tiers[Cooling], p)
			next.expireBy(state.coolUntil)
		default:
			tiers[Live] = append(tiers[Live], p)
		}
		p.weight = 1
		if b.policy != RoundRobin && b.policy != ByKey {
			p.weight = float64(state.weight)
		}
		if state.joinedAt >= 0 && now-state.joinedAt < ps.cfg.SlowStart {
			next.slowStart = true
			next.expireBy(state.joinedAt + ps.cfg.SlowStart)
		}
	}
	slices.SortStableFunc(tiers[Cooling], func(p, q *entry[T]) int { return cmp.Compare(p.state.coolUntil, q.state.coolUntil) })
	next.liveEnd = len(tiers[Live])
	next.coolingEnd = next.liveEnd + len(tiers[Cooling])

	bestTier := Live
	for bestTier < LastResort && len(tiers[bestTier]) == 0 {
		bestTier++
	}
	pool = tiers[bestTier]
	switch {
	case b.policy == Nearest:
		pool, fallback = ps.splitByDistance(pool, now)
		next.byDistance = true
		if ps.cfg.RTT == nil { // distances then come from reported latencies, which keep changing
			next.expireBy(now + time.Second)
		}
	case ps.cfg.Zone != nil:
		homePeers := 0
		for _, t := range tiers {
			for _, p := range t {
				if p.state.zone == ps.cfg.Home {
					homePeers++
				}
			}
		}
		pool, fallback = ps.splitByZone(pool, ps.estimateHomePeers(homePeers))
	}
	for t := bestTier + 1; t <= LastResort; t++ {
		fallback = append(fallback, tiers[t]...)
	}
	return pool, fallback
}

// honorsCooldown reports whether the peer's cool-down takes it out of this selector's rotation.
// Under ByKey that gives the peer's keys a second owner, because other clients have not seen the
// failures. So it takes a streak there, even if the peer has had no recent success.
func (b *builder[T]) honorsCooldown(state *peerState[T]) bool {
	return b.policy != ByKey || state.failureStreak() >= streakMinFailures
}

// failureStreak returns the failures in a row behind the peer's cool-down. consecutiveFailures alone
// counts a whole cool-down as one, so a busy client would stay with a broken peer for two of them.
func (state *peerState[T]) failureStreak() int64 {
	return max(state.stats.consecutiveFailures.Load(), state.cooldownFailures)
}

// expireBy records that r must be rebuilt no later than t.
func (r *ring[T]) expireBy(t time.Duration) {
	if r.expires == 0 || t < r.expires {
		r.expires = t
	}
}

// estimateHomePeers estimates how many peers in the home zone match a filter, including
// failed peers. Those are absent from ps; only their number is known, from SetHome. matching is
// the number of present peers that match. The estimate assumes that the same fraction of the
// failed peers would match.
func (ps *peerSet[T]) estimateHomePeers(matching int) int {
	present := 0
	for _, state := range ps.sortedPeers() {
		if state.zone == ps.cfg.Home {
			present++
		}
	}
	if ps.homeZoneSize <= present || present == 0 {
		return matching
	}
	return (matching*ps.homeZoneSize + present - 1) / present // rounded up
}

// splitByZone splits candidates into the rotation and the fallback peers, preferring the home
// zone. homePeers is the number of peers in that zone, in any tier. If the home zone has fewer
// candidates than needed, all candidates are in the rotation. Their weights are then scaled so that
// the home zone gets the share local/needed of the picks, and other zones the rest.
func (ps *peerSet[T]) splitByZone(candidates []*entry[T], homePeers int) (pool, fallback []*entry[T]) {
	var local, remote []*entry[T]
	var localRate, remoteRate float64
	for _, p := range candidates {
		if p.state.zone == ps.cfg.Home {
			local = append(local, p)
			localRate += p.weight
		} else {
			remote = append(remote, p)
			remoteRate += p.weight
		}
	}
	needed := ps.cfg.HomeEnough
	if needed < 1 {
		needed = int(math.Ceil(0.7 * float64(homePeers)))
	}
	switch {
	case len(local) == 0:
		return remote, nil
	case len(local) >= needed || len(remote) == 0:
		return local, remote
	}
	for _, p := range local {
		p.weight *= float64(len(local)) * remoteRate
	}
	for _, p := range remote {
		p.weight *= float64(needed-len(local)) * localRate
	}
	// Restore the rank order, in which builder.build inserts new peers.
	return merge(local, remote, func(a, b *entry[T]) int { return byRank(a.state, b.state) }), nil
}

// splitByDistance splits candidates by round-trip time: the nearest form the rotation, and the
// others are fallback peers, sorted by distance.
func (ps *peerSet[T]) splitByDistance(candidates []*entry[T], now time.Duration) (pool, fallback []*entry[T]) {
	const unknown = math.MaxInt64
	distanceOf := func(p *entry[T]) time.Duration {
		switch l := &p.state.stats.latency; {
		case p.state.id == ps.cfg.Self:
			return 0
		case p.state.rtt > 0:
			return p.state.rtt
		case l.hasSamples():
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
		// Without Config.RTT the distance comes from the latency of requests. So a peer with
		// an unknown distance must get some requests.
		needsMeasuring := p.distance == unknown && ps.cfg.RTT == nil
		if p.distance-least <= margin || needsMeasuring {
			pool = append(pool, p)
		} else {
			fallback = append(fallback, p)
		}
	}
	slices.SortStableFunc(fallback, func(a, b *entry[T]) int { return cmp.Compare(a.distance, b.distance) })
	return pool, fallback
}
