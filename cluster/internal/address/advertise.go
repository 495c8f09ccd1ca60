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
)

const (
	// lookupWithin is the timeout to resolve an advertised name.
	lookupWithin = 5 * time.Second
	// lookupEvery is how often an advertised name is resolved again while the host's own
	// addresses do not change: a common TTL of records that change.
	lookupEvery = time.Minute
	// maxLost is how many addresses that have disappeared are remembered.
	maxLost = 8
)

// Chooser chooses the address that a peer advertises: first with Choose, and then every
// few seconds with Again. Its exported fields must not change after Choose.
type Chooser struct {
	// Bind is the address to which the gossip port is bound.
	Bind netip.Addr
	// Advertise is the configured address, without a port: an IP address, a
	// go-sockaddr template, a name, or empty. See SplitAdvertise.
	Advertise string
	// Resolver resolves Advertise if it is a name. Default: net.DefaultResolver.
	Resolver Resolver
	// Peers are addresses of other peers, if any are known. An address of this host from
	// which it reaches them is preferred.
	Peers []netip.Addr
	// Host tells the addresses of the machine. Default: this one, with Peers.
	Host Host

	last   Choice
	addrs  []netip.Addr // of the host, when they were last compared
	route  netip.Addr   // the source address of its default route then
	lost   []netip.Addr // earlier choices that have disappeared
	looked time.Time    // when Advertise was last resolved
}

// Choose returns the address to advertise. A configured address is used as it is, and so
// is a specific Bind; both are errors if others cannot dial them. For a wildcard Bind it
// chooses the address of the host that fits best, with a warning if that is a guess.
func (c *Chooser) Choose(ctx context.Context) (Choice, error) {
	c.hostChanged()
	choice, err := c.choose(ctx)
	if err != nil {
		return Choice{}, err
	}
	c.last = choice
	return choice, nil
}

// Again returns the present choice, and whether its address has changed. It must be
// called after Choose. It takes microseconds while the host's addresses and default route
// stay the same. Once a minute it resolves a name again, which may take five seconds.
//
// The choice changes only if its address has disappeared from the host or the name, or if
// it was a makeshift and there is a better address now. An address that stands in for one
// that has disappeared is a makeshift. A host that has lost its addresses keeps the last
// choice: nobody can reach it anyway, and it usually gets the same address back. The last
// choice also stays after an error.
func (c *Chooser) Again(ctx context.Context) (choice Choice, changed bool, err error) {
	name := isName(c.Advertise)
	if c.fixed() || !c.hostChanged() && !(name && time.Since(c.looked) >= lookupEvery) {
		return c.last, false, nil
	}
	now, err := c.choose(ctx)
	switch {
	case err != nil:
		return c.last, false, err
	case now.Addr == c.last.Addr:
		c.last = now
		return now, false, nil
	case c.Advertise == "":
		here := slices.Contains(c.addrs, c.last.Addr)
		back := slices.Contains(c.lost, now.Addr) && now.rank <= c.last.rank
		if !back && !better(now, c.last, here) {
			return c.last, false, nil
		}
		c.lost = slices.DeleteFunc(c.lost, func(a netip.Addr) bool { return a == now.Addr })
		if !here && !back {
			c.lost = append(c.lost[max(len(c.lost)-maxLost+1, 0):], c.last.Addr)
		}
	}
	c.last = now
	return now, true, nil
}

// better reports whether now should replace last. here is true if the host still has the
// address of last.
func better(now, last Choice, here bool) bool {
	if now.rank < last.rank {
		return true
	}
	return !here && (now.rank < rankLinkLocal || now.rank <= last.rank)
}

// fixed reports whether the choice depends on nothing that can change.
func (c *Chooser) fixed() bool {
	if c.Advertise == "" {
		return !c.Bind.IsUnspecified()
	}
	return !isTemplate(c.Advertise) && !isName(c.Advertise)
}

// hostChanged reports whether the host's addresses or default route have changed since
// the last call.
func (c *Chooser) hostChanged() bool {
	if c.fixed() {
		return false
	}
	addrs, _ := c.host().Addrs()       // choose reports the error of Interfaces instead
	route, _ := c.host().Route(c.Bind) // without a default route it is the zero Addr
	slices.SortFunc(addrs, netip.Addr.Compare)
	if slices.Equal(addrs, c.addrs) && route == c.route {
		return false
	}
	c.addrs, c.route = addrs, route
	return true
}

