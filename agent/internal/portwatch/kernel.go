package portwatch

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/base/sockdiag"
)

// dialTimeout is short because a dial delays the poll. The kernel refuses or forwards a local
// connection at once, unless a firewall drops it.
const dialTimeout = 100 * time.Millisecond

// Host provides the facts about this host's network.
type Host interface {
	// Listens reports whether a TCP socket listens at addr, assuming that it is this host's address.
	Listens(addr netip.AddrPort) (bool, error)
	// Owns reports whether ip is known to be an address of this host.
	Owns(ip netip.Addr) bool
	// Accepts reports whether a TCP connection to addr, an address of this host, succeeds.
	Accepts(addr netip.AddrPort) bool
}

// Kernel is the real Host. The zero value is ready, and must be closed after use.
type Kernel struct{ sockdiag.Conn }

// Listens implements Host.
func (k *Kernel) Listens(addr netip.AddrPort) (bool, error) {
	_, err := k.Find(addr, netip.AddrPort{})
	if errors.Is(err, sockdiag.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Accepts implements Host.
func (*Kernel) Accepts(addr netip.AddrPort) bool {
	conn, err := net.DialTimeout("tcp", addr.String(), dialTimeout)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// Owns implements Host.
func (*Kernel) Owns(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	all, _ := net.InterfaceAddrs() // after an error, the port is not judged
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}
