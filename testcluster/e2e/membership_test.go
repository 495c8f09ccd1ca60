package e2e

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

func TestJoinIsSeenByAllWithinASecond(t *testing.T) {
	sizes := []int{8, 32}
	if long() {
		sizes = append(sizes, 128)
	}
	for _, n := range sizes {
		t.Run(fmt.Sprintf("members=%d", n), func(t *testing.T) {
			runInWorlds(t, func(w *World) {
				nodes := w.StartMany(n)
				w.Whole(nodes, 10*time.Second)
				w.Sleep(10 * time.Second)
				start := time.Now()
				w.Start(Spec{Name: "late", Join: []string{nodes[n/2].Addr()}})
				took := w.Told(start, nodes, "joined", "late", time.Second)
				w.Logf("one joined %d: all knew after %v", n, took)
			}, virtual)
		})
	}
}

func TestSimultaneousJoinsConverge(t *testing.T) {
	slow.Simulation(t)
	tests := []struct {
		n      int
		spread time.Duration
	}{{32, 0}, {50, 50 * ms}, {100, 0}}
	for _, tt := range tests {
		t.Run(fmt.Sprintf("members=%d,spread=%v", tt.n, tt.spread), func(t *testing.T) {
			worlds := virtual
			if tt.n == 50 {
				worlds = withNamespacesIfLong(virtual)
			}
			runInWorlds(t, func(w *World) {
				nodes := []*Node{w.Start(Spec{Name: "seed"})}
				for i := range tt.n {
					nodes = append(nodes, w.Place(Spec{Name: fmt.Sprintf("p%d", i), Join: []string{nodes[0].Addr()}}))
				}
				start := time.Now()
				var wg sync.WaitGroup
				for i, n := range nodes[1:] {
					wg.Go(func() {
						time.Sleep(tt.spread * time.Duration(i) / time.Duration(tt.n))
						if err := n.TryStart(); err != nil {
							w.Errorf("starting member %s failed: %v", n.Name, err)
						}
					})
				}
				wg.Wait()
				w.Whole(nodes, 6*time.Second-time.Since(start))
				w.Logf("%d joined within %v: whole after %v", tt.n, tt.spread, time.Since(start))
				w.Unharmed(start)
			}, worlds)
		})
	}
}

func TestAgentIsNotReadyUntilASeedIsUp(t *testing.T) {
	runInWorlds(t, func(w *World) {
		seed := w.Place(Spec{Name: "seed"})
		var nodes []*Node
		for i := range 3 {
			nodes = append(nodes, w.Start(Spec{Name: fmt.Sprintf("p%d", i), Join: []string{seed.Addr()}}))
		}
		for _, n := range nodes {
			w.Eventually(5*time.Second, "the agent reports that it is alone, and why", func() error {
				s := w.Status(n)
				if s.Node.State != "alive" || s.Cluster.Alive != 1 {
					return fmt.Errorf("%s is %s among %d", n.Name, s.Node.State, s.Cluster.Alive)
				}
				if len(s.Cluster.Seeds) != 1 || s.Cluster.Seeds[0].LastError == "" || s.Cluster.Seeds[0].LastOKAt != nil {
					return fmt.Errorf("%s says of its seeds %+v", n.Name, s.Cluster.Seeds)
				}
				if s.Verdict.OK {
					return fmt.Errorf("%s says %q", n.Name, s.Verdict.Text)
				}
				return nil
			})
			if _, err := n.Client().Raw(w.Context(), "GET", "/readyz", nil, nil); err == nil {
				w.Errorf("%s is ready before it has joined, want /readyz to fail", n.Name)
			}
			if _, err := n.Client().Raw(w.Context(), "GET", "/v1/next", nil, nil); err == nil {
				w.Errorf("/v1/next on %s succeeded before it joined, want an error", n.Name)
			}
		}
		w.Sleep(3 * time.Second)
		start := time.Now()
		if err := seed.TryStart(); err != nil {
			w.Fatal(err)
		}
		nodes = append(nodes, seed)
		took := w.Whole(nodes, 5*time.Second)
		w.Logf("whole %v after the seed had come, at %v", took, time.Since(start))
		for _, n := range nodes[:3] {
			if _, err := n.Client().Raw(w.Context(), "GET", "/readyz", nil, nil); err != nil {
				w.Errorf("%s is not ready: %v", n.Name, err)
			}
		}
	}, allWorlds)
}

// A seed that was down for ten minutes is still found within seconds.
func TestSeedIsFoundAfterALongOutage(t *testing.T) {
	runInWorlds(t, func(w *World) {
		seed := w.Place(Spec{Name: "seed"})
		seed.Host().PowerOff()
		nodes := []*Node{
			w.Start(Spec{Name: "p0", Join: []string{seed.Addr()}}),
			w.Start(Spec{Name: "p1", Join: []string{seed.Addr()}}),
		}
		w.Sleep(10 * time.Minute)
		if err := seed.TryStart(); err != nil {
			w.Fatal(err)
		}
		took := w.Whole(append(nodes, seed), 5*time.Second)
		w.Logf("whole %v after a seed had come that was dark for 10 min", took)
	}, virtual)
}

