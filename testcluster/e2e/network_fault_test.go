package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

func membersNamed(name string) api.MembersQuery { return api.MembersQuery{Name: name} }

func TestOneWayPacketLossMarksNoMemberFailed(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(6)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		start := time.Now()
		w.CutOneWay(nodes[1:2], nodes[4:5])
		if w.Name == "virtual" {
			w.Sleep(5 * time.Minute)
		} else {
			w.Sleep(20 * time.Second)
		}
		w.Unharmed(start)
		w.Heal()
		w.Whole(nodes, 3*time.Second)
	}, networkWorlds)
}

// A switch fails three times. All members are equally affected, so none is damped and all return as
// soon as the switch does.
func TestRepeatedSwitchFailureMarksNoMemberAsFlapping(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 5*time.Second)
		for range 3 {
			w.Sleep(10 * time.Second)
			for _, n := range nodes {
				w.Isolate(n)
			}
			w.Sleep(5 * time.Second)
			w.Heal()
			w.Logf("whole after %v", w.Whole(nodes, 3*time.Second))
			for _, n := range nodes {
				w.Rotation(n, nodes)
			}
		}
	}, withNamespacesIfLong(virtual))
}

// No member is declared failed at 10% or 20% packet loss. For comparison, bare memberlist fails 1
// to 3 of 32 members in ten minutes at 20%.
func TestNoMemberIsDeclaredFailedOnALossyNetwork(t *testing.T) {
	slow.Search(t)
	slow.LargeSimulation(t)
	for _, loss := range []float64{0.10, 0.20} {
		t.Run(fmt.Sprintf("loss=%v", loss), func(t *testing.T) {
			runInWorlds(t, func(w *World) {
				if failed := lossy(w, loss); failed > 0 {
					w.Errorf("at %v%% packet loss, %d of 32 members were declared failed, want none", 100*loss, failed)
				}
			}, withNamespacesIfLong(virtual))
		})
	}
}

// lossy runs 32 members with packet loss, and returns how many were declared failed.
func lossy(w *World, loss float64) int {
	nodes := w.StartMany(32)
	w.Whole(nodes, 10*time.Second)
	w.Sleep(5 * time.Second)
	start := time.Now()
	w.Lose(nodes, nodes, loss)
	during := scenarioDuration(4*time.Minute, 10*time.Minute)
	w.Sleep(during)
	victims := map[string]int{} // number of failure reports about each member
	for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.Event.Type == "failed" }) {
		victims[s.Event.Member.Name]++
	}
	doubts := w.Events(start, func(s testcluster.Seen) bool { return s.Event.Type == "suspect" })
	w.Logf("%v %% loss for %v: %d failed %v, %d single views of a suspect", 100*loss, during, len(victims), victims, len(doubts))
	w.Heal()
	w.Whole(nodes, 10*time.Second)
	return len(victims)
}

// With 10% packet loss, most drains still reach every member within a second.
func TestDrainsSpreadQuicklyOnALossyNetwork(t *testing.T) {
	slow.Search(t)
	slow.Simulation(t)
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(16)
		w.Whole(nodes, 5*time.Second)
		l := memnet.Wire
		l.Loss = 0.1
		w.Net().SetDefault(l)
		w.Sleep(5 * time.Second)
		var took []time.Duration
		for _, n := range nodes {
			if err := n.Client().Drain(w.Context(), "", "maintenance"); err != nil {
				w.Fatal(err)
			}
			took = append(took, w.Eventually(10*time.Second, "all know that "+n.Name+" is drained", func() error {
				for _, by := range nodes {
					if all, err := w.Members(by); err != nil || !all[n.Name].Draining {
						return fmt.Errorf("%s does not: %w", by.Name, err)
					}
				}
				return nil
			}))
		}
		slices.Sort(took)
		w.Logf("known to all after %v", took)
		if late := took[len(took)*3/4]; late > time.Second {
			w.Errorf("the 75th percentile for a drain to reach all members is %v, want at most 1s", late)
		}
	}, virtual)
}

// Repeatedly resetting every stream between peers changes no view.
func TestTCPResetsDoNotChangeMembership(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(8)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		start := time.Now()
		for range 50 {
			for _, n := range nodes {
				n.ResetStreams()
			}
			w.Sleep(500 * ms)
		}
		if w.Name == "namespaces" && *fromProc(w, pids(w, nodes[0])[0], procfs.Proc.Snmp).EstabResets < 50 {
			testenv.Unavailable(w.TB, "netns", "this kernel does not let ss end connections")
		}
		w.Sleep(30 * time.Second)
		changes := w.Events(start, func(s testcluster.Seen) bool { return s.Event.Member != nil })
		if len(changes) > 0 {
			w.Errorf("stream resets caused %d view changes, want none; first: %v", len(changes), changes[0])
		}
		w.Whole(nodes, 0)
	}, withNamespacesIfLong(virtual))
}

// A firewall that rejects traffic between two members affects only their views of each other.
func TestFirewallBetweenAPairAffectsOnlyThatPair(t *testing.T) {
	slow.Simulation(t)
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(8)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		start := time.Now()
		a := nodes[2]
		b := nodes[5]
		w.Reject(a, b)
		a.ResetStreams()
		w.Sleep(2 * time.Minute)
		for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.Event.Member != nil }) {
			byPair := s.By == a.Name || s.By == b.Name
			aboutPair := s.About(a.Name) || s.About(b.Name)
			if !byPair || !aboutPair {
				w.Errorf("a firewall between %s and %s affected another member: %v", a.Name, b.Name, s)
			}
		}
		w.Heal()
		w.Whole(nodes, 5*time.Second)
	}, withNamespacesIfLong(virtual))
}

