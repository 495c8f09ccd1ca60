package selector_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	slowtest "github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/selector"
)

// Random operations run under each policy. A selected peer must be in the current set, pass the
// filter, not be excluded, and come from the best non-empty tier. Order must yield every peer once,
// tier by tier.
func TestAllPoliciesPickEligiblePeersUnderChurn(t *testing.T) {
	slowtest.Simulation(t)
	for _, policy := range []selector.Policy{selector.RoundRobin, selector.Weighted, selector.LeastLoaded, selector.Random, selector.ByKey, selector.Nearest} {
		for _, n := range []int{0, 1, 2, 100, 10_000} {
			steps := 700
			if n > 1000 {
				steps = 12
			}
			t.Run(fmt.Sprintf("%v/members=%d", policy, n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { churnAll(t, policy, n, steps) })
			})
		}
	}
}

func churnAll(t *testing.T, policy selector.Policy, n, steps int) {
	rnd := rand.New(rand.NewPCG(uint64(n), uint64(policy)))
	s := selector.New(selector.Config[backend]{
		ID:        byName,
		Seed:      "me",
		Policy:    policy,
		Weight:    weightOf,
		Standby:   func(b backend) bool { return b.standby },
		Zone:      func(b backend) string { return b.zone },
		Home:      "z0",
		RTT:       func(b backend) time.Duration { return time.Duration(b.version) * time.Millisecond },
		Self:      "b0",
		SelfRule:  selector.SelfLast,
		SlowStart: 3 * time.Second,
	})
	passes := func(b backend) bool { return b.version%3 > 0 }
	w := s.Where("passes", passes)
	now := map[string]backend{}
	set := func() {
		clear(now)
		var peers []backend
		for i := range n + rnd.IntN(3) {
			if rnd.IntN(8) > 0 {
				b := backend{fmt.Sprint("b", i), rnd.IntN(5), fmt.Sprint("z", rnd.IntN(2)), rnd.IntN(6) == 0, rnd.IntN(9)}
				peers = append(peers, b)
				now[b.name] = b
			}
		}
		rnd.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		s.Set(peers)
	}
	change := func() { // adds, removes or updates one peer
		b := backend{fmt.Sprint("b", rnd.IntN(n+3)), 1, "z0", false, rnd.IntN(9)}
		if _, here := now[b.name]; here && rnd.IntN(2) == 0 {
			delete(now, b.name)
			s.Change(nil, []string{b.name, "nobody"})
			return
		}
		now[b.name] = b
		s.Change([]backend{b}, nil)
	}
	check := func(s *selector.Selector[backend], b backend, err error, filtered bool) {
		t.Helper()
		if err != nil {
			if s.Len() > 0 || errors.Is(err, selector.ErrNoPeers) != (len(now) == 0) {
				t.Fatalf("pick error = %v with %d of %d peers matching, want an error only if none match, and ErrNoPeers only for an empty set", err, s.Len(), len(now))
			}
			return
		}
		failsFilter := filtered && !passes(b)
		if now[b.name] != b || failsFilter {
			t.Fatalf("picked %+v, which is stale, removed or fails the filter", b)
		}
	}
	set()
	var inFlight []selector.Turn[backend]
	for range steps {
		x := s
		filtered := false
		if rnd.IntN(2) == 0 {
			x = w
			filtered = true
		}
		switch rnd.IntN(9) {
		case 0:
			if rnd.IntN(2) == 0 {
				set()
			} else {
				change()
			}
		case 1:
			time.Sleep(time.Duration(rnd.IntN(2000)) * time.Millisecond)
		case 2, 3:
			for i, turn := range inFlight {
				if rnd.IntN(3) == 0 {
					turn.Done(errRefused, 0)
				} else {
					turn.Done(nil, time.Duration(i)*time.Millisecond)
				}
			}
			inFlight = inFlight[:0]
		case 4:
			seen := map[string]bool{}
			last := selector.Live
			want := selector.Want{Key: fmt.Sprint("k", rnd.IntN(50)), Exclude: []string{"b1", "b7"}}
			for b, tier := range x.Order(want) {
				check(x, b, nil, filtered)
				if seen[b.name] || tier < last || slices.Contains(want.Exclude, b.name) {
					t.Fatalf("Order yielded %s in tier %v after tier %v (duplicate: %v), want each non-excluded peer once, in tier order", b.name, tier, last, seen[b.name])
				}
				seen[b.name] = true
				last = tier
			}
			excluded := 0
			for _, id := range want.Exclude {
				if b, ok := now[id]; ok && (!filtered || passes(b)) {
					excluded++
				}
			}
			if len(seen)+excluded != x.Len() {
				t.Fatalf("Order yielded %d peers with %d excluded, want them to add up to %d", len(seen), excluded, x.Len())
			}
		case 5, 6:
			best := selector.LastResort
			for _, st := range x.Explain(selector.Want{}) {
				if st.Rank >= 0 {
					best = min(best, st.Tier)
				}
			}
			turn, err := x.Take(selector.Want{Key: fmt.Sprint("k", rnd.IntN(50))})
			check(x, turn.Peer, err, filtered)
			if err == nil {
				inFlight = append(inFlight, turn)
				if turn.Tier != best {
					t.Fatalf("Take() returned tier %v, want the best available tier %v", turn.Tier, best)
				}
			}
		case 7:
			b, err := x.NextFor(fmt.Sprint("k", rnd.IntN(50)))
			check(x, b, err, filtered)
		default:
			b, err := x.Next()
			check(x, b, err, filtered)
		}
	}
}

