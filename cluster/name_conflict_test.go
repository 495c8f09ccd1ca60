package cluster_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/memnet"
)

func clock(ahead time.Duration) func(*cluster.Config) {
	return func(c *cluster.Config) { c.Now = func() time.Time { return time.Now().Add(ahead) } }
}

// If two peers share a name, the one that has run longer stays in rotation, regardless of their
// clocks and of when they meet.
func TestLongestRunningMemberWinsNameConflict(t *testing.T) {
	for _, tt := range []struct {
		why         string
		first, next time.Duration // how far each host's clock is ahead
		alone       bool          // the first peer starts without other members
		later       bool          // the newcomer joins when it has run for a while
	}{
		{why: "right clocks"},
		{why: "the first was ahead", first: 2 * time.Hour},
		{why: "the newcomer is behind", next: -2 * time.Hour},
		{why: "the newcomer is ahead", next: 2 * time.Hour},
		{why: "the first was ahead, and alone", first: 2 * time.Hour, alone: true},
		{why: "the newcomer is ahead, and the first alone", next: 2 * time.Hour, alone: true},
		{why: "the newcomer joins later", first: 2 * time.Hour, later: true},
	} {
		t.Run(tt.why, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				first := w.start("n2", 0, clock(tt.first))
				ps := []*peer{first}
				if !tt.alone {
					ps = append(ps, w.start("n1", 1, seeds(0)), w.start("n3", 2, seeds(0)))
				}
				time.Sleep(time.Minute)
				next := w.start("n2", 3, clock(tt.next))
				if tt.later {
					time.Sleep(30 * time.Second)
				}
				if err := next.SetSeeds([]string{ip(0)}); err != nil {
					t.Fatal(err)
				}
				ps = append(ps, next)
				began := time.Now()
				right := func() bool {
					return all(ps, func(p *peer) bool {
						ms := p.View().Lookup("n2")
						for _, m := range ms {
							if m.State != cluster.Alive || m.Shadowed != (m.Addr.Addr().String() == ip(3)) {
								return false
							}
						}
						return len(ms) == 2
					})
				}
				w.within(time.Second, "every view has only the original in rotation", right)
				t.Log("took", time.Since(began))
				for range 120 {
					time.Sleep(time.Second)
					if !right() {
						t.Fatalf("%v after the join, some view no longer shows the original member in rotation and its duplicate out of rotation", time.Since(began))
					}
				}
			})
		})
	}
}

// After a total outage, peers that share a name restart with skewed clocks and no seeds. They agree
// that the first to start stays in rotation.
func TestNameConflictResolvesAfterTotalOutage(t *testing.T) {
	for _, gap := range []time.Duration{0, 2 * time.Second} {
		inWorld(t, func(t *testing.T, w *world) {
			clocks := []time.Duration{time.Hour, 0, -time.Hour, 2 * time.Hour}
			var disks []*memfs.FS
			var ps []*peer
			start := func(i int, edit ...func(*cluster.Config)) {
				ps = append(ps, w.start("x", i, append(edit, inDir(disks[i]), clock(clocks[i]))...))
			}
			agree := func() bool {
				return all(ps, func(p *peer) bool {
					live := 0
					for _, m := range p.View().Members {
						if m.Live() {
							live++
							if gap > 0 && m.Addr.Addr().String() != ip(0) {
								return false
							}
						}
					}
					return live == 1 && p.View().Count(cluster.Alive) == len(clocks)
				})
			}
			for i := range clocks {
				disks = append(disks, new(memfs.FS))
				start(i, seeds(0))
				time.Sleep(gap)
			}
			w.within(time.Second, "exactly one member is in rotation", agree)
			time.Sleep(time.Minute)
			for _, p := range ps {
				p.host.PowerOff()
			}
			for _, p := range ps {
				p.Close()
			}
			ps = nil
			for i := range clocks {
				start(i)
				time.Sleep(gap)
			}
			w.within(2*time.Second, "exactly one member is in rotation again", agree)
			before := len(ps[0].events())
			time.Sleep(time.Minute)
			if n := len(ps[0].events()); !agree() || n > before {
				t.Errorf("got %d events in the minute after the name conflict was resolved, want none and all views still in agreement", n-before)
			}
		})
	}
}

// fixedFirstRead returns fixed bytes from its first Read, and random bytes after that.
type fixedFirstRead struct{ read atomic.Bool }

func (s *fixedFirstRead) Read(b []byte) (int, error) {
	if !s.read.Swap(true) {
		return copy(b, "same"), nil
	}
	return memnet.Rand.Read(b)
}

// Peers that start in the same millisecond may generate the same instance ID. They detect the
// collision and pick new IDs, even if one is the other's seed.
func TestInstanceIDCollisionIsResolved(t *testing.T) {
	for _, twins := range [][]int{{1, 4}, {0, 3}, {0, 1}, {1, 2, 5}} {
		t.Run(fmt.Sprint(twins), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var ps []*peer
				for i := range slices.Max(twins) + 1 {
					edit := []func(*cluster.Config){seeds(0)}
					if slices.Contains(twins, i) {
						edit = append(edit, func(c *cluster.Config) { c.Rand = new(fixedFirstRead) })
					}
					ps = append(ps, w.start(fmt.Sprint("p", i), i, edit...))
				}
				a := ps[twins[0]].Self()
				b := ps[twins[1]].Self()
				if a.Instance != b.Instance {
					t.Fatal("setup: the two instance IDs differ, want a collision")
				}
				time.Sleep(time.Minute)
				for _, p := range ps {
					for _, o := range ps {
						if m := p.View().Lookup(o.cfg.Name); len(m) != 1 || m[0].State != cluster.Alive || m[0].Instance != o.Self().Instance {
							t.Errorf("%s does not show the current instance of %s as alive: %s", p.cfg.Name, o.cfg.Name, formatView(p.View()))
						}
					}
				}
			})
		})
	}
}
