package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/cluster/internal/text"
	"github.com/peerhq/peer/internal/base/naming"
)

const (
	// lookupTimeout is the timeout to resolve an advertised name.
	lookupTimeout = 5 * time.Second
	// lookupInterval is how often an advertised name is resolved again while the host's own
	// addresses do not change. One minute is a common TTL for dynamic DNS records.
	lookupInterval = time.Minute
)

// Chooser chooses the address that a peer advertises. Its exported fields must not change
// after the first call of Choose.
type Chooser struct {
	// Bind is the address to which the gossip port is bound.
	Bind netip.Addr
	// Advertise is the configured address, without a port: an IP address, a go-sockaddr template, a
	// DNS name, or empty for none.
	Advertise string
	// Resolver resolves Advertise if it is a name. Default: net.DefaultResolver.
	Resolver Resolver
	// Host provides the addresses and routes of the machine. Default: the local machine.
	Host Host

	lastChoice   Choice
	resolvedAt   time.Time    // when Advertise was last resolved
	hostAddrs    []netip.Addr // the host's addresses at the last check
	ifaces       []Interface  // cached result of Host.Interfaces
	ifacesReadAt time.Time    // when ifaces was read
	ifacesErr    error        // error from reading ifaces
}

// Automatic reports whether the address is chosen from the routes to other peers. That is so if
// Advertise is empty and Bind is a wildcard. Go listens on both IPv4 and IPv6 for either wildcard,
// so the chosen address may be of either version.
func (c *Chooser) Automatic() bool { return c.Advertise == "" && c.Bind.IsUnspecified() }

// Choose returns the address to advertise now, and is meant to be called every few seconds. It uses
// Advertise if that is set, otherwise Bind unless that is a wildcard, and otherwise the address
// from which this host reaches peers. It fails if other hosts cannot dial the configured address.
// With an error it also returns the previous choice.
//
// A template or name is evaluated again once a minute, and when the host's addresses have
// changed. A name may take five seconds; all else takes less than a millisecond.
func (c *Chooser) Choose(ctx context.Context, peers Peers) (Choice, error) {
	switch bind := c.Bind.Unmap(); {
	case c.Automatic():
		// Also refresh periodically: an interface can go up or down without an address change.
		if c.refreshHostAddrs() || time.Since(c.ifacesReadAt) >= lookupInterval {
			c.ifaces, c.ifacesErr = c.host().Interfaces()
			c.ifacesReadAt = time.Now()
		}
		c.lastChoice = c.chooseAutomatic(peers)
	case c.Advertise == "" && isLinkLocal6(bind):
		return c.lastChoice, fmt.Errorf("bind %s: other hosts cannot dial a link-local address: set %s to an address that they can reach, or change %s",
			bind, naming.Advertise(), naming.Bind())
	case c.Advertise == "":
		c.lastChoice = Choice{Addr: bind}
	case c.resolveDue():
		c.resolvedAt = time.Now()
		choice, err := c.chooseConfigured(ctx, bind)
		if err != nil {
			return c.lastChoice, err
		}
		c.lastChoice = choice
	}
	return c.lastChoice, nil
}

// resolveDue reports whether Advertise must be evaluated again.
func (c *Chooser) resolveDue() bool {
	dynamic := isDNSName(c.Advertise) || isTemplate(c.Advertise)
	if dynamic && c.refreshHostAddrs() {
		return true
	}
	return time.Since(c.resolvedAt) >= lookupInterval
}

// refreshHostAddrs reads the host's addresses into hostAddrs, and reports whether they have changed
// since the last call.
func (c *Chooser) refreshHostAddrs() bool {
	addrs, _ := c.host().Addrs() // if this fails, so does Interfaces, whose error is reported
	slices.SortFunc(addrs, netip.Addr.Compare)
	changed := !slices.Equal(addrs, c.hostAddrs)
	c.hostAddrs = addrs
	return changed
}

func (c *Chooser) host() Host {
	if c.Host == nil {
		return localHost{}
	}
	return c.Host
}

