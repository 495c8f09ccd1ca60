package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// An Eligibility ranks how fit a candidate is to run workers. A lower value is better.
type Eligibility int

// The eligibilities, from best to worst. Drained ranks above Unreachable, because clients can still
// reach a drained host. Unreachable ranks above Failing, because its workers still run.
const (
	Eligible Eligibility = iota
	Drained
	Unreachable
	Failing
	NoRedis
)

// eligibilityNames are the names of the eligibilities in gossip and in the roster, the list of
// candidates in Redis.
var eligibilityNames = []string{
	Eligible:    "eligible",
	Drained:     string(api.IneligibleDrained),
	Unreachable: string(api.IneligibleUnreachable),
	Failing:     string(api.IneligibleFailing),
	NoRedis:     string(api.IneligibleNoRedis),
}

func (s Eligibility) String() string { return eligibilityNames[s] }

// parseEligibility parses the name of an eligibility. An unknown name, which a later release may
// send, counts as Drained.
func parseEligibility(name string) Eligibility {
	if name == "" {
		return Eligible
	}
	if i := slices.Index(eligibilityNames, name); i >= 0 {
		return Eligibility(i)
	}
	return Drained
}

// announcedEligibility returns the eligibility that c announces by gossip.
func announcedEligibility(c api.Candidate) Eligibility {
	eligibility := Eligible
	if c.Drained {
		eligibility = Drained
	}
	return max(eligibility, parseEligibility(string(c.State.Ineligible)))
}

const (
	// AgentRestartGrace is how long the agent (the local daemon that gossips for the candidate) may
	// be unavailable before its candidate becomes Unreachable. A restart by a package or a
	// supervisor takes a few seconds.
	AgentRestartGrace = 10 * time.Second
	// isolatedAfter is how long gossip must show a minority of the hosts before a candidate counts
	// as isolated. It equals AgentRestartGrace, because a candidate cannot distinguish its own
	// isolation from a simultaneous restart of most other agents.
	isolatedAfter = AgentRestartGrace
)

// connectivity tracks whether a candidate can reach its agent, the other candidates and Redis.
type connectivity struct {
	view api.Election // the agent's latest view; kept while the agent is unavailable

	agentLostAt     time.Time // zero while the agent is available
	agentError      string
	agentMayRestart bool // agentError is one that a restarting agent causes

	// minoritySince is when gossip began to show fewer than half of the hosts on the roster, or
	// zero.
	minoritySince time.Time
	isolated      bool // the minority has lasted for isolatedAfter

	redisError string // empty while Redis works
}

func (c *connectivity) agentUnavailable() bool { return !c.agentLostAt.IsZero() }

// observeRoster detects isolation: it compares the hosts on the roster with the hosts that gossip
// shows. The roster is in Redis, so a partition of gossip does not affect it.
func (c *connectivity) observeRoster(now time.Time, roster api.Lock) {
	hosts := map[string]bool{}
	for _, h := range roster.Holds() {
		hosts[h.Node] = slices.ContainsFunc(c.view.Candidates, func(candidate api.Candidate) bool { return candidate.Node == h.Node })
	}
	seen := 0
	for _, inView := range hosts {
		if inView {
			seen++
		}
	}
	switch {
	case 2*seen >= len(hosts):
		c.minoritySince = time.Time{}
		c.isolated = false
	case c.minoritySince.IsZero():
		c.minoritySince = now
	case now.Sub(c.minoritySince) >= isolatedAfter:
		c.isolated = true
	}
}

// An assessment is an eligibility with its reason.
type assessment struct {
	Eligibility
	reason string
}

// assessHost returns the eligibility of this host, ignoring failed workers and Redis errors.
func (m *StateMachine) assessHost() assessment {
	c := &m.connectivity
	hostDrained := slices.Contains(c.view.Draining, c.view.Node)
	isDrained := hostDrained || m.selfInView().Drained
	switch {
	case !m.NeedsAgent() && hostDrained && !m.cfg.IgnoresDrain:
		return assessment{Drained, "this host is drained"}
	case !m.NeedsAgent():
		return assessment{}
	case c.agentUnavailable() && (isDrained || m.reachedOrWakeAt(c.agentLostAt.Add(AgentRestartGrace))):
		return assessment{Unreachable, "its agent does not announce it: " + c.agentError}
	case c.isolated && m.cfg.Service && m.enabled(ruleIsolation):
		return assessment{Unreachable, "gossip reaches fewer than half of the hosts with candidates"}
	case hostDrained:
		return assessment{Drained, "this host is drained"}
	case isDrained && m.cfg.Service && !c.view.OutOfRotation:
		return assessment{Drained, "the service is drained on this host"}
	case isDrained:
		return assessment{Drained, "this host is out of rotation"}
	}
	return assessment{}
}

// assess returns the worst eligibility that applies to this candidate.
func (m *StateMachine) assess() assessment {
	switch {
	case m.connectivity.redisError != "":
		return assessment{NoRedis, "it cannot use Redis: " + m.connectivity.redisError}
	case m.failures.hostFailing:
		return assessment{Failing, fmt.Sprintf("its workers keep failing (%s)", m.failures.lastReason)}
	}
	return m.assessHost()
}

// selfInView returns this candidate's entry in the agent's latest view, or a minimal entry if the
// view has none.
func (m *StateMachine) selfInView() api.Candidate {
	view := m.connectivity.view
	for _, c := range view.Candidates {
		if c.ID == m.cfg.ID && c.Node == view.Node {
			return c
		}
	}
	return api.Candidate{ID: m.cfg.ID, Node: view.Node, Shards: m.cfg.Shards}
}
