package address

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/internal/base/naming"
)

// ParseBind parses the address of the gossip port, HOST:PORT. HOST is an IP address of
// this host (IPv6 in brackets), localhost, a go-sockaddr template, or empty for every
// address. Other names are refused, because they may stand for another host or
// several addresses. A link-local IPv6 address needs its zone, as in [fe80::1%eth0]:PORT.
// Port 0 chooses a free port.
func ParseBind(s string) (netip.AddrPort, error) {
	bad := func(format string, args ...any) (netip.AddrPort, error) {
		return netip.AddrPort{}, fmt.Errorf("bind %s: %s", text.Quote(s), fmt.Sprintf(format, args...))
	}
	host, p, ok := splitHostPort(s)
	if !ok {
		switch ip, err := netip.ParseAddr(strings.Trim(s, "[]")); {
		case s == "":
			return bad("it is empty: use HOST:PORT, such as 0.0.0.0:%d", DefaultPort)
		case err == nil:
			return bad("the port is missing: use %s", netip.AddrPortFrom(ip.Unmap(), DefaultPort))
		case strings.Trim(s, "0123456789") == "":
			return bad("the host is missing: use HOST:PORT, or :%s for every address of this host", s)
		case strings.Count(s, ":") > 1:
			return bad("put an IPv6 address in brackets: [ADDRESS]:PORT")
		}
		return bad("the port is missing: use HOST:PORT, such as 0.0.0.0:%d", DefaultPort)
	}
	port, ok := parsePort(p)
	if !ok {
		return bad("port %s: use a number from 0 to 65535; the default is %d", text.Quote(p), DefaultPort)
	}

	var addr netip.Addr
	switch {
	case host == "":
		addr = netip.IPv4Unspecified()
	case strings.EqualFold(host, "localhost"):
		addr = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case host == "*":
		return bad("use 0.0.0.0:%d or [::]:%d for every address", port, port)
	case isTemplate(host):
		ip, err := expandTemplate(host)
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("bind %s: %w", text.Quote(s), err)
		}
		addr = ip
	default:
		ip, err := netip.ParseAddr(host)
		if err != nil {
			return bad("%s is not an IP address: use one of this host's addresses, 0.0.0.0 for all, or for an interface '{{ GetInterfaceIP \"eth0\" }}:%d'",
				text.Quote(host), port)
		}
		addr = ip.Unmap()
	}
	switch {
	case addr.IsMulticast():
		return bad("%s is a multicast address: use one of this host's addresses, or 0.0.0.0 for all", addr)
	case text.Unprintable(addr.Zone()) >= 0:
		return bad("its zone has unprintable characters: put an interface name after the %%")
	case isLinkLocal6(addr) && addr.Zone() == "":
		return bad(
			"%s is a link-local address, so it needs an interface: add its zone, as in [%s%%eth0]:%d, and set %s to an address that other hosts can reach",
			addr, addr, port, naming.Advertise())
	case !isLinkLocal6(addr) && addr.Zone() != "":
		return bad("only a link-local address has a zone: use [%s]:%d", addr.WithZone(""), port)
	}
	return netip.AddrPortFrom(addr, port), nil
}

// isLinkLocal6 reports whether a is an IPv6 address that is valid only on one link.
func isLinkLocal6(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() }

// splitHostPort splits HOST:PORT. Unlike net.SplitHostPort it accepts a template, which
// may contain colons and brackets.
func splitHostPort(s string) (host, port string, ok bool) {
	if isTemplate(s) {
		end := strings.LastIndex(s, "}}")
		if end < 0 {
			return "", "", false
		}
		i := strings.LastIndexByte(s[end:], ':')
		if i < 0 {
			return "", "", false
		}
		return s[:end+i], s[end+i+1:], true
	}
	i := strings.LastIndexByte(s, ':')
	if i < 0 {
		return "", "", false
	}
	host = s[:i]
	port = s[i+1:]
	if inner, found := strings.CutPrefix(host, "["); found {
		host, ok = strings.CutSuffix(inner, "]")
		return host, port, ok
	}
	return host, port, !strings.ContainsAny(host, ":]")
}

// parsePort parses a port from 0 to 65535.
func parsePort(s string) (uint16, bool) {
	p, err := strconv.ParseUint(s, 10, 16)
	return uint16(p), err == nil
}
