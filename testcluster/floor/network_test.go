package floor

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
)

const gossipPort = 7946

// machine is a simulated host behind its environment's middleboxes. It implements cluster.Network.
type machine struct {
	*memnet.Host
	w      *world
	bind   netip.AddrPort
	public netip.AddrPort // the advertised address
	masked netip.AddrPort // the source of its datagrams, as others see it
	proxy  *memnet.Host   // accepts streams at the public address; nil without a proxy
}

func newMachine(w *world, i int) *machine {
	ip := func(subnet byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, subnet, byte(i + 1)}) }
	m := &machine{Host: w.net.Host(ip(0).String()), w: w, bind: netip.AddrPortFrom(ip(0), gossipPort)}
	m.public = m.bind
	m.masked = m.bind
	if w.env.nat {
		m.public = netip.AddrPortFrom(ip(1), uint16(30000+i))
		m.masked = netip.AddrPortFrom(ip(1), uint16(40000+i))
	}
	if w.env.proxy {
		m.proxy = w.net.Host(ip(2).String())
		l, err := m.proxy.Listen(netip.AddrPortFrom(ip(2), gossipPort))
		if err != nil {
			w.t.Fatal(err)
		}
		w.wg.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				w.wg.Go(func() { m.forward(conn) })
			}
		})
	}
	return m
}

// hosts returns the hosts that a partition keeps together.
func (m *machine) hosts() []*memnet.Host {
	if m.proxy != nil {
		return []*memnet.Host{m.Host, m.proxy}
	}
	return []*memnet.Host{m.Host}
}

// forward proxies an accepted TCP connection to the member, and closes it if the member is
// unreachable.
func (m *machine) forward(front net.Conn) {
	defer front.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	back, err := m.proxy.Dial(ctx, m.bind)
	if err != nil {
		return
	}
	m.w.wg.Go(func() {
		defer back.Close()
		_, _ = io.CopyBuffer(back, front, make([]byte, 1024))
	})
	_, _ = io.CopyBuffer(front, back, make([]byte, 1024))
}

// find returns the machine for which match is true, or nil.
func (w *world) find(match func(*machine) bool) *machine {
	for _, m := range w.machines {
		if match(m) {
			return m
		}
	}
	return nil
}

func (m *machine) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	to := m.w.find(func(o *machine) bool { return o.public == addr })
	rejected := m.w.env.reject && m.w.off.Load() == to
	if to == nil || rejected {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.EHOSTUNREACH)}
	}
	target := to.bind
	if to.proxy != nil {
		target = netip.AddrPortFrom(to.proxy.Addr(), gossipPort)
	}
	conn, err := m.Host.Dial(ctx, target)
	if err != nil {
		return nil, err
	}
	return natConn{conn, addr}, nil
}

func (m *machine) Listen(addr netip.AddrPort) (net.Listener, error) {
	l, err := m.Host.Listen(addr)
	if err != nil {
		return nil, err
	}
	return listener{l, m.w}, nil
}

func (m *machine) ListenPacket(addr netip.AddrPort) (net.PacketConn, error) {
	p, err := m.Host.ListenPacket(addr)
	if err != nil {
		return nil, err
	}
	return packetConn{p, m.w}, nil
}

// natConn is a stream whose remote address was translated by a NAT.
type natConn struct {
	net.Conn
	remote netip.AddrPort
}

func (c natConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

type listener struct {
	net.Listener
	w *world
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	from := conn.RemoteAddr().(*net.TCPAddr).AddrPort()
	if m := l.w.find(func(m *machine) bool { return m.Addr() == from.Addr() }); m != nil {
		from = netip.AddrPortFrom(m.public.Addr(), from.Port())
	}
	return natConn{conn, from}, nil
}

type packetConn struct {
	net.PacketConn
	w *world
}

func (p packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	n, from, err := p.PacketConn.ReadFrom(b)
	if err != nil {
		return 0, nil, err
	}
	source := from.(*net.UDPAddr).AddrPort()
	return n, net.UDPAddrFromAddrPort(p.w.find(func(m *machine) bool { return m.bind == source }).masked), nil
}

func (p packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	// Only the sender's own firewall causes a send error, because ICMP errors do not reach an
	// unconnected socket.
	if p.w.env.rejectUDP {
		return 0, &net.OpError{Op: "write", Net: "udp", Addr: addr, Err: os.NewSyscallError("sendto", syscall.EPERM)}
	}
	target := addr.(*net.UDPAddr).AddrPort()
	target = netip.AddrPortFrom(target.Addr().Unmap(), target.Port())
	to := p.w.find(func(m *machine) bool { return m.public == target || m.masked == target })
	if to == nil {
		return len(b), nil
	}
	return p.PacketConn.WriteTo(b, net.UDPAddrFromAddrPort(to.bind))
}
