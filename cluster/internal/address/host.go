package address

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// Host tells a Chooser the addresses of a machine.
type Host interface {
	// Addrs returns the addresses of all interfaces. It is called every few seconds.
	Addrs() ([]netip.Addr, error)
	// Interfaces returns the addresses of the interfaces that are up, with
	// their names.
	Interfaces() ([]Interface, error)
	// Route returns the source address of packets to other peers if their addresses are
	// known, or else to the Internet, over IPv4 if bind allows it, otherwise over IPv6. It
	// sends no packet.
	Route(bind netip.Addr) (netip.Addr, error)
}

// thisHost has the addresses of other peers, if they are known.
type thisHost struct{ peers []netip.Addr }

func (thisHost) Addrs() ([]netip.Addr, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces' addresses: %w", err)
	}
	return ips(addrs), nil
}

func (thisHost) Interfaces() ([]Interface, error) {
	ifaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces: %w", err)
	}
	var out []Interface
	for _, i := range ifaces {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			continue // the interface has disappeared
		}
		for _, a := range ips(addrs) {
			out = append(out, Interface{Name: i.Name, Addr: a})
		}
	}
	return out, nil
}

// ips converts the addresses of an interface.
func ips(addrs []net.Addr) []netip.Addr {
	out := make([]netip.Addr, 0, len(addrs))
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			if ip, ok := netip.AddrFromSlice(n.IP); ok {
				out = append(out, ip.Unmap())
			}
		}
	}
	return out
}

// rootServers are root name servers: no host has a special route to them.
var rootServers = []netip.Addr{netip.MustParseAddr("198.41.0.4"), netip.MustParseAddr("2001:503:ba3e::2:30")}

func (h thisHost) Route(bind netip.Addr) (netip.Addr, error) {
	var errs []error
	for _, to := range slices.Concat(h.peers, rootServers) {
		if to.IsLoopback() || bind.Unmap().Is4() && !to.Is4() {
			continue
		}
		c, err := net.Dial("udp", netip.AddrPortFrom(to, 53).String())
		if err != nil {
			errs = append(errs, err)
			continue
		}
		local := c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		c.Close() //nolint:errcheck // nothing was written
		return local, nil
	}
	return netip.Addr{}, fmt.Errorf("find the default route: %w", errors.Join(errs...))
}
