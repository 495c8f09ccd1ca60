package watch_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const port = 7946

// world is a network with 1 ms of latency, in virtual time. Its synctest bubble reports leaked
// goroutines.
type world struct {
	*testing.T
	net *memnet.Net
}

func inWorld(t *testing.T, f func(w *world)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		f(&world{t, memnet.New(1, memnet.Link{Latency: time.Millisecond})})
	})
}

// peer is a Watcher with a listener. Its ID is the last octet of its IP address.
type peer struct {
	*watch.Watcher
	id   uint64
	addr netip.AddrPort
	host *memnet.Host

	stall chan struct{} // if set, blocks event handling

	mu     sync.Mutex
	events []watch.Event
}

func (w *world) peer(id uint64, edit ...func(*watch.Config)) *peer {
	w.Helper()
	p := &peer{id: id, host: w.net.Host(fmt.Sprintf("10.0.0.%d", id))}
	p.addr = netip.AddrPortFrom(p.host.Addr(), port)
	l, err := p.host.Listen(p.addr)
	if err != nil {
		w.Fatal(err)
	}
	p.run(w.T, l, p.host.Dial, edit...)
	return p
}

// run starts p's Watcher and passes it the connections from l until the test ends.
func (p *peer) run(t testing.TB, l net.Listener, dial func(context.Context, netip.AddrPort) (net.Conn, error), edit ...func(*watch.Config)) {
	cfg := watch.Config{
		Self:    p.id,
		Label:   "test",
		Keys:    func(netip.AddrPort) [][]byte { return [][]byte{[]byte("key")} },
		Dial:    dial,
		IsKnown: func(uint64) bool { return true },
		OnEvent: p.on,
	}
	for _, e := range edit {
		e(&cfg)
	}
	p.Watcher = watch.New(cfg)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				var first [1]byte
				if _, err := conn.Read(first[:]); err != nil || first[0] != watch.Magic {
					conn.Close()
					return
				}
				p.Accept(conn)
			})
		}
	})
	t.Cleanup(func() {
		p.Close()
		l.Close()
		wg.Wait()
	})
}

func (p *peer) on(e watch.Event) {
	if p.stall != nil {
		<-p.stall
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
}

// takeEvents returns the events since the last call, such as "2 up out, 2 broke out".
func (p *peer) takeEvents() string {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []string
	for _, e := range p.events {
		s := fmt.Sprint(e.Peer, " ", e.Kind)
		switch {
		case e.Kind == watch.Refused, e.Kind == watch.Failed, e.Kind == watch.Answered, e.Kind == watch.Left:
		case e.Outbound:
			s += " out"
		default:
			s += " in"
		}
		out = append(out, s)
	}
	p.events = nil
	slices.Sort(out)
	return strings.Join(out, ", ")
}

// lastErr returns the error of the last event.
func (p *peer) lastErr() error {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.events) == 0 {
		return nil
	}
	return p.events[len(p.events)-1].Err
}

// streams describes the open streams, such as "2 out in".
func (p *peer) streams() string {
	synctest.Wait()
	var out []string
	for _, l := range p.Links(nil) {
		s := fmt.Sprint(l.Peer)
		if l.Out {
			s += " out"
		}
		if l.In {
			s += " in"
		}
		out = append(out, s)
	}
	return strings.Join(out, ", ")
}

// link returns p's first Link, or the zero Link if it has none.
func (p *peer) link() watch.Link {
	return append(p.Links(nil), watch.Link{})[0]
}

// beat makes ps send heartbeats every 750 ms for d.
func beat(d time.Duration, ps ...*peer) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(750 * time.Millisecond) {
		for _, p := range ps {
			p.SendHeartbeats()
		}
	}
}

