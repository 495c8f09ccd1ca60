package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/internal/testkit/memfs"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func forgetAfter(d time.Duration) func(*cluster.Config) {
	return func(c *cluster.Config) { c.ForgetAfter = d }
}

func hostsOf(ps ...*peer) (out []*memnet.Host) {
	for _, p := range ps {
		out = append(out, p.host)
	}
	return out
}

// Every host loses power without a final write. The cluster recovers from its data directories,
// even if it had been idle for longer than ForgetAfter.
func TestIdleClusterRecoversFromPowerLoss(t *testing.T) {
	for _, quiet := range []time.Duration{time.Minute, 15 * time.Minute} {
		t.Run("quiet for "+quiet.String(), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var ps []*peer
				disks := make([]*memfs.FS, 3)
				for i := range disks {
					disks[i] = new(memfs.FS)
					ps = append(ps, w.start(fmt.Sprintf("p%02d", i), i, seeds(0), forgetAfter(10*time.Minute), inDir(disks[i])))
				}
				whole := func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 3 }) }
				w.within(10*time.Second, "all members see each other", whole)
				time.Sleep(quiet)
				for _, p := range ps {
					p.host.PowerOff()
				}
				for i, p := range ps {
					disks[i].Fail(os.ErrPermission)
					p.Close()
					disks[i].Fail(nil)
				}
				time.Sleep(10 * time.Second)
				for i := range disks {
					ps[i] = w.start(fmt.Sprintf("p%02d", i), i, forgetAfter(10*time.Minute), inDir(disks[i]))
				}
				took := w.within(time.Second, "the cluster converges from its data directories", whole)
				t.Logf("whole after %v", took)
			})
		})
	}
}

// After a long idle period, a member is killed and restarts without seeds or a data directory. The
// others reconnect to it.
func TestIdleClusterReconnectsToRestartedMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3, forgetAfter(10*time.Minute))
		time.Sleep(15 * time.Minute)
		ps[2].host.Crash()
		ps[2].Close()
		time.Sleep(10 * time.Second)
		w.start("p02", 2, forgetAfter(10*time.Minute))
		took := w.within(3*time.Second, "the restarted member rejoins", func() bool {
			return all(ps[:2], func(p *peer) bool { return stateOf(p, "p02") == "alive" })
		})
		t.Logf("let in after %v", took)
	})
}

// A member that was forgotten while behind a partition rejoins everywhere when the partition heals.
func TestForgottenMemberRejoinsWhenPartitionHeals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4)
		settle()
		w.net.Cut(hostsOf(ps[:3]...), hostsOf(ps[3]))
		w.within(time.Minute, "the member is declared failed", func() bool {
			return all(ps[:3], func(p *peer) bool { return strings.HasPrefix(stateOf(p, "p03"), "failed") })
		})
		if err := ps[0].Forget("p03"); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "the other members forget p03", func() bool {
			return all(ps[:3], func(p *peer) bool { return stateOf(p, "p03") == "" })
		})
		time.Sleep(time.Minute)
		w.net.Heal()
		took := w.within(5*time.Second, "the views converge", func() bool {
			return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 4 })
		})
		t.Logf("after %v", took)
	})
}

// formatInstances formats the instances that p shows for a name, and which of them is eligible.
func formatInstances(p *peer, name string) string {
	var s strings.Builder
	for _, m := range p.View().Lookup(name) {
		fmt.Fprintf(&s, "%s %s/%s eligible=%v; ", m.Addr, m.State, m.Cause, m.Eligible())
	}
	return s.String()
}

