package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/gossipfault"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/warning"
)

// IsReady reports whether none of the checks has failed.
func IsReady(checks []api.Check) bool {
	return !slices.ContainsFunc(checks, func(c api.Check) bool { return c.Status == api.CheckFail })
}

// CheckGossip returns the readiness check for gossip at addr.
func CheckGossip(phase api.Phase, cs cluster.Stats, addr string) api.Check {
	c := api.Check{Name: "gossip", Status: api.CheckWarn}
	switch {
	case phase != api.PhaseAlive:
		c.Status = api.CheckFail
		c.Text = DescribePhase(phase)
	case cs.CutOff:
		c.Text = "no other member responds: this member is cut off from the network, or is the only one still running"
	case cs.UDPBlocked:
		c.Text = "degraded: other members respond over TCP, but none over UDP"
	default:
		c.Status = api.CheckPass
		c.Text = "gossip is up at " + addr
	}
	return c
}

// DescribePhase returns a sentence about the agent's phase, for a client.
func DescribePhase(phase api.Phase) string {
	if phase == api.PhaseLeft {
		return "this member has left"
	}
	return "this member is " + string(phase)
}

// CheckJoined returns the readiness check that passes once this member has received the
// members and services of its cluster. It also passes for a member without seeds that
// remembers no others, which is alone on purpose. aloneAllowed means that the time of the
// alone_after setting has passed; the check then never fails.
func CheckJoined(v *cluster.View, cs cluster.Stats, aloneAllowed bool) api.Check {
	c := api.Check{Name: "joined", Status: api.CheckFail}
	answered := false
	var failures []string
	for _, s := range cs.Seeds {
		switch {
		case s.Err != nil:
			failures = append(failures, s.Addr+": "+gossipfault.FormatJoinErrorBrief(s.Addr, s.Err))
		case !s.LastOK.IsZero():
			answered = true
		}
	}
	unseen := Unseen(cs.Unseen, time.Time{})
	// This warning means that another member refuses this one because their gossip settings
	// differ.
	mismatch := slices.IndexFunc(cs.Warnings, func(w cluster.Warning) bool { return w.Code == warning.GossipMismatch })
	refused := slices.ContainsFunc(cs.Seeds, func(s cluster.SeedStat) bool { return gossipfault.IsGossipMismatch(s.Err) })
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
		c.Text = fmt.Sprintf("none of %d seeds accepts this member: %s", n, describe.ShortListSep(failures, "; ", "; and "))
	case n == 1:
		c.Text = "the only seed does not answer: " + text.OneLine(cs.Seeds[0].Err)
	default:
		c.Text = fmt.Sprintf("none of %d seeds answers: %s", n, describe.ShortListSep(failures, "; ", "; and "))
	}
	return c
}

// CheckRedis returns the readiness check for the Redis that b describes. Unless required is true,
// a failure is only a warning.
func CheckRedis(b api.LockBackend, required bool) api.Check {
	c := api.Check{Name: "redis", Status: api.CheckWarn}
	switch lockinfo.RedisStateOf(b) {
	case lockinfo.RedisNone:
		return api.Check{Name: "redis", Status: api.CheckPass, Text: "no Redis is configured, so there are no locks"}
	case lockinfo.RedisUp:
		return api.Check{Name: "redis", Status: api.CheckPass, Text: "Redis is reachable at " + b.Addr}
	case lockinfo.RedisConnecting:
		c.Text = "locks do not work: Redis " + b.Addr + " has not responded yet"
	case lockinfo.RedisPaused:
		c.Text = "locks are paused for another " + describe.Pause(b) + ", because Redis has restarted or failed over"
	case lockinfo.RedisDown:
		c.Text = "locks do not work: " + b.LastError
	}
	if required {
		c.Status = api.CheckFail
	}
	return c
}
