package address

import (
	"fmt"
	"net"
	"net/netip"
)

// Host provides the addresses and routes of a machine to a Chooser.
type Host interface {
	// Addrs returns the addresses of all interfaces. It is called every few seconds.
	Addrs() ([]netip.Addr, error)
	// Interfaces returns the addresses of the interfaces that are up, with their names. It
	// is slow on a host with hundreds of containers.
	Interfaces() ([]Interface, error)
	// SourceAddr returns the source address of packets to an address, or the zero Addr if there
	// is no route. It sends no packet. On Linux it prefers a lasting IPv6 address to a temporary one.
	SourceAddr(to netip.Addr) netip.Addr
}

// localHost is the Host for the machine that this process runs on.
type localHost struct{}

func (localHost) Addrs() ([]netip.Addr, error) {
	addrs, err := net.InterfaceAddrs()
	return toNetipAddrs(addrs), err
}

func (localHost) Interfaces() ([]Interface, error) {
	ifaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces: %w", err)
	}
	var out []Interface
	for _, i := range ifaces {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, _ := i.Addrs() // fails if the interface has disappeared
		for _, a := range toNetipAddrs(addrs) {
			out = append(out, Interface{Name: i.Name, Addr: a})
		}
	}
	return out, nil
}

// toNetipAddrs returns the IP addresses in addrs, with IPv4-mapped addresses unmapped.
func toNetipAddrs(addrs []net.Addr) []netip.Addr {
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

func (localHost) SourceAddr(to netip.Addr) netip.Addr {
	dialer := net.Dialer{Control: avoidTemporarySource}
	c, err := dialer.Dial("udp", netip.AddrPortFrom(to, DefaultPort).String())
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