// A second member starts with the name of one that is behind a partition. When the partition heals,
// every view shows both, and only the original is eligible.
func TestOriginalMemberKeepsNameAfterPartition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(5)
		settle()
		w.net.Cut(append(hostsOf(ps[:3]...), w.net.Host(ip(50))), hostsOf(ps[3:]...))
		w.within(time.Minute, "the member is declared failed", func() bool {
			return all(ps[:3], func(p *peer) bool { return strings.HasPrefix(stateOf(p, "p04"), "failed") })
		})
		again := w.start("p04", 50, seeds(0))
		time.Sleep(10 * time.Second)
		w.net.Heal()
		everybody := append(ps[:5:5], again)
		first := fmt.Sprintf("%s alive/conflict eligible=true; ", ps[4].Self().Addr)
		agree := func() bool {
			return all(everybody, func(p *peer) bool {
				s := formatInstances(p, "p04")
				return s == formatInstances(ps[0], "p04") && strings.Contains(s, first) && strings.Count(s, "eligible=true") == 1
			})
		}
		took := w.within(5*time.Second, "all views agree that only the original p04 is eligible", agree)
		t.Logf("after %v: %s", took, formatInstances(again, "p04"))
		time.Sleep(10 * time.Minute)
		if !agree() {
			for _, p := range everybody {
				t.Errorf("ten minutes later %s at %s sees %s, want both instances and only the original eligible", p.cfg.Name, p.host.Addr(), formatInstances(p, "p04"))
			}
		}
	})
}

// Join can run concurrently with Close, and still reports an error for each unreachable address.
func TestJoinDuringCloseReportsErrors(t *testing.T) {
	for range 20 {
		c, err := cluster.Start(cluster.Config{Name: "a", Bind: "127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for _, o := range c.Join(context.Background(), []string{"127.0.0.1:1", "127.0.0.2:1"}) {
					if o.Err == nil {
						t.Errorf("Join(%s) succeeded, want an error because nothing listens there", o.Addr)
					}
				}
			})
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		wg.Wait()
	}
}

// tap records the bytes that one peer writes on the streams that it dials.
type tap struct {
	cluster.Network
	mu      sync.Mutex
	written [][]byte
}

type tapped struct {
	net.Conn
	t *tap
	i int
}

func (t *tap) Dial(ctx context.Context, a netip.AddrPort) (net.Conn, error) {
	c, err := t.Network.Dial(ctx, a)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written = append(t.written, nil)
	return tapped{c, t, len(t.written) - 1}, nil
}

func (c tapped) Write(b []byte) (int, error) {
	c.t.mu.Lock()
	c.t.written[c.i] = append(c.t.written[c.i], b...)
	c.t.mu.Unlock()
	return c.Conn.Write(b)
}

// An attacker without the key replays a member's recorded watch streams to the other members. No
// view changes.
func TestReplayedStreamsChangeNoView(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		key := func(c *cluster.Config) { c.Keys = [][]byte{[]byte("0123456789abcdef0123456789abcdef")} }
		rec := &tap{}
		var ps []*peer
		for i := range 4 {
			edit := []func(*cluster.Config){key, seeds(0)}
			if i == 1 {
				edit = append(edit, func(c *cluster.Config) {
					rec.Network = c.Network
					c.Network = rec
				})
			}
			ps = append(ps, w.start(fmt.Sprintf("p%02d", i), i, edit...))
		}
		w.within(10*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 4 }) })
		time.Sleep(time.Minute)
		rec.mu.Lock()
		var streams [][]byte
		for _, b := range rec.written {
			if len(b) > 0 && b[0] == 0xE7 { // a watch stream
				streams = append(streams, b)
			}
		}
		rec.mu.Unlock()
		if len(streams) == 0 {
			t.Fatal("setup: no watch stream was recorded, want at least one to replay")
		}
		before := views(ps)
		stranger := w.net.Host(ip(77))
		for i := range 60 {
			victim := ps[[]int{0, 2, 3}[i%3]]
			conn, err := stranger.Dial(t.Context(), netip.AddrPortFrom(victim.host.Addr(), 7946))
			if err != nil {
				t.Fatal(err)
			}
			_, _ = conn.Write(streams[i%len(streams)])
			_, _ = conn.Write([]byte("L"))
			if i%2 == 0 {
				conn.Close()
			} else {
				defer conn.Close()
			}
			for range 20 {
				time.Sleep(10 * time.Millisecond)
				for _, p := range ps {
					if s := stateOf(p, "p01"); s != "alive" {
						t.Fatalf("after a replayed stream, %s sees p01 as %s, want alive", p.cfg.Name, s)
					}
				}
			}
		}
		time.Sleep(time.Minute)
		w.requireUnchanged(ps, before, 0, key)
	})
}

