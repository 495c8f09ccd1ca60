package watch_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
	"github.com/peerhq/peer/internal/base/neterr"
)

// onLoopback starts peers on real loopback ports. If datagrams is set, they can send heartbeats
// over UDP.
func onLoopback(t testing.TB, datagrams bool, ids ...uint64) []*peer {
	t.Helper()
	var out []*peer
	for _, id := range ids {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p := &peer{id: id, addr: l.Addr().(*net.TCPAddr).AddrPort()}
		conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(p.addr))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		p.run(t, l, func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", to.String())
		}, func(c *watch.Config) {
			if datagrams {
				c.Send = func(b []byte, to netip.AddrPort) { _, _ = conn.WriteToUDPAddrPort(b, to) }
			}
		})
		go func() {
			for b := make([]byte, 100); ; {
				n, from, err := conn.ReadFromUDPAddrPort(b)
				if err != nil {
					return
				}
				p.HandlePacket(b[:n], from)
			}
		}()
		out = append(out, p)
	}
	return out
}

// waitFor waits until p has had an event of this kind, and returns it.
func (p *peer) waitFor(t testing.TB, kind watch.Kind) watch.Event {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		p.mu.Lock()
		i := slices.IndexFunc(p.events, func(e watch.Event) bool { return e.Kind == kind })
		if i >= 0 {
			e := p.events[i]
			p.events = p.events[i+1:]
			p.mu.Unlock()
			return e
		}
		p.mu.Unlock()
	}
	t.Fatalf("peer %d: no event %q within 10 s", p.id, kind)
	return watch.Event{}
}

// awaitEchoes waits until every heartbeat has been echoed. It reuses dst to avoid allocating.
func (p *peer) awaitEchoes(dst []watch.Link) []watch.Link {
	for {
		dst = p.Links(dst[:0])
		if !slices.ContainsFunc(dst, func(l watch.Link) bool { return l.EchoWait != 0 }) {
			return dst
		}
		time.Sleep(10 * time.Microsecond) // lets the network poller run, even on a single CPU
	}
}

func TestLoopbackStreamOpensCarriesHeartbeatsAndReportsBreak(t *testing.T) {
	ps := onLoopback(t, true, 1, 2)
	a := ps[0]
	b := ps[1]
	a.Dial(2, b.addr, true)
	a.waitFor(t, watch.Answered)
	a.Dial(2, b.addr, false)
	if e := a.waitFor(t, watch.Up); !e.Outbound {
		t.Errorf("dialler's Up event = %v, want outbound", e)
	}
	if e := b.waitFor(t, watch.Up); e.Outbound || e.Peer != 1 {
		t.Errorf("acceptor's Up event = %v, want inbound from peer 1", e)
	}
	for range 100 {
		a.SendHeartbeats()
		a.awaitEchoes(nil)
	}
	b.Close()
	if e := a.waitFor(t, watch.Broken); e.Err == nil {
		t.Errorf("Broken event = %v, want it to carry an error", e)
	}
	if n := a.AuthFailures() + b.AuthFailures(); n != 0 {
		t.Errorf("AuthFailures() = %d, want 0", n)
	}
}

func TestDialToClosedPortReportsRefused(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	to := l.Addr().(*net.TCPAddr).AddrPort()
	l.Close()
	a := onLoopback(t, true, 1)[0]
	a.Dial(2, to, false)
	if e := a.waitFor(t, watch.Refused); !neterr.Refused(e.Err) {
		t.Errorf("error of the Refused event = %v, want connection refused", e.Err)
	}
}

func TestLeaveIsReportedOnLoopback(t *testing.T) {
	ps := onLoopback(t, true, 1, 2)
	a := ps[0]
	b := ps[1]
	a.Dial(2, b.addr, false)
	b.waitFor(t, watch.Up)
	a.Leave()
	a.Close()
	if e := b.waitFor(t, watch.Left); e.Peer != 1 {
		t.Errorf("Left event = %v, want peer 1", e)
	}
}

// Sending and receiving a heartbeat and its echo allocates nothing.
func TestHeartbeatDoesNotAllocate(t *testing.T) {
	for _, datagrams := range []bool{false, true} {
		ps := onLoopback(t, datagrams, 1, 2)
		a := ps[0]
		b := ps[1]
		a.Dial(2, b.addr, false)
		a.waitFor(t, watch.Up)
		b.waitFor(t, watch.Up)
		dst := make([]watch.Link, 0, 4)
		round := func() {
			a.SendHeartbeats()
			a.awaitEchoes(dst)
		}
		for range 20 {
			round()
		}
		if n := testing.AllocsPerRun(500, round); n != 0 {
			t.Errorf("with UDP = %v: a heartbeat and its echo made %v allocations, want 0", datagrams, n)
		}
	}
}

// BenchmarkBeat measures both ends of a heartbeat and its echo over loopback.
func BenchmarkBeat(b *testing.B) {
	ps := onLoopback(b, true, 1, 2)
	ps[0].Dial(2, ps[1].addr, false)
	ps[0].waitFor(b, watch.Up)
	dst := make([]watch.Link, 0, 4)
	b.ReportAllocs()
	for b.Loop() {
		ps[0].SendHeartbeats()
		ps[0].awaitEchoes(dst)
	}
}

// BenchmarkHandshake measures both ends of a dial and its handshake over loopback.
func BenchmarkHandshake(b *testing.B) {
	ps := onLoopback(b, true, 1, 2)
	b.ReportAllocs()
	for b.Loop() {
		ps[0].Dial(2, ps[1].addr, true)
		for done := false; !done; time.Sleep(10 * time.Microsecond) {
			ps[0].mu.Lock()
			done = len(ps[0].events) > 0
			ps[0].events = ps[0].events[:0]
			ps[0].mu.Unlock()
		}
	}
}
