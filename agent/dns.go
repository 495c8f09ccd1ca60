package agent

import (
	"context"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/dns"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/endpoint"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/selector"
)

// DNSConfig configures the DNS server.
type DNSConfig struct {
	Addr     string `yaml:"addr"`     // HOST:PORT, UDP and TCP, such as 127.0.0.1:8600; default: no server
	Domain   string `yaml:"domain"`   // the zone; default "peer"
	Insecure bool   `yaml:"insecure"` // allows an address beyond loopback

	ARecordLimit int `yaml:"a_record_limit"` // the most addresses in an answer; default: all
}

// dnsServer is a running DNS server. Its own methods accept a nil receiver, which means that no
// server is configured.
type dnsServer struct {
	*dns.Server
	addr string
}

// dnsEndpoint holds the current DNS server, which a reload may replace.
type dnsEndpoint struct {
	membership *membership
	server     atomic.Pointer[dnsServer]
}

func (d *dnsEndpoint) start() error {
	s, err := d.open(d.membership.cfg.DNS)
	d.server.Store(s)
	return err
}

func (d *dnsEndpoint) stop(ctx context.Context) error { return d.server.Load().Close(ctx) }

// open starts a DNS server. It returns nil if none is configured.
func (d *dnsEndpoint) open(c DNSConfig) (*dnsServer, error) {
	if c.Addr == "" {
		return nil, nil
	}
	tcp, err := d.membership.cfg.Seams.Listen(context.Background(), "tcp", c.Addr)
	if err != nil {
		return nil, endpoint.ExplainListen("dns.addr", naming.Choose("Config.DNS.Addr", "--dns"), c.Addr, err)
	}
	udp, err := new(net.ListenConfig).ListenPacket(context.Background(), "udp", tcp.Addr().String())
	if err != nil {
		tcp.Close()
		return nil, endpoint.ExplainListen("dns.addr", naming.Choose("Config.DNS.Addr", "--dns"), c.Addr, err)
	}
	s, err := dns.Start(dns.Config{
		UDP: udp, TCP: tcp, Domain: c.Domain, Limit: c.ARecordLimit, Logger: d.membership.logger.Named("dns"),
	}, dnsSource{d.membership, new(dns.RoundRandomizer)})
	if err != nil {
		tcp.Close()
		udp.Close()
		return nil, err
	}
	return &dnsServer{s, tcp.Addr().String()}, nil
}

func (s *dnsServer) configure(c DNSConfig) {
	if s != nil {
		s.Configure(c.Domain, c.ARecordLimit)
	}
}

// Close stops the server.
func (s *dnsServer) Close(ctx context.Context) error {
	if s == nil {
		return nil
	}
	return s.Server.Close(ctx)
}

// addr returns the address of the DNS server, HOST:PORT, or "" if there is none.
func (d *dnsEndpoint) addr() string {
	if s := d.server.Load(); s != nil {
		return s.addr
	}
	return ""
}

// dnsWarnings returns the reasons why DNS clients may not find the service: its name is
// not a valid label, or differs only in case from one of the known names. known may
// contain duplicates.
func dnsWarnings(service string, known []string) (out []api.Warning) {
	if !api.HasDNSName(service) {
		return []api.Warning{{
			Code: warning.ServiceName, Text: fmt.Sprintf("DNS clients may not find the service %q: its name is not a valid label of a host name", service),
			Fix: "to use the service through DNS, choose a name of at most 63 letters, digits and hyphens, with no hyphen at either end",
		}}
	}
	var others []string
	for _, name := range known {
		if name != service && strings.EqualFold(name, service) && !slices.Contains(others, name) {
			others = append(others, name)
		}
	}
	for _, other := range others {
		found := strings.ToLower(service) // DNS prefers the lower-case name, or else the first in order
		if found != service && !slices.Contains(others, found) {
			found = min(service, slices.Min(others))
		}
		out = append(out, api.Warning{
			Code: warning.ServiceCase,
			Text: fmt.Sprintf("the services %q and %q differ in case only, and DNS finds only %q", min(service, other), max(service, other), found),
			Fix:  "use the same name if they are one service; otherwise rename one of them",
		})
	}
	return out
}

