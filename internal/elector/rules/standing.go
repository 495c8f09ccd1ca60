package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A Standing says how fit a candidate is for work. A lower one is better.
type Standing int

// The standings, from the best to the worst. A drained host can still do the work and be found,
// and one that cannot be found can still do the work.
const (
	Eligible Standing = iota
	Drained
	Unreachable
	Failing
	NoRedis
)

// standingNames are the words for the standings, in gossip and on the roster.
var standingNames = []string{
	Eligible:    "eligible",
	Drained:     string(api.IneligibleDrained),
	Unreachable: string(api.IneligibleUnreachable),
	Failing:     string(api.IneligibleFailing),
	NoRedis:     string(api.IneligibleNoRedis),
}

func (s Standing) String() string { return standingNames[s] }

// parseStanding reads the word for a standing. One of a later release counts as a drain.
func parseStanding(name string) Standing {
	if name == "" {
		return Eligible
	}
	if i := slices.Index(standingNames, name); i >= 0 {
		return Standing(i)
	}
	return Drained
}

// announcedStanding returns the standing of a candidate by gossip.
func announcedStanding(c api.Candidate) Standing {
	standing := Eligible
	if drained(c) {
		standing = Drained
	}
	if c.State != nil {
		standing = max(standing, parseStanding(string(c.State.Ineligible)))
	}
	return standing
}

// drained reports whether the host or the service of c is drained. For a candidate with a state,
// Draining also has the other reasons.
func drained(c api.Candidate) bool {
	if c.State == nil {
		return c.Draining
	}
	return c.Drained
}

const (
	// AgentRestart is how long the agent may be away before that counts as a drain. A restart by
	// a package or a supervisor takes a few seconds.
	AgentRestart = 10 * time.Second
	// isolatedAfter is as long, because a candidate cannot tell its own isolation from a restart of
	// most other agents at once.
	isolatedAfter = AgentRestart
)

// connectivity is what a candidate knows of its ways to the agent, to the other candidates and to
// Redis.
type connectivity struct {
	view api.Election // the last one; it stays while the agent is away

	agentLostAt     time.Time // zero while the agent is there
	agentError      string
	agentMayRestart bool // a restart would explain agentError

	// minoritySince is since when gossip has shown fewer than half of the hosts on the roster.
	minoritySince time.Time
	isolated      bool // a later reading of the roster has confirmed that

	redisError string // empty while Redis works
}

func (c *connectivity) agentAway() bool { return !c.agentLostAt.IsZero() }

// observeRoster compares the hosts that reach Redis with those that gossip shows.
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

// An assessment is a standing with its reason.
type assessment struct {
	Standing
	reason string
}

// assessHost assesses this host without regard to its workers and Redis.
func (m *Machine) assessHost() assessment {
	if !m.cfg.Announced {
		return assessment{}
	}
	c := &m.connectivity
	isDrained := drained(m.selfInView()) || slices.Contains(c.view.Draining, c.view.Node)
	switch {
	case c.agentAway() && (isDrained || m.reached(c.agentLostAt.Add(AgentRestart))):
		return assessment{Unreachable, "its agent does not announce it: " + c.agentError}
	case c.isolated && m.cfg.Service && m.enabled(ruleIsolation):
		return assessment{Unreachable, "gossip reaches fewer than half of the hosts with candidates"}
	case isDrained:
		return assessment{Drained, "this host is drained"}
	}
	return assessment{}
}

// assess returns the worst that is true of this candidate.
func (m *Machine) assess() assessment {
	switch {
	case m.connectivity.redisError != "":
		return assessment{NoRedis, "it cannot use Redis: " + m.connectivity.redisError}
	case m.failures.hostFailing:
		return assessment{Failing, fmt.Sprintf("its workers keep failing (%s)", m.failures.lastReason)}
	}
	return m.assessHost()
}

// selfInView returns this candidate as its agent last showed it.
func (m *Machine) selfInView() api.Candidate {
	view := m.connectivity.view
	for _, c := range view.Candidates {
		if c.ID == m.cfg.ID && c.Node == view.Node {
			return c
		}
	}
	return api.Candidate{ID: m.cfg.ID, Node: view.Node, Shards: m.cfg.Shards}
}