// Without a key, a member refutes a forged verdict about itself. With a key, the forgery is
// ignored.
func TestForgedMemberStateIsRefutedOrIgnored(t *testing.T) {
	slow.Simulation(t)
	for _, state := range []core.State{core.Suspect, core.Failed, core.Left, core.Forgotten, core.Replaced} {
		t.Run(state.String(), func(t *testing.T) {
			withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
				ps := w.group(4, edit)
				settle()
				a := w.attacker()
				for _, epoch := range []uint64{1, 1000, 1 << 39, 1 << 40} {
					victim := ps[1].Self()
					rec := core.Record{
						ID: core.ID(victim.Instance), Name: victim.Name, Addr: victim.Addr, Incarnation: epoch, State: state, MetaVersion: 1, WireMin: 2, WireMax: 2,
					}
					for _, p := range ps {
						if p != ps[1] {
							a.send(p, labelled("peer", core.AppendRecords([]byte{wireUser}, core.FrameGossip, core.ID(ps[2].Self().Instance), []core.Record{rec})))
						}
					}
					time.Sleep(50 * time.Millisecond)
					if len(ps[0].cfg.Keys) > 0 && !all(ps, func(p *peer) bool { return stateOf(p, "p01") == "alive" }) {
						t.Fatal("a member state forged without the gossip key took effect, want p01 alive in every view")
					}
					w.within(5*time.Minute, "the member is alive again", func() bool {
						return all(ps, func(p *peer) bool { return stateOf(p, "p01") == "alive" && p.View().Count(cluster.Alive) == 4 })
					})
				}
			})
		})
	}
}

// Members that leave for good, as with autoscaling, are eventually removed from the View and the
// data directory.
func TestDepartedMembersAreForgotten(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		disk := new(memfs.FS)
		forget := forgetAfter(time.Minute)
		w.start("b", 1, forget)
		a := w.start("a", 0, forget, seeds(1), inDir(disk))
		for i := range 10 {
			p := w.start(fmt.Sprintf("pod-%d", i), 10+i, forget, seeds(1))
			w.within(5*time.Second, "the new member has joined", func() bool { return a.View().Count(cluster.Alive) == 3 })
			_ = p.Leave(t.Context())
			p.Close()
		}
		settle() // changes are saved after a short delay
		named := func() int {
			data, err := disk.ReadFile("/data/members.json")
			if err != nil {
				t.Fatal(err)
			}
			return strings.Count(string(data), "pod-")
		}
		if named() == 0 {
			t.Fatal("members.json lists no departed member before ForgetAfter, want some")
		}
		time.Sleep(15 * time.Minute)
		n := named()
		if s := formatView(a.View()); n > 0 || strings.Contains(s, "pod-") {
			t.Errorf("long after ForgetAfter, members.json lists %d departed members and the view is %s, want none in either", n, s)
		}
	})
}

// When all other members lose power, the survivor logs once that it is cut off, and never logs a
// recovery.
func TestLastSurvivorLogsIsolationOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var log logBuffer
		ps := w.group(3)
		s := w.start("s", 20, seeds(0), logTo(&log))
		w.within(10*time.Second, "the new member has joined", func() bool { return all(ps, func(p *peer) bool { return stateOf(p, "s") == "alive" }) })
		settle()
		for _, p := range ps {
			p.host.PowerOff()
		}
		w.within(3*time.Second, "the survivor reports that it is cut off", func() bool { return s.Stats().CutOff })
		for range 120 {
			time.Sleep(time.Second)
			if !s.Stats().CutOff {
				t.Fatal("CutOff = false while all other members are down, want true")
			}
		}
		if len(log.with("no neighbour is responding")) != 1 {
			t.Errorf("log = %q, want exactly one line saying that no neighbour is responding", log.all)
		}
		if again := log.with("neighbours are responding again"); len(again) > 0 {
			t.Errorf("logged %q while all other members are down, want no recovery message", again)
		}
	})
}