func (w *world) want(what, got, want string) {
	w.Helper()
	if got != want {
		w.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// pair starts two peers, the first with a stream to the second.
func (w *world) pair(edit ...func(*watch.Config)) (a, b *peer) {
	w.Helper()
	a = w.peer(1, edit...)
	b = w.peer(2, edit...)
	a.Dial(2, b.addr, false)
	time.Sleep(100 * time.Millisecond)
	w.want("dialler's events", a.takeEvents(), "2 up out")
	w.want("acceptor's events", b.takeEvents(), "1 up in")
	return a, b
}

func TestHeartbeatsArriveAtBothEndsOfStream(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.pair()
		beat(time.Minute, a, b)
		w.want("dialler's events", a.takeEvents(), "")
		w.want("acceptor's events", b.takeEvents(), "")
		w.want("dialler's streams", a.streams(), "2 out")
		w.want("acceptor's streams", b.streams(), "1 in")
		for _, p := range []*peer{a, b} {
			l := p.link()
			if quiet := time.Since(l.LastHeard); quiet > 750*time.Millisecond || l.EchoWait != 0 {
				w.Errorf("peer %d: last heartbeat was %v ago, want at most 750ms; EchoWait = %v, want 0", p.id, quiet, l.EchoWait)
			}
		}
		if n := a.AuthFailures() + b.AuthFailures(); n != 0 {
			w.Errorf("AuthFailures() = %d, want 0", n)
		}
	})
}

func TestWaitForHeartbeatEchoGrowsDuringOutageAndThenResets(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.pair()
		beat(3*time.Second, a)
		a.SendHeartbeats()
		if l := a.link(); l.EchoWait == 0 {
			w.Error("EchoWait = 0 right after a heartbeat, want a positive duration")
		}
		time.Sleep(100 * time.Millisecond)
		w.net.Isolate(b.host)
		beat(2*time.Second, a)
		l := a.link()
		if l.EchoWait < 2*time.Second || l.EchoWait > 2500*time.Millisecond {
			w.Errorf("EchoWait = %v after an outage of 2.25s, want 2s to 2.5s", l.EchoWait)
		}
		w.want("during the outage", a.takeEvents(), "")
		w.net.Heal()
		time.Sleep(2 * time.Second) // wait for TCP to retransmit
		w.want("dialler, healed", a.takeEvents(), "2 heard out")
		w.want("acceptor, healed", b.takeEvents(), "1 heard in")
		if l := a.link(); l.EchoWait != 0 {
			w.Errorf("EchoWait = %v after all echoes, want 0", l.EchoWait)
		}
	})
}

func TestCrashIsReportedAsBrokenStreamThenRefusedDial(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.pair()
		b.host.Crash()
		time.Sleep(10 * time.Millisecond)
		w.want("after the crash", a.takeEvents(), "2 broke out")
		w.want("streams", a.streams(), "")
		a.Dial(2, b.addr, true)
		time.Sleep(10 * time.Millisecond)
		if err := a.lastErr(); !errors.Is(err, syscall.ECONNREFUSED) {
			w.Errorf("dial error = %v, want ECONNREFUSED", err)
		}
		w.want("after the probe", a.takeEvents(), "2 refused")
	})
}

// Two peers have dialled each other, and a firewall closes one of the two streams. A break is
// reported only when both streams are gone.
func TestBreakIsReportedOnlyWhenBothStreamsClose(t *testing.T) {
	inWorld(t, func(w *world) {
		var dialled net.Conn
		a := w.peer(1, func(c *watch.Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, to netip.AddrPort) (conn net.Conn, err error) {
				dialled, err = dial(ctx, to)
				return dialled, err
			}
		})
		b := w.peer(2)
		a.Dial(2, b.addr, false)
		b.Dial(1, a.addr, false)
		time.Sleep(100 * time.Millisecond)
		a.takeEvents()
		b.takeEvents()
		dialled.Close()
		time.Sleep(100 * time.Millisecond)
		w.want("dialler's events", a.takeEvents(), "")
		w.want("acceptor's events", b.takeEvents(), "")
		w.want("streams", a.streams()+", "+b.streams(), "2 in, 1 out")
		b.host.Crash()
		time.Sleep(10 * time.Millisecond)
		w.want("after the crash", a.takeEvents(), "2 broke in")
	})
}

func TestDialToWrongInstanceIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.peer(1)
		b := w.peer(2)
		for _, probe := range []bool{false, true} {
			a.Dial(9, b.addr, probe)
			time.Sleep(100 * time.Millisecond)
			if err := a.lastErr(); !errors.Is(err, watch.ErrWrongPeer) {
				w.Errorf("dial error = %v, want ErrWrongPeer", err)
			}
			w.want("dialler's events", a.takeEvents(), "9 refused")
			w.want("acceptor's events", b.takeEvents(), "")
		}
		if n := b.AuthFailures(); n != 0 {
			w.Errorf("AuthFailures() = %d, want 0", n)
		}
	})
}

func TestProbeLeavesNoStreamOpen(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.peer(1)
		b := w.peer(2)
		a.Dial(2, b.addr, true)
		time.Sleep(100 * time.Millisecond)
		w.want("dialler's events", a.takeEvents(), "2 answered")
		w.want("acceptor's events", b.takeEvents(), "")
		w.want("streams", a.streams()+b.streams(), "")
		if n := a.host.Streams() + b.host.Streams(); n != 0 {
			w.Errorf("%d connections are open after a probe, want 0", n)
		}
	})
}

func TestGracefulDisconnectIsNotReportedAsBrokenStream(t *testing.T) {
	for _, tt := range []struct {
		name       string
		hang       func(a *peer)
		mine, peer string
	}{
		{"both ways", func(a *peer) { a.Disconnect(2, watch.Goodbye) }, "", ""},
		{"outbound only", func(a *peer) { a.CloseOutbound(2) }, "2 in", "1 out"},
	} {
		inWorld(t, func(w *world) {
			a, b := w.pair()
			b.Dial(1, a.addr, false)
			time.Sleep(100 * time.Millisecond)
			w.want("acceptor dials back", b.takeEvents(), "1 up out")
			w.want("dialler's events", a.takeEvents(), "2 up in")
			tt.hang(a)
			time.Sleep(100 * time.Millisecond)
			w.want(tt.name+": closing peer's events", a.takeEvents(), "")
			w.want(tt.name+": remote peer's events", b.takeEvents(), "")
			w.want(tt.name+": streams", a.streams(), tt.mine)
			w.want(tt.name+": the other's streams", b.streams(), tt.peer)
		})
	}
}

func TestLeaveIsReportedOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.pair()
		b.Dial(1, a.addr, false)
		time.Sleep(100 * time.Millisecond)
		w.want("streams", b.streams(), "1 out in")
		b.takeEvents()
		a.Leave()
		a.Close() // Leave has already written its frames
		time.Sleep(100 * time.Millisecond)
		w.want("remote peer's events", b.takeEvents(), "1 left")
		w.want("remote peer's streams", b.streams(), "")
	})
}

// The leave frame has been sent by the time Leave returns. Close also waits for a frame that
// Disconnect is sending.
func TestLeaveFrameIsSentBeforeShutdown(t *testing.T) {
	for name, end := range map[string]func(a *peer){
		"Leave, then a crash": func(a *peer) { a.Leave(); a.host.Crash() },
		"Hang, then Close":    func(a *peer) { a.Disconnect(2, watch.Leaving); a.Close() },
	} {
		inWorld(t, func(w *world) {
			a, b := w.pair()
			end(a)
			time.Sleep(100 * time.Millisecond)
			w.want(name, b.takeEvents(), "1 left")
		})
	}
}

func TestDialToLeavingPeerReportsLeft(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.peer(1)
		b := w.peer(2)
		b.Leave()
		b.Dial(1, a.addr, false)
		a.Dial(2, b.addr, false)
		time.Sleep(100 * time.Millisecond)
		w.want("dialler's events", a.takeEvents(), "2 left, 2 up out")
		w.want("leaving peer's events", b.takeEvents(), "")
	})
}

func TestNewerStreamReplacesOlder(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.pair()
		for range 3 {
			a.Dial(2, b.addr, false)
			time.Sleep(100 * time.Millisecond)
			w.want("dialler's events", a.takeEvents(), "2 up out")
			w.want("acceptor's events", b.takeEvents(), "1 up in")
		}
		beat(3*time.Second, a)
		w.want("dialler's streams", a.streams(), "2 out")
		w.want("acceptor's streams", b.streams(), "1 in")
		w.want("events after more heartbeats", a.takeEvents()+b.takeEvents(), "")
		if n := a.host.Streams(); n != 1 {
			w.Errorf("%d connections are open after the newer stream replaced the older, want 1", n)
		}
	})
}

