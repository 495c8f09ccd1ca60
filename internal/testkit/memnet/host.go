package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

type hostState int

const (
	hostUp hostState = iota
	hostCrashed
	hostOff
)

// Host is a simulated machine on a [Net]. It runs one simulated process: the code under test that
// uses the host's sockets. A stream is a simulated TCP connection. Host implements
// [cluster.Network]; ListenContext and DialContext are for HTTP and Redis. All methods may be
// called from any goroutine.
type Host struct {
	n    *Net
	addr netip.Addr

	// n.mu guards all below.
	state       hostState
	paused      bool
	isolated    bool
	generation  int        // incremented when the process dies, which fails its pending dials
	changed     *sync.Cond // signaled when state or paused changes
	packetConns map[netip.AddrPort]*packetConn
	listeners   map[netip.AddrPort]*listener
	streams     map[*stream]struct{}
	lastPort    uint16 // the ephemeral port that was allocated last
	counters    Counters
}

// Counters contains the traffic that a host has sent since it was created.
type Counters struct {
	Packets     uint64 // datagrams sent
	PacketBytes uint64 // payload bytes of the datagrams
	StreamBytes uint64 // bytes written to streams
	Dials       uint64 // attempts to open a stream
}

func newHost(n *Net, addr netip.Addr) *Host {
	return &Host{
		n:           n,
		addr:        addr,
		changed:     sync.NewCond(&n.mu),
		packetConns: map[netip.AddrPort]*packetConn{},
		listeners:   map[netip.AddrPort]*listener{},
		streams:     map[*stream]struct{}{},
		lastPort:    32767,
	}
}

// Addr returns the host's address.
func (h *Host) Addr() netip.Addr { return h.addr }

// String returns the host's address.
func (h *Host) String() string { return h.addr.String() }

// Counters returns the traffic that h has sent so far, including lost packets.
func (h *Host) Counters() Counters {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	return h.counters
}

// Crash kills the process, like kill -9. The kernel closes every socket, so that peers
// read the remaining data and then EOF, or ECONNRESET if something was left unread; new
// connections are refused. Socket calls on h return net.ErrClosed until Restart.
func (h *Host) Crash() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	if h.state != hostUp {
		return
	}
	h.terminate(hostCrashed, (*stream).close)
}

// PowerOff switches the host off. Dials to it time out and streams to it stall. Socket calls on h
// return net.ErrClosed until Restart.
func (h *Host) PowerOff() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	if h.state == hostOff {
		return
	}
	h.terminate(hostOff, (*stream).closeSilently)
}

// terminate ends the process, closes its sockets and puts the host in state s. The caller holds
// n.mu.
func (h *Host) terminate(s hostState, closeStream func(*stream)) {
	h.generation++
	h.paused = false
	for c := range h.streams {
		closeStream(c)
	}
	h.state = s
	for _, p := range h.packetConns {
		p.close()
	}
	for _, l := range h.listeners {
		l.close()
	}
	h.changed.Broadcast()
}

// Restart prepares the host for a new process, after Crash or PowerOff. Old streams to it
// get RST from now on.
func (h *Host) Restart() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	h.state = hostUp
	h.changed.Broadcast()
}

// Pause stops the process, like SIGSTOP: it does not read, accept or send, and its
// deadlines do not expire. Its kernel still accepts streams, and buffers data and
// datagrams.
func (h *Host) Pause() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	if h.state == hostUp {
		h.paused = true
	}
}

// Resume continues the process, like SIGCONT. It can then read the buffered data.
func (h *Host) Resume() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	if !h.paused {
		return
	}
	h.paused = false
	h.changed.Broadcast()
	for _, p := range h.packetConns {
		p.changed.Broadcast()
	}
	for _, l := range h.listeners {
		l.changed.Broadcast()
	}
	for c := range h.streams {
		c.changed.Broadcast()
		c.transmit()
	}
}

// ResetStreams resets every stream between h and other hosts, like a firewall that loses
// its state: both ends get ECONNRESET.
func (h *Host) ResetStreams() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	for c := range h.streams {
		if c.peer.host != h {
			c.reset(syscall.ECONNRESET)
			c.peer.reset(syscall.ECONNRESET)
		}
	}
}

// Streams returns the number of open streams between h and other hosts.
func (h *Host) Streams() int {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	open := 0
	for c := range h.streams {
		if c.peer.host != h && !c.closed {
			open++
		}
	}
	return open
}

