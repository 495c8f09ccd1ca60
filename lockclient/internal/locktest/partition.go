package locktest

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
)

// A Host is a machine of a Network: the loopback address from which its programs connect.
type Host struct{ IP netip.Addr }

// Dial opens a connection from h.
func (h Host) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: h.IP.AsSlice()}}
	return dialer.DialContext(ctx, network, addr)
}

// A Network partitions real processes without root. Each server is reached through a proxy, which
// tells hosts apart by their source address. Data between an isolated host and the others is held
// back, and arrives late when the host is reconnected, as with TCP. It needs all of 127.0.0.0/8.
type Network struct {
	t        testing.TB
	lifetime context.Context
	wg       sync.WaitGroup

	mu       sync.Mutex
	hosts    byte
	isolated map[Host]bool
	changed  chan struct{} // closed and replaced when a host is reconnected
}

// NewNetwork returns a Network that lasts until the test's later cleanups have run.
func NewNetwork(t testing.TB) *Network {
	lifetime, end := context.WithCancel(context.Background())
	n := &Network{t: t, lifetime: lifetime, isolated: map[Host]bool{}, changed: make(chan struct{})}
	t.Cleanup(func() {
		end()
		n.wg.Wait()
	})
	return n
}

// AddHost returns a new host.
func (n *Network) AddHost() Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts++
	return Host{netip.AddrFrom4([4]byte{127, 0, 0, 10 + n.hosts})}
}

// Isolate cuts the cable of h. Its own programs still reach one another.
func (n *Network) Isolate(h Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[h] = true
}

// Reconnect undoes Isolate.
func (n *Network) Reconnect(h Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.isolated, h)
	close(n.changed)
	n.changed = make(chan struct{})
}

// Expose places the server at addr on the host h, and returns the address at which hosts reach it.
func (n *Network) Expose(h Host, addr string) string {
	l := Must[net.Listener](n.t)(net.Listen("tcp", "127.0.0.1:0"))
	context.AfterFunc(n.lifetime, func() { l.Close() })
	n.wg.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			n.wg.Go(func() { n.forward(client, h, addr) })
		}
	})
	return l.Addr().String()
}

// forward connects client to the server at addr on the host to, until either side closes.
func (n *Network) forward(client net.Conn, to Host, addr string) {
	defer client.Close()
	from := Host{client.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()}
	if !n.awaitRoute(from, to) {
		return
	}
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer server.Close()
	ctx, end := context.WithCancel(n.lifetime)
	carry := func(src, dst net.Conn) {
		defer end()
		buf := make([]byte, 16<<10)
		for {
			size, err := src.Read(buf)
			if !n.awaitRoute(from, to) || err != nil { // the end of a connection is held back too
				return
			}
			if _, err := dst.Write(buf[:size]); err != nil {
				return
			}
		}
	}
	n.wg.Go(func() { carry(client, server) })
	n.wg.Go(func() { carry(server, client) })
	<-ctx.Done()
}

// awaitRoute waits until a and b can reach each other. It returns false if the test ends first.
func (n *Network) awaitRoute(a, b Host) bool {
	for {
		n.mu.Lock()
		cut := n.isolated[a] || n.isolated[b]
		changed := n.changed
		n.mu.Unlock()
		if a == b || !cut {
			return true
		}
		select {
		case <-changed:
		case <-n.lifetime.Done():
			return false
		}
	}
}
