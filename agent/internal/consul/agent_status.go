package consul

import (
	"net"
	"strconv"
)

// consulVersion is the Consul version that the agent reports. Nomad requires at least this
// version on a host before it places a job with a service there, and reporting a later version
// would make clients expect features that peer lacks.
const consulVersion = "1.8.0"

// selfNode returns the node of this agent.
func (h *handler) selfNode() Node {
	nodes, _ := h.source.Nodes()
	for _, n := range nodes {
		if n.Self {
			return n
		}
	}
	return Node{}
}

// gossipAddr returns the node's gossip address.
func (n Node) gossipAddr() string {
	return net.JoinHostPort(formatIP(n.IP), strconv.Itoa(int(n.Port)))
}

// agentSelf serves /v1/agent/self, with the fields that clients use, above all the datacenter.
func (h *handler) agentSelf(query) readOp {
	return nonBlockingRead(func() any {
		n := h.selfNode()
		dc := h.source.Datacenter()
		return map[string]any{
			"Config": map[string]any{
				"Datacenter": dc, "PrimaryDatacenter": dc, "NodeName": n.Name, "NodeID": nodeID(dc, n.Name),
				"Server": false, "Revision": "", "Version": consulVersion, "PeerVersion": h.source.Version(),
			},
			"DebugConfig": struct{}{},
			"Member":      n.member(),
			"Meta":        orEmptyMap(n.Tags),
			"Stats":       map[string]any{"consul": map[string]string{"server": "false"}},
		}
	})
}

// member is a node in the format of /v1/agent/members, which comes from Serf.
type member struct {
	Name   string
	Addr   string
	Port   uint16
	Tags   map[string]string
	Status int // 1: alive, 4: failed
}

func (n Node) member() member {
	m := member{Name: n.Name, Addr: formatIP(n.IP), Port: n.Port, Tags: orEmptyMap(n.Tags), Status: 1}
	if n.UnhealthyReason != "" {
		m.Status = 4
	}
	return m
}

// agentMembers serves /v1/agent/members.
func (h *handler) agentMembers(q query) readOp {
	return nonBlockingRead(func() any {
		out := []member{}
		nodes, _ := h.source.Nodes()
		for _, n := range nodes {
			if m := n.member(); q.matchesFilter(m) {
				out = append(out, m)
			}
		}
		return out
	})
}

// statusLeader serves /v1/status/leader. A peer cluster has no leader, but clients use this path
// to check that the cluster is up, so the agent names itself once it has joined.
func (h *handler) statusLeader(query) readOp {
	return nonBlockingRead(func() any {
		if h.source.Ready() != nil {
			return ""
		}
		return h.selfNode().gossipAddr()
	})
}

// statusPeers serves /v1/status/peers: the gossip addresses of the healthy members.
func (h *handler) statusPeers(query) readOp {
	return nonBlockingRead(func() any {
		out := []string{}
		nodes, _ := h.source.Nodes()
		for _, n := range nodes {
			if n.UnhealthyReason == "" {
				out = append(out, n.gossipAddr())
			}
		}
		return out
	})
}