// Several goroutines pick and report while the peer set changes. There must be no data race, and
// every peer's load must return to zero.
func TestConcurrentUseLeavesNoLoadInFlight(t *testing.T) {
	for _, policy := range []selector.Policy{selector.Weighted, selector.LeastLoaded, selector.ByKey} {
		s := selector.New(selector.Config[backend]{ID: byName, Policy: policy, Weight: weightOf, SlowStart: time.Millisecond, Cooldown: 100 * time.Microsecond})
		base := backends(repeat(20, 2)...)
		s.Set(base)
		done := make(chan struct{})
		var writer, wg sync.WaitGroup
		writer.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				default:
					s.Set(append(slices.Clone(base), backend{name: fmt.Sprint("x", i%7), weight: 1 + i%4}))
				}
			}
		})
		for g := range 4 {
			wg.Go(func() {
				rnd := rand.New(rand.NewPCG(uint64(g), 0))
				c := s.Cursor()
				for i := range 3000 {
					turn, err := s.Where("b", func(b backend) bool { return b.name[0] == 'b' }).Take(selector.Want{Key: fmt.Sprint(i % 10)})
					if err != nil || turn.Peer.name[0] != 'b' {
						t.Errorf("Take() = %v, %v, want a peer that matches the filter", turn.Peer, err)
						return
					}
					if _, err := s.Next(); err != nil {
						t.Error(err)
					}
					if _, err := c.Next(); err != nil {
						t.Error(err)
					}
					var outcome error
					if rnd.IntN(10) == 0 {
						outcome = errRefused
					}
					turn.Done(outcome, time.Duration(i))
					if i%100 == 0 {
						s.Explain(selector.Want{})
					}
				}
			})
		}
		wg.Wait()
		close(done)
		writer.Wait()
		for _, st := range s.Where("b", nil).Explain(selector.Want{}) {
			if st.Load != 0 {
				t.Errorf("policy %v: %s has %d requests in flight after all are done, want 0", policy, st.ID, st.Load)
			}
		}
	}
}

func TestChangeFreesRemovedPeers(t *testing.T) {
	s := ofStrings("me")
	s.Set(names("p", 10))
	before := heap()
	for i := range 100_000 {
		s.Change([]string{fmt.Sprint("n", i+1)}, []string{fmt.Sprint("n", i)})
	}
	if kept := int64(heap()) - int64(before); kept > 2<<20 {
		t.Errorf("%d peers keep %d KiB after 100,000 replacements, want at most 2 MiB", s.Len(), kept>>10)
	}
}
