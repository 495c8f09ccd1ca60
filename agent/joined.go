package agent

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/doctor"
	"github.com/peerhq/peer/agent/internal/gossipfault"
	"github.com/peerhq/peer/agent/internal/status"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/warning"
)

// requireJoined returns nil if this agent knows the cluster, or else an *api.Problem of kind
// api.KindNotJoined. All code that returns members or services to clients must call it first: an
// agent that has not joined knows only itself, and one that is leaving gets no more updates.
func (ms *membership) requireJoined() error {
	if phase := ms.phase.Load().(api.Phase); phase != api.PhaseAlive {
		return api.KindNotJoined.Problem(status.DescribePhase(phase), "ask another agent")
	}
	if ms.joined.Load() {
		return nil
	}
	if c := ms.checkJoined(ms.cluster.View(), ms.cluster.Stats()); c.Status == api.CheckFail {
		return api.KindNotJoined.Problem(c.Text, "wait, or run `peer status` to see why the agent has not joined")
	}
	ms.joined.Store(true) // never reset, even if all other members fail
	return nil
}

// dialWait is how long an agent that knows of no other member waits for members that dial it, because its host may have
// been rebuilt. They dial a missing seed about every two seconds, and then need one exchange.
const dialWait = 10 * time.Second

// knowsJury reports whether the view has all members with which this agent must compare its Redis.
func (ms *membership) knowsJury() bool {
	cs := ms.cluster.Stats()
	if cs.Joined || ms.aloneAfterElapsed() {
		return true
	}
	return time.Since(ms.started) >= dialWait && !knowsOthers(ms.cluster.View(), cs)
}

// uncomparedWarnings reports a host whose locks have been waiting for a remembered member for longer than a start takes.
// It may well be ready, because members that have stopped cleanly do not delay that.
func (ms *membership) uncomparedWarnings(backend api.LockBackend) []api.Warning {
	if !backend.Uncompared || time.Since(ms.started) < dialWait || ms.cfg.AloneAfter > 0 {
		return nil
	}
	cs := ms.cluster.Stats()
	if cs.Joined || len(cs.Unseen) == 0 {
		return nil
	}
	var names []string
	for _, m := range cs.Unseen {
		names = append(names, m.Name)
	}
	return []api.Warning{{
		Code: warning.RedisUncompared,
		Text: "new locks wait until this host has compared its Redis with that of a member that it remembers: " + describe.ShortList(names),
		Fix:  "start one of them; if they are gone for good, run " + hint.Command("peer forget %s", names[0]) + " for each, or set alone_after",
	}}
}

// knowsOthers reports whether the agent sees or remembers another member, or has a seed that may be one.
func knowsOthers(v *cluster.View, cs cluster.Stats) bool {
	hasOtherSeed := slices.ContainsFunc(cs.Seeds, func(s cluster.SeedStat) bool { return !s.Self })
	return len(v.Members) > 1 || len(cs.Unseen) > 0 || hasOtherSeed
}

// aloneAfterElapsed reports whether the agent has run for longer than the alone_after setting, the
// time after which an agent that finds no other member serves as a cluster of one.
func (ms *membership) aloneAfterElapsed() bool {
	return ms.cfg.AloneAfter > 0 && time.Since(ms.started) >= ms.cfg.AloneAfter
}

// checkJoined returns the readiness check "joined", with advice if this may be the only host left.
func (ms *membership) checkJoined(v *cluster.View, cs cluster.Stats) api.Check {
	c := status.CheckJoined(v, cs, ms.aloneAfterElapsed())
	if ms.needsAloneAfter(v, cs) {
		c.Text += "; " + doctor.AloneAdvice
	}
	return c
}

// needsAloneAfter reports whether this agent will wait indefinitely for members of which it has seen no
// sign. A member that refuses its key or label is such a sign.
func (ms *membership) needsAloneAfter(v *cluster.View, cs cluster.Stats) bool {
	if ms.cfg.AloneAfter > 0 || status.CheckJoined(v, cs, false).Status != api.CheckFail {
		return false
	}
	responded := slices.ContainsFunc(cs.Seeds, func(s cluster.SeedStat) bool { return !s.LastOK.IsZero() || gossipfault.IsGossipMismatch(s.Err) })
	refused := slices.ContainsFunc(cs.Warnings, func(w cluster.Warning) bool { return w.Code == warning.GossipMismatch })
	return !responded && !refused && v.Count(cluster.Alive) <= 1
}