// ListenPacket opens a simulated UDP socket at addr. Port 0 selects a free port.
func (h *Host) ListenPacket(addr netip.AddrPort) (net.PacketConn, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	addr, err := bind(h, addr, h.packetConns)
	if err != nil {
		return nil, opError("listen", "udp", nil, udpAddr(addr), err)
	}
	p := newPacketConn(h, addr)
	h.packetConns[addr] = p
	return p, nil
}

// Listen opens a simulated TCP listener at addr. Port 0 selects a free port.
func (h *Host) Listen(addr netip.AddrPort) (net.Listener, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	addr, err := bind(h, addr, h.listeners)
	if err != nil {
		return nil, opError("listen", "tcp", nil, tcpAddr(addr), err)
	}
	l := newListener(h, addr)
	h.listeners[addr] = l
	return l, nil
}

// ListenContext is like Listen, with the signature of [net.ListenConfig.Listen]: network
// is "tcp", and addr is IP:PORT, localhost:PORT or :PORT.
func (h *Host) ListenContext(_ context.Context, network, addr string) (net.Listener, error) {
	a, err := resolve(network, addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	return h.Listen(a)
}

// bind returns the address of a new socket, or an error if it is not available. The
// caller holds n.mu.
func bind[S any](h *Host, addr netip.AddrPort, taken map[netip.AddrPort]S) (netip.AddrPort, error) {
	ip := addr.Addr().Unmap()
	if h.state != hostUp {
		return addr, net.ErrClosed
	}
	if ip != h.addr && !ip.IsLoopback() && !ip.IsUnspecified() {
		return addr, syscall.EADDRNOTAVAIL
	}
	inUse := func(port uint16) bool {
		for a := range taken {
			if a.Port() == port && (a.Addr() == ip || a.Addr().IsUnspecified() || ip.IsUnspecified()) {
				return true
			}
		}
		return false
	}
	port := addr.Port()
	if port == 0 {
		port = h.nextEphemeralPort()
		for inUse(port) {
			port = h.nextEphemeralPort()
		}
	} else if inUse(port) {
		return addr, syscall.EADDRINUSE
	}
	return netip.AddrPortFrom(ip, port), nil
}

// nextEphemeralPort returns the next ephemeral port. The caller holds n.mu.
func (h *Host) nextEphemeralPort() uint16 {
	h.lastPort++
	if h.lastPort < 32768 {
		h.lastPort = 32768
	}
	return h.lastPort
}

// hostAt returns the host that h reaches at addr, or nil if there is none. The caller
// holds n.mu.
func (h *Host) hostAt(addr netip.Addr) *Host {
	if addr.IsLoopback() || addr.IsUnspecified() {
		return h
	}
	return h.n.hosts[addr]
}

// sourceAddr returns the source address of a packet for the destination to. bound is the address to
// which the sending socket is bound, if any.
func (h *Host) sourceAddr(bound, to netip.Addr) netip.Addr {
	switch {
	case bound.IsValid() && !bound.IsUnspecified():
		return bound
	case to.IsLoopback():
		return to
	default:
		return h.addr
	}
}

// findSocket returns the socket that receives data for addr. The caller holds n.mu.
func findSocket[S any](sockets map[netip.AddrPort]S, addr netip.AddrPort) (S, bool) {
	if s, ok := sockets[addr]; ok {
		return s, true
	}
	for _, wildcard := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		if s, ok := sockets[netip.AddrPortFrom(wildcard, addr.Port())]; ok {
			return s, true
		}
	}
	var none S
	return none, false
}

// SetIsolated disconnects the host from all other hosts, or reconnects it.
func (h *Host) SetIsolated(isolated bool) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	h.isolated = isolated
}

// ChangeLinks changes every link to and from the host; nil restores the default links. It does
// not affect hosts that are added later.
func (h *Host) ChangeLinks(change func(*Link)) {
	n := h.n
	n.mu.Lock()
	defer n.mu.Unlock()
	for a := range n.hosts {
		if a == h.addr {
			continue
		}
		for _, p := range []direction{{a, h.addr}, {h.addr, a}} {
			if change == nil {
				delete(n.links, p)
				continue
			}
			l, ok := n.links[p]
			if !ok {
				l = n.defaultLink
			}
			change(&l)
			n.links[p] = l
		}
	}
}
