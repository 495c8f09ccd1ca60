package memnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	backlog           = 128         // streams that may wait for Accept; further dials get no answer
	initialSYNTimeout = time.Second // time until a lost SYN is sent again; it doubles: at 1, 3, 7, … s
	maxSYNAttempts    = 7           // the last attempt times out after 127 s
)

// listener is a simulated TCP listener. A stream is one end of a simulated TCP connection.
type listener struct {
	host *Host
	addr netip.AddrPort

	// host.n.mu guards all below.
	changed        *sync.Cond
	queue          []*stream // established connections that wait for Accept
	closed         bool
	acceptDeadline deadline
}

func newListener(h *Host, addr netip.AddrPort) *listener {
	return &listener{host: h, addr: addr, changed: sync.NewCond(&h.n.mu)}
}

// Accept waits for the next stream.
func (l *listener) Accept() (net.Conn, error) {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	expiredOnEntry := l.acceptDeadline.passed()
	for {
		switch {
		case l.closed:
			return nil, l.error("accept", net.ErrClosed)
		case l.host.paused: // wait for Resume
		case expiredOnEntry:
			return nil, l.error("accept", os.ErrDeadlineExceeded)
		case len(l.queue) > 0:
			c := l.queue[0]
			l.queue = l.queue[1:]
			return c, nil
		case l.acceptDeadline.passed():
			return nil, l.error("accept", os.ErrDeadlineExceeded)
		}
		l.changed.Wait()
	}
}

// Close stops listening, and resets the streams that still wait for Accept.
func (l *listener) Close() error {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	if l.closed {
		return l.error("close", net.ErrClosed)
	}
	l.close()
	return nil
}

// close frees the address. The caller holds n.mu.
func (l *listener) close() {
	l.closed = true
	for _, c := range l.queue {
		if !c.closed {
			c.closeSilently()
			c.sendRST(c.peer)
		}
	}
	l.queue = nil
	l.acceptDeadline.stop()
	delete(l.host.listeners, l.addr)
	l.changed.Broadcast()
}

// Addr returns a *net.TCPAddr.
func (l *listener) Addr() net.Addr { return tcpAddr(l.addr) }

// SetDeadline sets the deadline of future and pending Accept calls.
func (l *listener) SetDeadline(t time.Time) error {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	if l.closed {
		return l.error("set", net.ErrClosed)
	}
	l.acceptDeadline.set(t, l.changed)
	return nil
}

func (l *listener) error(op string, err error) error {
	return opError(op, "tcp", nil, tcpAddr(l.addr), err)
}

// DialContext is like Dial, with the signature of [net.Dialer.DialContext]: network is
// "tcp", and addr is an IP address or localhost with a port.
func (h *Host) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	a, err := resolve(network, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return h.Dial(ctx, a)
}

// Dial opens a simulated TCP connection to addr.
func (h *Host) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	c, err := h.dial(ctx, netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()))
	if err != nil {
		return nil, opError("dial", "tcp", nil, tcpAddr(addr), err)
	}
	return c, nil
}

// errHandshakeLost means that a packet of the handshake was lost.
var errHandshakeLost = errors.New("handshake lost")

// dial repeats the handshake with exponential backoff while its packets are lost. It fails if the
// dialing process dies meanwhile. The caller holds n.mu.
func (h *Host) dial(ctx context.Context, to netip.AddrPort) (*stream, error) {
	if err := h.waitWhilePaused(ctx); err != nil {
		return nil, err
	}
	if !to.IsValid() || to.Port() == 0 {
		return nil, syscall.ECONNREFUSED
	}
	if to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), to.Port())
	}
	h.counters.Dials++
	generation := h.generation
	from := netip.AddrPortFrom(h.sourceAddr(netip.Addr{}, to.Addr()), h.nextEphemeralPort())
	synTimeout := initialSYNTimeout
	for range maxSYNAttempts {
		start := time.Now()
		c, err := h.handshake(ctx, from, to)
		if h.generation != generation {
			if c != nil {
				c.close()
			}
			return nil, net.ErrClosed
		}
		if err == nil {
			// If the process was paused during the handshake, the dial returns only after Resume.
			err = h.waitWhilePaused(ctx)
			if err != nil {
				c.close()
			}
		}
		if !errors.Is(err, errHandshakeLost) {
			return c, err
		}
		if err := h.sleep(ctx, synTimeout-time.Since(start)); err != nil {
			return nil, err
		}
		synTimeout *= 2
	}
	return nil, syscall.ETIMEDOUT
}

// handshake tries to connect once. It releases n.mu while packets travel.
func (h *Host) handshake(ctx context.Context, from, to netip.AddrPort) (*stream, error) {
	syn := h.n.route(from.Addr(), to.Addr(), true)
	if syn.lost || h.n.linkOf(direction{from.Addr(), to.Addr()}).BlockNew {
		return nil, errHandshakeLost
	}
	if err := h.sleep(ctx, syn.delay); err != nil {
		return nil, err
	}
	if syn.refused {
		return nil, syscall.ECONNREFUSED
	}
	server := h.hostAt(to.Addr())
	if server == nil || server.state == hostOff {
		return nil, errHandshakeLost
	}
	l, listening := findSocket(server.listeners, to)
	if listening && len(l.queue) >= backlog {
		return nil, errHandshakeLost
	}
	synAck := h.n.route(to.Addr(), from.Addr(), true)
	if synAck.lost || synAck.refused {
		return nil, errHandshakeLost
	}
	if err := h.sleep(ctx, synAck.delay); err != nil {
		return nil, err
	}
	if !listening {
		return nil, syscall.ECONNREFUSED
	}

	// The client is connected now. The server is connected when it gets the last ACK or,
	// if that is lost, the first data.
	c, s := newStreams(h.n, h, from, server, to)
	ack := h.n.route(from.Addr(), to.Addr(), true)
	c.lastArrival = time.Now().Add(ack.delay)
	h.n.after(ack.delay, func() {
		switch {
		case s.closed || s.err != nil: // the server died meanwhile
		case l.closed:
			s.closeSilently()
			s.sendRST(c)
		default:
			l.queue = append(l.queue, s)
			l.changed.Broadcast()
		}
	})
	return c, nil
}

// waitWhilePaused blocks until the process is not paused. It returns an error if ctx is done or
// the process has died. The caller holds n.mu.
func (h *Host) waitWhilePaused(ctx context.Context) error {
	if h.paused {
		stop := context.AfterFunc(ctx, func() {
			h.n.mu.Lock()
			defer h.n.mu.Unlock()
			h.changed.Broadcast()
		})
		defer stop()
	}
	for h.paused && ctx.Err() == nil {
		h.changed.Wait()
	}
	switch {
	case ctx.Err() != nil:
		return contextError(ctx.Err())
	case h.state != hostUp:
		return net.ErrClosed
	}
	return nil
}

// sleep releases n.mu for the time d. The caller holds n.mu.
func (h *Host) sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	h.n.mu.Unlock()
	defer h.n.mu.Lock()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return contextError(ctx.Err())
	}
}
