package cli

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// An urgency orders the rows of `peer top`, which shows only the first screenful.
type urgency int

const (
	urgencyDown urgency = iota
	urgencyUnhealthy
	urgencyNone
)

// sortProblemsFirst moves services that are down to the front, followed by degraded ones. It also
// moves each service's unhealthy instances to the front.
func sortProblemsFirst(services []api.ServiceGroup) {
	for _, g := range services {
		slices.SortStableFunc(g.Instances, func(a, b api.ServiceInstance) int { return cmp.Compare(instanceUrgency(a), instanceUrgency(b)) })
	}
	slices.SortStableFunc(services, func(a, b api.ServiceGroup) int { return cmp.Compare(serviceUrgency(a), serviceUrgency(b)) })
}

func instanceUrgency(i api.ServiceInstance) urgency {
	healthy := i.Eligible && !i.Damped && !i.Slow && i.Health != api.HealthWarning
	if healthy || i.Draining {
		return urgencyNone
	}
	return urgencyUnhealthy
}

func serviceUrgency(g api.ServiceGroup) urgency {
	switch {
	case !slices.ContainsFunc(g.Instances, func(i api.ServiceInstance) bool { return instanceUrgency(i) != urgencyNone }):
		return urgencyNone
	case slices.ContainsFunc(g.Instances, func(i api.ServiceInstance) bool { return i.Eligible && !i.Slow }):
		return urgencyUnhealthy
	}
	return urgencyDown
}