// nameWarnings returns the dnsWarnings of a service that was just registered. It reads the
// names from the registry and the cluster, because a query of the catalog would wait until the
// registration is announced.
func (d *dnsEndpoint) nameWarnings(service string) []api.Warning {
	known := d.membership.registry.NamesEqualFold(service)
	for _, m := range d.membership.cluster.View().Members {
		for i := 0; i < len(m.Services) && !m.Self && m.State != cluster.Left; i++ {
			if name := m.Services[i].Name; strings.EqualFold(name, service) {
				known = append(known, name)
			}
		}
	}
	return dnsWarnings(service, known)
}

// warnings returns the dnsWarnings of this host's services, each once. It warns of invalid
// labels only if this agent serves DNS.
func (d *dnsEndpoint) warnings() (out []api.Warning) {
	known := map[string][]string{} // by the name in lower case
	for _, s := range d.membership.catalog.State().Services {
		known[strings.ToLower(s.Name)] = append(known[strings.ToLower(s.Name)], s.Name)
	}
	for _, s := range d.membership.cluster.Self().Services {
		if api.HasDNSName(s.Name) || d.addr() != "" {
			out = append(out, dnsWarnings(s.Name, known[strings.ToLower(s.Name)])...)
		}
	}
	slices.SortFunc(out, func(a, b api.Warning) int { return strings.Compare(a.Text, b.Text) })
	return slices.Compact(out)
}

// dnsSource adapts the agent's membership and catalog to dns.Source. Each query for a
// service advances a round-robin selector, which rotates the answers. Each query type
// has its own selector: if alternating A and AAAA queries shared one, each would see
// only half of the instances in first place.
type dnsSource struct {
	*membership
	randomizer *dns.RoundRandomizer // says how many extra steps the round-robin takes after an answer
}

// Ready implements dns.Source.
func (src dnsSource) Ready() error { return src.requireJoined() }

// Version implements dns.Source.
func (src dnsSource) Version() uint64 { return src.catalog.State().Version }

// Service implements dns.Source.
func (src dnsSource) Service(q dns.ServiceQuery) ([]dns.Target, bool) {
	service := src.catalog.State().FindFold(q.Name)
	tagged := dnsTagFilter(q.Tag)
	if service == nil || !slices.ContainsFunc(service.Endpoints, tagged) {
		return nil, false
	}
	roundRobin := src.catalog.Selector(service.Name, tagged, selector.RoundRobin)
	if roundRobin == nil {
		return nil, false
	}
	key := fmt.Sprintf("dns next=%t %s %s", q.Next, q.Kind, q.Tag)
	roundRobin = roundRobin.Where(key, tagged)
	if q.Next && service.DefaultPolicy() == selector.Weighted {
		roundRobin = byWeight(roundRobin, q.Kind)
	}
	out := make([]dns.Target, 0, len(service.Endpoints))
	havePreferred := false
	for e, tier := range roundRobin.Order(selector.Want{}) {
		// Instances in the selector's lowest tier are returned only if there are no others.
		if tier == selector.LastResort && havePreferred {
			break
		}
		havePreferred = havePreferred || tier != selector.LastResort
		out = append(out, dnsTarget(e))
	}
	if len(out) == 0 {
		// Clients retry a refused connection, but nginx does not start if a name has no address.
		for _, e := range service.Endpoints {
			if tagged(e) && e.OnlyPortClosed() {
				out = append(out, dnsTarget(e))
			}
		}
	}
	for range src.randomizer.ExtraSteps(service.Name+"\n"+key, q.Kind, out) {
		_, _ = roundRobin.Next()
	}
	return out, true
}

