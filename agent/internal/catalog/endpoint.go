package catalog

import (
	"maps"
	"reflect"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/checks"
	"github.com/peerhq/peer/internal/describe"
)

// Endpoint is what is handed out: a member, or a service on it. It is never changed.
type Endpoint struct {
	Member  cluster.Member
	Service cluster.Service // without a name: the member itself
}

// id is the member's name, with the key of the service where that is not the
// service's name: a host may run several instances of one service.
func (e *Endpoint) id() string {
	if e.Service.ID == "" || e.Service.ID == e.Service.Name {
		return e.Member.Name
	}
	return e.Member.Name + "/" + e.Service.ID
}

// matchesName says whether x stands for e: as the name of a member for all that run on it, as
// NAME/ID for one instance.
func (e *Endpoint) matchesName(ref string) bool {
	name, id, hasID := strings.Cut(ref, "/")
	return name == e.Member.Name && (!hasID || id == e.Service.Key())
}

// Weight is e's share of the turns, at least 1.
func (e *Endpoint) Weight() int { return max(e.Service.Weight, 1) }

// Load returns how busy e says it is, and false when it does not say.
func (e *Endpoint) Load() (float64, bool) { return e.Member.Load(e.Service.Key()) }

// Eligible says whether e may be handed out.
func (e *Endpoint) Eligible() bool {
	draining, _ := e.Draining()
	return e.Member.Live() && e.Service.Health != checks.Critical && !draining
}

// Draining says whether an operator keeps new work away from e, or it does so
// itself, and why. A leader or the owner of a shard is in rotation until it has handed over.
func (e *Endpoint) Draining() (bool, string) {
	if e.hostDraining() {
		return true, e.Member.DrainReason
	}
	return e.Service.Draining, e.Service.DrainReason
}

func (e *Endpoint) hostDraining() bool {
	if !e.Member.Draining {
		return false
	}
	_, elected := election.Of(&e.Member, &e.Service)
	return !elected
}

// standby says whether e is handed out only when nobody better is left.
func (e *Endpoint) standby() bool { return e.Service.Health == checks.Warning }

// Addr is where e listens, without the port.
func (e *Endpoint) Addr() string {
	if e.Service.Addr != "" {
		return e.Service.Addr
	}
	return e.Member.Addr.Addr().String()
}

// Port is where e listens at Addr.
func (e *Endpoint) Port() uint16 {
	if e.Service.Name != "" {
		return e.Service.Port
	}
	return e.Member.Addr.Port()
}

// Why says why e is not handed out, "" when it is.
func (e *Endpoint) Why() string {
	var out []string
	switch m := e.Member; {
	case m.State != cluster.Alive:
		out = append(out, describe.State(api.State(m.State), api.Cause(m.Cause), m.Addr.String()))
	case m.Shadowed:
		out = append(out, "another live peer has its name")
	}
	if e.hostDraining() {
		out = append(out, describe.Drain("its host is draining", e.Member.DrainReason))
	}
	switch {
	case e.Service.Failing:
		out = append(out, e.Service.DrainReason)
	case e.Service.Draining:
		out = append(out, describe.Drain("draining", e.Service.DrainReason))
	}
	if e.Service.Health == checks.Critical {
		out = append(out, "health is critical")
	}
	return strings.Join(out, "; ")
}

// recoveryHint says how e comes back in rotation, if its member is live, "" when it is in it.
func (e *Endpoint) recoveryHint() string {
	switch {
	case e.hostDraining():
		return "on its host `peer undrain` puts it back in rotation"
	case e.Service.Failing:
		return "what fails its callers is tried again by itself, within a minute"
	case e.Service.Draining:
		return "on its host `peer undrain --service " + e.Service.Key() + "` puts it back in rotation"
	case e.Service.Health == checks.Critical:
		return "on its host `peer services --local` shows what its checks found"
	}
	return ""
}

// sameEndpoint says whether b shows what a does: how often a member came and went does not
// count, nor do round trips and heartbeats.
func sameEndpoint(a, b *Endpoint) bool {
	return sameMember(&a.Member, &b.Member) && reflect.DeepEqual(a.Service, b.Service)
}

func sameMember(m, n *cluster.Member) bool {
	return m.Instance == n.Instance && m.Addr == n.Addr && m.State == n.State && m.Shadowed == n.Shadowed &&
		m.Draining == n.Draining && m.DrainReason == n.DrainReason && maps.Equal(m.Tags, n.Tags)
}
