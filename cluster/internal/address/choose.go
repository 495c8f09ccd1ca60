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

func (i Interface) String() string { return strings.TrimSpace(i.Name + " " + i.Addr.String()) }

// Choice is the address to advertise.
type Choice struct {
	Addr    netip.Addr
	Warning string // for an operator, if the address may be wrong; otherwise ""
}

// Peers are the known addresses of the cluster. They may include this host's own.
type Peers struct {
	Answered []netip.Addr // seeds at which another member has answered
	Seeds    []netip.Addr // all seeds
	Alive    []netip.Addr // other members that are alive
	Members  []netip.Addr // all other members
}

// maxRouteLookups is how many routes are looked up for one list of peers and one IP version. Each
// takes four system calls, every few seconds.
const maxRouteLookups = 8

// internetAddrs are the addresses of a root name server, used to find the default route.
var internetAddrs = []netip.Addr{netip.MustParseAddr("198.41.0.4"), netip.MustParseAddr("2001:503:ba3e::2:30")}

// rank orders addresses by how likely other hosts can reach them, the best first.
type rank int

const (
	rankPrivate rank = iota
	rankCGNAT        // RFC 6598: carriers, clouds, overlays
	rankPublic
	// The ranks below are last resorts.
	rankLinkLocal
	rankHostOnly // on a bridge that reaches only this host's containers or VMs
	rankLoopback
)

var cgnatPrefix = netip.MustParsePrefix("100.64.0.0/10")

// candidate is an address that this host could advertise.
type candidate struct {
	Interface
	rank       rank
	routeCount int // number of destinations for which it is the source address
}

// candidates returns the addresses of this host that other hosts could dial, each with the number
// of destinations for which the kernel would use it as the source address.
func (c *Chooser) candidates(destinations []netip.Addr) []candidate {
	var all []candidate
	for _, i := range c.ifaces {
		all = append(all, candidate{Interface: i})
	}
	lookups := map[bool]int{} // number of route lookups, keyed by Is4
	for _, a := range slices.Compact(slices.SortedFunc(slices.Values(destinations), netip.Addr.Compare)) {
		lookups[a.Is4()]++
		if lookups[a.Is4()] > maxRouteLookups {
			continue
		}
		source := c.host().SourceAddr(a)
		if !source.IsValid() || source.IsLoopback() {
			continue
		}
		i := slices.IndexFunc(all, func(k candidate) bool { return k.Addr == source })
		if i < 0 { // a sandbox may hide the interfaces
			i = len(all)
			all = append(all, candidate{Addr: source})
		}
		all[i].routeCount++
	}
	for i, k := range all {
		all[i].rank = rankOf(k.Interface)
	}
	return slices.DeleteFunc(all, func(k candidate) bool { return whyNotDialable(k.Addr) != "" })
}

// chooseAutomatic returns the address to advertise for a port that is bound to a wildcard. It tries
// the lists in p in the order of their declaration. For the first list with a routable peer, it
// returns the source address that reaches most peers of that list. Seeds come before members
// because an operator configured them, while a member's address may be a guess.
func (c *Chooser) chooseAutomatic(p Peers) Choice {
	// If a seed resolves to an address of this host, other members will dial this host there, so
	// that address is a good choice. Loopback, link-local and container bridge addresses are
	// excluded, because every host may have the same ones.
	isLocal := func(a netip.Addr) bool { return a.IsLoopback() || slices.Contains(c.hostAddrs, a) }
	remote := func(all []netip.Addr) []netip.Addr { return slices.DeleteFunc(slices.Clone(all), isLocal) }
	selfSeeds := slices.DeleteFunc(slices.Clone(p.Seeds), func(a netip.Addr) bool {
		return !slices.ContainsFunc(c.ifaces, func(i Interface) bool { return i.Addr == a && rankOf(i) < rankLinkLocal })
	})
	for _, to := range [][]netip.Addr{remote(p.Answered), remote(p.Seeds), selfSeeds, remote(p.Alive), remote(p.Members)} {
		if all := slices.DeleteFunc(c.candidates(to), func(k candidate) bool { return k.routeCount == 0 }); len(all) > 0 {
			return Choice{Addr: slices.MinFunc(all, func(a, b candidate) int {
				return cmp.Or(compareLastResortAndFamily(a, b), b.routeCount-a.routeCount,
					trueFirst(a.Addr == c.lastChoice.Addr, b.Addr == c.lastChoice.Addr), int(a.rank-b.rank))
			}).Addr}
		}
	}
	// There is no route to any peer. Keep the previous address, because a host usually gets the
	// same one again after a network outage.
	if len(remote(p.Members)) > 0 && c.lastChoice.Addr.IsValid() && !c.lastChoice.Addr.IsLoopback() {
		return c.lastChoice
	}
	return c.guess()
}

