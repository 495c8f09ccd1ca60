package selector_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/selector"
)

// One extreme latency, such as a request held open for days, must not make the selector report
// strain. The affected peer is normally tried again within 30 seconds.
func TestOneLatencyOutlierHasNoLastingEffect(t *testing.T) {
	for after, most := range map[int]time.Duration{ // keyed by the number of earlier 10 ms requests
		0:    70 * time.Second, // no earlier latency to compare the outlier with
		1:    30 * time.Second,
		5:    30 * time.Second,
		1000: 30 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := selector.New(selector.Config[string]{ID: itself, Seed: "me", Policy: selector.Fastest})
			s.Set(names("p", 3))
			last := time.Now() // when p0 was last picked
			var strained, avoided time.Duration
			for i := range 60_000 {
				if i == after {
					s.Report("p0", nil, 1e9*time.Millisecond)
					last = time.Now()
				}
				turn, err := s.Take(selector.Want{})
				if err != nil {
					t.Fatal(err)
				}
				if turn.Peer == "p0" || i == 60_000-1 {
					avoided = max(avoided, time.Since(last))
					last = time.Now()
				}
				time.Sleep(10 * time.Millisecond)
				turn.Done(nil, 10*time.Millisecond)
				if s.Strained() {
					strained += 10 * time.Millisecond
				}
			}
			if strained > 0 || avoided > most {
				t.Errorf("after %d requests: Strained() was true for %v and the peer was avoided for %v, want 0 and at most %v", after, strained, avoided, most)
			}
		})
	}
}
