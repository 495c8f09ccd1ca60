package consul

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"

	"github.com/peerhq/peer/agent/internal/registry"
)

// The types in this file have the JSON shape of Consul's responses. Their methods and
// constructors convert from the Source's Node and Instance.

// node is Consul's JSON for a node, in catalog and health responses.
type node struct {
	ID              string
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	Meta            map[string]string
}

// service is Consul's JSON for a service instance, in health and node responses.
type service struct {
	ID                string
	Service           string
	Tags              []string
	Address           string                   // empty: the node's address
	TaggedAddresses   map[string]taggedAddress `json:",omitempty"`
	Meta              map[string]string
	Port              uint16
	Weights           weights
	EnableTagOverride bool

	// These fields are always empty. They exist because clients filter on them to exclude
	// proxies.
	Kind    string                                  `json:"-"`
	Connect struct{ Native bool }                   `json:"-"`
	Proxy   struct{ DestinationServiceName string } `json:"-"`
}

// taggedAddress is a registry.TaggedAddress with Consul's keys.
type taggedAddress struct {
	Address string
	Port    uint16
}

func taggedAddresses(all map[string]registry.TaggedAddress) map[string]taggedAddress {
	if len(all) == 0 {
		return nil
	}
	out := make(map[string]taggedAddress, len(all))
	for name, a := range all {
		out[name] = taggedAddress(a)
	}
	return out
}

type weights struct{ Passing, Warning int }

// check is the result of one check of a node or of a service on it.
type check struct {
	Node        string
	CheckID     string
	Name        string
	Status      string // passing, warning, critical
	Notes       string
	Output      string
	ServiceID   string
	ServiceName string
	ServiceTags []string
	Type        string
}

// healthEntry is one instance in a response of /v1/health/service.
type healthEntry struct {
	Node    node
	Service service
	Checks  []check
}

// catalogEntry is one instance in a response of /v1/catalog/service.
type catalogEntry struct {
	ID                       string
	Node                     string
	Address                  string
	Datacenter               string
	TaggedAddresses          map[string]string
	NodeMeta                 map[string]string
	ServiceKind              string
	ServiceID                string
	ServiceName              string
	ServiceTags              []string
	ServiceAddress           string
	ServiceTaggedAddresses   map[string]taggedAddress `json:",omitempty"`
	ServiceWeights           weights
	ServiceMeta              map[string]string
	ServicePort              uint16
	ServiceEnableTagOverride bool
}

// nodeID returns an id in the form of a UUID, which clients expect. It is always the same
// for the same name.
func nodeID(datacenter, name string) string {
	h := sha256.Sum256([]byte(datacenter + "\x00" + name))
	return fmt.Sprintf("%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}

func formatIP(ip netip.Addr) string {
	if !ip.IsValid() {
		return ""
	}
	return ip.Unmap().String()
}

func (h *handler) node(n Node) node {
	dc := h.source.Datacenter()
	addr := formatIP(n.IP)
	family := "_ipv6"
	if n.IP.Unmap().Is4() {
		family = "_ipv4"
	}
	return node{
		ID: nodeID(dc, n.Name), Node: n.Name, Address: addr, Datacenter: dc,
		TaggedAddresses: map[string]string{"lan": addr, "wan": addr, "lan" + family: addr, "wan" + family: addr}, Meta: orEmptyMap(n.Tags),
	}
}

func (i Instance) service() service {
	return service{
		ID: i.ID, Service: i.Service, Tags: orEmpty(i.Tags), Address: i.Addr, Meta: orEmptyMap(i.Meta), Port: i.Port,
		Weights: weights{Passing: max(i.Weight, 1), Warning: 1}, TaggedAddresses: taggedAddresses(i.TaggedAddresses),
	}
}

func (h *handler) catalogEntry(i Instance) catalogEntry {
	n := h.node(i.Node)
	s := i.service()
	return catalogEntry{
		ID: n.ID, Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses, NodeMeta: n.Meta,
		ServiceID: s.ID, ServiceName: s.Service, ServiceTags: s.Tags, ServiceAddress: s.Address, ServiceWeights: s.Weights,
		ServiceMeta: s.Meta, ServicePort: s.Port, ServiceTaggedAddresses: s.TaggedAddresses,
	}
}

const (
	passing  = "passing"
	warning  = "warning"
	critical = "critical"
	// maintenance is the Type of the critical check that marks a drained node or instance (one
	// taken out of load balancing). It is also the worst value of localHealth.AggregatedStatus.
	maintenance = "maintenance"
)

// checks returns the checks of the node itself.
func (n Node) checks() []check {
	c := check{
		Node: n.Name, CheckID: "serfHealth", Name: "Serf Health Status", Status: passing, Output: "the peer is alive",
		ServiceTags: []string{},
	}
	if n.UnhealthyReason != "" {
		c.Status = critical
		c.Output = n.UnhealthyReason
	}
	return append([]check{c}, n.maintenanceChecks()...)
}

// checks returns the critical check by which Consul shows maintenance mode, or nil if the node or
// instance is not drained. c provides the node and service fields.
func (d Drain) checks(c check, id, name string) []check {
	if !d.Enabled {
		return nil
	}
	c.CheckID = id
	c.Name = name
	c.Type = maintenance
	c.Status = critical
	c.Output = ""
	c.Notes = cmp.Or(d.Reason, "it is draining")
	return []check{c}
}

func (n Node) maintenanceChecks() []check {
	return n.Drain.checks(check{Node: n.Name, ServiceTags: []string{}}, "_node_maintenance", "Node Maintenance Mode")
}

func (i Instance) maintenanceChecks() []check {
	return i.Drain.checks(i.summaryCheck(), "_service_maintenance:"+i.ID, "Service Maintenance Mode")
}

// summaryCheck returns a single check that stands for all checks of the instance. Members gossip
// only the worst result of an instance's checks, not the individual results.
func (i Instance) summaryCheck() check {
	return check{
		Node: i.Node.Name, CheckID: "service:" + i.ID, Name: "Service '" + i.Service + "' check", Status: i.Health, Output: i.Output,
		ServiceID: i.ID, ServiceName: i.Service, ServiceTags: orEmpty(i.Tags),
	}
}

// checks returns the instance's summary check, if it has health checks, and its maintenance
// check, if it is draining.
func (i Instance) checks() []check {
	if i.Health == "" {
		return i.maintenanceChecks()
	}
	return append([]check{i.summaryCheck()}, i.maintenanceChecks()...)
}

func (h *handler) healthEntry(i Instance) healthEntry {
	return healthEntry{Node: h.node(i.Node), Service: i.service(), Checks: append(i.Node.checks(), i.checks()...)}
}

// passes reports whether all of e's checks pass.
func (e healthEntry) passes() bool {
	for _, c := range e.Checks {
		if c.Status != passing {
			return false
		}
	}
	return true
}

func orEmpty(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}

func orEmptyMap(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
