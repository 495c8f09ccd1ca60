package selector

import (
	"math"
	"sync/atomic"
	"time"
)

// peerStats holds the reported results of the requests to one peer. It is read and written
// without a lock. One of two simultaneous reports may be lost, which is acceptable for
// estimates.
type peerStats struct {
	latency             movingAverage // latency of successful requests, in ns
	errors              movingAverage // share of the requests that failed, 0 to 1
	unserved            atomicFloat   // share of recent requests that failed or ended in ErrRejected
	lastSuccess         atomic.Int64  // time since the peerSet was created; 0 is never
	consecutiveFailures atomic.Int64
	requests            atomic.Int64 // requests reported since the last Selector.Tally
	failed              atomic.Int64 // failures reported since the last Selector.Tally
}

// These constants tune failsMore. A peer is clearly worse than another if its share of
// unserved requests exceeds unservedRatio times the other's share, plus unservedSlack.
//
// The share is averaged over a number of requests, not over time, so that it rises at once: one
// failure is within the slack, two are not. If all peers fail 30 % of their requests, their
// shares differ by about 0.08 by chance, well within the resulting margin of 0.19.
const (
	unservedWindow = 32 // requests
	unservedRatio  = 1.5
	unservedSlack  = 0.04
	unservedMax    = 0.8 // above this share a peer is no help even under overload
)

// failsMore reports whether the peer of state serves a clearly smaller share of its requests
// than other. A peer that fails fast looks idle and quick. Policies use failsMore so as not to
// prefer such a peer for its load or latency. While the peers are overloaded (ps.strained), the
// result is false for a peer that still serves some requests, because its capacity is needed.
func (ps *peerSet[T]) failsMore(state, other *peerState[T]) bool {
	unserved := state.stats.unserved.get()
	clearlyWorse := unserved > unservedRatio*other.stats.unserved.get()+unservedSlack
	return clearlyWorse && (unserved > unservedMax || !ps.strained())
}

// recordServed updates the share of unserved requests with the result of one request.
func (st *peerStats) recordServed(served bool) {
	switch u := st.unserved.get(); {
	case !served:
		st.unserved.set(u + (1-u)/unservedWindow)
	case u > unservedSlack/10: // a smaller share has no effect, so the write is skipped
		st.unserved.set(u - u/unservedWindow)
	}
}

// succeededWithin reports whether a request succeeded less than d before now.
func (st *peerStats) succeededWithin(d, now time.Duration) bool {
	last := time.Duration(st.lastSuccess.Load())
	return last != 0 && now-last < d
}

// A streak of failures starts a cool-down, during which the peer is avoided, only if the
// streak is unlikely to be chance. At an error rate of 5 %, three failures in a row occur
// once in 8,000 requests. That is often for a peer with thousands of requests a second, so the
// streak must also last for some time, or the peer's error rate must be high.
const (
	streakMinFailures  = 3
	streakMinDuration  = 100 * time.Millisecond
	streakMinErrorRate = 0.25
)

// failuresMayBeChance reports whether n consecutive failures may be due to chance.
func (st *peerStats) failuresMayBeChance(n int64, now time.Duration) bool {
	if n < streakMinFailures {
		return true
	}
	return st.succeededWithin(streakMinDuration, now) && st.errors.mean() < streakMinErrorRate
}

// decayTime is the time constant of the moving averages: after it, a report has 1/e of its
// weight left. A peer that turns slow is avoided within about a second, and tried again within
// half a minute. With half the value a recovered peer returns twice as fast, and an unhealthy
// one is tried twice as often.
const decayTime = 10 * time.Second

// maxLatencyRatio caps a reported latency at this multiple of the mean of all peers. So a
// single request that was held open for hours does not make all peers seem slow. Its peer is tried
// again after half a minute, because an average decays by a factor of 20 in that time.
const maxLatencyRatio = 20

// movingAverage is an exponentially weighted average over time, see [decayTime]. While it has
// few values it is their plain mean, so that a slow first request, which had to connect, soon
// loses its weight.
type movingAverage struct {
	bits      atomic.Uint64 // the average, as math.Float64bits
	updatedAt atomic.Int64  // time of the last value, by peerSet.now
	count     atomic.Int64  // number of values; 32 bits would overflow within days
}

func (a *movingAverage) add(value float64, now time.Duration) {
	since := now - time.Duration(a.updatedAt.Swap(int64(now)))
	weightByTime := -math.Expm1(-float64(since) / float64(decayTime))
	count := a.count.Add(1)
	weight := max(weightByTime, 1/float64(count))
	old := a.mean()
	a.bits.Store(math.Float64bits(old + (value-old)*weight))
}

func (a *movingAverage) set(mean float64, now time.Duration) {
	a.bits.Store(math.Float64bits(mean))
	a.updatedAt.Store(int64(now))
}

func (a *movingAverage) lastUpdate() time.Duration { return time.Duration(a.updatedAt.Load()) }

// mean returns the average as of the last value.
func (a *movingAverage) mean() float64 { return math.Float64frombits(a.bits.Load()) }

// decayed returns the average, reduced by the time since the last value. It approaches 0, so
// that a peer with bad results is eventually tried again.
func (a *movingAverage) decayed(now time.Duration) float64 {
	return a.mean() * decay(now-time.Duration(a.updatedAt.Load()))
}

func (a *movingAverage) hasSamples() bool { return a.count.Load() > 0 }

// decay returns exp(-d/decayTime), from a table with steps of a quarter of a second. The table
// ends after 68 s, and its last entry is 0 instead of about a thousandth. A thousandth of a high
// latency could still exceed the latency of other peers, and the peer would never be tried again.
func decay(d time.Duration) float64 {
	if d <= 0 {
		return 1
	}
	return decayTable[min(uint64(d)>>decayStepShift, uint64(len(decayTable)-1))]
}

const decayStepShift = 28 // one step of decayTable is 2^28 ns

var decayTable = func() (t [256]float64) {
	for i := range len(t) - 1 {
		t[i] = math.Exp(-float64(i) * (1 << decayStepShift) / float64(decayTime))
	}
	return t
}()

// errorCost is the cost of a failed request, in multiples of the usual latency. The request has
// to be repeated, and a peer that fails fast must not seem fast. When the other peers become
// slow enough, a peer that fails now and then is preferred despite its errors.
const errorCost = 10

// cost returns the expected cost of a request to a peer, for Fastest: its latency plus a
// penalty for errors, scaled by the number of its requests in flight. A peer without reported
// results has the mean latency of all peers. The cost also grows if the peer itself reports a load
// far above the median (reported.excess).
func (ps *peerSet[T]) cost(state *peerState[T], inFlight float64, now time.Duration) float64 {
	mean := ps.latency.mean()
	cost := mean
	if state.stats.latency.hasSamples() {
		cost = state.stats.latency.decayed(now)
	}
	if state.stats.errors.bits.Load() != 0 {
		cost += errorCost * ps.baseline.mean() * state.stats.errors.decayed(now)
	}
	return (1 + cost) * (inFlight + 1) * (1 + state.reported.excess.get())
}
