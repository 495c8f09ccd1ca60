package watch_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
)

// recorder records a connection's traffic in both directions.
type recorder struct {
	mu            sync.Mutex
	written, read bytes.Buffer
}

type recordingConn struct {
	net.Conn
	*recorder
}

func (c recordingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written.Write(b[:n])
	return n, err
}

func (c recordingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read.Write(b[:n])
	return n, err
}

// wrapDials applies wrap to every dialled connection.
func wrapDials(wrap func(net.Conn) net.Conn) func(*watch.Config) {
	return func(c *watch.Config) {
		dial := c.Dial
		c.Dial = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			conn, err := dial(ctx, to)
			if err != nil {
				return nil, err
			}
			return wrap(conn), nil
		}
	}
}

// Replaying a recorded stream that ended with a leave has no effect on either peer.
func TestReplayedStreamHasNoEffect(t *testing.T) {
	inWorld(t, func(w *world) {
		rec := new(recorder)
		a := w.peer(1, wrapDials(func(c net.Conn) net.Conn { return recordingConn{c, rec} }))
		b := w.peer(2)
		a.Dial(2, b.addr, false)
		beat(3*time.Second, a)
		a.Disconnect(2, watch.Leaving)
		time.Sleep(100 * time.Millisecond)
		w.want("events while recording", b.takeEvents(), "1 left, 1 up in")
		a.Dial(2, b.addr, false)
		beat(3*time.Second, a)
		w.want("events after the redial", b.takeEvents(), "1 up in")
		a.takeEvents()

		mallory := w.net.Host("10.0.0.66")
		for cut := range 3 { // everything, everything but the leave, only the hello
			said := rec.written.Bytes()[:54+16+4*9+9]
			said = said[:len(said)-[]int{0, 9, len(said) - 54}[cut]]
			conn, err := mallory.Dial(w.Context(), b.addr)
			if err != nil {
				w.Fatal(err)
			}
			_, _ = conn.Write(said)
			beat(4*time.Second, a)
			conn.Close()
			w.want("events of the replay's target", b.takeEvents(), "")
			w.want("events of the recorded peer", a.takeEvents(), "")
			w.want("streams", b.streams(), "1 in")
		}
		if n := b.AuthFailures(); n != 2 { // the hello-only replay times out instead
			w.Errorf("AuthFailures() = %d, want 2", n)
		}
	})
}

// A dial fails authentication if an attacker responds with a peer's recorded reply.
func TestReplayedReplyFailsAuthentication(t *testing.T) {
	inWorld(t, func(w *world) {
		rec := new(recorder)
		a := w.peer(1, wrapDials(func(c net.Conn) net.Conn { return recordingConn{c, rec} }))
		b := w.peer(2)
		a.Dial(2, b.addr, true)
		time.Sleep(100 * time.Millisecond)
		w.want("events while recording", a.takeEvents(), "2 answered")
		mallory := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.66"), port)
		l, err := w.net.Host("10.0.0.66").Listen(mallory)
		if err != nil {
			w.Fatal(err)
		}
		defer l.Close()
		answer := bytes.Clone(rec.read.Bytes())
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Write(answer)
				_, _ = io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()
		for _, probe := range []bool{true, false} {
			a.Dial(2, mallory, probe)
			time.Sleep(100 * time.Millisecond)
			if err := a.lastErr(); !errors.Is(err, watch.ErrAuth) {
				w.Errorf("dial error = %v, want ErrAuth", err)
			}
			w.want("dialler's events", a.takeEvents(), "2 failed")
		}
	})
}

// corruptingConn changes one byte of what is written after the handshake.
type corruptingConn struct {
	net.Conn
	at int // offset of the byte to change
	n  int
}

func (f *corruptingConn) Write(b []byte) (int, error) {
	b = bytes.Clone(b)
	if i := f.at - f.n; i >= 0 && i < len(b) {
		b[i] ^= 'b' ^ 'L' // turns a heartbeat into a leave
	}
	f.n += len(b)
	return f.Conn.Write(b)
}

// A frame that was modified in transit closes the stream, but the receiver reports neither a leave
// nor a break.
func TestForgedFrameReportsNeitherLeaveNorBreak(t *testing.T) {
	for _, at := range []int{0, 5, 8} {
		inWorld(t, func(w *world) {
			a := w.peer(1, wrapDials(func(c net.Conn) net.Conn { return &corruptingConn{Conn: c, at: 54 + 16 + 9 + at} }))
			b := w.peer(2)
			a.Dial(2, b.addr, false)
			beat(3*time.Second, a)
			w.want("receiver's events", b.takeEvents(), "1 up in")
			w.want("receiver's streams", b.streams(), "")
			w.want("sender's events", a.takeEvents(), "2 broke out, 2 up out") // the sender only sees the stream close
			if n := b.AuthFailures(); n != 1 {
				w.Errorf("AuthFailures() = %d, want 1", n)
			}
		})
	}
}

// shortWriteConn accepts at most limit bytes per write, like a nearly full buffer.
type shortWriteConn struct {
	net.Conn
	mu    sync.Mutex
	limit int // -1 means unlimited
}

func (c *shortWriteConn) setLimit(take int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = take
}