// A member that was alone or isolated has received no acks. It must not conclude that UDP is
// blocked.
func TestIsolationIsNotReportedAsBlockedUDP(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.start("a", 0)
		time.Sleep(time.Minute)
		b := w.start("b", 1, seeds(0))
		whole := func() bool { return a.View().Count(cluster.Alive) == 2 && b.View().Count(cluster.Alive) == 2 }
		seen := func(when string) {
			t.Helper()
			w.within(5*time.Second, "the members see each other", whole)
			for range 100 {
				if a.Stats().UDPBlocked || b.Stats().UDPBlocked {
					t.Fatalf("UDPBlocked = true %s, want false", when)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
		seen("after a minute alone")
		w.net.Isolate(b.host)
		time.Sleep(time.Minute)
		w.net.Heal()
		seen("after a minute without a network")
	})
}

// wiretap records the datagrams and the stream data that one peer receives.
type wiretap struct {
	cluster.Network
	mu        sync.Mutex
	datagrams [][]byte
	streams   [][]byte
}

type tappedPackets struct {
	net.PacketConn
	t *wiretap
}

type tappedListener struct {
	net.Listener
	t *wiretap
}

type tappedStream struct {
	net.Conn
	t *wiretap
	i int
}

func (t *wiretap) ListenPacket(a netip.AddrPort) (net.PacketConn, error) {
	c, err := t.Network.ListenPacket(a)
	return tappedPackets{c, t}, err
}

func (t *wiretap) Listen(a netip.AddrPort) (net.Listener, error) {
	l, err := t.Network.Listen(a)
	return tappedListener{l, t}, err
}

func (c tappedPackets) ReadFrom(b []byte) (int, net.Addr, error) {
	n, from, err := c.PacketConn.ReadFrom(b)
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	c.t.datagrams = append(c.t.datagrams, bytes.Clone(b[:n]))
	return n, from, err
}

func (l tappedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	l.t.streams = append(l.t.streams, nil)
	return tappedStream{c, l.t, len(l.t.streams) - 1}, nil
}

func (c tappedStream) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	c.t.streams[c.i] = append(c.t.streams[c.i], b[:n]...)
	return n, err
}

// An attacker without the key replays a member's inbound traffic to every member, including one
// that started later. No message takes effect twice.
func TestReplayedGossipHasNoEffect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var told atomic.Int32
		tap := &wiretap{}
		edits := []func(*cluster.Config){keyed(testKey), seeds(0)}
		first := func(c *cluster.Config) {
			tap.Network = c.Network
			c.Network = tap
			c.OnTold = func(cluster.Instance, []byte) { told.Add(1) }
		}
		ps := []*peer{w.start("p00", 0, append(edits, first)...)}
		for i := range 3 {
			ps = append(ps, w.start(fmt.Sprintf("p%02d", i+1), i+1, edits...))
		}
		w.within(10*time.Second, "all members see each other", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 4 }) })
		for _, p := range ps[1:] {
			if err := p.Tell(ps[0].Self(), []byte("slow")); err != nil {
				t.Fatal(err)
			}
		}
		w.within(time.Second, "the messages are delivered", func() bool { return told.Load() == 3 })
		tap.mu.Lock()
		datagrams := tap.datagrams
		streams := tap.streams
		tap.mu.Unlock()

		time.Sleep(time.Minute)
		ps = append(ps, w.start("late", 10, append(edits, func(c *cluster.Config) {
			c.OnTold = func(cluster.Instance, []byte) { told.Add(1) }
		})...))
		w.within(10*time.Second, "the new member has joined", func() bool { return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 5 }) })
		before := views(ps)
		a := w.attacker()
		for range 3 {
			for _, p := range ps {
				for _, b := range datagrams {
					a.send(p, b)
				}
				for _, b := range streams {
					a.stream(p, b, time.Second)
				}
			}
			for range 100 {
				time.Sleep(20 * time.Millisecond)
				for i, p := range ps {
					if got := members(p); got != before[i] {
						t.Fatalf("after the replay, %s sees %s, want the unchanged view %s", p.cfg.Name, got, before[i])
					}
				}
			}
		}
		if n := told.Load(); n != 3 {
			t.Errorf("after the replay, the OnTold message callback has run %d times in total, want 3", n)
		}
	})
}