// chooseConfigured resolves Advertise. The choice has a warning if traffic to that address would
// not reach a port that is bound to bind, or could come only from this host.
func (c *Chooser) chooseConfigured(ctx context.Context, bind netip.Addr) (Choice, error) {
	addr, err := c.resolve(ctx, bind)
	if err != nil {
		return Choice{}, fmt.Errorf("advertise %s: %w", text.Quote(c.Advertise), err)
	}
	if why := whyNotDialable(addr); why != "" {
		return Choice{}, fmt.Errorf("advertise %s: %s", text.Quote(c.Advertise), why)
	}
	warning := ""
	switch {
	case addr.IsLoopback() && !bind.IsLoopback():
		warning = fmt.Sprintf("advertising %s: only peers on this host can reach it; set %s to an address that other hosts can reach", addr, naming.Advertise())
	case bind.IsLoopback() && !addr.IsLoopback(), isLinkLocal6(bind):
		warning = fmt.Sprintf(
			"advertising %s but bound to %s: other hosts can connect only if the traffic is forwarded; otherwise set %s to the advertised address or to 0.0.0.0",
			addr, bind, naming.Bind())
	case !bind.IsUnspecified() && bind.Is4() != addr.Is4():
		warning = fmt.Sprintf(
			"advertising %s but bound to %s, which uses the other IP version: other hosts can connect only through address translation; otherwise set %s to [::] or to the advertised address",
			addr, bind, naming.Bind())
	}
	return Choice{Addr: addr, Warning: warning}, nil
}

// resolve returns the address that Advertise resolves to. If a name has several, it prefers the
// previous choice, and then an address with the same IP version as bind. A failed DNS lookup is
// returned as an UnresolvedError, which tells the caller that a later attempt may succeed.
func (c *Chooser) resolve(ctx context.Context, bind netip.Addr) (netip.Addr, error) {
	s := c.Advertise
	if isTemplate(s) {
		return expandTemplate(s)
	}
	if ip, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return ip.Unmap(), nil
	}
	r := c.Resolver
	if r == nil {
		r = net.DefaultResolver
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs, err := lookupHost(ctx, r, s, 0)
	if err != nil {
		return netip.Addr{}, UnresolvedError{fmt.Errorf("%w%s", err, dnsErrorAdvice(err))}
	}
	if len(addrs) == 0 {
		return netip.Addr{}, UnresolvedError{errors.New("the name has no usable address: use an IP address")}
	}
	if c.lastChoice.Addr.IsValid() && slices.Contains(addrs, netip.AddrPortFrom(c.lastChoice.Addr, 0)) {
		return c.lastChoice.Addr, nil
	}
	for _, a := range addrs {
		if bind == netip.IPv6Unspecified() || bind.Is4() == a.Addr().Is4() {
			return a.Addr(), nil
		}
	}
	return addrs[0].Addr(), nil
}

// SplitAdvertise splits a configured advertise address into host and port; port is 0 if there is
// none. host may be a template or a name, which is checked but not resolved. An address that
// other hosts cannot dial is an error.
func SplitAdvertise(s string) (host string, port uint16, err error) {
	host, p, ok := splitHostPort(s)
	if ok {
		port, ok = parsePort(p)
		if !ok || port == 0 {
			return "", 0, fmt.Errorf("advertise %s: port %s: use a port from 1 to 65535", text.Quote(s), text.Quote(p))
		}
		if host == "" {
			return "", 0, fmt.Errorf("advertise %s: the host is missing: use HOST or HOST:PORT", text.Quote(s))
		}
	} else {
		host = s
	}
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		if why := whyNotDialable(ip.Unmap()); why != "" {
			return "", 0, fmt.Errorf("advertise %s: %s", text.Quote(s), why)
		}
	}
	if isTemplate(host) {
		if _, err := parseTemplate(host); err != nil {
			return "", 0, fmt.Errorf("advertise %s: %w", text.Quote(s), err)
		}
	} else if isDNSName(host) {
		if why := whyInvalidHost(host); why != "" {
			return "", 0, fmt.Errorf("advertise %s: %s", text.Quote(s), why)
		}
	}
	return host, port, nil
}

// whyNotDialable returns why other hosts cannot dial ip, "" if they can.
func whyNotDialable(ip netip.Addr) string {
	switch {
	case ip.IsUnspecified() || ip.IsMulticast():
		return fmt.Sprintf("%s is not a host address: use an address at which other members can reach this host", ip)
	case ip.Zone() != "":
		return "an address with a zone is valid only on this host: set " + naming.Advertise() + " to an address without a zone that other hosts can reach"
	case isLinkLocal6(ip):
		return fmt.Sprintf("%s is a link-local address, which other hosts cannot dial: set %s to an address that they can reach", ip, naming.Advertise())
	}
	return ""
}

// isDNSName reports whether s must be resolved by DNS: it is neither a template nor an IP address,
// nor empty.
func isDNSName(s string) bool {
	if s == "" || isTemplate(s) {
		return false
	}
	_, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return err != nil
}
