package catalog

import (
	"net/netip"
	"slices"

	"github.com/peerhq/peer/cluster"
)

// Replacements returns the addresses of the other instances that could take the traffic of s, an
// instance on this host. They are in rotation, and not just as a last resort. They also have all
// the tags of s, because callers that ask for a primary cannot use a replica. The address of an
// instance with a host name has only its port.
func (c *Catalog) Replacements(s cluster.Service) (out []netip.AddrPort) {
	service := c.State().Find(s.Name)
	if service == nil {
		return nil
	}
	for _, e := range service.Endpoints {
		same := e.Member.Self && e.Service.Key() == s.Key()
		hiddenFromCallers := e.Service.Local && !s.Local
		lacksTag := slices.ContainsFunc(s.Tags, func(tag string) bool { return !slices.Contains(e.Service.Tags, tag) })
		if same || hiddenFromCallers || lacksTag || !e.Eligible() || e.isLastResort() {
			continue
		}
		ip, _ := netip.ParseAddr(e.Addr())
		out = append(out, netip.AddrPortFrom(ip.Unmap(), e.Port()))
	}
	return out
}
