package agent

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/status"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/app/describe"
)

// firstProbeWait is how long after a restart the first probes may delay readiness. It is twice a
// check's default timeout.
const firstProbeWait = 10 * time.Second

// Ready runs the readiness checks, and reports whether none of them failed.
func (mon *monitor) Ready() (bool, []api.Check) {
	stats := mon.membership.cluster.Stats()
	results := mon.checkReady(mon.membership.cluster.View(), stats)
	if keys := mon.membership.unprobedInstances(stats); len(keys) > 0 {
		results = append(results, api.Check{
			Name: "services", Status: api.CheckFail, Text: "waiting for the first health check since the restart: " + describe.ShortList(keys),
		})
	}
	return status.IsReady(results), results
}

// unprobedInstances returns the keys of this host's instances that were in rotation before the restart,
// and are out of it only until their first probe. A rolling restart must not move on before that.
func (ms *membership) unprobedInstances(stats cluster.Stats) (keys []string) {
	if !ms.restarted(stats) || time.Since(ms.started) >= firstProbeWait {
		return nil
	}
	awaitsProbe := func(s checks.Status) bool { return s.Kind != string(api.CheckTTL) && s.Checked.IsZero() }
	for _, instance := range ms.cluster.Self().Services {
		if ms.recent.WasInRotation(instance) && slices.ContainsFunc(ms.registry.CheckStatuses(instance.Key()), awaitsProbe) {
			keys = append(keys, instance.Key())
		}
	}
	return keys
}

// checkReady returns the readiness checks: gossip runs, the agent has joined, and Redis
// works.
func (mon *monitor) checkReady(v *cluster.View, cs cluster.Stats) []api.Check {
	return []api.Check{
		status.CheckGossip(mon.membership.phase.Load().(api.Phase), cs, mon.membership.addr()),
		mon.membership.checkJoined(v, cs),
		status.CheckRedis(mon.locks.status().Backend, mon.reloader.current.Load().Ready.RequireRedis),
	}
}
