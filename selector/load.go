package selector

import (
	"math"
	"slices"
	"sync/atomic"
)

// loadOutlierRatio is the multiple of the median above which the policy Fastest penalizes
// a reported load. If it penalized smaller differences, all clients would turn to the same idle
// peer at once: in a simulation at 85 % load, that made a tenth of the requests fail.
const loadOutlierRatio = 3

// reportedLoad is the load that a peer reports about itself, see [Selector.SetLoads].
type reportedLoad struct {
	load   atomicFloat // the reported value, or the median of all reports if there is none
	excess atomicFloat // load/median - 1 if the load is an outlier, else 0
}

// atomicFloat is a float64 that is read without a lock.
type atomicFloat struct{ bits atomic.Uint64 }

func (f *atomicFloat) get() float64  { return math.Float64frombits(f.bits.Load()) }
func (f *atomicFloat) set(x float64) { f.bits.Store(math.Float64bits(x)) }

// SetLoads sets the load that the peers report: 0 is idle, and 1 is full capacity. load
// returns false for a peer that reports none. The values are valid until the next call.
// [LeastLoaded] adds them to the load that this client causes, and [Fastest] avoids peers
// that are much busier than most.
//
// Stagger the calls of SetLoads among clients. If all got new values at the same time, they
// would all turn to the same idle peer.
func (s *Selector[T]) SetLoads(load func(T) (float64, bool)) {
	ps := s.peerSet
	ps.mu.Lock()
	defer ps.mu.Unlock()
	loads := make([]float64, len(ps.byID))
	valid := []float64{}
	for i, state := range ps.sortedPeers() {
		l, ok := load(state.peer)
		if !ok || !(l >= 0) || math.IsInf(l, 1) { // !(l >= 0) is also true for NaN
			loads[i] = -1
			continue
		}
		loads[i] = l
		valid = append(valid, l)
	}
	if len(valid) == 0 {
		valid = []float64{0}
	}
	slices.Sort(valid)
	median := valid[len(valid)/2]
	for i, state := range ps.sortedPeers() {
		l := loads[i]
		excess := 0.0
		switch {
		case l < 0:
			l = median
		case l > loadOutlierRatio*max(median, 0.1): // a median below 0.1 is nearly idle
			excess = l/max(median, 0.1) - 1
		}
		state.reported.load.set(l)
		state.reported.excess.set(excess)
	}
}
