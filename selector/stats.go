package selector

import (
	"math"
	"sync/atomic"
	"time"
)

// peerStats is what callers met at one peer. It is read and written without a
// lock: of two simultaneous reports one may be lost, because these are estimates.
type peerStats struct {
	latency             movingAverage // of the requests that succeeded; ns
	errors              movingAverage // share of the requests that failed, 0 to 1
	unserved            atomicFloat   // share of the last requests that failed or were rejected
	lastSuccess         atomic.Int64  // when the last one did, by peerSet.now; 0 is never
	consecutiveFailures atomic.Int64  // failures in a row
	requests            atomic.Int64  // reported since the last Tally, and how many of them failed
	failed              atomic.Int64
}

// The share of unserved requests is taken over requests, not over time, so that it rises at
// once: one failure is within the slack, two are not. Peers that all fail 30 % differ by about
// 0.08, well within their margin of 0.19.
const (
	unservedWindow = 32
	unservedRatio  = 1.5
	unservedSlack  = 0.04
	unservedMax    = 0.8 // of a peer that is still a help
)

// failsMore reports whether c serves clearly fewer of its requests than other. A peer that
// fails fast looks idle and quick, so load and latency must not move a request from other to
// c. Then c gets at most the turns that fall on it anyway. The exception is a peer that still
// serves some requests while the others are overloaded.
func (ps *peerSet[T]) failsMore(state, other *peerState[T]) bool {
	u := state.stats.unserved.get()
	return u > unservedRatio*other.stats.unserved.get()+unservedSlack && (u > unservedMax || !ps.strained())
}

// recordServed adds a request to the share of those that were not served.
func (e *peerStats) recordServed(served bool) {
	switch u := e.unserved.get(); {
	case !served:
		e.unserved.set(u + (1-u)/unservedWindow)
	case u > unservedSlack/10: // less makes no difference
		e.unserved.set(u - u/unservedWindow)
	}
}

func (e *peerStats) succeededWithin(d, now time.Duration) bool {
	last := time.Duration(e.lastSuccess.Load())
	return last != 0 && now-last < d
}

// streakMinFailures is how many failures in a row are no accident: at 5 % of errors they come
// once in 8,000 requests. That is often for a peer that gets thousands a second, so that
// they must also last, or be many.
const (
	streakMinFailures  = 3
	streakMinDuration  = 100 * time.Millisecond
	streakMinErrorRate = 0.25
)

// sporadic reports whether n failures in a row may be one, by share and volume.
func (e *peerStats) sporadic(n int64, now time.Duration) bool {
	return n < streakMinFailures || e.succeededWithin(streakMinDuration, now) && e.errors.mean() < streakMinErrorRate
}

// decayTime is how long a report counts: after it, e to the power of -1 of its weight
// is left. An instance that turns slow is avoided within about a second, and tried
// again within half a minute. With half of it a recovered instance returns twice as
// fast, and a sick one is tried twice as often.
const decayTime = 10 * time.Second

// maxLatencyRatio is how many times the mean of all peers one latency counts at the most. A single
// request that was held open for hours does not make all peers seem slow, and its peer is
// tried again after half a minute: exp(30 s / memory) is 20.
const maxLatencyRatio = 20

// movingAverage is a mean over the last [memory]. Until there is more, it is the mean of
// what there is, so that a first request that had to connect is soon forgotten.
type movingAverage struct {
	bits atomic.Uint64 // of a float64
	at   atomic.Int64  // of the last value, by peerSet.now
	n    atomic.Int64  // values; 32 bits would last for days
}

func (a *movingAverage) add(value float64, now time.Duration) {
	since := now - time.Duration(a.at.Swap(int64(now)))
	weight := max(-math.Expm1(-float64(since)/float64(decayTime)), 1/float64(a.n.Add(1)))
	old := a.mean()
	a.bits.Store(math.Float64bits(old + (value-old)*weight))
}

func (a *movingAverage) set(mean float64, now time.Duration) {
	a.bits.Store(math.Float64bits(mean))
	a.at.Store(int64(now))
}

func (a *movingAverage) last() time.Duration { return time.Duration(a.at.Load()) }

// mean is the average as of the last value.
func (a *movingAverage) mean() float64 { return math.Float64frombits(a.bits.Load()) }

// decayed is the average without what has been forgotten since the last value: it
// goes to 0, so that a peer that was bad is tried again.
func (a *movingAverage) decayed(now time.Duration) float64 {
	return a.mean() * decay(now-time.Duration(a.at.Load()))
}

func (a *movingAverage) known() bool { return a.n.Load() > 0 }

// decay is how much of a weight is left after d: exp(-d/memory), from a table with
// steps of a quarter of a second. After 68 s nothing is left: a thousandth of a latency
// can still be more than others take, and the peer would never be tried again.
func decay(d time.Duration) float64 {
	if d <= 0 {
		return 1
	}
	return decayTable[min(uint64(d)>>decayStepShift, uint64(len(decayTable)-1))]
}

const decayStepShift = 28

var decayTable = func() (t [256]float64) {
	for i := range len(t) - 1 {
		t[i] = math.Exp(-float64(i) * (1 << decayStepShift) / float64(decayTime))
	}
	return t
}()

// errorCost is what a request that fails costs, in requests that succeed at the usual
// latency: it has to be repeated, and an instance that fails fast must not seem fast. When
// the others become slow, an instance that fails now and then is worth its errors.
const errorCost = 10

// cost is what a request to c is expected to cost: its latency and its errors, for
// each request that it has in hand already. A peer of which nothing is known counts
// as the mean of all.
func (ps *peerSet[T]) cost(state *peerState[T], load float64, now time.Duration) float64 {
	mean := ps.latency.mean()
	took := mean
	if state.stats.latency.known() {
		took = state.stats.latency.decayed(now)
	}
	if state.stats.errors.bits.Load() != 0 {
		took += errorCost * ps.baseline.mean() * state.stats.errors.decayed(now)
	}
	return (1 + took) * (load + 1) * (1 + state.reported.excess.get())
}