// guess returns the address to advertise while there is no route to any peer. It prefers a
// private address to a public one, and then the address of the default route.
func (c *Chooser) guess() Choice {
	all := c.candidates(internetAddrs)
	for i, k := range all {
		// The interface of the default route leads to other hosts even if it is named like a
		// container bridge, so its name is ignored.
		if k.routeCount > 0 {
			all[i].rank = rankOf(Interface{Addr: k.Addr})
			if all[i].rank == rankCGNAT {
				all[i].rank = rankPrivate
			}
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(trueFirst(a.rank < rankLoopback, b.rank < rankLoopback), compareLastResortAndFamily(a, b), int(a.rank-b.rank), b.routeCount-a.routeCount)
	})
	all = append(all, candidate{Addr: netip.AddrFrom4([4]byte{127, 0, 0, 1}), rank: rankLoopback})
	best := all[0]
	if best.rank == rankLoopback {
		warning := fmt.Sprintf("waiting for this host to get an address: until then it advertises %s, which only peers on this host can reach", best.Addr)
		if c.ifacesErr != nil {
			warning += fmt.Sprintf(" (%v)", c.ifacesErr)
		}
		return Choice{Addr: best.Addr, Warning: warning}
	}
	unambiguous := best.routeCount > 0 || all[1].rank > rankCGNAT
	if best.rank == rankPrivate && unambiguous {
		return Choice{Addr: best.Addr}
	}
	var names []string
	for _, k := range all[:min(len(all), 8)] {
		if k.rank < rankLoopback {
			names = append(names, k.String())
		}
	}
	return Choice{
		Addr:    best.Addr,
		Warning: fmt.Sprintf("advertising %s, a guess until there is a route to a seed or a member; candidates: %s", best.Addr, strings.Join(names, ", ")),
	}
}

// compareLastResortAndFamily sorts link-local, host-only and loopback addresses last, and otherwise
// IPv4 before IPv6, so that hosts with both versions agree on one.
func compareLastResortAndFamily(a, b candidate) int {
	return cmp.Or(trueFirst(a.rank < rankLinkLocal, b.rank < rankLinkLocal), trueFirst(a.Addr.Is4(), b.Addr.Is4()))
}

// trueFirst is a comparison function that orders true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func rankOf(i Interface) rank {
	switch {
	case i.Addr.IsLoopback():
		return rankLoopback
	case isHostOnly(i.Name):
		return rankHostOnly
	case i.Addr.IsLinkLocalUnicast():
		return rankLinkLocal
	case cgnatPrefix.Contains(i.Addr):
		return rankCGNAT
	case i.Addr.IsPrivate():
		return rankPrivate
	}
	return rankPublic
}

// isHostOnly reports whether an interface usually leads only to containers or virtual
// machines of this host. Its address is often the same on every host.
func isHostOnly(iface string) bool {
	for _, p := range []string{
		"docker", "br-", "veth", "virbr", "vmnet", "vboxnet", "lxcbr", "lxdbr", "incusbr", "podman",
		"cni", "cali", "cilium", "flannel", "kube", "nodelocaldns", "weave", "dummy", "waydroid",
	} {
		if strings.HasPrefix(iface, p) {
			return true
		}
	}
	return false
}