func TestMemberRejoinsAtANewAddress(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(2 * time.Second)
		n := nodes[3]
		rest := testcluster.Without(nodes, nodes[3])
		n.Kill()
		n.Move()
		start := time.Now()
		n.Restart(nil)
		w.Eventually(400*ms, "all members see the new address", func() error {
			for _, by := range rest {
				all, err := w.Members(by)
				if err != nil {
					return err
				}
				if m := all[n.Name]; m.State != "alive" || m.Addr != n.Addr() || !m.Eligible {
					return fmt.Errorf("%s sees %s %s at %s", by.Name, n.Name, m.State, m.Addr)
				}
			}
			return nil
		})
		w.Logf("back under its name at a new address after %v", time.Since(start))
		w.Sleep(20 * time.Second) // long enough for the old process to be declared failed
		w.Whole(nodes, 0)
		w.Unharmed(start, n)
		instance := w.Status(n).Node.Instance
		for _, by := range rest {
			for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.By == by.Name && s.About(n.Name) }) {
				if s.Event.Member.Instance == instance && s.Event.Type != "joined" && s.Event.Type != "updated" {
					w.Errorf("the restarted member flapped: %v", s)
				}
			}
		}
	}, realInCI(networkWorlds))
}

func TestDuplicateNameIsAConflict(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(2 * time.Second)
		start := time.Now()
		twin := w.Start(Spec{Name: "p1", Join: []string{nodes[0].Addr()}})
		for _, by := range append(slices.Clone(nodes), twin) {
			w.Eventually(3*time.Second, "both members are shown in conflict, and the first is selected", func() error {
				doc, err := by.Client().Members(w.Context(), membersNamed("p1"))
				if err != nil {
					return err
				}
				if len(doc.Members) != 2 {
					return fmt.Errorf("%s shows %d of them", by.Name, len(doc.Members))
				}
				for _, m := range doc.Members {
					if m.State != "alive" || m.Cause != "conflict" || m.Eligible != (m.Addr == nodes[1].Addr()) {
						return fmt.Errorf("%s (%s) shows %s at %s: %s, eligible %v", by.Name, by.Addr(), m.Name, m.Addr, m.Cause, m.Eligible)
					}
				}
				return nil
			})
		}
		w.Logf("two live peers with one name: shown after %v", time.Since(start))
		w.Sleep(15 * time.Second)
		if w.Name == "virtual" || long() {
			w.Sleep(45 * time.Second)
		}
		for _, n := range []*Node{nodes[1], twin} {
			if s := w.Status(n); s.Verdict.OK || s.Node.State != "alive" {
				w.Errorf("member %s at %s has Verdict = %+v and state %s, want a problem reported and the state \"alive\"", n.Name, n.Addr(), s.Verdict, s.Node.State)
			}
		}
		w.Unharmed(start)

		// Stopping the duplicate ends the conflict.
		twin.Stop()
		w.Eventually(5*time.Second, "the conflict is over", func() error {
			for _, by := range nodes {
				all, err := w.Members(by)
				if err != nil {
					return err
				}
				if m := all["p1"]; m.Cause != "" || m.Addr != nodes[1].Addr() {
					return fmt.Errorf("%s sees %s, %s at %s", by.Name, m.State, m.Cause, m.Addr)
				}
			}
			return nil
		})
	}, networkWorlds)
}

func TestRollingRestartSelectsOnlyRunningMembers(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(6)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		start := time.Now()
		for i, n := range nodes {
			ask := nodes[(i+1)%len(nodes)]
			others := testcluster.Without(nodes, n)
			n.Stop()
			w.Never(3*time.Second, "selection goes wrong while a member is stopped", func() error {
				switch got := w.Turn(ask); got {
				case "":
					return fmt.Errorf("%s had nobody to hand out", ask.Name)
				case n.Name:
					return fmt.Errorf("%s handed out %s, which has left", ask.Name, n.Name)
				}
				return nil
			})
			n.Restart(nil)
			w.Whole(append(others, n), 3*time.Second)
		}
		w.Unharmed(start)
	}, networkWorlds)
}

func TestMembershipToleratesAWrongClock(t *testing.T) {
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			runInWorlds(t, func(w *World) {
				nodes := w.StartMany(4)
				wrong := w.Start(Spec{Name: "wrong", Join: []string{nodes[0].Addr()}, ClockOffset: off})
				nodes = append(nodes, wrong)
				w.Whole(nodes, 5*time.Second)
				start := time.Now()
				w.Sleep(10 * time.Minute)
				w.Whole(nodes, 0)
				w.Unharmed(start)
				for _, n := range nodes {
					all, err := w.Members(n)
					if err != nil {
						w.Fatal(err)
					}
					for name, m := range all {
						if m.HeartbeatAgeMS < 0 || m.HeartbeatAgeMS > 20_000 {
							w.Errorf("%s: heartbeat of %s is %d ms old, want 0 to 20000", n.Name, name, m.HeartbeatAgeMS)
						}
					}
				}

				// The host restarts with a correct clock, which may be earlier than its previous
				// start time.
				down := time.Now()
				wrong.Kill()
				w.Told(down, nodes[:4], "failed", "wrong", failureTimeout(5))
				wrong.Restart(func(s *Spec) { s.ClockOffset = 0 })
				w.Whole(nodes, 2*time.Second)

				down = time.Now()
				nodes[2].PowerOff()
				took := w.Told(down, testcluster.Without(nodes, nodes[2]), "failed", "p2", failureTimeout(5))
				w.Logf("with a clock off by %v a dead peer was found after %v", off, took)
			}, virtual)
		})
	}
}
