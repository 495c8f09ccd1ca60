package agent

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// Ready runs the readiness checks, and reports whether none of them failed.
func (mon *monitor) Ready() (bool, []api.Check) {
	checks := mon.checkReady(mon.membership.cluster.View(), mon.membership.cluster.Stats())
	return noneFailed(checks), checks
}

func noneFailed(checks []api.Check) bool {
	for _, c := range checks {
		if c.Status == api.CheckFail {
			return false
		}
	}
	return true
}

// checkReady returns the readiness checks: gossip runs, the agent has joined, and Redis
// works.
func (mon *monitor) checkReady(v *cluster.View, cs cluster.Stats) []api.Check {
	return []api.Check{
		mon.membership.checkGossip(cs), mon.membership.checkJoined(v, cs),
		mon.locks.checkRedis(mon.reloader.current.Load().Ready.RequireRedis),
	}
}