func TestInboundStreamIsAcceptedOnlyOnceDiallerIsKnown(t *testing.T) {
	for _, tt := range []struct {
		after            time.Duration
		acceptor, stream string
	}{
		{500 * time.Millisecond, "1 up in", "2 out"},
		{time.Hour, "", ""},
	} {
		inWorld(t, func(w *world) {
			known := time.Now().Add(tt.after)
			a := w.peer(1)
			b := w.peer(2, func(c *watch.Config) { c.IsKnown = func(uint64) bool { return time.Now().After(known) } })
			a.Dial(2, b.addr, false)
			time.Sleep(400 * time.Millisecond)
			w.want("events while the dialler is unknown", b.takeEvents(), "")
			time.Sleep(time.Second)
			w.want("acceptor's events", b.takeEvents(), tt.acceptor)
			w.want("dialler's events", a.takeEvents(), "2 up out")
			w.want("dialler's streams", a.streams(), tt.stream)
		})
	}
}

func TestStreamNeedsACommonVersion(t *testing.T) {
	for _, tt := range []struct {
		a, b  [2]byte
		watch string
	}{
		{[2]byte{2, 2}, [2]byte{2, 2}, "2 up out"},
		{[2]byte{2, 3}, [2]byte{3, 4}, "2 up out"},
		{[2]byte{3, 4}, [2]byte{2, 3}, "2 up out"},
		{[2]byte{2, 2}, [2]byte{3, 4}, "2 failed"},
		{[2]byte{5, 6}, [2]byte{3, 4}, "2 failed"},
	} {
		inWorld(t, func(w *world) {
			a := w.peer(1, func(c *watch.Config) { c.Versions = tt.a })
			b := w.peer(2, func(c *watch.Config) { c.Versions = tt.b })
			a.Dial(2, b.addr, false)
			time.Sleep(100 * time.Millisecond)
			if err := a.lastErr(); tt.watch == "2 failed" {
				ranges := fmt.Sprintf("speaks %d to %d, the other %d to %d", tt.a[0], tt.a[1], tt.b[0], tt.b[1])
				if !errors.Is(err, watch.ErrVersion) || !strings.Contains(err.Error(), ranges) {
					w.Errorf("versions %v and %v: dial error = %v, want ErrVersion naming both ranges", tt.a, tt.b, err)
				}
			}
			w.want(fmt.Sprint(tt.a, tt.b), a.takeEvents(), tt.watch)
			a.Dial(2, b.addr, true)
			time.Sleep(100 * time.Millisecond)
			w.want("a probe needs no version in common", a.takeEvents(), "2 answered")
			if n := a.AuthFailures() + b.AuthFailures(); n != 0 {
				w.Errorf("AuthFailures() = %d, want 0", n)
			}
		})
	}
}

func TestStreamNeedsMatchingKeyAndLabel(t *testing.T) {
	keys := func(s string) func(*watch.Config) {
		return func(c *watch.Config) {
			c.Label, s, _ = strings.Cut(s, ":")
			c.Keys = func(netip.AddrPort) (out [][]byte) {
				for k := range strings.FieldsSeq(s) {
					out = append(out, []byte(k))
				}
				return out
			}
		}
	}
	for _, tt := range []struct {
		a, b string
		ok   bool
	}{
		{"l:one", "l:one", true},
		{"l:two one", "l:one two", true}, // a rotation
		{"l:two one", "l:one", false},
		{"l:one", "l:two", false},
		{"l:", "l:", true},
		{"l:", "l:one", false},
		{"l:one", "l:", false},
		{"l:one", "m:one", false},
		{"l:", "m:", false},
	} {
		inWorld(t, func(w *world) {
			a := w.peer(1, keys(tt.a))
			b := w.peer(2, keys(tt.b))
			a.Dial(2, b.addr, false)
			time.Sleep(2 * time.Second)
			if tt.ok {
				w.want(tt.a+" to "+tt.b, a.takeEvents()+", "+b.takeEvents(), "2 up out, 1 up in")
				return
			}
			w.want(tt.a+" to "+tt.b, a.takeEvents()+b.takeEvents(), "2 failed")
			if b.AuthFailures() == 0 {
				w.Errorf("dial from %s to %s: AuthFailures() = 0, want at least 1", tt.a, tt.b)
			}
			if n := b.host.Counters().StreamBytes; n != 0 {
				w.Errorf("%s to %s: the unauthenticated dialler was sent %d bytes, want 0", tt.a, tt.b, n)
			}
		})
	}
}

