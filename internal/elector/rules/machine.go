package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Config describes a candidate.
type Config struct {
	ID        string
	Shards    int  // 0: one leader
	Announced bool // an agent announces it; required with Shards
	Service   bool // its workers are instances of a service
	Semaphore bool // the lock has several holders, so none claims to be the owner
	Posts     bool // it can use the roster and the requests in Redis
	Priority  int  // of a leader

	// YieldGap is the least time between two yields. It spreads the starts at the successors.
	YieldGap time.Duration
	Random   func() float64 // from 0 to 1
}

// An ActionKind is something that the driver does for a shard.
type ActionKind int

// The kinds of actions, each with the methods by which its result is reported.
const (
	Acquire ActionKind = iota // wait for the lock: Granted or NotGranted, and later LockLost
	Cancel                    // end that wait; it may be granted all the same
	Look                      // read the queue: Looked
	Start                     // start the worker: Hung, Ended
	Stop                      // stop the worker
	Release                   // release the lock: Released
	Tell                      // show Text to people; Shard may be None
)

// An Action is one thing for the driver to do.
type Action struct {
	Kind  ActionKind
	Shard int
	Text  string // for Tell, and the reason for Stop

	GivesUp    bool // for Tell: Text is why the shard is given up
	WithRoster bool // for Look: read the roster too, if anybody waits
}

// A Decision is the result of a step.
type Decision struct {
	Actions []Action

	// Claims and State are what the agent should announce, unless Withdrawn says that it should
	// announce no candidate at all.
	Claims    []api.Owned
	State     api.CandidateState
	Withdrawn bool

	// Roster and Request are the texts that the candidate should have posted, or empty.
	Roster, Request string

	Wake time.Time // when the next step is due without an event; zero for never
	Done bool      // after Leave: nothing runs, and nothing is held
}

// A Machine is the state of one candidate. It is not safe for concurrent use.
type Machine struct {
	cfg          Config
	shards       []shardState
	connectivity connectivity
	admission    admission
	failures     failureTracker

	plan           *Plan
	planIsStale    bool
	lastAssessment assessment // in the last step

	requestFirstSeen map[uint64]time.Time // by the fence of the post
	nextYield        time.Time
	started          bool // a step has been made
	retired          bool
	leaving          bool

	// What people were last told, so that each reason is told once.
	lastAcquireError, lastQueueError, lastConflictNote, lastAgentNote string

	// The present step.
	now     time.Time
	wake    time.Time
	actions []Action

	disabled rule
}

// New returns a candidate that holds nothing. view is the first of an announced candidate.
func New(cfg Config, view api.Election) *Machine {
	m := &Machine{
		cfg:          cfg,
		shards:       make([]shardState, max(cfg.Shards, 1)),
		connectivity: connectivity{view: view},
		failures:     failureTracker{streaks: map[int]*failureStreak{}, isLeader: cfg.Shards == 0, trial: None},
	}
	m.plan = newPlan(view.Candidates, m.selfInView(), true)
	m.planIsStale = true
	return m
}

// Plan returns the plan of the last step.
func (m *Machine) Plan() *Plan { return m.plan }

// Step decides what follows from the events since the last step, and from the time.
func (m *Machine) Step(now time.Time) Decision {
	m.now = now
	m.wake = time.Time{}
	m.started = true

	m.replan()
	m.reviewFailures()
	m.replan()
	m.notifyChanges()
	for i := range m.shards {
		m.stepShard(i)
	}
	m.replan()

	d := Decision{
		Actions:   m.actions,
		Claims:    m.claims(),
		State:     m.state(),
		Withdrawn: m.leaving && !m.anyShard(phase.needsAnnouncement),
		Roster:    m.rosterText(),
		Request:   m.requestText(),
		Wake:      m.wake,
		Done:      m.leaving && !m.anyShard(func(p phase) bool { return p != idle }),
	}
	m.actions = nil
	return d
}

func (m *Machine) isLeader() bool { return m.cfg.Shards == 0 }

// reached reports whether t has come. Otherwise it asks for a step at t.
func (m *Machine) reached(t time.Time) bool {
	if !m.now.Before(t) {
		return true
	}
	if m.wake.IsZero() || t.Before(m.wake) {
		m.wake = t
	}
	return false
}

func (m *Machine) addAction(kind ActionKind, shard int) {
	m.actions = append(m.actions, Action{Kind: kind, Shard: shard})
}

