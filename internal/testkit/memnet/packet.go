package memnet

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	packetBufferSize = 2 << 20 // unread bytes that a socket buffers; further datagrams are dropped
	maxPacketSize    = 65507   // bytes of the largest datagram
)

// packetConn is a datagram socket.
type packetConn struct {
	host *Host
	addr netip.AddrPort

	// host.n.mu guards all below.
	changed      *sync.Cond
	queue        []packet
	queuedBytes  int
	closed       bool
	readDeadline deadline
}

type packet struct {
	from netip.AddrPort
	data []byte
}

func newPacketConn(h *Host, addr netip.AddrPort) *packetConn {
	return &packetConn{host: h, addr: addr, changed: sync.NewCond(&h.n.mu)}
}

// ReadFrom waits for the next datagram, and truncates it to the length of b.
func (p *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	n := p.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	expiredOnEntry := p.readDeadline.passed()
	for {
		switch {
		case p.closed:
			return 0, nil, p.error("read", nil, net.ErrClosed)
		case p.host.paused: // wait for Resume
		case expiredOnEntry:
			return 0, nil, p.error("read", nil, os.ErrDeadlineExceeded)
		case len(p.queue) > 0:
			q := p.queue[0]
			p.queue = p.queue[1:]
			p.queuedBytes -= len(q.data)
			return copy(b, q.data), udpAddr(q.from), nil
		case p.readDeadline.passed():
			return 0, nil, p.error("read", nil, os.ErrDeadlineExceeded)
		}
		p.changed.Wait()
	}
}

// WriteTo sends b to addr, a *net.UDPAddr. It blocks only while the host is
// paused.
func (p *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	u, ok := addr.(*net.UDPAddr)
	if !ok {
		return 0, p.error("write", addr, syscall.EINVAL)
	}
	to := netip.AddrPortFrom(u.AddrPort().Addr().Unmap(), u.AddrPort().Port())

	h := p.host
	n := p.host.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for h.paused && !p.closed {
		p.changed.Wait()
	}
	switch {
	case p.closed:
		return 0, p.error("write", addr, net.ErrClosed)
	case len(b) > maxPacketSize:
		return 0, p.error("write", addr, syscall.EMSGSIZE)
	case !to.IsValid() || to.Port() == 0:
		return 0, p.error("write", addr, syscall.EINVAL)
	}
	h.counters.Packets++
	h.counters.PacketBytes += uint64(len(b))
	dst := h.hostAt(to.Addr())
	if dst == nil {
		return len(b), nil
	}
	source := netip.AddrPortFrom(h.sourceAddr(p.addr.Addr(), to.Addr()), p.addr.Port())
	f := n.route(source.Addr(), to.Addr(), false)
	mtu := n.linkOf(direction{source.Addr(), to.Addr()}).MTU
	exceedsMTU := mtu > 0 && len(b) > mtu
	if f.lost || exceedsMTU {
		return len(b), nil
	}
	data := slices.Clone(b)
	n.after(f.delay, func() { dst.receive(source, to, data) })
	return len(b), nil
}

// receive hands a datagram that has arrived to its socket. The caller holds
// n.mu.
func (h *Host) receive(from, to netip.AddrPort, data []byte) {
	if h.state != hostUp {
		return
	}
	p, ok := findSocket(h.packetConns, to)
	if !ok || p.queuedBytes+len(data) > packetBufferSize {
		return
	}
	p.queue = append(p.queue, packet{from, data})
	p.queuedBytes += len(data)
	p.changed.Broadcast()
}

// Close closes the socket and unblocks pending calls.
func (p *packetConn) Close() error {
	p.host.n.mu.Lock()
	defer p.host.n.mu.Unlock()
	if p.closed {
		return p.error("close", nil, net.ErrClosed)
	}
	p.close()
	return nil
}

// close frees the address. The caller holds n.mu.
func (p *packetConn) close() {
	p.closed = true
	p.queue = nil
	p.queuedBytes = 0
	p.readDeadline.stop()
	delete(p.host.packetConns, p.addr)
	p.changed.Broadcast()
}

// LocalAddr returns a *net.UDPAddr.
func (p *packetConn) LocalAddr() net.Addr { return udpAddr(p.addr) }

// SetDeadline sets the read deadline; writes do not wait.
func (p *packetConn) SetDeadline(t time.Time) error { return p.SetReadDeadline(t) }

// SetReadDeadline sets the deadline of future and pending ReadFrom calls.
func (p *packetConn) SetReadDeadline(t time.Time) error {
	p.host.n.mu.Lock()
	defer p.host.n.mu.Unlock()
	if p.closed {
		return p.error("set", nil, net.ErrClosed)
	}
	p.readDeadline.set(t, p.changed)
	return nil
}

// SetWriteDeadline does nothing: writes do not wait.
func (p *packetConn) SetWriteDeadline(time.Time) error { return nil }

// SetReadBuffer and SetWriteBuffer do nothing. They exist for callers that expect the methods of a
// *net.UDPConn.
func (p *packetConn) SetReadBuffer(int) error  { return nil }
func (p *packetConn) SetWriteBuffer(int) error { return nil }

func (p *packetConn) error(op string, addr net.Addr, err error) error {
	return opError(op, "udp", udpAddr(p.addr), addr, err)
}