func (c *Chooser) choose(ctx context.Context) (Choice, error) {
	bind := c.Bind.Unmap()
	switch {
	case c.Advertise != "":
		return c.explicit(ctx, bind)
	case linkLocal6(bind):
		return Choice{}, fmt.Errorf("bind %s: other hosts cannot dial a link-local address: give --advertise an address that they reach, or --bind another", bind)
	case !bind.IsUnspecified():
		return Choice{Addr: bind}, nil
	}
	all, ifacesErr := c.host().Interfaces()
	source, routeErr := c.host().Route(bind)
	return choose(bind, all, source, errors.Join(ifacesErr, routeErr)), nil
}

func (c *Chooser) host() Host {
	if c.Host == nil {
		return thisHost{c.Peers}
	}
	return c.Host
}

// explicit returns the choice for a configured Advertise.
func (c *Chooser) explicit(ctx context.Context, bind netip.Addr) (Choice, error) {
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
		warning = fmt.Sprintf("advertising %s: only peers on this host can reach it; give --advertise an address of this host that others reach", addr)
	case bind.IsLoopback() && !addr.IsLoopback(), linkLocal6(bind):
		warning = fmt.Sprintf("advertising %s but bound to %s: others get through only if something forwards to it; else set --bind to the address, or 0.0.0.0", addr, bind)
	case !hears(bind, addr):
		warning = fmt.Sprintf("advertising %s but bound to %s, of the other IP version: others get through only if something translates; else set --bind to [::] or to the address", addr, bind)
	}
	return Choice{Addr: addr, Warning: warning}, nil
}

// resolve returns the address that Advertise stands for. If a name has several, it
// returns the last choice if that is among them, otherwise one of an IP version that bind
// receives.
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
	c.looked = time.Now()
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	addrs, err := lookupHost(ctx, r, s, 0)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%w%s", err, seedFix(err))
	}
	if len(addrs) == 0 {
		return netip.Addr{}, errors.New("the name has no usable address: give an IP address")
	}
	if c.last.Addr.IsValid() && slices.Contains(addrs, netip.AddrPortFrom(c.last.Addr, 0)) {
		return c.last.Addr, nil
	}
	for _, a := range addrs {
		if hears(bind, a.Addr()) {
			return a.Addr(), nil
		}
	}
	return addrs[0].Addr(), nil
}

// SplitAdvertise splits a configured advertise address into host and port, 0 if there is
// none. host may be a template or a name, which is checked but not resolved. An address
// that nobody can dial is an error.
func SplitAdvertise(s string) (host string, port uint16, err error) {
	host, p, ok := splitHostPort(s)
	if !ok {
		host = s
	} else if port, ok = parsePort(p); !ok || port == 0 {
		return "", 0, fmt.Errorf("advertise %s: port %s: give one from 1 to 65535", text.Quote(s), text.Quote(p))
	} else if host == "" {
		return "", 0, fmt.Errorf("advertise %s: the host is missing: give HOST or HOST:PORT", text.Quote(s))
	}
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		if why := whyNotDialable(ip.Unmap()); why != "" {
			return "", 0, fmt.Errorf("advertise %s: %s", text.Quote(s), why)
		}
	}
	if isTemplate(host) {
		if err := parseTemplate(host); err != nil {
			return "", 0, fmt.Errorf("advertise %s: %w", text.Quote(s), err)
		}
	} else if isName(host) {
		if why := badHost(host); why != "" {
			return "", 0, fmt.Errorf("advertise %s: %s", text.Quote(s), why)
		}
	}
	return host, port, nil
}

// whyNotDialable returns why other hosts cannot dial ip, "" if they can.
func whyNotDialable(ip netip.Addr) string {
	switch {
	case ip.IsUnspecified() || ip.IsMulticast():
		return fmt.Sprintf("%s is no host's address: give one at which the other peers reach this one", ip)
	case ip.Zone() != "":
		return "an address with a zone means something on this host only: give --advertise an address without one, at which the other peers reach this one"
	case linkLocal6(ip):
		return fmt.Sprintf("%s is a link-local address, which other hosts cannot dial: give --advertise another, at which they reach this one", ip)
	}
	return ""
}

// isName reports whether s is neither a template nor an IP address, nor empty.
func isName(s string) bool {
	if s == "" || isTemplate(s) {
		return false
	}
	_, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return err != nil
}
