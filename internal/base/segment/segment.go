// Package segment keeps TCP segments small enough for any tunnel.
package segment

import (
	"net/netip"
	"syscall"
)

// Max is the maximum TCP segment size in bytes. A tunnel may pass only packets of 1,280 bytes, the
// minimum MTU of IPv6. If a firewall drops the ICMP messages of path MTU discovery, larger segments
// never arrive.
const Max = 1200

// LimitUnlessLocal is Limit for a dialer, but leaves loopback and unix sockets alone.
func LimitUnlessLocal(network, address string, socket syscall.RawConn) error {
	remote, err := netip.ParseAddrPort(address)
	if err != nil || remote.Addr().IsLoopback() {
		return nil
	}
	return Limit(network, address, socket)
}
