package memnet_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

const ms = time.Millisecond

// twoHosts returns two hosts joined by link.
func twoHosts(link memnet.Link) (n *memnet.Net, a, b *memnet.Host) {
	n = memnet.New(1, link)
	return n, n.Host("10.0.0.1"), n.Host("10.0.0.2")
}

func at(h *memnet.Host, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(h.Addr(), port)
}

func listen(t testing.TB, h *memnet.Host) net.Listener {
	t.Helper()
	l, err := h.Listen(at(h, 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func addrOf(l net.Listener) netip.AddrPort { return l.Addr().(*net.TCPAddr).AddrPort() }

// connect returns both ends of a stream from a to b.
func connect(t testing.TB, a, b *memnet.Host) (client, server net.Conn) {
	t.Helper()
	l := listen(t, b)
	defer l.Close()
	client, err := a.Dial(t.Context(), addrOf(l))
	if err != nil {
		t.Fatal(err)
	}
	server, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func packets(t testing.TB, h *memnet.Host, port uint16) net.PacketConn {
	t.Helper()
	p, err := h.ListenPacket(at(h, port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func send(t testing.TB, p net.PacketConn, to net.PacketConn, what string) {
	t.Helper()
	if _, err := p.WriteTo([]byte(what), to.LocalAddr()); err != nil {
		t.Fatal(err)
	}
}

// received returns the datagrams that arrive on p until a read times out after wait.
func received(p net.PacketConn, wait time.Duration) []string {
	var out []string
	b := make([]byte, 2048)
	for {
		p.SetReadDeadline(time.Now().Add(wait))
		n, _, err := p.ReadFrom(b)
		if err != nil {
			return out
		}
		out = append(out, string(b[:n]))
	}
}

func write(t testing.TB, c net.Conn, s string) {
	t.Helper()
	if _, err := io.WriteString(c, s); err != nil {
		t.Fatalf("Write(%q) failed: %v", s, err)
	}
}

// wantRead reads exactly s from c.
func wantRead(t testing.TB, c net.Conn, s string) {
	t.Helper()
	b := make([]byte, len(s))
	if _, err := io.ReadFull(c, b); err != nil || string(b) != s {
		t.Fatalf("read %q from the stream (error: %v), want %q", b, err, s)
	}
}

// wantElapsed checks that exactly d has passed since start.
func wantElapsed(t testing.TB, start time.Time, d time.Duration) {
	t.Helper()
	if got := time.Since(start); got != d {
		t.Errorf("elapsed virtual time = %v, want %v", got, d)
	}
}

func TestSimulatedConnSatisfiesTheNetConnContract(t *testing.T) {
	slow.Test(t)
	// In real time: these tests use wall-clock races on purpose.
	for _, link := range []memnet.Link{{}, {Latency: 100 * time.Microsecond, Jitter: 100 * time.Microsecond}} {
		t.Run(fmt.Sprint(link.Latency), func(t *testing.T) {
			_, a, b := twoHosts(link)
			nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
				c, s := connect(t, a, b)
				return c, s, func() { c.Close(); s.Close() }, nil
			})
		})
	}
}

func TestDatagramArrivesAfterTheLinkLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: 3 * ms})
		from := packets(t, a, 7)
		to := packets(t, b, 7)
		start := time.Now()
		send(t, from, to, "one")
		buf := make([]byte, 2)
		n, addr, err := to.ReadFrom(buf)
		if err != nil || string(buf[:n]) != "on" || addr.String() != "10.0.0.1:7" {
			t.Errorf("ReadFrom = %q from %v, %v, want \"on\" from 10.0.0.1:7", buf[:n], addr, err)
		}
		wantElapsed(t, start, 3*ms)
		if _, ok := addr.(*net.UDPAddr); !ok {
			t.Errorf("the sender is a %T, want *net.UDPAddr", addr)
		}
	})
}

