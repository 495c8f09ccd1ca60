package watch_test

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
)

// fakeUDP is the datagram half of a peer's port.
type fakeUDP struct {
	conn    net.PacketConn
	mu      sync.Mutex
	blocked bool     // drop outgoing datagrams
	sent    [][]byte // every datagram sent
}

func (x *fakeUDP) send(b []byte, to netip.AddrPort) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.blocked {
		x.sent = append(x.sent, bytes.Clone(b))
		_, _ = x.conn.WriteTo(b, net.UDPAddrFromAddrPort(to))
	}
}

func (x *fakeUDP) setBlocked(cut bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.blocked = cut
}

// withDatagrams starts a peer that can send its heartbeats as datagrams.
func (w *world) withDatagrams(id uint64) (*peer, *fakeUDP) {
	w.Helper()
	x := &fakeUDP{}
	p := w.peer(id, func(c *watch.Config) { c.Send = x.send })
	conn, err := p.host.ListenPacket(p.addr)
	if err != nil {
		w.Fatal(err)
	}
	x.conn = conn
	read := make(chan struct{})
	go func() {
		defer close(read)
		for b := make([]byte, 100); ; {
			n, from, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			p.HandlePacket(b[:n], from.(*net.UDPAddr).AddrPort())
		}
	}()
	w.Cleanup(func() {
		conn.Close()
		<-read
	})
	return p, x
}

// pairWithDatagrams starts two peers that use datagrams, with a stream from the first to the
// second.
func (w *world) pairWithDatagrams() (a, b *peer, fromA, fromB *fakeUDP) {
	w.Helper()
	a, fromA = w.withDatagrams(1)
	b, fromB = w.withDatagrams(2)
	a.Dial(2, b.addr, false)
	time.Sleep(100 * time.Millisecond)
	w.want("dialler's events", a.takeEvents(), "2 up out")
	w.want("acceptor's events", b.takeEvents(), "1 up in")
	return a, b, fromA, fromB
}

// beatWithRetransmits makes peer a send and retransmit heartbeats for d. It returns the longest
// silence that either side saw, sampled every 50 ms.
func beatWithRetransmits(d time.Duration, a, b *peer) (silence time.Duration) {
	const step = 50 * time.Millisecond
	for at := time.Duration(0); at < d; at += step {
		switch at % (750 * time.Millisecond) {
		case 0:
			a.SendHeartbeats()
		case 200 * time.Millisecond:
			a.Retransmit()
		}
		time.Sleep(step)
		silence = max(silence, time.Since(a.link().LastHeard), time.Since(b.link().LastHeard))
	}
	return silence
}

// While datagrams get through, nothing is sent on the streams.
func TestHeartbeatsUseOnlyUDPWhileItWorks(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b, _, _ := w.pairWithDatagrams()
		beatWithRetransmits(10*time.Second, a, b)
		before := a.host.Counters()
		if got := beatWithRetransmits(time.Minute, a, b); got > 750*time.Millisecond {
			w.Errorf("longest gap between heartbeats = %v, want at most 750ms", got)
		}
		after := a.host.Counters()
		if n := after.StreamBytes - before.StreamBytes; n != 0 {
			w.Errorf("sent %d bytes over TCP streams while UDP works, want 0", n)
		}
		if n := after.Packets - before.Packets; n != 80 {
			w.Errorf("counted %d heartbeat datagrams in a minute, want 80", n)
		}
		if p := a.link().EchoWait; p != 0 {
			w.Errorf("EchoWait = %v, want 0", p)
		}
		w.want("dialler's events", a.takeEvents(), "")
		w.want("acceptor's events", b.takeEvents(), "")
	})
}

// When datagrams are lost, heartbeats fall back to the stream. Only the first is delayed, by 200
// ms.
func TestHeartbeatsFallBackToStreamOnUDPLoss(t *testing.T) {
	for _, who := range []string{"beats", "echoes"} {
		inWorld(t, func(w *world) {
			a, b, fromA, fromB := w.pairWithDatagrams()
			beatWithRetransmits(15*time.Second, a, b)
			lossy := fromA
			if who == "echoes" {
				lossy = fromB
			}
			lossy.setBlocked(true)
			if got := beatWithRetransmits(1500*time.Millisecond, a, b); got > time.Second {
				w.Errorf("with UDP %s dropped: longest gap between heartbeats at the start of the loss = %v, want at most 1s", who, got)
			}
			if got := beatWithRetransmits(time.Minute, a, b); got > 750*time.Millisecond {
				w.Errorf("with UDP %s dropped: longest gap between heartbeats during the loss = %v, want at most 750ms", who, got)
			}
			lossy.setBlocked(false)
			beatWithRetransmits(15*time.Second, a, b)
			before := a.host.Counters()
			beatWithRetransmits(time.Minute, a, b)
			if n := a.host.Counters().StreamBytes - before.StreamBytes; n != 0 {
				w.Errorf("after dropping UDP %s: sent %d bytes over TCP streams once UDP recovered, want 0", who, n)
			}
			w.want(who+": dialler", a.takeEvents(), "")
			w.want(who+": acceptor", b.takeEvents(), "")
		})
	}
}

// Replayed, modified and truncated datagrams are ignored.
func TestForgedAndReplayedDatagramsAreIgnored(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b, fromA, fromB := w.pairWithDatagrams()
		beatWithRetransmits(3*time.Second, a, b)
		heard := b.link().LastHeard
		answers := len(fromB.sent)
		for _, d := range fromA.sent {
			b.HandlePacket(d, a.addr)
			for i := range d {
				bad := slices.Clone(d)
				bad[i] ^= 1
				b.HandlePacket(bad, a.addr)
				b.HandlePacket(d[:i], a.addr)
			}
		}
		for _, d := range fromB.sent { // reflect b's own datagrams back to it
			b.HandlePacket(d, a.addr)
		}
		if l := b.link(); l.LastHeard != heard || !l.In {
			w.Errorf("after forged and replayed datagrams: LastHeard advanced by %v, stream open = %v, want 0 and true", l.LastHeard.Sub(heard), l.In)
		}
		if n := len(fromB.sent) - answers; n != 0 {
			w.Errorf("%d replies to forged and replayed datagrams, want 0", n)
		}
		if b.AuthFailures() == 0 {
			w.Error("AuthFailures() = 0 after forged datagrams, want at least 1")
		}
		a.Disconnect(2, watch.Goodbye)
		time.Sleep(100 * time.Millisecond)
		b.HandlePacket(fromA.sent[0], a.addr) // the datagram's stream has ended
	})
}
