package e2e

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

type (
	World = testcluster.World
	Node  = testcluster.Node
	Spec  = testcluster.Spec
)

type world func(t *testing.T, scenario func(*World))

// runInWorlds runs one scenario in several worlds. The virtual one runs at once. The real-time ones run in
// parallel with other tests, after all virtual runs have finished.
func runInWorlds(t *testing.T, scenario func(*World), worlds map[string]world) {
	if run, ok := worlds["virtual"]; ok {
		t.Run("virtual", func(t *testing.T) { run(t, scenario) })
	}
	for _, name := range []string{"loopback", "namespaces"} {
		if _, ok := worlds[name]; ok {
			t.Parallel()
			break
		}
	}
	for _, name := range []string{"loopback", "namespaces"} {
		if run, ok := worlds[name]; ok {
			t.Run(name, func(t *testing.T) {
				slow.Test(t)
				t.Parallel()
				run(t, scenario)
			})
		}
	}
}

// Scenarios run in virtual time. Only the full tier repeats them in real time, unless they use
// realInCI.
var (
	virtual         = map[string]world{"virtual": testcluster.Virtual}
	inProcessWorlds = map[string]world{"virtual": testcluster.Virtual, "loopback": inFull(testcluster.Loopback)}
	// networkWorlds lists the worlds in which a host can lose its power or its network.
	networkWorlds = map[string]world{"virtual": testcluster.Virtual, "namespaces": inFull(testcluster.Namespaces)}
	allWorlds     = map[string]world{"virtual": testcluster.Virtual, "loopback": inFull(testcluster.Loopback), "namespaces": inFull(testcluster.Namespaces)}
)

func inFull(run world) world {
	return func(t *testing.T, scenario func(*World)) {
		slow.Full(t)
		run(t, scenario)
	}
}

// realInCI makes a scenario run with real binaries in the ci tier too. It is used for one scenario
// per kind of fault.
func realInCI(worlds map[string]world) map[string]world {
	worlds = maps.Clone(worlds)
	maps.Copy(worlds, namespacesOnly)
	return worlds
}

// withNamespacesIfLong adds the namespaces world in the long tier.
func withNamespacesIfLong(worlds map[string]world) map[string]world {
	worlds = maps.Clone(worlds)
	if long() {
		maps.Copy(worlds, namespacesOnly)
	}
	return worlds
}

func TestMain(m *testing.M) {
	testenv.UnsetUserEnv()
	testenv.DefaultParallel(24, 8)
	code := m.Run()
	testenv.RemoveBinary()
	os.Exit(code)
}

const ms = time.Millisecond

const (
	// crashLimit is how long a killed peer may still be selected. Detection takes a few network hops
	// in virtual time, and up to 50 ms with real processes.
	crashLimit = 50 * ms
	// silenceLimit is how long a silent peer may still be selected.
	silenceLimit = 2 * time.Second
	// returnLimit is how long a returning peer may stay out of rotation after its first packet.
	returnLimit = 50 * ms
)

// failureTimeout returns how long it may take until all n members list a silent peer as failed:
// memberlist's own detection time, plus an allowance for late probes.
func failureTimeout(n int) time.Duration { return testcluster.Detection(n) + 5*time.Second }

func TestJoinIsSeenByAll(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 2*time.Second)
		start := time.Now()
		late := w.Start(Spec{Name: "late", Join: []string{nodes[1].Addr()}, Tags: map[string]string{"zone": "b"}})
		took := w.Told(start, nodes, "joined", "late", time.Second)
		w.Logf("a peer that joined was seen by all after %v", took)
		nodes = append(nodes, late)
		w.Whole(nodes, time.Second)
		for _, n := range nodes {
			w.Eventually(time.Second, "the new member's tags are known", func() error {
				all, err := w.Members(n)
				if err != nil {
					return err
				}
				if all["late"].Tags["zone"] != "b" {
					return fmt.Errorf("%s sees tags %v", n.Name, all["late"].Tags)
				}
				return nil
			})
			w.Rotation(n, nodes)
		}
		for _, n := range nodes {
			if s := w.Status(n); !s.Verdict.OK || s.Cluster.Size != 4 || s.Node.State != "alive" {
				w.Errorf("status of %s: Verdict = %+v, cluster size = %d, state = %s; want OK, 4 and \"alive\"", n.Name, s.Verdict, s.Cluster.Size, s.Node.State)
			}
		}
		w.Unharmed(start)
	}, inProcessWorlds)
}

func TestKilledPeerIsNeverSelectedAgain(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		victim := nodes[3]
		rest := testcluster.Without(nodes, nodes[3])
		start := time.Now()
		victim.Kill()
		took := w.Told(start, rest, "failed", victim.Name, crashLimit)
		w.Logf("a killed peer was failed everywhere after %v", took)
		for _, n := range rest {
			w.Rotation(n, rest)
			all, err := w.Members(n)
			if m := all[victim.Name]; err != nil || m.State != "failed" || m.Cause != "crashed" || m.Eligible {
				w.Errorf("%s sees member %s with state %s and cause %s (error: %v), want state \"failed\", cause \"crashed\" and not eligible", n.Name, victim.Name, m.State, m.Cause, err)
			}
		}
		w.Unharmed(start, victim)
	}, realInCI(allWorlds))
}

