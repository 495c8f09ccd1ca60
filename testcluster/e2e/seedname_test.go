package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// place creates hosts whose peers use a DNS name as their seed.
func place(w *World, seed string, names ...string) []*Node {
	var out []*Node
	for _, name := range names {
		out = append(out, w.Place(Spec{Name: name, Join: []string{seed}}))
	}
	return out
}

func startAll(w *World, nodes []*Node) {
	w.Helper()
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			if err := n.TryStart(); err != nil {
				w.Errorf("starting member %s failed: %v", n.Name, err)
			}
		})
	}
	wg.Wait()
}

// A cluster forms when the seed name resolves to all of its peers, as with a headless service.
func TestClusterFormsFromOneSeedName(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := place(w, "seeds.test:7946", "p0", "p1", "p2", "p3")
		w.Resolve("seeds.test", nodes...)
		startAll(w, nodes)
		w.Logf("whole after %v", w.Whole(nodes, 2*time.Second))
	}, realInCI(networkWorlds))
}

// The running peers find each other even if most of the seed name's addresses belong to powered-off
// hosts.
func TestClusterFormsDespiteDeadSeedAddresses(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := place(w, "seeds.test:7946", "p0", "p1", "p2", "p3", "p4", "p5")
		w.Resolve("seeds.test", nodes...)
		for _, dead := range nodes[:4] {
			dead.PowerOff()
		}
		startAll(w, nodes[4:])
		w.Logf("whole after %v", w.Whole(nodes[4:], 5*time.Second))
	}, networkWorlds)
}

// Two clusters form because each seed name resolves to only half of the hosts. They merge once the
// names resolve to all hosts.
func TestSeparatelyFormedClustersMerge(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := append(place(w, "ab.test:7946", "p0", "p1"), place(w, "cd.test:7946", "p2", "p3")...)
		// Each peer has one reachable seed other than itself.
		w.Resolve("ab.test", nodes[:2]...)
		w.Resolve("cd.test", nodes[2:]...)
		startAll(w, nodes)
		w.Whole(nodes[:2], 5*time.Second)
		w.Whole(nodes[2:], 5*time.Second)
		w.Sleep(5 * time.Second)
		w.Resolve("ab.test", nodes...)
		w.Resolve("cd.test", nodes...)
		w.Logf("one %v after the name stood for all", w.Whole(nodes, 35*time.Second))
	}, networkWorlds)
}

// When three members share a name, every view selects the oldest. When it leaves, the next takes
// over.
func TestOldestMemberWithADuplicateNameIsSelected(t *testing.T) {
	runInWorlds(t, func(w *World) {
		watcher := w.Start(Spec{Name: "watcher"})
		var webs []*Node
		for range 3 {
			webs = append(webs, w.Start(Spec{Name: "web", Join: []string{watcher.Addr()}}))
			w.Sleep(500 * ms)
		}
		agree := func(by, webs []*Node, within time.Duration) {
			w.Helper()
			took := w.Eventually(within, "every view selects the oldest member", func() error {
				for _, n := range by {
					doc, err := n.Client().Members(w.Context(), membersNamed("web"))
					if err != nil {
						return err
					}
					live := 0
					for _, m := range doc.Members {
						first := m.Addr == webs[0].Addr()
						if m.State == "alive" {
							live++
						}
						wantConflict := len(webs) > 1
						wrongCause := m.State == "alive" && (m.Cause == "conflict") != wantConflict
						if m.Eligible != first || wrongCause {
							return fmt.Errorf("%s at %s sees that at %s %s, %s, eligible %v", n.Name, n.Addr(), m.Addr, m.State, m.Cause, m.Eligible)
						}
					}
					if live != len(webs) {
						return fmt.Errorf("%s at %s sees %d live ones", n.Name, n.Addr(), live)
					}
				}
				return nil
			})
			w.Logf("%d of one name: every view hands out the first after %v", len(webs), took)
		}
		all := append([]*Node{watcher}, webs...)
		agree(all, webs, 3*time.Second)
		for _, n := range webs {
			if s := w.Status(n); s.Verdict.OK || !strings.Contains(s.Verdict.Text+strings.Join(s.Verdict.Reasons, " "), "web") {
				w.Errorf("Status.Verdict on %s = %+v, want a problem that names \"web\"", n.Addr(), s.Verdict)
			}
		}
		webs[0].Stop()
		agree(append([]*Node{watcher}, webs[1:]...), webs[1:], 3*time.Second)
		webs[1].Kill()
		agree([]*Node{watcher, webs[2]}, webs[2:], 3*time.Second)
		w.Unharmed(time.Now().Add(-time.Hour), webs...)
	}, inProcessWorlds)
}

// When all peers leave at once, they do not wait for each other.
func TestSimultaneousLeavesDoNotBlock(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		var mu sync.Mutex
		var longest time.Duration
		var wg sync.WaitGroup
		start := time.Now()
		for _, n := range nodes {
			wg.Go(func() {
				n.Stop()
				mu.Lock()
				defer mu.Unlock()
				longest = max(longest, time.Since(start))
			})
		}
		wg.Wait()
		w.Logf("five left at once: the last was gone after %v", longest)
		if limit := w.Limit(time.Second); longest > limit {
			w.Errorf("the slowest leave took %v, want at most %v", longest, limit)
		}
	}, allWorlds)
}