func (c *shortWriteConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	take := c.limit
	c.mu.Unlock()
	if take < 0 || take >= len(b) {
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(b[:take])
	if err == nil {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// After a short write, the rest of the frame is sent later.
func TestShortWriteIsCompletedLater(t *testing.T) {
	inWorld(t, func(w *world) {
		var thin *shortWriteConn
		a := w.peer(1, wrapDials(func(c net.Conn) net.Conn {
			thin = &shortWriteConn{Conn: c, limit: -1}
			return thin
		}))
		b := w.peer(2)
		a.Dial(2, b.addr, false)
		beat(2*time.Second, a)
		thin.setLimit(4)
		beat(5*time.Second, a)
		thin.setLimit(-1)
		beat(2*time.Second, a)
		w.want("dialler's streams", a.streams(), "2 out")
		if l := a.link(); l.EchoWait != 0 || b.AuthFailures() != 0 {
			w.Errorf("EchoWait = %v, AuthFailures() = %d, want both 0", l.EchoWait, b.AuthFailures())
		}
	})
}

// pipePair connects two peers with an unbuffered net.Pipe, so writes block until the other side
// reads.
func pipePair(t *testing.T, on func(watch.Event)) (a, b *peer) {
	a = &peer{id: 1}
	b = &peer{id: 2}
	b.Watcher = watch.New(watch.Config{Self: 2, IsKnown: func(uint64) bool { return true }, OnEvent: on})
	var wg sync.WaitGroup
	a.Watcher = watch.New(watch.Config{Self: 1, OnEvent: a.on, Dial: func(context.Context, netip.AddrPort) (net.Conn, error) {
		mine, its := net.Pipe()
		wg.Go(func() {
			_, _ = io.ReadFull(its, make([]byte, 1))
			b.Accept(its)
		})
		return mine, nil
	}})
	t.Cleanup(func() {
		a.Close()
		b.Close()
		wg.Wait()
	})
	return a, b
}

func TestStalledPeerDoesNotBlockSender(t *testing.T) {
	inWorld(t, func(w *world) {
		stall := make(chan struct{})
		a, _ := pipePair(w.T, func(watch.Event) { <-stall }) // the acceptor stops reading
		a.Dial(2, netip.AddrPort{}, false)
		time.Sleep(100 * time.Millisecond)
		w.want("dialler's events", a.takeEvents(), "2 up out")
		for n := range 30 {
			start := time.Now()
			a.SendHeartbeats()
			took := time.Since(start)
			if took > 20*time.Millisecond {
				w.Errorf("SendHeartbeats call %d took %v, want at most 20ms", n, took)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if l := a.link(); l.EchoWait < 3*time.Second {
			w.Errorf("EchoWait = %v, want at least 3s", l.EchoWait)
		}
		w.want("events during the stall", a.takeEvents(), "")
		start := time.Now()
		a.Leave()
		if took := time.Since(start); took > 20*time.Millisecond {
			w.Errorf("Leave took %v, want at most 20ms", took)
		}
		close(stall)
		synctest.Wait()
	})
}

func TestStreamRecoversAfterPeerStall(t *testing.T) {
	inWorld(t, func(w *world) {
		stall := make(chan struct{})
		a, b := pipePair(w.T, func(watch.Event) { <-stall })
		a.Dial(2, netip.AddrPort{}, false)
		beat(30*time.Second, a) // exceeds the limit of 16 pending heartbeats
		close(stall)
		synctest.Wait()
		w.want("dialler's events", a.takeEvents(), "2 up out")
		beat(2*time.Second, a)
		w.want("events after the stall", a.takeEvents(), "2 heard out")
		w.want("streams", a.streams(), "2 out")
		if l := a.link(); l.EchoWait != 0 || b.AuthFailures() != 0 {
			w.Errorf("EchoWait = %v, AuthFailures() = %d, want both 0", l.EchoWait, b.AuthFailures())
		}
	})
}

// The acceptor flushes unsent echoes on its own heartbeat timer. It must, because the dialler stops
// writing once 16 heartbeats are unacknowledged.
func TestAcceptorFlushesUnsentEchoes(t *testing.T) {
	inWorld(t, func(w *world) {
		stall := make(chan struct{})
		a, b := pipePair(w.T, func(watch.Event) {})
		a.stall = stall
		a.Dial(2, netip.AddrPort{}, false)
		beat(30*time.Second, a)
		close(stall)
		synctest.Wait()
		beat(2*time.Second, a, b)
		w.want("dialler's events", a.takeEvents(), "2 heard out, 2 up out")
		if l := a.link(); l.EchoWait != 0 || a.AuthFailures() != 0 {
			w.Errorf("EchoWait = %v, AuthFailures() = %d, want both 0", l.EchoWait, a.AuthFailures())
		}
	})
}

// A connection that sends an incomplete hello is closed within two seconds.
func TestIncompleteHelloTimesOut(t *testing.T) {
	inWorld(t, func(w *world) {
		b := w.peer(2)
		for _, said := range []string{"\xe7", "\xe7\x02\x02\x00\x21half"} {
			conn, err := w.net.Host("10.0.0.66").Dial(w.Context(), b.addr)
			if err != nil {
				w.Fatal(err)
			}
			defer conn.Close()
			_, _ = conn.Write([]byte(said))
			_ = conn.SetReadDeadline(time.Now().Add(2 * time.Second))
			if n, err := conn.Read(make([]byte, 1)); n != 0 || errors.Is(err, os.ErrDeadlineExceeded) {
				w.Errorf("Read after sending %q = %d bytes, %v, want the connection closed", said, n, err)
			}
		}
	})
}
