package portwatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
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
	// Receives reports whether a UDP socket is known to be bound to addr, assuming the same.
	Receives(addr netip.AddrPort) bool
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

// Receives implements Host. It reads /proc, because many kernels lack sock_diag for UDP.
func (*Kernel) Receives(addr netip.AddrPort) bool {
	if addr.Addr().Is4() && hasUDPSocket("/proc/net/udp", addr.Port(), addr.Addr(), netip.IPv4Unspecified()) {
		return true
	}
	return hasUDPSocket("/proc/net/udp6", addr.Port(), netip.AddrFrom16(addr.Addr().As16()), netip.IPv6Unspecified())
}

// hasUDPSocket reports whether a table in /proc lists an unconnected socket at port on one of the ips.
func hasUDPSocket(path string, port uint16, ips ...netip.Addr) bool {
	table, _ := os.ReadFile(path) // an unreadable table lists nothing
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		var local strings.Builder
		for word := range slices.Chunk(ip.AsSlice(), 4) {
			local.WriteString(fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word)))
		}
		noRemote := strings.Repeat("0", len(local.String())) + ":0000"
		return bytes.Contains(table, fmt.Appendf(nil, ": %s:%04X %s ", local.String(), port, noRemote))
	})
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