// A dial that is reset is retried a limited number of times. A timeout is not retried.
func TestDialRetriesResetsButNotTimeouts(t *testing.T) {
	reset := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNRESET}
	for _, tt := range []struct {
		name  string
		err   func(try int64) error
		tries int64
		want  string
	}{
		{"reset, then refused", func(n int64) error {
			if n <= 3 {
				return reset
			}
			return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		}, 4, "2 refused"},
		{"reset for ever", func(int64) error { return reset }, 11, "2 failed"},
		{"time-out", func(int64) error { return context.DeadlineExceeded }, 1, "2 failed"},
	} {
		inWorld(t, func(w *world) {
			var tries atomic.Int64
			a := w.peer(1, func(c *watch.Config) {
				c.Dial = func(context.Context, netip.AddrPort) (net.Conn, error) { return nil, tt.err(tries.Add(1)) }
			})
			a.Dial(2, a.addr, false)
			time.Sleep(time.Second)
			w.want(tt.name, a.takeEvents(), tt.want)
			if n := tries.Load(); n != tt.tries {
				w.Errorf("%s: got %d dial attempts, want %d", tt.name, n, tt.tries)
			}
		})
	}
}

// unansweredDials makes every dial hang until it is cancelled, and counts the dials.
func unansweredDials(dials *atomic.Int64) func(*watch.Config) {
	return func(c *watch.Config) {
		c.Dial = func(ctx context.Context, _ netip.AddrPort) (net.Conn, error) {
			dials.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}
	}
}

func TestConcurrentDialsAreDeduplicated(t *testing.T) {
	inWorld(t, func(w *world) {
		var dials atomic.Int64
		a := w.peer(1, unansweredDials(&dials))
		for _, step := range []struct {
			name  string
			wait  time.Duration
			probe bool
			want  int64
		}{
			{"first", 0, true, 1},
			{"probe beside a probe", 0, true, 1},
			{"stream beside a probe", 0, false, 2},
			{"stream beside a stream", 200 * time.Millisecond, false, 2},
			{"probe beside a stream", 0, true, 2},
			{"stream beside a stale one", 100 * time.Millisecond, false, 3},
		} {
			time.Sleep(step.wait)
			a.Dial(2, a.addr, step.probe)
			synctest.Wait()
			if n := dials.Load(); n != step.want {
				w.Errorf("after the step \"%s\": %d dials were started in total, want %d", step.name, n, step.want)
			}
		}
		time.Sleep(2 * time.Second)
		w.want("events after all dials timed out", a.takeEvents(), "2 failed, 2 failed, 2 failed")
	})
}

func TestDisconnectCancelsPendingDials(t *testing.T) {
	for _, tt := range []struct {
		name string
		hang func(*peer)
		want string
	}{
		{"Hang", func(a *peer) { a.Disconnect(2, watch.Goodbye) }, ""},
		{"HangOut", func(a *peer) { a.CloseOutbound(2) }, "2 failed"}, // the probe still times out
		{"Leave", (*peer).Leave, ""},
	} {
		inWorld(t, func(w *world) {
			var dials atomic.Int64
			a := w.peer(1, unansweredDials(&dials))
			a.Dial(2, a.addr, true)
			a.Dial(2, a.addr, false)
			time.Sleep(10 * time.Millisecond)
			tt.hang(a)
			time.Sleep(3 * time.Second)
			w.want(tt.name, a.takeEvents(), tt.want)
		})
	}
}

