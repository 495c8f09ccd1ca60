package selector

import (
	"math"
	"slices"
	"sync/atomic"
)

// outlying is how many times the median a reported load must be to count under Fastest.
// Followed more closely, all clients turn to the same idle peer at a time: in a simulation
// at 85 % load a tenth of the requests failed by that.
const outlying = 3

// busyness is what a peer says of itself.
type busyness struct {
	load     factor // what it says, or the median of the others when it says nothing
	outlying factor // how many times the median it is, less one; 0 when that is not much
}

// factor is a float64 that is read without a lock.
type factor struct{ bits atomic.Uint64 }

func (f *factor) get() float64  { return math.Float64frombits(f.bits.Load()) }
func (f *factor) set(x float64) { f.bits.Store(math.Float64bits(x)) }

// SetLoads sets the load that the peers report: 0 is idle, and 1 is full capacity. load
// returns false for a peer that reports none. The values are valid until the next call.
// [LeastLoaded] adds them to the load that this client causes, and [Fastest] avoids peers
// that are much busier than most.
//
// Clients should not get new values all at the same time, because they would all turn to
// the same idle peer.
func (s *Selector[T]) SetLoads(load func(T) (float64, bool)) {
	x := s.roster
	x.mu.Lock()
	defer x.mu.Unlock()
	told := make([]float64, len(x.seats))
	all := []float64{}
	for i, c := range x.all() {
		l, ok := load(c.peer)
		if !ok || !(l >= 0) || math.IsInf(l, 1) {
			told[i] = -1
			continue
		}
		told[i] = l
		all = append(all, l)
	}
	if len(all) == 0 {
		all = []float64{0}
	}
	slices.Sort(all)
	median := all[len(all)/2]
	for i, c := range x.all() {
		l := told[i]
		far := 0.0
		switch {
		case l < 0:
			l = median
		case l > outlying*max(median, 0.1): // a tenth is next to idle
			far = l/max(median, 0.1) - 1
		}
		c.busy.load.set(l)
		c.busy.outlying.set(far)
	}
}
