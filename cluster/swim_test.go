package cluster_test

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// pingsAll reports whether p has a round-trip time for every other member.
func pingsAll(p *peer) bool {
	return !slices.ContainsFunc(p.View().Members, func(m cluster.Member) bool { return !m.Self && m.RTT() == 0 })
}

// In a cluster of fewer than ten, memberlist gossips a join only twice and may miss some members.
// They must all end up pinging one another anyway.
func TestMembersThatStartTogetherPingOneAnother(t *testing.T) {
	for range 3 {
		inWorld(t, func(t *testing.T, w *world) {
			ps := w.group(9)
			time.Sleep(time.Minute) // three rounds of pings
			if !all(ps, pingsAll) {
				t.Error("a member was never pinged")
			}
		})
	}
}

// Failed pings to a dead member do not worsen the sender's health score, because nacks from the
// other members show memberlist that its own network works.
func TestDeadMemberDoesNotWorsenHealthScores(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		settle()
		ps[4].host.PowerOff()
		for range 40 {
			time.Sleep(500 * time.Millisecond)
			for _, p := range ps[:4] {
				if score := p.Stats().HealthScore; score > 0 {
					t.Fatalf("%s has the health score %d, want 0", p.cfg.Name, score)
				}
			}
		}
	})
}

// Leave returns without waiting for gossip, yet the other members stop pinging the one that left.
func TestLeaveIsQuick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(12, func(c *cluster.Config) { c.Keys = [][]byte{testKey} })
		settle()
		start := time.Now()
		if err := ps[11].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		ps[11].Close()
		if took := time.Since(start); took > 60*time.Millisecond {
			t.Errorf("Leave and Close took %v, want at most 60ms", took)
		}
		if !all(ps[:11], func(o *peer) bool { return stateOf(o, "p11") == "left/left" }) {
			t.Error("Leave returned before every view showed the member as left")
		}
		time.Sleep(time.Second)
		socket, err := ps[11].host.ListenPacket(ps[11].Self().Addr)
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		_ = socket.SetReadDeadline(time.Now().Add(time.Minute))
		if _, from, err := socket.ReadFrom(make([]byte, 2000)); err == nil {
			t.Errorf("%v still sends to the member that left", from)
		}
		if b := falseAccusations(ps[:11], "p11"); len(b) > 0 {
			t.Errorf("Leave caused unexpected view changes: %q, want none", b)
		}
		if !all(ps[:11], func(o *peer) bool { return stateOf(o, "p11") == "left/left" }) {
			t.Error("a minute after Leave, some view no longer shows the member as left")
		}
	})
}

// narrowNetwork fails the test if a datagram is larger than the probes that Reach sends.
type narrowNetwork struct {
	cluster.Network
	t *testing.T
}

func (n narrowNetwork) ListenPacket(addr netip.AddrPort) (net.PacketConn, error) {
	c, err := n.Network.ListenPacket(addr)
	return narrowConn{c, n.t}, err
}

type narrowConn struct {
	net.PacketConn
	t *testing.T
}

func (c narrowConn) WriteTo(b []byte, to net.Addr) (int, error) {
	if len(b) > 1400 {
		c.t.Errorf("a gossip datagram has %d bytes, want at most 1400", len(b))
	}
	return c.PacketConn.WriteTo(b, to)
}

// Gossip never exceeds the datagram size that Reach tests. Names of many lengths make memberlist
// fill its datagrams completely.
func TestGossipStaysWithinDatagramLimit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i := range 24 {
			w.start(strings.Repeat("p", i+1), i, seeds(0), func(c *cluster.Config) {
				c.Keys = [][]byte{testKey}
				c.Network = narrowNetwork{c.Network, t}
			})
		}
		settle()
	})
}

// After a partition, SWIM suspects every member and spreads the refutations slowly. Healing must
// still take few table exchanges and keep healthy members in rotation.
func TestPartitionHealsWithLittleTraffic(t *testing.T) {
	slow.LargeSimulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		const n = 100
		ps := w.group(n)
		settle()
		var hosts []*memnet.Host
		for _, p := range ps {
			hosts = append(hosts, p.host)
		}
		streamed := func() (bytes uint64) {
			for _, h := range hosts {
				bytes += h.Counters().StreamBytes
			}
			return bytes / n
		}
		w.net.Cut(hosts[:n/2], hosts[n/2:])
		time.Sleep(10 * time.Second)
		before := streamed()
		w.net.Heal()
		w.within(4*time.Second, "the cluster converges", func() bool {
			return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == n })
		})
		time.Sleep(20 * time.Second)
		if bytes := streamed() - before; bytes > 15_000 {
			t.Errorf("healing the partition took %d bytes of TCP traffic per member, want at most 15,000", bytes)
		} else {
			t.Logf("each member has streamed %d bytes", bytes)
		}
		half := map[string]int{}
		for i, p := range ps {
			half[p.cfg.Name] = 2 * i / n
		}
		for _, p := range ps {
			for _, e := range p.events() {
				if e.Before.State == cluster.Alive && e.Member.State != cluster.Alive && half[e.Member.Name] == half[p.cfg.Name] {
					t.Fatalf("%s took %s out of rotation, although both were on the same side of the partition", p.cfg.Name, e.Member.Name)
				}
			}
		}
	})
}

// The switch to encryption also completes above 64 members, where progress is announced in batches.
func TestEncryptionSwitchCompletesInLargeCluster(t *testing.T) {
	slow.LargeSimulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(80)
		for _, p := range ps {
			go p.InstallKey(t.Context(), newKey)
		}
		time.Sleep(12 * time.Second) // two stages, each 3 s plus two ticks to announce it
		for _, p := range ps {
			if s := p.Stats(); !s.Encrypted || slices.ContainsFunc(s.Warnings, func(w cluster.Warning) bool { return w.Code == "gossip_sealing" }) {
				t.Fatalf("%s has not switched to encryption after 12s; warnings: %+v", p.cfg.Name, s.Warnings)
			}
		}
	})
}
