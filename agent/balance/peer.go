package balance

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/rotation"
)

// Peer is a target for requests: an instance of a service, or a member (an agent in the cluster)
// if the Watch follows no service. A Peer is shared and must not be changed.
type Peer struct {
	Name       string // name of the member on the peer's host
	Addr       string // the address without the port
	Port       uint16
	Service    string            // "" if the peer is a member
	ID         string            // the instance's ID, unique on its host
	Tags       []string          // the service's tags
	Meta       map[string]string // the service's metadata
	MemberTags map[string]string
	Weight     int
	Health     api.ServiceHealth // "" if the service has no checks
	RTT        time.Duration     // round-trip time from the local agent; 0 if unknown
	Self       bool              // the peer runs on this host

	hostPort   string // caches HostPort
	inHomeZone bool   // the peer is in this program's zone, or zones are not used
	shards     int    // the service's total number of shards if the peer owns a shard, else 0
}

// HostPort returns p's address for net.Dial.
func (p *Peer) HostPort() string {
	if p.hostPort != "" {
		return p.hostPort
	}
	return net.JoinHostPort(p.Addr, strconv.Itoa(int(p.Port)))
}

// id returns a key that is unique among the peers of a service.
func (p *Peer) id() string {
	if p.ID == "" || p.ID == p.Service {
		return p.Name
	}
	return p.Name + "/" + p.ID
}

func (p *Peer) hasWarning() bool { return p.Health == api.HealthWarning }

// equal reports whether p and q are equal except for their round-trip times.
func (p *Peer) equal(q *Peer) bool {
	if p == q {
		return true
	}
	return p.Name == q.Name && p.ID == q.ID && p.hostPort == q.hostPort && p.Service == q.Service &&
		p.Weight == q.Weight && p.Health == q.Health && p.Self == q.Self && p.inHomeZone == q.inHomeZone &&
		slices.Equal(p.Tags, q.Tags) && maps.Equal(p.Meta, q.Meta) && maps.Equal(p.MemberTags, q.MemberTags)
}

// filterAndInit reports whether p has the tags that c requires. If so, it also initializes
// p.hostPort and p.inHomeZone. homeZone is this program's zone, or "" without zones.
func (c Config) filterAndInit(p *Peer, homeZone string) bool {
	for _, t := range c.Tags {
		if !slices.Contains(p.Tags, t) {
			return false
		}
	}
	for k, v := range c.MemberTags {
		if got, ok := p.MemberTags[k]; !ok || got != v {
			return false
		}
	}
	p.hostPort = p.HostPort()
	p.inHomeZone = homeZone == "" || p.MemberTags[c.ZoneTag] == homeZone
	return true
}

// peersFromInstances returns the instances that match c's tags and are eligible for requests,
// sorted by name. homeZoneSize counts the matching instances in homeZone, eligible or not.
func (c Config) peersFromInstances(instances []api.ServiceInstance, homeZone string) (out []*Peer, homeZoneSize int) {
	matching := make([]candidate, 0, len(instances))
	for _, inst := range instances {
		p := &Peer{
			Name: inst.Node, Addr: inst.Addr, Port: inst.Port, Service: c.Service, ID: inst.ID, Tags: inst.Tags, Meta: inst.Meta,
			MemberTags: inst.NodeTags, Weight: inst.Weight, Health: inst.Health, RTT: fromMillis(inst.RTTMS), Self: inst.Self, shards: inst.Shards,
		}
		if !c.filterAndInit(p, homeZone) {
			continue
		}
		if p.inHomeZone && inst.State != api.StateLeft {
			homeZoneSize++
		}
		matching = append(matching, candidate{p, rotation.OfInstance(inst)})
	}
	return selectable(matching), homeZoneSize
}

// peersFromMembers is like peersFromInstances, for members.
func (c Config) peersFromMembers(members []api.Member, homeZone string) (out []*Peer, homeZoneSize int) {
	matching := make([]candidate, 0, len(members))
	for _, m := range members {
		host, port, err := net.SplitHostPort(m.Addr)
		n, perr := strconv.ParseUint(port, 10, 16)
		if err != nil || perr != nil {
			continue // not an address to connect to
		}
		p := &Peer{
			Name: m.Name, Addr: host, Port: uint16(n), MemberTags: m.Tags, Weight: 1, RTT: fromMillis(m.RTTMS), Self: m.Self,
		}
		if m.State == api.StateLeft || !c.filterAndInit(p, homeZone) {
			continue
		}
		if p.inHomeZone {
			homeZoneSize++
		}
		matching = append(matching, candidate{p, rotation.OfMember(m)})
	}
	return selectable(matching), homeZoneSize
}

// A candidate is a peer that has the required tags.
type candidate struct {
	peer   *Peer
	status rotation.Status
}

// selectable returns the peers that may get requests, sorted by name.
func selectable(matching []candidate) []*Peer {
	selected := rotation.Selected(matching, func(c candidate) rotation.Status { return c.status })
	out := make([]*Peer, 0, len(matching))
	for _, c := range matching {
		if c.status == selected {
			out = append(out, c.peer)
		}
	}
	return sorted(out)
}

func sorted(peers []*Peer) []*Peer {
	slices.SortFunc(peers, byName)
	return peers
}

func byName(a, b *Peer) int {
	return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
}

func fromMillis(ms *float64) time.Duration {
	if ms == nil {
		return 0
	}
	return time.Duration(*ms * float64(time.Millisecond))
}
