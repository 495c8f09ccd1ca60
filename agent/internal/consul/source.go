package consul

import (
	"context"
	"net/netip"
	"time"

	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/agent/internal/rotation"
)

// Node is a member of the cluster.
type Node struct {
	Name            string
	IP              netip.Addr
	Port            uint16 // the gossip port
	Tags            map[string]string
	UnhealthyReason string        // why the node is unhealthy, or "" if it is healthy
	RTT             time.Duration // round-trip time from this agent; 0 until measured
	Self            bool          // the node is this agent
	Drain           Drain
}

// Drain says whether a node or instance has been taken out of load balancing. Consul calls this
// maintenance mode.
type Drain struct {
	Enabled bool
	Reason  string
}

// Instance is one copy of a service, running on one node.
type Instance struct {
	ID      string // unique on its node
	Service string
	Node    Node
	Addr    string // empty: the node's address
	Port    uint16
	Tags    []string
	Meta    map[string]string
	Weight  int
	Health  string // passing, warning or critical; "" if unchecked
	Output  string // explains a Health of warning or critical
	Drain   Drain
	Status  rotation.Status

	TaggedAddresses map[string]registry.TaggedAddress

	// Reported is what the node currently reports for an instance with the status Restarting. It is
	// nil if the node has left or does not list the instance.
	Reported *Instance
}

// withoutGrace returns i as its node currently reports it, or false if the node does not list it.
func (i Instance) withoutGrace() (Instance, bool) {
	if i.Reported != nil {
		return *i.Reported, true
	}
	return i, i.Status != rotation.Restarting
}

// onHealthyNode returns i as it is shown when selected, because Consul's clients skip an instance
// whose node is critical.
func (i Instance) onHealthyNode() Instance {
	i.Node.UnhealthyReason = ""
	return i
}

// Service is the name of a service and the union of its instances' tags.
type Service struct {
	Name string
	Tags []string
}

// Source provides the cluster's nodes and services. Its methods are called concurrently, and the
// caller does not modify their results. Lists are in a stable order and omit members that have
// left. Each list comes with an index, a version number that is above 0 and increases when anything
// in the list changes except round-trip times.
type Source interface {
	// Datacenter returns the cluster's name, which Consul's clients see as the datacenter.
	Datacenter() string
	// Version returns the version of the agent.
	Version() string
	// Ready returns an error as long as the Source does not know the cluster yet.
	Ready() error
	// Nodes returns the members and their index.
	Nodes() ([]Node, uint64)
	// NodesChanged blocks until the index of Nodes differs from index and returns nil, or
	// returns ctx.Err().
	NodesChanged(ctx context.Context, index uint64) error
	// Services returns all services of the cluster.
	Services() ([]Service, uint64)
	// Instances returns the instances of one service. If no name matches exactly, it ignores
	// case. It includes restarting instances, even if their member has left.
	Instances(service string) ([]Instance, uint64)
	// InstancesOn returns the instances that run on node n.
	InstancesOn(n Node) []Instance
	// ServicesChanged blocks until the index of service (of all services if service is empty)
	// differs from index and returns nil, or returns ctx.Err().
	ServicesChanged(ctx context.Context, service string, index uint64) error
}
