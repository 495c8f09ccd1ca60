package selector

import (
	"math"
	"slices"
	"sync/atomic"
)

// loadOutlierRatio is how many times the median a reported load must be to count under Fastest.
// Followed more closely, all clients turn to the same idle peer at a time: in a simulation
// at 85 % load a tenth of the requests failed by that.
const loadOutlierRatio = 3

// reportedLoad is what a peer says of itself.
type reportedLoad struct {
	load   atomicFloat // what it says, or the median of the others when it says nothing
	excess atomicFloat // how many times the median it is, less one; 0 when that is not much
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
// Clients should not get new values all at the same time, because they would all turn to
// the same idle peer.
func (s *Selector[T]) SetLoads(load func(T) (float64, bool)) {
	ps := s.roster
	ps.mu.Lock()
	defer ps.mu.Unlock()
	loads := make([]float64, len(ps.byID))
	valid := []float64{}
	for i, state := range ps.all() {
		l, ok := load(state.peer)
		if !ok || !(l >= 0) || math.IsInf(l, 1) {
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
	for i, state := range ps.all() {
		l := loads[i]
		excess := 0.0
		switch {
		case l < 0:
			l = median
		case l > loadOutlierRatio*max(median, 0.1): // a tenth is next to idle
			excess = l/max(median, 0.1) - 1
		}
		state.reported.load.set(l)
		state.reported.excess.set(excess)
	}
}
