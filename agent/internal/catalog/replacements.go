package catalog

import (
	"net/netip"

	"github.com/peerhq/peer/cluster"
)

// Replacements returns the addresses of the other instances that could take the traffic of s, an
// instance on this host. They are in rotation, and not just as a last resort. The address of an
// instance with a host name has only its port.
func (c *Catalog) Replacements(s cluster.Service) (out []netip.AddrPort) {
	service := c.State().Find(s.Name)
	if service == nil {
		return nil
	}
	for _, e := range service.Endpoints {
		same := e.Member.Self && e.Service.Key() == s.Key()
		hiddenFromCallers := e.Service.Local && !s.Local
		if same || hiddenFromCallers || !e.Eligible() || e.isLastResort() {
			continue
		}
		ip, _ := netip.ParseAddr(e.Addr())
		out = append(out, netip.AddrPortFrom(ip.Unmap(), e.Port()))
	}
	return out
}
