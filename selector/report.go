package selector

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// Report reports the result of a request to a peer: its error, nil for a success, and the
// latency of a success, 0 if unknown. Use it with Next; [Turn.Done] does the same.
// Reports about unknown peers are ignored.
//
// Report errors that tell something about the peer, such as refused connections, time-outs
// and internal errors. If the request itself may be the cause, report [ErrRejected].
//
// A peer cools down after one failure if no request to it has succeeded in the last 10 s.
// Otherwise it cools down after three failures in a row, if it has had no success for a
// tenth of a second or if a quarter of its requests fail. It does not cool down if all
// peers answer twice as slowly as usual and some requests to it still succeed, because
// the others could not take over its work.
//
// A cooling peer is picked only if no live peer is left. It is live again after
// [Config].Cooldown, or after a successful request. Failures reported meanwhile have no
// effect. At most [Config].MaxCooling of all peers cool down at a time, unless another
// peer is known to work.
func (s *Selector[T]) Report(peer T, err error, latency time.Duration) {
	ps := s.roster
	id := ps.cfg.ID(peer)
	ps.mu.Lock()
	state := ps.byID[id]
	ps.mu.Unlock()
	if state != nil {
		ps.report(state, err, latency)
	}
}

// Tally calls yield for each peer with the number of requests reported since the last
// Tally, and how many of them failed. It skips peers without reports.
func (s *Selector[T]) Tally(yield func(peer T, requests, failed int)) {
	type count struct {
		peer      T
		n, failed int64
	}
	var all []count
	ps := s.roster
	ps.mu.Lock()
	for _, state := range ps.all() {
		failed := state.stats.failed.Swap(0)
		if n := state.stats.requests.Swap(0); n > 0 {
			all = append(all, count{state.peer, n, min(failed, n)})
		}
	}
	ps.mu.Unlock()
	for _, c := range all {
		yield(c.peer, int(c.n), int(c.failed))
	}
}

func (ps *peerSet[T]) report(state *peerState[T], err error, latency time.Duration) {
	now := max(ps.now(), 1)
	ps.clock.Store(int64(now))
	state.stats.requests.Add(1)
	state.stats.recordServed(err == nil)
	if err != nil && !errors.Is(err, ErrRejected) {
		state.stats.failed.Add(1)
		state.stats.errors.add(1, now)
		if ps.cfg.Cooldown > 0 {
			ps.recordFailure(state, now)
		}
		return
	}
	state.stats.errors.add(0, now)
	state.stats.lastSuccess.Store(int64(now))
	if latency > 0 {
		took := float64(latency)
		if ps.latency.known() {
			took = min(took, maxLatencyRatio*ps.latency.mean())
		}
		state.stats.latency.add(took, now)
		if err == nil { // quick rejections must not make the usual latency look like overload
			ps.latency.add(took, now)
			ps.updateBaseline(now)
		}
	}
	if state.stats.consecutiveFailures.Load() > 0 {
		ps.clearFailures(state, now)
	}
}

// recordFailure counts a failure and makes the peer cool down if it is no accident.
func (ps *peerSet[T]) recordFailure(state *peerState[T], now time.Duration) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byID[state.id] != state || state.coolUntil > now {
		return
	}
	n := state.stats.consecutiveFailures.Add(1)
	if works := state.stats.succeededWithin(decayTime, now); works && (ps.strained() || state.stats.sporadic(n, now)) {
		return
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, func(state *peerState[T]) bool { return state.coolUntil <= now })
	limit := int(ps.cfg.MaxCooling * float64(len(ps.byID)))
	if len(ps.cooling) >= limit && !ps.anyHealthy(now) {
		ps.releaseExcess(limit, now)
		return
	}
	state.coolUntil = now + ps.cfg.Cooldown<<min(state.cooldowns, 5)
	state.cooldowns++
	ps.cooling = append(ps.cooling, state)
	ps.version.Add(1)
	ps.root.rebuild()
}

// Strained reports whether the peers answer twice as slowly as usual, because they or the
// servers behind them are overloaded. Then leave out requests that are not necessary.
func (s *Selector[T]) Strained() bool { return s.roster.strained() }

func (ps *peerSet[T]) strained() bool { return ps.latency.mean() > strainRatio*ps.baseline.mean() }

// updateBaseline takes the latency as of now for the usual one: a lower one at once, and a higher
// one over minutes.
func (ps *peerSet[T]) updateBaseline(now time.Duration) {
	mean, usual := ps.latency.mean(), ps.baseline.mean()
	since := now - ps.baseline.last()
	if few := ps.latency.n.Load() < 100; few || mean < usual || since > baselineWindow {
		since = baselineWindow
	}
	ps.baseline.set(usual+(mean-usual)*float64(since)/float64(baselineWindow), now)
}

const (
	// strainRatio is how much slower than usual the peers answer when they have more to do
	// than they can: at 85 % of what they can it is 1.4 times, and then it grows fast.
	strainRatio = 2
	// baselineWindow is how long it takes until a latency is usual. It is longer than overload
	// should last, and a lower latency is usual at once.
	baselineWindow = 5 * time.Minute
)

// releaseExcess ends the cool-down of those that have cooled longest, until no more than
// most are left: the one that was proven good, and carried their load, fails now
// itself. The caller holds ps.mu.
func (ps *peerSet[T]) releaseExcess(limit int, now time.Duration) {
	if len(ps.cooling) <= limit {
		return
	}
	slices.SortFunc(ps.cooling, func(a, b *peerState[T]) int { return cmp.Compare(a.coolUntil, b.coolUntil) })
	for _, state := range ps.cooling[:len(ps.cooling)-limit] {
		state.coolUntil = now
	}
	ps.cooling = slices.Delete(ps.cooling, 0, len(ps.cooling)-limit)
	ps.version.Add(1)
	ps.root.rebuild()
}

// healthyErrorRate is the share of errors below which a peer counts as proven good.
// When all err, none has so few.
const healthyErrorRate = 0.1

// anyHealthy reports whether any peer is known to work. A peer whose last request failed is
// not. The caller holds ps.mu.
func (ps *peerSet[T]) anyHealthy(now time.Duration) bool {
	return slices.ContainsFunc(ps.all(), func(state *peerState[T]) bool {
		return state.stats.consecutiveFailures.Load() == 0 &&
			state.stats.succeededWithin(time.Second, now) && state.stats.errors.mean() < healthyErrorRate
	})
}

// clearFailures ends a row of failures, and the cool-down with it.
func (ps *peerSet[T]) clearFailures(state *peerState[T], now time.Duration) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	state.stats.consecutiveFailures.Store(0)
	state.cooldowns = 0
	if state.coolUntil <= now {
		return
	}
	state.coolUntil = 0
	if ps.byID[state.id] == state {
		ps.version.Add(1)
		ps.root.rebuild()
	}
}