func (m *Machine) notifyf(shard int, format string, args ...any) {
	m.actions = append(m.actions, Action{Kind: Tell, Shard: shard, Text: fmt.Sprintf(format, args...)})
}

func (m *Machine) anyShard(match func(phase) bool) bool {
	return slices.ContainsFunc(m.shards, func(s shardState) bool { return match(s.phase) })
}

// claims returns the locks under which a worker runs that is not being stopped.
func (m *Machine) claims() []api.Owned {
	if m.cfg.Semaphore || m.retired {
		return nil
	}
	var owned []api.Owned
	for i := range m.shards {
		if s := &m.shards[i]; s.phase == running && !s.lost {
			owned = append(owned, api.Owned{Shard: i, Fence: s.fence})
		}
	}
	return owned
}

// state returns what the candidate announces of itself.
func (m *Machine) state() api.CandidateState {
	var state api.CandidateState
	// The agent announces a drain itself, and sooner.
	if a := m.assess(); a.Standing > Drained {
		state.Ineligible = api.Ineligibility(a.String())
		state.Reason = a.reason
	}
	if s := &m.shards[0]; m.cfg.Semaphore && s.phase == running && !s.lost {
		state.Slot = s.fence
	}
	if m.isLeader() {
		return state
	}
	state.Failing = slices.DeleteFunc(m.failures.failingShards(), func(i int) bool { return m.shards[i].phase.isActive() })
	if m.failures.trial != None {
		state.Trial = new(m.failures.trial)
	}
	return state
}

func (m *Machine) requestText() string {
	paused := m.now.Before(m.shards[0].pausedUntil)
	if m.cfg.Priority == 0 || !m.cfg.Posts || m.leaving || paused || m.assess().Standing != Eligible {
		return ""
	}
	return fmt.Sprintf(priorityFormat, m.cfg.Priority)
}

// replan computes the plan again if anything that it depends on has changed.
func (m *Machine) replan() {
	self := m.selfInView()
	if self.State != nil { // or the agent is of v0.3.0, and the others do not learn it
		self.State = new(m.state())
		self.Draining = self.Drained || self.State.Ineligible != ""
	}
	before := m.plan
	if !m.planIsStale && sameState(self.State, before.Candidates[before.Self].State) {
		return
	}
	m.planIsStale = false
	self.Owned = m.claims()
	m.plan = newPlan(m.connectivity.view.Candidates, self, m.enabled(ruleOldestStay))
	changed := standingsChanged(before, m.plan)
	for i := range m.shards {
		s := &m.shards[i]
		if changed {
			s.damping = damping{}
		}
		if changed || before.ownerID(i) != m.plan.ownerID(i) {
			s.resetQueuePolling()
			m.wake = m.now
		}
	}
}

// notifyChanges tells people what keeps this candidate from working, once for each reason.
func (m *Machine) notifyChanges() {
	if c := m.admission.conflict; c != "" && c != m.lastConflictNote {
		m.lastConflictNote = c
		m.notifyf(None, "%s; waiting until the others have stopped", c)
	}
	m.notifyAgentChange()
	current := m.assess()
	before := m.lastAssessment
	m.lastAssessment = current
	if current.Standing == before.Standing || m.leaving {
		return
	}
	for i := range m.shards {
		m.shards[i].resetQueuePolling()
	}
	switch {
	case !m.cfg.Announced && m.cfg.Priority == 0: // its standing has no effect that it does not tell
	case current.Standing == Eligible:
		m.notifyf(None, "this candidate is eligible again")
	default:
		m.notifyf(None, "this candidate works only if no better one waits: %s", current.reason)
	}
}

// notifyAgentChange tells people when the agent goes and returns. A restart goes through several errors,
// none of which needs a fix, so these are told only when the agent stays away.
func (m *Machine) notifyAgentChange() {
	c := &m.connectivity
	var text string
	switch {
	case !c.agentAway() && m.lastAgentNote == "":
	case !c.agentAway():
		text = "the agent announces this candidate again"
	case c.agentMayRestart && !m.reached(c.agentLostAt.Add(AgentRestart)):
		text = fmt.Sprintf("the agent is away; that counts as a drain if it lasts for %v", AgentRestart)
	default:
		text = "the agent does not announce this candidate, retrying: " + c.agentError
	}
	if text != m.lastAgentNote && !m.leaving {
		m.notifyf(None, "%s", text)
	}
	m.lastAgentNote = text
}