func TestDatagramJitterAndLossFollowTheSeed(t *testing.T) {
	run := func(seed uint64, noise bool) (got []string) {
		synctest.Test(t, func(t *testing.T) {
			n := memnet.New(seed, memnet.Link{Loss: 0.3, Latency: ms, Jitter: 2 * ms})
			a := n.Host("10.0.0.1")
			b := n.Host("10.0.0.2")
			c := n.Host("10.0.0.3")
			from := packets(t, a, 7)
			to := packets(t, b, 7)
			other := packets(t, c, 7)
			for i := range 1000 {
				send(t, from, to, fmt.Sprint(i))
				if noise {
					send(t, other, from, "noise")
					send(t, from, other, "noise")
				}
				time.Sleep(5 * ms)
			}
			got = received(to, time.Second)
		})
		return got
	}
	first := run(1, false)
	if n := len(first); n < 640 || n > 760 {
		t.Errorf("with 30 %% loss %d of 1000 arrived, want 640 to 760", n)
	}
	if !slices.Equal(first, run(1, true)) {
		t.Error("unrelated traffic changed which datagrams this pair loses")
	}
	if slices.Equal(first, run(2, false)) {
		t.Error("another seed loses the same packets")
	}
}

func TestDatagramQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{})
		from := packets(t, a, 7)
		to := packets(t, b, 7)
		big := strings.Repeat("x", 64<<10-100)
		for range 100 {
			send(t, from, to, big)
		}
		if n := len(received(to, time.Second)); n != 32 {
			t.Errorf("an unread socket kept %d datagrams of 64 KiB, want 32", n)
		}
		if _, err := from.WriteTo(make([]byte, 65508), to.LocalAddr()); !errors.Is(err, syscall.EMSGSIZE) {
			t.Errorf("WriteTo of 65508 bytes = %v, want EMSGSIZE", err)
		}
	})
}

func TestListenRejectsUsedAndForeignAddresses(t *testing.T) {
	_, a, b := twoHosts(memnet.Link{})
	l := listen(t, a)
	if addrOf(l).Port() == 0 {
		t.Error("Listen on port 0 did not assign a port")
	}
	for _, tt := range []struct {
		addr netip.AddrPort
		want error
	}{
		{addrOf(l), syscall.EADDRINUSE},
		{netip.AddrPortFrom(netip.IPv4Unspecified(), addrOf(l).Port()), syscall.EADDRINUSE},
		{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), addrOf(l).Port()), nil},
		{at(b, 1), syscall.EADDRNOTAVAIL},
	} {
		got, err := a.Listen(tt.addr)
		if !errors.Is(err, tt.want) {
			t.Errorf("Listen(%v) = %v, want %v", tt.addr, err, tt.want)
		}
		if err == nil {
			got.Close()
		}
	}
	l.Close()
	again, err := a.Listen(addrOf(l))
	if err != nil {
		t.Fatalf("Listen on a closed listener's address failed: %v", err)
	}
	again.Close()
	if _, err := again.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("accept on a closed listener: %v, want ErrClosed", err)
	}
}

func TestLoopbackListenerIsReachableOnlyFromItsOwnHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := twoHosts(memnet.Link{Latency: time.Second})
		l, err := a.ListenContext(t.Context(), "tcp", "127.0.0.1:80")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		n.Isolate(a)
		start := time.Now()
		c, err := a.DialContext(t.Context(), "tcp", "localhost:80")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		wantElapsed(t, start, 0)
		if _, err := b.DialContext(t.Context(), "tcp", "127.0.0.1:80"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dialling another host's loopback: %v, want ECONNREFUSED", err)
		}
		if _, err := a.DialContext(t.Context(), "tcp", "example.org:80"); err == nil {
			t.Error("dialling an unknown host name succeeded, want an error")
		}
	})
}

func TestStreamDeliversInOrderAndSupportsHalfClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: 2 * ms, Jitter: ms})
		client, server := connect(t, a, b)
		go func() {
			for i := range 10000 {
				fmt.Fprintf(client, "%06d\n", i)
			}
			client.(interface{ CloseWrite() error }).CloseWrite()
		}()
		got, err := io.ReadAll(server)
		if err != nil || len(got) != 70000 || !strings.HasSuffix(string(got), "009999\n") {
			t.Fatalf("read %d bytes, %v, want 70000 bytes in order", len(got), err)
		}
		write(t, server, "half-closed only")
		server.Close()
		if got, err := io.ReadAll(client); string(got) != "half-closed only" || err != nil {
			t.Errorf("ReadAll after CloseWrite: %q, %v, want \"half-closed only\"", got, err)
		}
		if _, err := client.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write after CloseWrite: %v, want EPIPE", err)
		}
	})
}

