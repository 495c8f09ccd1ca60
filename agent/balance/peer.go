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
)

// Peer is an instance of a service, or a member. It is shared and must not be changed.
type Peer struct {
	Name       string // the name of the member; for an instance, of the member on its host
	Addr       string // the address without the port
	Port       uint16
	Service    string            // "" for a member itself
	ID         string            // the instance's ID, unique on its host
	Tags       []string          // the service's tags
	Meta       map[string]string // the service's metadata
	MemberTags map[string]string
	Weight     int
	Health     api.ServiceHealth // "" if the service has no checks
	RTT        time.Duration     // round-trip time from the agent in the last view; 0 if unknown
	Self       bool              // the peer runs on this host

	hostPort string // caches HostPort
	home     bool   // the peer is in this program's zone, or zones are not used
	shards   int    // number of shards if the peer owns one, else 0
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

// same reports whether p and q are equal except for their round-trip times.
func (p *Peer) same(q *Peer) bool {
	if p == q {
		return true
	}
	return p.Name == q.Name && p.ID == q.ID && p.hostPort == q.hostPort && p.Service == q.Service &&
		p.Weight == q.Weight && p.Health == q.Health && p.Self == q.Self && p.home == q.home &&
		slices.Equal(p.Tags, q.Tags) && maps.Equal(p.Meta, q.Meta) && maps.Equal(p.MemberTags, q.MemberTags)
}

// admits reports whether c selects p, and sets p's unexported fields.
func (c Config) admits(p *Peer, home string) bool {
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
	p.home = home == "" || p.MemberTags[c.ZoneTag] == home
	return true
}

// peersFromInstances returns the eligible instances that c selects, sorted by name. atHome
// counts the selected instances in the zone home, including the ineligible ones.
func (c Config) peersFromInstances(instances []api.ServiceInstance, home string) (out []*Peer, atHome int) {
	out = make([]*Peer, 0, len(instances))
	for _, i := range instances {
		p := &Peer{
			Name: i.Node, Addr: i.Addr, Port: i.Port, Service: c.Service, ID: i.ID, Tags: i.Tags, Meta: i.Meta,
			MemberTags: i.NodeTags, Weight: i.Weight, Health: i.Health, RTT: fromMillis(i.RTTMS), Self: i.Self, shards: i.Shards,
		}
		if !c.admits(p, home) {
			continue
		}
		if p.home {
			atHome++
		}
		if i.Eligible {
			out = append(out, p)
		}
	}
	return sorted(out), atHome
}

// peersFromMembers is like peersFromInstances, for members.
func (c Config) peersFromMembers(members []api.Member, home string) (out []*Peer, atHome int) {
	out = make([]*Peer, 0, len(members))
	for _, m := range members {
		host, port, err := net.SplitHostPort(m.Addr)
		n, perr := strconv.ParseUint(port, 10, 16)
		if err != nil || perr != nil {
			continue // not an address to connect to
		}
		p := &Peer{
			Name: m.Name, Addr: host, Port: uint16(n), MemberTags: m.Tags, Weight: 1, RTT: fromMillis(m.RTTMS), Self: m.Self,
		}
		if m.State == api.StateLeft || !c.admits(p, home) {
			continue
		}
		if p.home {
			atHome++
		}
		if m.Eligible {
			out = append(out, p)
		}
	}
	return sorted(out), atHome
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