func TestSimultaneousCrashesAreDetected(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(10)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		dead := nodes[3:6]
		rest := slices.Concat(nodes[:3], nodes[6:])
		start := time.Now()
		for _, n := range dead {
			n.Kill()
		}
		for _, n := range dead {
			took := w.Told(start, rest, "failed", n.Name, crashLimit)
			w.Logf("%s was failed everywhere after %v", n.Name, took)
		}
		for _, n := range rest {
			w.Rotation(n, rest)
		}
		w.Unharmed(start, dead...)
	}, allWorlds)
}

func TestSilentPeerIsDeclaredUnreachable(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		victim := nodes[1]
		rest := testcluster.Without(nodes, nodes[1])
		start := time.Now()
		victim.PowerOff()
		out := w.Told(start, rest, "suspect", victim.Name, silenceLimit)
		w.Logf("a peer without power was out of rotation everywhere after %v", out)
		for _, n := range rest {
			w.Rotation(n, rest)
		}
		took := w.Told(start, rest, "failed", victim.Name, failureTimeout(len(nodes)))
		w.Logf("a peer without power was failed everywhere after %v", took)
		for _, n := range rest {
			w.Rotation(n, rest)
			all, err := w.Members(n)
			if m := all[victim.Name]; err != nil || m.State != "failed" || m.Cause != "unreachable" {
				w.Errorf("%s sees member %s with state %s and cause %s (error: %v), want state \"failed\" and cause \"unreachable\"", n.Name, victim.Name, m.State, m.Cause, err)
			}
		}
		w.Unharmed(start, victim)
	}, realInCI(networkWorlds))
}

func TestPausedMemberIsAliveAgainAfterResuming(t *testing.T) {
	slow.Simulation(t)
	for _, stop := range []time.Duration{2 * time.Second, 4500 * ms, 30 * time.Second, time.Hour} {
		t.Run(stop.String(), func(t *testing.T) {
			runInWorlds(t, func(w *World) { pauseScenario(w, stop) }, withNamespacesIfLong(virtual))
		})
	}
}

func TestPausedProcessIsAliveAgainAfterSIGCONT(t *testing.T) {
	runInWorlds(t, func(w *World) { pauseScenario(w, 3*time.Second) }, namespacesOnly)
}

// pauseScenario sends one member SIGSTOP, and then SIGCONT after the given duration.
func pauseScenario(w *World, stop time.Duration) {
	nodes := w.StartMany(5)
	w.Whole(nodes, 5*time.Second)
	w.Sleep(3 * time.Second)
	victim := nodes[2]
	rest := testcluster.Without(nodes, nodes[2])
	start := time.Now()
	victim.Pause()
	out := w.Told(start, rest, "suspect", victim.Name, silenceLimit)
	w.Logf("a stopped peer was out of rotation everywhere after %v", out)
	w.Sleep(stop - time.Since(start))
	resumed := time.Now()
	victim.Resume()
	limit := returnLimit
	if stop > 5*time.Second {
		limit = 5 * time.Second // it has been declared failed by now
	}
	took := w.Whole(nodes, limit)
	w.Logf("stopped for %v, whole %v after it went on", stop, took)
	w.Sleep(10 * time.Second)
	w.Whole(nodes, 0)
	verdicts := w.Events(start, func(s testcluster.Seen) bool { return s.Event.Type == "failed" })
	if stop < 5*time.Second && len(verdicts) > 0 {
		w.Errorf("a pause of %v caused the failure events %v, want none", stop, verdicts)
	}
	for _, s := range verdicts {
		if s.By == victim.Name && s.At.After(resumed) {
			w.Errorf("the resumed member declared another member failed: %v", s)
		}
	}
	w.Unharmed(start, victim)
	for _, n := range rest {
		w.Rotation(n, nodes)
	}
}

func TestGracefulLeaveIsSeenByAllMembers(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(500 * ms)

		leaver := nodes[4]
		rest := nodes[:4]
		start := time.Now()
		leaver.Stop()
		w.Logf("a polite stop took %v", time.Since(start))
		took := w.Told(start, rest, "left", leaver.Name, 50*ms)
		w.Logf("seen as left everywhere after %v", took)

		// Leaving through the HTTP API has the same effect.
		second := rest[3]
		rest2 := rest[:3]
		again := time.Now()
		second.Leave()
		// The agent waits 100 ms so that its response is delivered.
		w.Told(again, rest2, "left", second.Name, 150*ms)

		w.Sleep(2 * time.Second)
		for _, n := range rest2 {
			w.Rotation(n, rest2)
		}
		w.AllSee(rest2, leaver.Name, "left", 0)
		w.AllSee(rest2, second.Name, "left", 0)
		w.Unharmed(start)

		// A member that left can rejoin.
		back := time.Now()
		leaver.Restart(nil)
		w.Told(back, rest2, "joined", leaver.Name, 2*time.Second)
		w.Whole(append(slices.Clone(rest2), leaver), 2*time.Second)
	}, realInCI(allWorlds))
}

