package selector

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// Report reports the result of a request to a peer: its error, nil for a success, and the
// latency of a success, 0 if unknown. Use it after Next; after Take, use [Turn.Done].
// Reports about unknown peers are ignored.
//
// Report errors that tell something about the peer, such as refused connections, time-outs
// and internal errors. If the request itself may be the cause, report [ErrRejected].
//
// A failing peer cools down: it is avoided for a while. One failure starts a cool-down if no
// request to the peer has succeeded in the last 10 s. Otherwise it takes three failures in a
// row, and either no success for a tenth of a second or an error rate of a quarter. While all
// peers answer twice as slowly as usual, a peer with recent successes does not cool down,
// because the others could not take over its work.
//
// A cooling peer is picked only if no live peer is left. It is live again after
// [Config].Cooldown, or after a successful request. Failures reported meanwhile do not
// extend it. At most [Config].MaxCooling of all peers cool down at a time. That limit
// is lifted while some peer has recent successes and a low error rate.
//
// Under [ByKey], a cool-down moves the peer's keys only after three failures in a row: either
// three during this cool-down, including the one that started it, or three outside any cool-down.
func (s *Selector[T]) Report(peer T, err error, latency time.Duration) {
	ps := s.peerSet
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
		peer             T
		requests, failed int64
	}
	var all []count
	ps := s.peerSet
	ps.mu.Lock()
	for _, state := range ps.sortedPeers() {
		failed := state.stats.failed.Swap(0)
		if n := state.stats.requests.Swap(0); n > 0 {
			all = append(all, count{state.peer, n, min(failed, n)})
		}
	}
	ps.mu.Unlock()
	for _, c := range all {
		yield(c.peer, int(c.requests), int(c.failed))
	}
}

// report updates the statistics of a peer with one result, and starts or ends its cool-down.
func (ps *peerSet[T]) report(state *peerState[T], err error, latency time.Duration) {
	now := max(ps.now(), 1) // 0 means never in peerStats.lastSuccess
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
		if ps.latency.hasSamples() {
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

// recordFailure counts a consecutive failure, and starts a cool-down unless the failure may be
// due to chance or overload, or too many peers are cooling down already.
func (ps *peerSet[T]) recordFailure(state *peerState[T], now time.Duration) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byID[state.id] != state {
		return
	}
	if state.coolUntil > now {
		state.cooldownFailures++
		if state.cooldownFailures == streakMinFailures { // the peer's keys now move
			ps.version.Add(1)
			ps.root.rebuild()
		}
		return
	}
	n := state.stats.consecutiveFailures.Add(1)
	succeededRecently := state.stats.succeededWithin(decayTime, now)
	if succeededRecently && (ps.strained() || state.stats.failuresMayBeChance(n, now)) {
		return
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, func(state *peerState[T]) bool { return state.coolUntil <= now })
	limit := int(ps.cfg.MaxCooling * float64(len(ps.byID)))
	if len(ps.cooling) >= limit && !ps.anyHealthy(now) {
		ps.endExcessCooldowns(limit, now)
		return
	}
	doublings := min(state.cooldowns, 5)
	state.coolUntil = now + ps.cfg.Cooldown<<doublings
	state.cooldowns++
	state.cooldownFailures = 1
	ps.cooling = append(ps.cooling, state)
	// Take the peer out of the rotation: at once in the selector that New returned (the root), and
	// in derived selectors when they see the new version.
	ps.version.Add(1)
	ps.root.rebuild()
}

// Strained reports whether the peers answer twice as slowly as usual, because they or the
// servers behind them are overloaded. Callers should then shed optional requests.
func (s *Selector[T]) Strained() bool { return s.peerSet.strained() }

func (ps *peerSet[T]) strained() bool { return ps.latency.mean() > strainRatio*ps.baseline.mean() }

// updateBaseline moves the usual latency, ps.baseline, towards the current mean: at once if the
// mean is lower or has few samples, and otherwise over baselineWindow.
func (ps *peerSet[T]) updateBaseline(now time.Duration) {
	mean := ps.latency.mean()
	usual := ps.baseline.mean()
	since := now - ps.baseline.lastUpdate()
	fewSamples := ps.latency.count.Load() < 100
	if fewSamples || mean < usual || since > baselineWindow {
		since = baselineWindow
	}
	ps.baseline.set(usual+(mean-usual)*float64(since)/float64(baselineWindow), now)
}

const (
	// strainRatio is the multiple of the usual latency above which the peers count as
	// overloaded. At 85 % of their capacity the ratio is 1.4, and beyond that it grows fast.
	strainRatio = 2
	// baselineWindow is how long a higher latency takes to become the usual one. It must exceed
	// the length of a typical overload, or the overload would become the baseline.
	baselineWindow = 5 * time.Minute
)

// endExcessCooldowns ends the cool-downs that would expire first, until at most limit are left.
// More than limit peers may cool down while some healthy peer carries the load. When that peer
// fails too, endExcessCooldowns enforces the limit again. The caller holds ps.mu.
func (ps *peerSet[T]) endExcessCooldowns(limit int, now time.Duration) {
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

// healthyErrorRate is the error rate below which a peer is known to work. If the client's
// own network is at fault, requests to all peers fail, and no peer has so low a rate.
const healthyErrorRate = 0.1

// anyHealthy reports whether any peer is known to work: its last request succeeded, within the
// last second, and its error rate is low. The caller holds ps.mu.
func (ps *peerSet[T]) anyHealthy(now time.Duration) bool {
	return slices.ContainsFunc(ps.sortedPeers(), func(state *peerState[T]) bool {
		return state.stats.consecutiveFailures.Load() == 0 &&
			state.stats.succeededWithin(time.Second, now) && state.stats.errors.mean() < healthyErrorRate
	})
}

// clearFailures resets the peer's consecutive failures and ends its cool-down.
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
