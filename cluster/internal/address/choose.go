package address

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Interface is an address of this host, with the name of its interface.
type Interface struct {
	Name string
	Addr netip.Addr
}

func (i Interface) String() string { return fmt.Sprintf("%s %s", i.Name, i.Addr) }

// Choice is the address to advertise.
type Choice struct {
	Addr    netip.Addr
	Warning string // for an operator, if the address may be wrong; otherwise ""
	Fix     string // what to do about Warning, if not to set --advertise

	rank rank
}

// rank orders addresses by how likely other hosts can reach them, the best first.
type rank int

const (
	rankPrivate rank = iota
	rankShared       // RFC 6598: carriers, clouds, overlays
	rankPublic
	// The ranks below are makeshifts: better than no address.
	rankLinkLocal
	rankInternal // leads to containers of this host
	rankLoopback
)

func rankOf(i Interface) rank {
	switch {
	case i.Addr.IsLoopback():
		return rankLoopback
	case isInternal(i.Name):
		return rankInternal
	case i.Addr.IsLinkLocalUnicast():
		return rankLinkLocal
	case sharedSpace.Contains(i.Addr):
		return rankShared
	case i.Addr.IsPrivate():
		return rankPrivate
	}
	return rankPublic
}

// choose returns the address to advertise for a port that is bound to a wildcard. all are
// the addresses of the host, source is the source address of its default route, and
// trouble is the error in finding either. It prefers source if that is private, then
// another private address, then source, then any other address.
func choose(bind netip.Addr, all []Interface, source netip.Addr, trouble error) Choice {
	source = source.Unmap()
	if !source.IsValid() || !hears(bind, source) || source.IsLoopback() || source.IsUnspecified() || linkLocal6(source) {
		source = netip.Addr{}
	}
	route := Interface{Name: "default route", Addr: source}
	var private, usable, loopback, unheard []Interface
	for _, i := range all {
		i.Addr = i.Addr.Unmap()
		if i.Addr == source {
			route.Name = i.Name
		}
		switch {
		case !i.Addr.IsValid() || i.Addr.IsUnspecified() || i.Addr.IsMulticast():
		case !hears(bind, i.Addr):
			if !i.Addr.IsLoopback() && !linkLocal6(i.Addr) {
				unheard = append(unheard, i)
			}
		case i.Addr.IsLoopback():
			loopback = append(loopback, i)
		case linkLocal6(i.Addr): // useless to others without a zone
		default:
			usable = append(usable, i)
			if isPrivate(i.Addr) && !isInternal(i.Name) {
				private = append(private, i)
			}
		}
	}
	for _, list := range [][]Interface{private, usable, loopback} {
		slices.SortStableFunc(list, func(a, b Interface) int {
			return cmp.Or(cmp.Compare(preference(a), preference(b)), cmp.Compare(a.Addr.BitLen(), b.Addr.BitLen()))
		})
	}

	const another = "choose another with --advertise ADDR"
	at := func(i Interface, warning string) Choice {
		return Choice{Addr: i.Addr, Warning: warning, rank: rankOf(i)}
	}
	switch {
	case source.IsValid() && isPrivate(source):
		return at(route, "")
	case len(private) == 1 && preference(private[0]) == 0:
		return at(private[0], "")
	case len(private) > 0:
		why := "one of several private addresses"
		if len(private) == 1 {
			why = "an address as overlays and carriers give it"
		}
		return at(private[0], fmt.Sprintf("bound to %s and advertising %s (%s), %s: %s; candidates: %s",
			bind, private[0].Addr, private[0].Name, why, another, list(usable)))
	case source.IsValid():
		if len(usable) == 0 {
			usable = []Interface{route}
		}
		return at(route, fmt.Sprintf("bound to %s and advertising %s, the source of the default route, for want of a private address: %s, or set --bind; candidates: %s",
			bind, source, another, list(usable)))
	case len(usable) > 0:
		return at(usable[0], fmt.Sprintf("bound to %s and advertising %s (%s), for want of a private address and a default route: %s; candidates: %s",
			bind, usable[0].Addr, usable[0].Name, another, list(usable)))
	}
	last := Interface{Addr: netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	if len(loopback) > 0 {
		last = loopback[0]
	}
	warning, fix := fmt.Sprintf("bound to %s and advertising %s: this host has no other address, so only peers on this host can reach it; when it has one, restart, or set it with --advertise ADDR", bind, last.Addr), ""
	if len(unheard) > 0 {
		warning = fmt.Sprintf("bound to %s and advertising %s: a port bound to IPv4 does not hear this host's addresses, which are of IPv6 only, so only peers on this host can reach it; candidates: %s", bind, last.Addr, list(unheard))
		fix = fmt.Sprintf("set --bind [::]:%d, which hears IPv6 too", DefaultPort)
	}
	if trouble != nil {
		warning += fmt.Sprintf(" (%s)", strings.ReplaceAll(trouble.Error(), "\n", "; "))
	}
	choice := at(last, warning)
	choice.Fix = fix
	return choice
}

// hears reports whether a socket bound to bind can receive packets to a, judging by the IP
// versions: [::] receives both.
func hears(bind, a netip.Addr) bool {
	if bind.Is4() {
		return a.Is4()
	}
	return bind.IsUnspecified() || a.Is6()
}

var sharedSpace = netip.MustParsePrefix("100.64.0.0/10") // RFC 6598: carriers, clouds, overlays

func isPrivate(a netip.Addr) bool { return a.IsPrivate() || sharedSpace.Contains(a) }

// isInternal reports whether an interface usually leads only to containers or virtual
// machines of this host. Its address is often the same on every host.
func isInternal(iface string) bool {
	for _, p := range []string{"docker", "br-", "veth", "virbr", "vmnet", "vboxnet", "lxcbr", "lxdbr", "incusbr", "podman", "cni", "cali", "cilium", "flannel", "kube", "nodelocaldns", "weave", "dummy", "waydroid"} {
		if strings.HasPrefix(iface, p) {
			return true
		}
	}
	return false
}

// preference orders candidates, the best first. Unlike rankOf it treats public and
// private addresses alike.
func preference(i Interface) int {
	switch r := rankOf(i); r {
	case rankPrivate, rankPublic:
		return 0
	default:
		return int(r)
	}
}

// list returns at most eight candidates as text for an operator.
func list(cs []Interface) string {
	const most = 8
	parts := make([]string, 0, most+1)
	for i, c := range cs {
		if i == most {
			parts = append(parts, fmt.Sprintf("and %d more", len(cs)-most))
			break
		}
		parts = append(parts, c.String())
	}
	return strings.Join(parts, ", ")
}