// Cancelling a dial at any point in the handshake leaves no stream open, and neither side reports a
// break.
func TestCancelledHandshakeIsNotReportedAsBrokenStream(t *testing.T) {
	for at := range 8 {
		inWorld(t, func(w *world) {
			a := w.peer(1)
			b := w.peer(2)
			a.Dial(2, b.addr, false)
			time.Sleep(time.Duration(at)*time.Millisecond + 500*time.Microsecond)
			a.Disconnect(2, watch.Goodbye)
			time.Sleep(3 * time.Second)
			w.want(fmt.Sprint("streams at ", at), a.streams()+b.streams(), "")
			if n := a.takeEvents() + b.takeEvents(); strings.Contains(n, "broke") || strings.Contains(n, "failed") {
				w.Errorf("dial cancelled at %d ms: events = %s, want no break or failure", at, n)
			}
		})
	}
}

// Cancelling a handshake that gets no response closes its connection immediately.
func TestCancelledHandshakeClosesConnection(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.peer(1)
		mute := w.net.Host("10.0.0.9")
		to := netip.AddrPortFrom(mute.Addr(), port)
		l, err := mute.Listen(to)
		if err != nil {
			w.Fatal(err)
		}
		defer l.Close()
		a.Dial(2, to, false)
		time.Sleep(100 * time.Millisecond)
		before := a.host.Streams()
		a.Disconnect(2, watch.Goodbye)
		time.Sleep(10 * time.Millisecond)
		if after := a.host.Streams(); before != 1 || after != 0 {
			w.Errorf("%d connections before Disconnect and %d after, want 1 and 0", before, after)
		}
		w.want("dialler's events", a.takeEvents(), "")
	})
}

// confirmHookConn calls f just before the dialler confirms.
type confirmHookConn struct {
	net.Conn
	f      func()
	writes int
}

func (c *confirmHookConn) Write(b []byte) (int, error) {
	c.writes++
	if c.writes == 2 {
		c.f()
	}
	return c.Conn.Write(b)
}

// A dial that is cancelled just before its confirmation ends with a goodbye, not a break.
func TestDialCancelledLateInHandshakeDisconnectsGracefully(t *testing.T) {
	inWorld(t, func(w *world) {
		var a *peer
		a = w.peer(1, wrapDials(func(c net.Conn) net.Conn {
			return &confirmHookConn{Conn: c, f: func() { a.Disconnect(2, watch.Goodbye) }}
		}))
		b := w.peer(2)
		a.Dial(2, b.addr, false)
		time.Sleep(100 * time.Millisecond)
		w.want("dialler's events", a.takeEvents(), "")
		w.want("acceptor's events", b.takeEvents(), "1 up in")
		w.want("streams", a.streams()+b.streams(), "")
	})
}

// Close promptly ends all streams, dials and handshakes, and leaks no goroutines.
func TestCloseEndsAllStreamsDialsAndHandshakes(t *testing.T) {
	inWorld(t, func(w *world) {
		var dials atomic.Int64
		a, b := w.pair()
		c := w.peer(3, unansweredDials(&dials), func(c *watch.Config) { c.IsKnown = func(uint64) bool { return false } })
		c.Dial(1, a.addr, false)
		a.Dial(3, c.addr, false) // stays pending, because c does not know a
		mute, err := w.net.Host("10.0.0.9").Dial(w.Context(), c.addr)
		if err != nil {
			w.Fatal(err)
		}
		defer mute.Close()
		_, _ = mute.Write([]byte{watch.Magic, 2})
		time.Sleep(10 * time.Millisecond)
		a.takeEvents()
		start := time.Now()
		for _, p := range []*peer{c, b, a} {
			p.Close()
			p.Close()
			p.SendHeartbeats()
			p.Dial(2, b.addr, false)
			p.Disconnect(2, watch.Leaving)
			p.Leave()
		}
		if took := time.Since(start); took > 50*time.Millisecond {
			w.Errorf("Close took %v, want at most 50ms", took)
		}
		w.want("events during Close", c.takeEvents()+b.takeEvents(), "")
	})
}