func TestBlockedUDPIsReportedAndFailsNoMember(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		start := time.Now()
		w.BlockUDP()
		if w.Name == "virtual" {
			w.Sleep(5 * time.Minute)
		} else {
			w.Sleep(15 * time.Second)
		}
		w.Unharmed(start)
		w.Whole(nodes, 0)
		w.Eventually(0, "all say that UDP is blocked", func() error {
			for _, n := range nodes {
				s := w.Status(n)
				said := append(s.Verdict.Reasons, s.Verdict.Text)
				for _, warning := range s.Warnings {
					said = append(said, warning.Text)
				}
				if !strings.Contains(strings.Join(said, "\n"), "UDP") {
					return fmt.Errorf("%s says %+v %+v", n.Name, s.Verdict, s.Warnings)
				}
			}
			return nil
		})
		w.Heal()
		w.Whole(nodes, 3*time.Second)
	}, realInCI(networkWorlds))
}

// TestSlowMembersRarelyFailHealthyOnes is the Lifeguard paper's experiment: a quarter of the members
// blocks for 12 s, runs for 50 ms, and so on.
func TestSlowMembersRarelyFailHealthyOnes(t *testing.T) {
	slow.Simulation(t)
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(32)
		w.Whole(nodes, 10*time.Second)
		w.Sleep(10 * time.Second)
		slow := nodes[24:]
		healthy := nodes[:24]
		during := scenarioDuration(time.Minute, 3*time.Minute)
		start := time.Now()
		for time.Since(start) < during {
			for _, n := range slow {
				n.Pause()
			}
			w.Sleep(12 * time.Second)
			for _, n := range slow {
				n.Resume()
			}
			w.Sleep(50 * ms)
		}
		// Ignore the slow members' own verdicts, because their timers would not run in a real
		// stopped process. Count reports about the same member within ten seconds as one.
		names := testcluster.Names(healthy)
		last := map[string]time.Time{}
		own := 0
		verdicts := w.Events(start, func(s testcluster.Seen) bool {
			if s.Event.Type != "failed" || !slices.Contains(names, s.Event.Member.Name) {
				return false
			}
			if !slices.Contains(names, s.By) {
				own++
				return false
			}
			again := s.At.Sub(last[s.Event.Member.Name]) < 10*time.Second
			last[s.Event.Member.Name] = s.At
			return !again
		})
		w.Logf("a quarter of 32 slow for %v: %d verdicts on healthy peers, %d own views of slow ones", during, len(verdicts), own)
		if len(verdicts) > 5 {
			w.Errorf("healthy members were wrongly reported as down %d times, want at most 5; first: %v", len(verdicts), verdicts[0])
		}
		// The slow members are damped, so they return after 30 healthy seconds.
		w.Whole(nodes, 45*time.Second)
	}, virtual)
}

// forgedAlive returns memberlist's "alive" message (type 4) in MessagePack, without the version
// vector. An unprotected memberlist would add an unreachable member with protocol 0, and never
// remove it.
func forgedAlive(name string) []byte {
	b := []byte{4, 0x84}
	str := func(s string) { b = append(append(b, 0xa0|byte(len(s))), s...) }
	str("Incarnation")
	b = append(b, 1)
	str("Node")
	str(name)
	str("Addr")
	b = append(b, 0xa4, 10, 0, 0, 99)
	str("Port")
	b = append(b, 0xcd, 0x1f, 0x0a)
	return b
}

// labelled puts memberlist's label header before a packet.
func labelled(label string, b []byte) []byte {
	return append(append([]byte{244, byte(len(label))}, label...), b...)
}

func TestForgedPacketsAddNoMember(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 5*time.Second)
		start := time.Now()
		evil := w.Intruder()
		p, err := evil.ListenPacket(netip.AddrPortFrom(evil.Addr(), 7946))
		if err != nil {
			w.Fatal(err)
		}
		defer p.Close()
		twin := "p1#" + "0000000000000001"
		for i, n := range nodes {
			to := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(n.Addr()))
			for _, b := range [][]byte{
				forgedAlive("mallory"), forgedAlive(twin), forgedAlive("mallory#00000000000000ff"),
				{},
				{0},
				{4},
				{244},
				{255},
				{10},
				[]byte(strings.Repeat("\xff", 1400)), []byte("GET / HTTP/1.1\r\n\r\n"),
			} {
				for _, packet := range [][]byte{b, labelled("peer", b)} {
					if _, err := p.WriteTo(packet, to); err != nil {
						w.Fatal(err)
					}
				}
			}
			for _, b := range []string{"", "\xff", "GET / HTTP/1.1\r\nHost: x\r\n\r\n", strings.Repeat("\x00", 4096), "\xe7\x01garbage", "\xf4\x04peer\x06\xff\xff"} {
				c, err := evil.DialContext(w.Context(), "tcp", n.Addr())
				if err != nil {
					w.Fatal(err)
				}
				c.Write([]byte(b))
				if i%2 == 0 {
					c.Close()
				} else {
					defer c.Close() // this connection stays open and silent
				}
			}
		}
		w.Sleep(time.Minute)
		w.Whole(nodes, 0)
		for _, n := range nodes {
			if size := w.Status(n).Cluster.Size; size != 3 {
				w.Errorf("%s counts %d members, want 3", n.Name, size)
			}
		}
		w.Unharmed(start)
		late := w.Start(Spec{Name: "late", Join: []string{nodes[0].Addr()}})
		w.Whole(append(nodes, late), 3*time.Second)
	}, virtual)
}
