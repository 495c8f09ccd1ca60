package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// namespacesOnly is the world for tests of interface addresses, which need a real kernel.
var namespacesOnly = map[string]world{"namespaces": testcluster.Namespaces}

// anyAddress is the bind address of an agent that advertises its host's current address.
const anyAddress = "0.0.0.0:7946"

// awaitAliveAtAddr waits until every node in by sees n alive at its host's current address.
func awaitAliveAtAddr(w *World, by []*Node, n *Node, within time.Duration) time.Duration {
	w.Helper()
	return w.Eventually(within, "all members see the agent at its address", func() error {
		for _, o := range by {
			all, err := w.Members(o)
			if err != nil {
				return err
			}
			if m := all[n.Name]; m.State != "alive" || m.Addr != n.Addr() || !m.Eligible {
				return fmt.Errorf("%s sees %s %s at %q, want it alive at %s", o.Name, n.Name, m.State, m.Addr, n.Addr())
			}
		}
		return nil
	})
}

// When a host's address changes, as with DHCP, every member sees its agent at the new address
// without a restart.
func TestAddressChangeIsSeenWithoutARestart(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		moved := w.Start(Spec{Name: "moved", Join: []string{nodes[0].Addr()}, Bind: anyAddress})
		all := append(nodes, moved)
		w.Whole(all, 5*time.Second)
		w.Sleep(3 * time.Second)
		before := w.Status(moved).Node
		start := time.Now()
		moved.TakeAddress()
		moved.GiveAddress()
		took := awaitAliveAtAddr(w, all, moved, 10*time.Second)
		w.Logf("seen by all at its new address after %v", took)
		w.Whole(all, 10*time.Second)
		if now := w.Status(moved).Node; now.PID != before.PID || !now.StartedAt.Equal(before.StartedAt) {
			w.Errorf("member before the address change = %+v, after = %+v; want the same PID and start time", before, now)
		}
		for e, err := range moved.Client().Events(w.Context(), api.EventID{Instance: w.Status(moved).Events.Instance}) {
			if err != nil || e.Type == api.EventReset || e.Instance != w.Status(moved).Events.Instance {
				w.Errorf("first event = %+v (error: %v), Status.Events = %+v; want no reset event, and the same Instance in both", e, err, w.Status(moved).Events)
			}
			break
		}
		w.Unharmed(start, moved)
	}, namespacesOnly)
}

// An interface stays down until the others declare its host failed. The host rejoins when the
// interface comes back up.
func TestHostRejoinsWhenItsInterfaceReturns(t *testing.T) {
	slow.Full(t)
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(4)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Second)
		down := nodes[2]
		rest := testcluster.Without(nodes, nodes[2])
		start := time.Now()
		down.LinkDown()
		w.Told(start, rest, "suspect", down.Name, silenceLimit)
		w.Sleep(20*time.Second - time.Since(start))
		for _, n := range rest {
			w.Rotation(n, rest)
		}
		down.LinkUp()
		w.Logf("whole %v after the interface was up", w.Whole(nodes, 5*time.Second))
		w.Unharmed(start, down)
	}, namespacesOnly)
}

// An agent starts before its host has an address, and joins once it gets one. The others never see
// it at a loopback or unspecified address.
func TestAgentJoinsOnceItsHostHasAnAddress(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(3)
		early := w.Start(Spec{Name: "early", Join: []string{nodes[0].Addr()}, Bind: anyAddress})
		w.Whole(append(nodes, early), 5*time.Second)
		w.Sleep(2 * time.Second)
		early.Stop()
		early.TakeAddress()
		start := time.Now()
		early.Restart(nil)
		w.Sleep(4 * time.Second)
		if s := w.Status(early); s.Verdict.OK {
			w.Errorf("the status of a host without an address is OK (%q), want a problem reported", s.Verdict.Text)
		}
		early.GiveAddress()
		given := time.Now()
		all := append(nodes, early)
		awaitAliveAtAddr(w, all, early, 10*time.Second)
		w.Whole(all, 10*time.Second)
		w.Logf("whole %v after it had an address", time.Since(given))
		for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.By != early.Name && s.About(early.Name) }) {
			if addr, err := netip.ParseAddrPort(s.Event.Member.Addr); err != nil || addr.Addr().IsLoopback() || addr.Addr().IsUnspecified() {
				w.Errorf("%s saw the member at %q, want a routable address: %v", s.By, s.Event.Member.Addr, s)
			}
		}
		w.Unharmed(start, early)
	}, namespacesOnly)
}

// A peer that advertises an unreachable address warns about it. The others consistently show it as
// unreachable.
func TestUnreachableAdvertisedAddressIsReported(t *testing.T) {
	runInWorlds(t, func(w *World) {
		nodes := w.StartMany(4)
		w.Whole(nodes, 5*time.Second)
		start := time.Now()
		unused := "10.77.250.250:7946"
		lost := w.Start(Spec{Name: "lost", Join: []string{nodes[0].Addr()}, Bind: anyAddress, Advertise: unused})
		took := w.Eventually(15*time.Second, "all members show the peer as unreachable", func() error {
			for _, n := range nodes {
				all, err := w.Members(n)
				if err != nil {
					return err
				}
				m, ok := all["lost"]
				if !ok || m.State == "alive" || m.Cause != "unreachable" || m.Eligible || m.Addr != unused {
					return fmt.Errorf("%s sees it %s, %s at %q, eligible %v", n.Name, m.State, m.Cause, m.Addr, m.Eligible)
				}
			}
			return nil
		})
		w.Logf("all said that it is unreachable after %v", took)
		// Nothing can reach the peer, so it finds out only by exchanging tables after 15 s without
		// an ack.
		w.Eventually(20*time.Second, "the peer warns about its own address", func() error {
			s := w.Status(lost)
			for _, warning := range s.Warnings {
				if warning.Code == "address_unreachable" && strings.Contains(warning.Text, unused) {
					return nil
				}
			}
			return fmt.Errorf("it says %+v", s.Warnings)
		})
		w.Logf("it said so itself after %v", time.Since(start))
		steady := time.Now()
		w.Sleep(20 * time.Second)
		turns := map[string]int{}
		for _, s := range w.Events(steady, func(s testcluster.Seen) bool { return s.By != lost.Name && s.About(lost.Name) }) {
			turns[s.By]++
		}
		for by, k := range turns {
			if k > 2 {
				w.Errorf("%s saw the unreachable member change state %d times, want at most 2", by, k)
			}
		}
		w.Unharmed(start, lost)
	}, networkWorlds)
}
