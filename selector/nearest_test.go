package selector_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/selector"
)

// Done takes no lock, so the latency of the nearest peer can rise while the rotation is
// built. That peer stays in the rotation.
func TestNearestKeepsPeerWhileItsLatencyRises(t *testing.T) {
	peers := names("p", 300)
	for range 10 {
		s := selector.New(selector.Config[string]{
			ID: itself, Policy: selector.Nearest,
			RTT: func(string) time.Duration { return 0 },
		})
		s.Set(peers[:1])
		s.Report("p0", nil, time.Millisecond)
		var turns [10]selector.Turn[string]
		for i := range turns {
			turns[i], _ = s.Take(selector.Want{})
		}
		var done atomic.Bool
		go func() {
			defer done.Store(true)
			for _, turn := range turns {
				time.Sleep(20 * time.Microsecond)
				turn.Done(nil, time.Hour)
			}
		}()
		for !done.Load() {
			s.Set(peers)
			if p, err := s.Next(); p != "p0" {
				t.Errorf("Next() = %q, %v, want \"p0\", the only peer with a known latency", p, err)
			}
		}
	}
}
