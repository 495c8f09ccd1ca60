package selector

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// muster finds a place for every member that matches, and returns those that are
// in the rotation, by rank, and the others in the order in which to try them
// after. It sets the tiers of next and when it is due.
func (b *builder[T]) muster(old, next *ring[T]) (pool, rest []*place[T]) {
	x := b.roster
	now := x.now()
	for _, p := range old.places {
		p.seat.here = p
		p.seat.build = x.builds
	}
	var tiers [3][]*place[T]
	tiers[Live] = make([]*place[T], 0, len(x.seats))
	for _, c := range x.all() {
		if b.match != nil && !b.match(c.peer) {
			continue
		}
		self := c.id == x.cfg.Self && x.cfg.SelfRule != SelfIncluded
		if self && x.cfg.SelfRule == SelfNever {
			continue
		}
		p := c.here
		if c.build != x.builds {
			p = &place[T]{seat: c}
		}
		switch {
		case self || c.standby:
			tiers[LastResort] = append(tiers[LastResort], p)
		case c.until > now:
			tiers[Cooling] = append(tiers[Cooling], p)
			next.dueBy(c.until)
		default:
			tiers[Live] = append(tiers[Live], p)
		}
		p.rate = 1
		if b.policy != RoundRobin && b.policy != ByKey {
			p.rate = float64(c.weight)
		}
		if c.joined >= 0 && now-c.joined < x.cfg.SlowStart {
			next.cold = true
			next.dueBy(c.joined + x.cfg.SlowStart)
		}
	}
	slices.SortStableFunc(tiers[Cooling], func(p, q *place[T]) int { return cmp.Compare(p.seat.until, q.seat.until) })
	next.live = len(tiers[Live])
	next.cool = next.live + len(tiers[Cooling])

	first := Live
	for first < LastResort && len(tiers[first]) == 0 {
		first++
	}
	pool = tiers[first]
	switch {
	case b.policy == Nearest:
		pool, rest = x.nearest(pool, now)
		next.byDistance = true
		if x.cfg.RTT == nil {
			next.dueBy(now + time.Second)
		}
	case x.cfg.Zone != nil:
		home := 0
		for _, t := range tiers {
			for _, p := range t {
				if p.seat.zone == x.cfg.Home {
					home++
				}
			}
		}
		pool, rest = x.homeFirst(pool, x.knownAt(home))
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

// knownAt returns how many peers are at home of which home are set and match, if as large
// a part of those that match is missing as of all.
func (x *roster[T]) knownAt(home int) int {
	set := 0
	for _, c := range x.all() {
		if c.zone == x.cfg.Home {
			set++
		}
	}
	if x.atHome <= set || set == 0 {
		return home
	}
	return (home*x.atHome + set - 1) / set
}

// homeFirst splits what is fit into those that take turns and those that come
// after. home counts the peers at home whatever their tier.
func (x *roster[T]) homeFirst(fit []*place[T], home int) (pool, rest []*place[T]) {
	var at, away []*place[T]
	var atRate, awayRate float64
	for _, p := range fit {
		if p.seat.zone == x.cfg.Home {
			at = append(at, p)
			atRate = atRate + p.rate
		} else {
			away = append(away, p)
			awayRate = awayRate + p.rate
		}
	}
	enough := x.cfg.HomeEnough
	if enough < 1 {
		enough = int(math.Ceil(0.7 * float64(home)))
	}
	switch {
	case len(at) == 0:
		return away, nil
	case len(at) >= enough || len(away) == 0:
		return at, away
	}
	for _, p := range at {
		p.rate *= float64(len(at)) * awayRate
	}
	for _, p := range away {
		p.rate *= float64(enough-len(at)) * atRate
	}
	// By rank again, so that joiners are.
	return merge(at, away, func(a, b *place[T]) int { return byRank(a.seat, b.seat) }), nil
}

// nearest splits what is fit by round trip: the nearest take turns, the others
// come after in order.
func (x *roster[T]) nearest(fit []*place[T], now time.Duration) (pool, rest []*place[T]) {
	const unknown = math.MaxInt64
	far := func(p *place[T]) time.Duration {
		switch l := &p.seat.met.latency; {
		case p.seat.id == x.cfg.Self:
			return 0
		case p.seat.rtt > 0:
			return p.seat.rtt
		case l.known():
			return max(1, time.Duration(l.faded(now)))
		}
		return unknown
	}
	// Reports change latencies at any time, so each is read once.
	least := time.Duration(unknown)
	for _, p := range fit {
		p.distance = far(p)
		least = min(least, p.distance)
	}
	margin := max(least/4, 250*time.Microsecond)
	for _, p := range fit {
		// Where requests are all that measures, nobody is known who gets none.
		if d := p.distance; d-least <= margin || d == unknown && x.cfg.RTT == nil {
			pool = append(pool, p)
		} else {
			rest = append(rest, p)
		}
	}
	slices.SortStableFunc(rest, func(a, b *place[T]) int { return cmp.Compare(a.distance, b.distance) })
	return pool, rest
}