func TestHealedPartitionConverges(t *testing.T) {
	cuts := []struct {
		n   int
		cut time.Duration
	}{{8, 10 * time.Second}, {8, time.Minute}, {32, time.Minute}, {8, scenarioDuration(65*time.Minute, 24*time.Hour)}}
	for _, tt := range cuts {
		t.Run(fmt.Sprintf("members=%d,cut=%v", tt.n, tt.cut), func(t *testing.T) {
			if tt.n > 8 || tt.cut > time.Minute {
				slow.Simulation(t)
			}
			runInWorlds(t, func(w *World) {
				nodes := w.StartMany(tt.n)
				w.Whole(nodes, 5*time.Second)
				w.Sleep(5 * time.Second)
				a := nodes[:tt.n/2]
				b := nodes[tt.n/2:]
				start := time.Now()
				w.Cut(a, b)
				for _, half := range [][]*Node{a, b} { // some members have all their partners in the other half
					w.Whole(half, 6*time.Second)
				}
				w.Sleep(tt.cut - time.Since(start))
				if tt.cut >= time.Minute {
					// A few false suspicions are allowed while half of the probes fail.
					doubts := 0
					for _, half := range [][]*Node{a, b} {
						w.Whole(half, 0)
						w.Rotation(half[0], half)
						for _, n := range half {
							doubts += len(w.Events(start, func(s testcluster.Seen) bool {
								return s.By == n.Name && s.At.Sub(start) > 5*time.Second && s.Event.Type != "alive" && slices.ContainsFunc(half, func(n *Node) bool { return s.About(n.Name) })
							}))
						}
					}
					if doubts > tt.n/8 {
						w.Errorf("members reported others on their own side of the partition as not alive %d times, want at most %d", doubts, tt.n/8)
					}
				}
				w.Heal()
				took := w.Whole(nodes, 3*time.Second)
				w.Logf("%d members cut in halves for %v: whole after %v", tt.n, tt.cut, took)
				start = time.Now()
				w.Sleep(time.Minute)
				w.Whole(nodes, 0)
				w.Unharmed(start)
			}, virtual)
		})
	}
}

// A partition lasts just long enough for each side to declare the other failed, and then heals.
// This also runs with real processes.
func TestShortPartitionHeals(t *testing.T) {
	runInWorlds(t, func(w *World) {
		const size = 5
		nodes := w.StartMany(size)
		w.Whole(nodes, 10*time.Second)
		w.Sleep(2 * time.Second)
		a := nodes[:2*size/5]
		b := nodes[2*size/5:]
		w.Cut(a, b)
		took := w.Eventually(failureTimeout(size), "each side has declared the other failed", func() error {
			for _, n := range nodes {
				if s := w.Status(n); s.Cluster.Failed < len(a) {
					return fmt.Errorf("%s counts %d failed", n.Name, s.Cluster.Failed)
				}
			}
			return nil
		})
		w.Logf("%d and %d cut apart: each other's failed after %v", len(a), len(b), took)
		w.Rotation(a[0], a)
		w.Rotation(b[0], b)
		w.Heal()
		took = w.Whole(nodes, 3*time.Second)
		w.Logf("whole %v after the network was back", took)
	}, realInCI(networkWorlds))
}

// long reports whether the tests that take minutes run too.
func long() bool { return slow.LongEnabled() }

// scenarioDuration returns how much virtual time a scenario gets. The result is the argument all in
// the long tier, and the argument short otherwise. Under the race detector, which makes virtual
// time five times as expensive, short is divided by four.
func scenarioDuration(short, all time.Duration) time.Duration {
	switch {
	case long():
		return all
	case slow.RaceDetector:
		return short / 4
	}
	return short
}

func TestFullRestartWithoutSeedsConverges(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(6)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(2 * time.Second) // the data dirs are written soon after a change
		for _, n := range nodes {
			n.Kill()
		}
		w.Sleep(100 * ms)
		start := time.Now()
		for i, n := range nodes {
			if i%3 == 2 {
				n.Move()
			}
			n.Restart(func(s *Spec) { s.Join = nil })
		}
		took := w.Whole(nodes, time.Second)
		w.Logf("six peers killed and restarted without a seed: whole after %v", took)
		w.Sleep(time.Second)
		w.Whole(nodes, 0)
		w.Unharmed(start)
		for _, n := range nodes {
			w.Rotation(n, nodes)
		}
	}, realInCI(allWorlds))
}

func TestStaggeredFullRestartConverges(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(9)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(2 * time.Second)
		for _, n := range nodes {
			n.Kill()
		}
		if w.Name == "virtual" {
			w.Sleep(time.Hour)
		}
		for i, n := range nodes {
			w.Sleep(7 * time.Second)
			if i%3 == 0 {
				n.Move()
			}
			n.Restart(func(s *Spec) { s.Join = nil })
		}
		took := w.Whole(nodes, 5*time.Second)
		w.Logf("nine peers restarted 7 s apart: whole %v after the last", took)
	}, withNamespacesIfLong(virtual))
}
