// Package rotation has the rule by which neither flap damping, the restart of an agent nor an overload
// leaves a caller with nothing: an affected instance is selected if nothing better matches the
// caller's query.
//
// Every way to ask applies the rule after its own filters, because an instance that a caller
// cannot use is no replacement for one that it can. The package imports only agent/api, so that
// agent/balance can use it.
package rotation

import "github.com/peerhq/peer/agent/api"

// Status says whether an instance or a member may be selected for a query. Higher is better.
type Status uint8

const (
	Out        Status = iota // drained, critical, not heard, or not matched by the query
	Slow                     // critical only because good answers to its checks come late
	Restarting               // it was in rotation when its agent stopped, moments ago
	Damped                   // it would be in rotation, but its host is a last resort: see IsLastResort
	In                       // in rotation
)

// OfInstance returns the Status of an instance that the agent has listed.
func OfInstance(i api.ServiceInstance) Status {
	switch {
	case i.AgentRestarting:
		return Restarting
	case i.Slow:
		return Slow
	}
	return of(i.Eligible, i.Damped)
}

// OfMember returns the Status of a member that the agent has listed.
func OfMember(m api.Member) Status {
	return of(m.Eligible, IsLastResort(m.State, m.Cause, m.Self) && !m.Draining)
}

// IsLastResort reports whether a member that is out of rotation can be reached all the same: it is
// only damped, or it is the caller's own host, whose trouble with the network does not matter. An
// address that nobody can dial may be wrong for this host too.
func IsLastResort(state api.State, cause api.Cause, self bool) bool {
	return cause == api.CauseDamped || self && state == api.StateSuspect && cause != api.CauseUnreachable
}

// of lets damped win over eligible, because the agent lists a damped candidate as eligible if it is
// selected for a wider query.
func of(eligible, damped bool) Status {
	switch {
	case damped:
		return Damped
	case eligible:
		return In
	}
	return Out
}

// Selected returns the Status of the candidates that the caller gets, which is the best that any of
// them has. It never returns Out.
func Selected[T any](candidates []T, status func(T) Status) Status {
	best := Slow
	for _, c := range candidates {
		best = max(best, status(c))
		if best == In {
			break
		}
	}
	return best
}
