// Package describe formats the states of members, services and locks for display, so that the
// command line, the status page and the event feed use the same words. Package agent/api defines
// the states.
package describe

import (
	"cmp"
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// Cause describes why a member is in a state, or returns "" if cause adds nothing to state. An
// unknown cause is returned unchanged. addr is the member's advertised address.
func Cause(state api.State, cause api.Cause, addr string) string {
	if string(cause) == string(state) {
		return ""
	}
	if state != api.StateSuspect {
		return string(cause)
	}
	switch cause {
	case api.CauseUnreachable:
		return "unreachable at " + addr
	case api.CauseStalled:
		return "its process stalled"
	case api.CauseLossy:
		return "loses packets"
	case api.CauseMute:
		return "is not heard by other members"
	case api.CauseDeaf:
		return "receives no packets"
	case api.CauseDamped:
		return "damped, used only as a last resort"
	}
	return string(cause)
}

// State describes a state with its cause: "failed (crashed)", "suspect: receives no packets",
// "alive".
func State(state api.State, cause api.Cause, addr string) string {
	why := Cause(state, cause, addr)
	switch {
	case why == "":
		return string(state)
	case state == api.StateSuspect:
		return string(state) + ": " + why
	}
	return string(state) + " (" + why + ")"
}

// WithDrainReason returns label, followed by the reason for a drain in parentheses if there is one.
func WithDrainReason(label, reason string) string {
	if reason == "" {
		return label
	}
	return label + " (" + reason + ")"
}

// Instance returns the name of a service, followed by the id of the instance if that is
// different.
func Instance(service, id string) string {
	if id == "" || id == service {
		return service
	}
	return service + " (" + id + ")"
}

// InstanceWithPort is like Instance, followed by the port. It omits the default id of an announced
// instance, which only repeats the name and the port.
func InstanceWithPort(s api.Service) string {
	if s.ID == fmt.Sprintf("%s-%d", s.Name, s.Port) {
		s.ID = ""
	}
	return fmt.Sprintf("%s:%d", Instance(s.Name, s.ID), s.Port)
}

// RestartingAgent describes the agent of an instance in its grace period, given the member's state.
func RestartingAgent(state api.State) string {
	if state == api.StateAlive {
		return "agent restarted"
	}
	return "agent " + string(state)
}

// HealthCause says why an instance on the host called node is not passing. Only that host has the
// details in local, so without them HealthCause gives the gossiped cause and says where to look.
func HealthCause(node, cause string, local *api.LocalService) string {
	switch {
	case local != nil && local.Check != nil:
		return cmp.Or(local.Check.Output, "its "+string(local.Check.Kind)+" check gave no reason")
	case cause != "":
		return cause + "; run `peer services --local` on " + node + " for details"
	}
	return "run `peer services --local` on " + node + " to see why"
}

// Health returns the health of i with its cause, if that is known: "critical: HTTP 503".
func Health(i api.ServiceInstance) string {
	text := string(i.Health)
	if i.HealthCause != "" {
		text += ": " + i.HealthCause
	}
	switch {
	case i.Slow && i.Eligible:
		text += " (slow, a last resort)"
	case i.Slow:
		text += " (slow)"
	}
	return text
}