func TestDialHasTheRightErrorAndDelayForEachFault(t *testing.T) {
	const latency = 5 * ms
	tests := []struct {
		name  string
		fault func(n *memnet.Net, a, b *memnet.Host)
		want  error
		took  time.Duration
	}{
		{"healthy", func(n *memnet.Net, a, b *memnet.Host) {}, nil, 2 * latency},
		{"firewall", func(n *memnet.Net, a, b *memnet.Host) {
			n.SetLink(a, b, memnet.Link{Refuse: true, Latency: latency})
		}, syscall.ECONNREFUSED, latency},
		{"crashed", func(n *memnet.Net, a, b *memnet.Host) { b.Crash() }, syscall.ECONNREFUSED, 2 * latency},
		{"powered off", func(n *memnet.Net, a, b *memnet.Host) { b.PowerOff() }, context.DeadlineExceeded, 20 * time.Second},
		{"cut", func(n *memnet.Net, a, b *memnet.Host) { n.Isolate(b) }, context.DeadlineExceeded, 20 * time.Second},
		{"answer cut", func(n *memnet.Net, a, b *memnet.Host) {
			n.CutOneWay([]*memnet.Host{b}, []*memnet.Host{a})
		}, context.DeadlineExceeded, 20 * time.Second},
		{"stopped", func(n *memnet.Net, a, b *memnet.Host) { b.Pause() }, nil, 2 * latency},
		{"healed after 500 ms", func(n *memnet.Net, a, b *memnet.Host) {
			n.Isolate(b)
			time.AfterFunc(500*ms, n.Heal)
		}, nil, time.Second + 2*latency},
		{"healed after 5 s", func(n *memnet.Net, a, b *memnet.Host) {
			n.Isolate(b)
			time.AfterFunc(5*time.Second, n.Heal)
		}, nil, 7*time.Second + 2*latency},
		{"dialler dead", func(n *memnet.Net, a, b *memnet.Host) { a.Crash() }, net.ErrClosed, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, a, b := twoHosts(memnet.Link{Latency: latency})
				l := listen(t, b)
				addr := addrOf(l)
				tt.fault(n, a, b)
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				start := time.Now()
				c, err := a.Dial(ctx, addr)
				if !errors.Is(err, tt.want) {
					t.Errorf("Dial = %v, want %v", err, tt.want)
				}
				wantElapsed(t, start, tt.took)
				var op *net.OpError
				if err != nil && !errors.As(err, &op) {
					t.Errorf("Dial's error is a %T, want *net.OpError", err)
				}
				if tt.want == context.DeadlineExceeded && (op == nil || !op.Timeout()) {
					t.Errorf("Dial = %v, want a timeout", err)
				}
				if c != nil {
					c.Close()
				}
			})
		})
	}

	t.Run("nobody answers", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, a, b := twoHosts(memnet.Link{})
			n.Isolate(b)
			start := time.Now()
			_, err := a.Dial(t.Context(), at(b, 1))
			if !errors.Is(err, syscall.ETIMEDOUT) {
				t.Errorf("Dial = %v, want ETIMEDOUT", err)
			}
			wantElapsed(t, start, 127*time.Second)
		})
	})
}

func TestCrashClosesTheHostsSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: 3 * ms})
		read, readB := connect(t, a, b)
		unread, _ := connect(t, a, b)
		l := listen(t, b)
		addr := addrOf(l)

		write(t, readB, "last words")
		write(t, unread, "never read")
		time.Sleep(10 * ms)
		start := time.Now()
		b.Crash()
		if _, err := readB.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Read after the crash = %v, want ErrClosed", err)
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after the crash = %v, want ErrClosed", err)
		}
		if _, err := b.Listen(at(b, 0)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Listen after the crash = %v, want ErrClosed", err)
		}
		wantRead(t, read, "last words")
		if _, err := read.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("Read at the other end after the crash = %v, want EOF", err)
		}
		wantElapsed(t, start, 3*ms)
		if _, err := unread.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("Read after the other end crashed with unread bytes = %v, want ECONNRESET", err)
		}
		wantElapsed(t, start, 3*ms)

		// Writing to a dead process causes a reset.
		write(t, read, "anybody?")
		time.Sleep(10 * ms)
		if _, err := read.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("second write to the crashed host = %v, want ECONNRESET", err)
		}

		b.Restart()
		l2, err := b.Listen(addr)
		if err != nil {
			t.Fatalf("Listen failed after the restart: %v", err)
		}
		defer l2.Close()
		c, err := a.Dial(t.Context(), addr)
		if err != nil {
			t.Fatalf("Dial failed after the restart: %v", err)
		}
		c.Close()
	})
}

func TestPowerOffSilencesStreamsUntilReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: 3 * ms})
		c, _ := connect(t, a, b)
		b.PowerOff()
		write(t, c, "hello?")
		c.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read from a powered-off host = %v, want a timeout", err)
		}
		c.SetReadDeadline(time.Time{})

		// After the reboot, the next retransmission gets a reset. The earlier ones were at 0.2,
		// 0.6, 1.4, 3 and 6.2 s, so the next is at 12.6 s.
		b.Restart()
		start := time.Now()
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read after the reboot: %v, want ECONNRESET", err)
		}
		wantElapsed(t, start, 2600*ms+6*ms)
	})
}

func TestStreamAcrossAPartitionRetriesThenTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := twoHosts(memnet.Link{Latency: 3 * ms})
		c, s := connect(t, a, b)
		n.Cut([]*memnet.Host{a}, []*memnet.Host{b})
		start := time.Now()
		write(t, c, "first ")
		write(t, c, "second")
		time.AfterFunc(2*time.Second, n.Heal)
		wantRead(t, s, "first second")
		wantElapsed(t, start, 3*time.Second+3*ms) // tries at 0.2, 0.6, 1.4, 3 s

		n.Isolate(b)
		start = time.Now()
		write(t, c, "lost")
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ETIMEDOUT) {
			t.Errorf("Read across a lasting partition = %v, want ETIMEDOUT", err)
		}
		if got := time.Since(start); got < 13*time.Minute || got > 16*time.Minute {
			t.Errorf("the stream timed out after %v, want about 15 minutes as on Linux", got)
		}
	})
}

func TestStreamLossDelaysDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: ms, Loss: 0.3})
		l := listen(t, b)
		c, err := a.Dial(t.Context(), addrOf(l))
		if err != nil {
			t.Fatal(err)
		}
		s, _ := l.Accept()
		defer c.Close()
		defer s.Close()
		start := time.Now()
		for i := range 100 {
			text := fmt.Sprintf("%04d", i)
			write(t, c, text)
			wantRead(t, s, text)
		}
		// Each segment waits 200 ms · (0.3 + 2·0.09 + 4·0.027 + …) = 150 ms on average.
		if got := time.Since(start); got < 5*time.Second || got > 40*time.Second {
			t.Errorf("100 segments at 30 %% loss took %v, want 5s to 40s", got)
		}
	})
}

func TestRefusingLinkResetsOpenStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := twoHosts(memnet.Link{})
		c, s := connect(t, a, b)
		n.SetLink(a, b, memnet.Link{Refuse: true})
		c.Write([]byte("x"))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the sender's Read on a refusing link = %v, want ECONNRESET", err)
		}
		write(t, s, "are you there?")
		if _, err := s.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Logf("receiver: %v", err)
		}
		from := packets(t, a, 7)
		to := packets(t, b, 7)
		send(t, from, to, "datagrams pass")
		if len(received(to, time.Second)) != 1 {
			t.Error("a datagram did not pass a firewall that refuses streams")
		}
		n.SetLink(a, b, memnet.Link{BlockUDP: true})
		send(t, from, to, "blocked")
		if len(received(to, time.Second)) != 0 {
			t.Error("a datagram passed BlockUDP")
		}
		c2, _ := connect(t, a, b)
		write(t, c2, "streams pass")
	})
}

func TestResetStreamsFailsReadsAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: ms})
		c, s := connect(t, a, b)
		if a.Streams() != 1 || b.Streams() != 1 {
			t.Errorf("the two hosts have %d and %d open streams, want 1 each", a.Streams(), b.Streams())
		}
		a.ResetStreams()
		for _, end := range []net.Conn{c, s} {
			if _, err := end.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("Read = %v, want ECONNRESET", err)
			}
		}
		if a.Streams() != 0 || b.Streams() != 0 {
			t.Errorf("the two hosts have %d and %d open streams, want none", a.Streams(), b.Streams())
		}
	})
}

func TestPauseBlocksIOUntilResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: ms})
		pa := packets(t, a, 7)
		pb := packets(t, b, 7)
		client, server := connect(t, a, b)
		l := listen(t, b)

		b.Pause()
		start := time.Now()
		type result struct {
			what string
			at   time.Duration
		}
		var mu sync.Mutex
		var got []result
		note := func(what string, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				what += ": " + err.Error()
			}
			got = append(got, result{what, time.Since(start)})
		}
		var wg sync.WaitGroup
		wg.Go(func() {
			server.SetReadDeadline(time.Now().Add(3 * time.Second)) // expires during the pause
			b := make([]byte, 5)
			_, err := io.ReadFull(server, b)
			note("stream "+string(b), err)
		})
		wg.Go(func() {
			b := make([]byte, 5)
			n, _, err := pb.ReadFrom(b)
			note("packet "+string(b[:n]), err)
		})
		wg.Go(func() {
			c, err := l.Accept()
			note("accepted", err)
			c.Close()
		})
		wg.Go(func() {
			_, err := pb.WriteTo([]byte("out"), pa.LocalAddr())
			note("sent", err)
		})
		wg.Go(func() {
			_, err := b.Dial(t.Context(), at(a, 1))
			if !errors.Is(err, syscall.ECONNREFUSED) {
				note("dialled", err)
			}
		})
		write(t, server, "held back")

		time.Sleep(time.Second)
		write(t, client, "hello")
		send(t, pa, pb, "hello")
		c, err := a.Dial(t.Context(), addrOf(l))
		if err != nil {
			t.Fatalf("Dial to a paused process failed: %v", err)
		}
		defer c.Close()
		if s := received(pa, 4*time.Second-2*ms); len(s) > 0 {
			t.Errorf("a paused process sent %q, want nothing", s)
		}
		if len(got) > 0 {
			t.Errorf("a paused process completed the operations %v, want none", got)
		}
		time.Sleep(5*time.Second - time.Since(start))
		b.Resume()
		wg.Wait()
		wantRead(t, client, "held back")
		for _, r := range got {
			if strings.Contains(r.what, ":") || r.at != 5*time.Second {
				t.Errorf("the operation %s finished after %v, want success after 5s", r.what, r.at)
			}
		}
		if len(got) != 4 {
			t.Errorf("completed operations = %v, want four", got)
		}
	})
}

func TestPausedHostHasABoundedReceiveBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{})
		client, server := connect(t, a, b)
		b.Pause()
		client.SetWriteDeadline(time.Now().Add(time.Second))
		n, err := client.Write(make([]byte, 1<<20))
		if !errors.Is(err, os.ErrDeadlineExceeded) || n < 64<<10 || n > 256<<10 {
			t.Errorf("writing to a paused reader = %d bytes, %v, want 64 to 256 KiB and a timeout", n, err)
		}
		b.Resume()
		go client.Close()
		if got, err := io.Copy(io.Discard, server); got != int64(n) || err != nil {
			t.Errorf("read %d bytes, %v, want %d", got, err, n)
		}
	})
}

func TestBacklogIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{})
		l := listen(t, b)
		ctx, cancel := context.WithTimeout(t.Context(), 500*ms)
		defer cancel()
		connected := 0
		for range 200 {
			c, err := a.Dial(ctx, addrOf(l))
			if err != nil {
				break
			}
			connected++
			defer c.Close()
		}
		if connected != 128 {
			t.Errorf("a listener that does not accept took %d streams, want 128", connected)
		}
	})
}

func TestHTTPWorksOverTheSimulatedNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := twoHosts(memnet.Link{Latency: ms})
		l := listen(t, b)
		srv := &http.Server{
			ReadHeaderTimeout: 5 * time.Second,
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				fmt.Fprintf(w, "hello %s", r.RemoteAddr)
			}),
		}
		done := make(chan error)
		go func() { done <- srv.Serve(l) }()
		tr := &http.Transport{DialContext: a.DialContext}
		resp, err := (&http.Client{Transport: tr}).Get("http://" + l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.HasPrefix(string(body), "hello 10.0.0.1:") {
			t.Errorf("response body = %q, want hello and the client's address", body)
		}

		// A client that never finishes its header is disconnected.
		slow, err := a.Dial(t.Context(), addrOf(l))
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		write(t, slow, "GET / HT")
		io.ReadAll(slow)
		if got := time.Since(start); math.Abs(float64(got-5*time.Second)) > float64(10*ms) {
			t.Errorf("the server disconnected the slow client after %v, want 5s", got)
		}
		slow.Close()
		tr.CloseIdleConnections()
		srv.Shutdown(t.Context())
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
}