// byWeight returns a weighted selector for an answer that has one record of this kind. It leaves out
// the instances without such a record, whose turns would otherwise go to their neighbors.
func byWeight(s *selector.Selector[*catalog.Endpoint], kind string) *selector.Selector[*catalog.Endpoint] {
	usable := s.Where("usable", func(e *catalog.Endpoint) bool { return !e.Unhealthy() && dnsTarget(e).MatchesKind(kind) })
	if usable.Len() > 0 {
		s = usable
	}
	return s.With(selector.Weighted)
}

// dnsTagFilter returns the filter of a query for tag, which may be empty.
func dnsTagFilter(tag string) func(*catalog.Endpoint) bool {
	return func(e *catalog.Endpoint) bool {
		return tag == "" || slices.ContainsFunc(e.Service.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
	}
}

func dnsTarget(e *catalog.Endpoint) dns.Target {
	return dns.Target{Node: e.Member.Name, NodeIP: e.Member.Addr.Addr(), Addr: e.Service.Addr, Port: e.Service.Port, Weight: e.Weight()}
}

// ServiceTags implements dns.Source.
func (src dnsSource) ServiceTags() iter.Seq2[string, string] {
	return func(yield func(service, tag string) bool) {
		for _, s := range src.catalog.State().Services {
			for i, e := range s.Endpoints {
				if i > 0 && slices.Equal(e.Service.Tags, s.Endpoints[i-1].Service.Tags) {
					continue // most instances repeat the tags of the previous one
				}
				for _, tag := range append([]string{""}, e.Service.Tags...) {
					if !yield(s.Name, tag) {
						return
					}
				}
			}
		}
	}
}

// Nodes implements dns.Source.
func (src dnsSource) Nodes() (out []string) {
	for _, m := range src.cluster.View().Members {
		out = append(out, m.Name)
	}
	return out
}

// Node implements dns.Source. Of several live members whose names differ in case only, it
// finds the one that started first.
func (src dnsSource) Node(name string) (ip netip.Addr, live, known bool) {
	var first cluster.Instance
	for _, m := range src.cluster.View().Members {
		if !strings.EqualFold(m.Name, name) {
			continue
		}
		known = true
		resolves := election.Serving(&m) || src.isSRVTarget(m.Name) // even if it is draining
		if resolves && (!live || m.Instance < first) {
			ip = m.Addr.Addr()
			live = true
			first = m.Instance
		}
	}
	return ip, live, known
}

// isSRVTarget reports whether some query would return a restarting instance on the member called
// name. That name must then resolve, although the member is not live.
func (src dnsSource) isSRVTarget(name string) bool {
	for _, service := range src.catalog.State().Services {
		for _, e := range service.OnMember(name) {
			selectedFor := func(tag string) bool { return service.Selects(e, dnsTagFilter(tag)) }
			if e.Restarting && slices.ContainsFunc(append([]string{""}, e.Service.Tags...), selectedFor) {
				return true
			}
		}
	}
	return false
}

// Self implements dns.Source.
func (src dnsSource) Self() string { return src.cfg.Name }

// Datacenter implements dns.Source. It returns the cluster's name, as the agent's Consul API does.
func (src dnsSource) Datacenter() string { return src.cfg.Cluster }

// ReverseNames implements dns.Source.
func (src dnsSource) ReverseNames(ip netip.Addr) (out []string) {
	for _, m := range src.cluster.View().Members {
		if election.Serving(&m) && m.Addr.Addr().Unmap() == ip.Unmap() {
			out = append(out, m.Name+".node")
		}
	}
	for _, s := range src.catalog.State().Services {
		hasAddr := func(e *catalog.Endpoint) bool {
			return e.Service.Addr != "" && e.Status() != rotation.Out && dnsTarget(e).ServiceIP() == ip.Unmap()
		}
		if api.HasDNSName(s.Name) && slices.ContainsFunc(s.Endpoints, hasAddr) {
			out = append(out, s.Name+".service")
		}
	}
	return out
}
