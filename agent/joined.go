package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/doctor"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

// requireJoined returns nil if this agent knows the cluster, or else an *api.Problem of kind
// api.KindNotJoined. All code that returns members or services to clients must call it first: an
// agent that has not joined knows only itself, and one that is leaving gets no more updates.
func (ms *membership) requireJoined() error {
	if phase := ms.phase.Load().(api.Phase); phase != api.PhaseAlive {
		return api.KindNotJoined.Problem(describePhase(phase), "ask another agent")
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

// describePhase returns a sentence about the agent's phase, for a client.
func describePhase(phase api.Phase) string {
	if phase == api.PhaseLeft {
		return "this member has left"
	}
	return "this member is " + string(phase)
}

// aloneAfterElapsed reports whether the agent has run for longer than the alone_after setting, the
// time after which an agent that finds no other member serves as a cluster of one.
func (ms *membership) aloneAfterElapsed() bool {
	return ms.cfg.AloneAfter > 0 && time.Since(ms.started) >= ms.cfg.AloneAfter
}

// checkJoined returns the readiness check "joined", with advice if this may be the only host left.
func (ms *membership) checkJoined(v *cluster.View, cs cluster.Stats) api.Check {
	c := checkJoined(v, cs, ms.aloneAfterElapsed())
	if ms.needsAloneAfter(v, cs) {
		c.Text += "; " + doctor.AloneAdvice
	}
	return c
}

// needsAloneAfter reports whether this agent will wait indefinitely for members of which it has seen no
// sign. A member that refuses its key or label is such a sign.
func (ms *membership) needsAloneAfter(v *cluster.View, cs cluster.Stats) bool {
	if ms.cfg.AloneAfter > 0 || checkJoined(v, cs, false).Status != api.CheckFail {
		return false
	}
	responded := slices.ContainsFunc(cs.Seeds, func(s cluster.SeedStat) bool { return !s.LastOK.IsZero() || doctor.IsGossipMismatch(s.Err) })
	refused := slices.ContainsFunc(cs.Warnings, func(w cluster.Warning) bool { return w.Code == warning.GossipMismatch })
	return !responded && !refused && v.Count(cluster.Alive) <= 1
}

// checkJoined returns the readiness check that passes once this member has received the
// members and services of its cluster. It also passes for a member without seeds that
// remembers no others, which is alone on purpose. aloneAllowed means that the time of the
// alone_after setting has passed; the check then never fails.
func checkJoined(v *cluster.View, cs cluster.Stats, aloneAllowed bool) api.Check {
	c := api.Check{Name: "joined", Status: api.CheckFail}
	answered := false
	var failures []string
	for _, s := range cs.Seeds {
		switch {
		case s.Err != nil:
			failures = append(failures, s.Addr+": "+doctor.FormatJoinErrorBrief(s.Addr, s.Err))
		case !s.LastOK.IsZero():
			answered = true
		}
	}
	unseen := unseenMembers(cs.Unseen, time.Time{})
	// This warning means that another member refuses this one because their gossip settings
	// differ.
	mismatch := slices.IndexFunc(cs.Warnings, func(w cluster.Warning) bool { return w.Code == warning.GossipMismatch })
	refused := slices.ContainsFunc(cs.Seeds, func(s cluster.SeedStat) bool { return doctor.IsGossipMismatch(s.Err) })
	switch n := len(cs.Seeds); {
	case cs.Joined:
		c.Status = api.CheckPass
		c.Text = fmt.Sprintf("%d members known", len(v.Members))
	case answered && !aloneAllowed:
		c.Text = "a seed has answered; waiting for its list of members"
	case v.Count(cluster.Alive) > 1 && !aloneAllowed:
		c.Text = "other members are known; waiting for their lists of services"
	case n == 0 && len(unseen) == 0:
		c.Status = api.CheckPass
		c.Text = "alone, with no seeds configured"
	case aloneAllowed && mismatch >= 0:
		w := cs.Warnings[mismatch]
		c.Status = api.CheckWarn
		c.Text = fmt.Sprintf("alone, because another member refuses this one: %s: %s", w.Text, w.Fix)
	case aloneAllowed:
		c.Status = api.CheckPass
		c.Text = "alone: no other member was found within alone_after; still searching"
	case n == 0 && mismatch >= 0:
		w := cs.Warnings[mismatch]
		c.Text = fmt.Sprintf("none of %d remembered members accepts this agent: %s: %s", len(unseen), w.Text, w.Fix)
	case n == 0:
		c.Text = fmt.Sprintf(
			"none of %d remembered members has answered since this agent started: start one of them, or remove those that will not come back with `peer forget NAME`",
			len(unseen))
	case len(failures) == 0:
		c.Text = fmt.Sprintf("none of %d seeds has answered yet", n)
	case n == 1 && refused:
		c.Text = "the only seed refuses this member: " + text.OneLine(cs.Seeds[0].Err)
	case refused:
		c.Text = fmt.Sprintf("none of %d seeds accepts this member: %s", n, text.ShortListSep(failures, "; ", "; and "))
	case n == 1:
		c.Text = "the only seed does not answer: " + text.OneLine(cs.Seeds[0].Err)
	default:
		c.Text = fmt.Sprintf("none of %d seeds answers: %s", n, text.ShortListSep(failures, "; ", "; and "))
	}
	return c
}
