package agent

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// Ready runs the readiness checks, and reports whether none of them failed.
func (o *monitor) Ready() (bool, []api.Check) {
	checks := o.checkReady(o.node.cluster.View(), o.node.cluster.Stats())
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
func (o *monitor) checkReady(v *cluster.View, cs cluster.Stats) []api.Check {
	return []api.Check{o.node.checkGossip(cs), checkJoined(v, cs, o.node.aloneAfterElapsed()), o.locks.check(o.settings.current.Load().Ready.RequireRedis)}
}
