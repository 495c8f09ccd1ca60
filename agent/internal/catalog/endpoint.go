package catalog

import (
	"maps"
	"reflect"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// Endpoint is a target of load balancing: an instance of a service, or a member itself. It is
// immutable.
type Endpoint struct {
	Member  cluster.Member
	Service cluster.Service // has no name if the endpoint is the member itself

	// Restarting marks an instance in its grace period (see graceTable). Member and Service are then
	// the old agent's last record, except for the member's state.
	Restarting bool
}

// id returns a key that is unique among the endpoints of one service. It is the member's name,
// or NAME/ID for an instance with an ID of its own, since a host may run several instances.
func (e *Endpoint) id() string {
	if e.Service.ID == "" || e.Service.ID == e.Service.Name {
		return e.Member.Name
	}
	return e.Member.Name + "/" + e.Service.ID
}

// matchesRef reports whether ref, a reference from a query, refers to e. A member's name refers
// to all instances on that member, and NAME/ID to one instance.
func (e *Endpoint) matchesRef(ref string) bool {
	name, id, hasID := strings.Cut(ref, "/")
	return name == e.Member.Name && (!hasID || id == e.Service.Key())
}

// Weight returns e's relative share of the requests, at least 1.
func (e *Endpoint) Weight() int { return max(e.Service.Weight, 1) }

// Load returns the load that e reports, or false if it reports none.
func (e *Endpoint) Load() (float64, bool) { return e.Member.Load(e.Service.Key()) }

// Eligible reports whether e is in rotation, that is, whether it may be selected for any query.
func (e *Endpoint) Eligible() bool { return e.Status() == rotation.In }

// Status returns whether e is in rotation, out of it, or a last resort. The owner of a shard stays
// in rotation on a host that is a last resort, because no other instance can serve its shard.
func (e *Endpoint) Status() rotation.Status {
	draining, _ := e.Draining()
	switch {
	case draining:
		return rotation.Out
	case e.Service.Slow && election.Serving(&e.Member):
		return rotation.Slow
	case e.Service.Health == checks.Critical:
		return rotation.Out
	case e.Restarting:
		return rotation.Restarting
	case e.Member.Live():
		return rotation.In
	case !election.Serving(&e.Member):
		return rotation.Out
	case e.ownsShard():
		return rotation.In
	}
	return rotation.Damped
}

// isFallback reports whether e is selected only if no instance in rotation matches.
func (e *Endpoint) isFallback() bool {
	status := e.Status()
	return status != rotation.In && status != rotation.Out
}

// Healthy reports whether e may be selected, and is not just slow. Only such an instance shows that
// its service is up.
func (e *Endpoint) Healthy() bool { return e.Status() > rotation.Slow }

// OnlyPortClosed reports whether e's port is closed, and nothing else keeps e out of rotation.
func (e *Endpoint) OnlyPortClosed() bool {
	draining, _ := e.Draining()
	return e.Service.HealthCause == checks.CausePortClosed && !draining && election.Serving(&e.Member)
}

// ownsShard reports whether e is the instance of one shard of a sharded election.
func (e *Endpoint) ownsShard() bool {
	candidate, elected := election.CandidateOf(&e.Member, &e.Service)
	return elected && candidate.Shards > 0
}

// Draining reports whether e or its host is taken out of rotation by an operator or by
// outlier detection, and returns the reason.
func (e *Endpoint) Draining() (bool, string) {
	if e.hostDraining() {
		return true, e.Member.DrainReason
	}
	return e.Service.Draining, e.Service.DrainReason
}

// hostDraining reports whether the drain of e's host applies to e. It does not apply to an
// elected leader or shard owner, which must get requests until it has handed over to another host.
func (e *Endpoint) hostDraining() bool {
	if !e.Member.Draining {
		return false
	}
	_, elected := election.CandidateOf(&e.Member, &e.Service)
	return !elected
}

// isLastResort reports whether e is selected only when no healthy instance is left.
func (e *Endpoint) isLastResort() bool { return e.Service.Health == checks.Warning }

// Unhealthy reports whether e's health is warning or critical.
func (e *Endpoint) Unhealthy() bool {
	return e.Service.Health == checks.Warning || e.Service.Health == checks.Critical
}

// Addr returns the address at which e listens, without the port.
func (e *Endpoint) Addr() string {
	if e.Service.Addr != "" {
		return e.Service.Addr
	}
	return e.Member.Addr.Addr().String()
}

// Port returns the port at which e listens.
func (e *Endpoint) Port() uint16 {
	if e.Service.Name != "" {
		return e.Service.Port
	}
	return e.Member.Addr.Port()
}

// IneligibleReason returns the reasons why e is out of rotation, or "" if it is in rotation.
func (e *Endpoint) IneligibleReason() string {
	var out []string
	switch m := e.Member; {
	case m.State != cluster.Alive:
		out = append(out, describe.State(api.State(m.State), api.Cause(m.Cause), m.Addr.String()))
	case m.Shadowed:
		out = append(out, "another live member has the same name")
	}
	if e.hostDraining() {
		out = append(out, describe.WithDrainReason("its host is draining", e.Member.DrainReason))
	}
	switch {
	case e.Service.Failing: // ejected by outlier detection
		out = append(out, e.Service.DrainReason)
	case e.Service.Draining:
		out = append(out, describe.WithDrainReason("draining", e.Service.DrainReason))
	}
	if e.Service.Health == checks.Critical {
		out = append(out, "health is critical")
	}
	return strings.Join(out, "; ")
}

// recoveryHint returns advice for the user on how e gets back into rotation, assuming that its
// member is live. It returns "" if e is in rotation.
func (e *Endpoint) recoveryHint() string {
	switch {
	case e.hostDraining():
		return "run `peer undrain` on its host to put it back in rotation"
	case e.Service.Failing:
		return "ejected for errors; retried automatically within a minute"
	case e.Service.Draining:
		return "run " + hint.Command("peer undrain --service %v", e.Service.Key()) + " on its host to put it back in rotation"
	case e.Service.Health == checks.Critical:
		return "run `peer services --local` on its host to see the check results"
	}
	return ""
}

// sameEndpoint reports whether a and b look the same to clients. It ignores round-trip times,
// heartbeats, and the number of times that the member has failed and rejoined.
func sameEndpoint(a, b *Endpoint) bool {
	return sameMember(&a.Member, &b.Member) && reflect.DeepEqual(a.Service, b.Service)
}

// sameMember reports whether m and n are the same agent process (Member.Instance), with the same
// address, state, damping, drain and tags. A member is shadowed if another live member has the same name.
func sameMember(m, n *cluster.Member) bool {
	sameDamping := (m.Cause == cluster.CauseDamped) == (n.Cause == cluster.CauseDamped) && election.Serving(m) == election.Serving(n)
	return sameDamping && m.Instance == n.Instance && m.Addr == n.Addr && m.State == n.State && m.Shadowed == n.Shadowed &&
		m.Draining == n.Draining && m.DrainReason == n.DrainReason && maps.Equal(m.Tags, n.Tags)
}