type countedDials struct {
	cluster.Network
	n atomic.Int64
}

func (r *countedDials) Dial(ctx context.Context, a netip.AddrPort) (net.Conn, error) {
	r.n.Add(1)
	return r.Network.Dial(ctx, a)
}

// After a move, suspicions from the old session's memberlist must not reach the core.
func TestSuspicionsFromOldSessionAreIgnored(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4)
		dials := &countedDials{}
		mover := w.start("mover", 9, seeds(0), func(c *cluster.Config) {
			dials.Network = c.Network
			c.Network = dials
		})
		time.Sleep(time.Minute)
		w.net.Isolate(mover.host) // simulates losing the address
		time.Sleep(4500 * time.Millisecond)
		w.net.Heal()
		if err := mover.NewSession(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		before := dials.n.Load()
		time.Sleep(time.Minute)
		if n := dials.n.Load() - before; n > 4 {
			t.Errorf("the member dialled %d times in an idle minute, ten minutes after starting a new session, want at most 4", n)
		}
		for _, p := range ps {
			p.host.Pause()
			time.Sleep(3500 * time.Millisecond)
			p.host.Resume()
			time.Sleep(time.Minute)
		}
		for _, line := range falseAccusations(ps, "mover") {
			if strings.Contains(line, " failed ") {
				t.Errorf("pausing each member for 3.5 s caused the report \"%s\", want no member declared failed", line)
			}
		}
	})
}

// A forged verdict claims that a member is unreachable. Its partners can still connect to it, so
// the verdict is refuted.
func TestMemberRefutesForgedClaimThatItIsUnreachable(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
		ps := w.group(4, edit)
		settle()
		victim := ps[1].Self()
		rec := core.Record{
			ID: core.ID(victim.Instance), Name: victim.Name, Addr: victim.Addr, Incarnation: 1, State: core.Suspect, Cause: core.Unreachable,
			MetaVersion: 1, WireMin: 2, WireMax: 2,
		}
		a := w.attacker()
		for _, p := range ps {
			a.send(p, labelled("peer", core.AppendRecords([]byte{wireUser}, core.FrameGossip, core.ID(ps[2].Self().Instance), []core.Record{rec})))
		}
		time.Sleep(50 * time.Millisecond)
		w.within(2*time.Second, "the member is alive again", func() bool {
			return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == 4 })
		})
	})
}

// A forged record claims to have replaced a member. The member refutes the claim by naming the
// forged instance as its predecessor. A member has only one predecessor, so after a second forgery
// with a lower ID, it continues as a new instance.
func TestMemberStaysAliveDespiteForgedClaimsToReplaceIt(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, w *world, edit func(*cluster.Config)) {
		ps := w.group(4, edit)
		settle()
		a := w.attacker()
		for _, id := range []core.ID{5, 1} {
			rec := core.Record{
				ID: id, Prev: core.ID(ps[1].Self().Instance), Name: fmt.Sprint("heir", uint64(id)), Incarnation: 1, State: core.Alive,
				Addr: netip.AddrPortFrom(ps[1].Self().Addr.Addr(), uint16(9000+id)), MetaVersion: 1, WireMin: 2, WireMax: 2,
			}
			for _, p := range ps {
				a.send(p, labelled("peer", core.AppendRecords([]byte{wireUser}, core.FrameGossip, core.ID(ps[2].Self().Instance), []core.Record{rec})))
			}
			time.Sleep(time.Minute)
			if !all(ps, func(p *peer) bool { return stateOf(p, "p01") == "alive" }) {
				t.Fatalf("after a forged claim that instance %d replaced p01, p00 sees p01 as %q, want alive in every view", id, stateOf(ps[0], "p01"))
			}
		}
	})
}
