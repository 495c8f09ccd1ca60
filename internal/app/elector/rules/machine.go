package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Config describes a candidate.
type Config struct {
	ID           string
	Shards       int  // 0 elects a single leader
	Service      bool // the workers are instances of a service
	Semaphore    bool // the lock has several holders, so none is announced as its owner
	IgnoresDrain bool // a leader without a service stays on a drained host
	CanPublish   bool // the candidate can publish its eligibility and its priority in Redis
	Priority     int  // in a leader election, a higher priority displaces a lower one

	// YieldInterval is the minimum time between two yields (voluntary releases of a shard). It
	// spreads the starts of the workers at the successors.
	YieldInterval time.Duration
	Random        func() float64 // returns a number from 0 to 1, for jitter
}

// An ActionKind is an operation that the driver (the caller of Step, which does all I/O) performs
// for a shard. A shard has one lock, whose holder runs the shard's worker.
type ActionKind int

// The kinds of actions. The names after a colon are the StateMachine methods with which the driver
// reports the result.
const (
	Acquire   ActionKind = iota // wait for the lock: OnGranted or OnNotGranted, later OnLockLost
	Cancel                      // cancel the wait; the lock may still be granted
	ReadQueue                   // read the lock's queue of waiters: OnQueueRead
	Start                       // start the worker: OnWorkerHung, OnWorkerEnded
	Stop                        // stop the worker
	Release                     // release the lock: OnReleased
	Notify                      // show Text to the user; Shard may be None
)

// An Action is one operation for the driver to perform.
type Action struct {
	Kind  ActionKind
	Shard int
	Text  string // the message for Notify, or the reason for Stop

	IsReleaseReason bool // for Notify: Text is why the shard is given up
	WithRoster      bool // for ReadQueue: if there are waiters, also read their eligibility
}

// A Decision is the result of a step.
type Decision struct {
	Actions []Action

	// The agent should announce OwnedShards and State by gossip. If CandidacyWithdrawn is set,
	// it should stop announcing the candidate.
	OwnedShards        []api.Owned
	State              api.CandidateState
	CandidacyWithdrawn bool

	// The driver should keep these texts published in Redis. RosterText is the candidate's
	// eligibility (its fitness to run workers), for the roster (the list of candidates).
	// RequestText states its priority, which asks a leader with a lower priority to step down. An
	// empty text removes the entry.
	RosterText, RequestText string

	// WatchesSuspension asks the driver to read the election's suspension regularly, and to call OnSuspension.
	WatchesSuspension bool

	WakeAt time.Time // when the next step is due without an event; zero for never
	Done   bool      // Leave has finished: no worker runs, and no lock is held
}

// A StateMachine holds the state of one candidate in an election. The driver reports events with the On
// methods, and then calls Step. It is not safe for concurrent use.
type StateMachine struct {
	cfg          Config
	shards       []shardState
	connectivity connectivity
	admission    admission
	failures     failureTracker

	plan           *Plan
	planIsStale    bool
	lastAssessment assessment // the eligibility in the previous step

	requestFirstSeen map[uint64]time.Time // when each request in Redis was first read, by its fencing token
	nextYield        time.Time            // the earliest time for the next yield
	started          bool                 // Step has been called
	hideOwnedShards  bool                 // StopAnnouncingShards has been called
	leaving          bool                 // Leave has been called
	suspension       string               // describes the election's suspension; empty if there is none

	// These are the last messages shown to the user, kept so that none is repeated.
	lastAcquireError, lastQueueError, lastConflictNote, lastAgentNote string

	// These fields collect the state of the current step.
	now     time.Time
	wakeAt  time.Time
	actions []Action

	disabled rule // the rules that a test has switched off
}

// New returns a candidate that holds no lock. view is the agent's first view of the election, or
// the zero value if no agent announces the candidate.
func New(cfg Config, view api.Election) *StateMachine {
	m := &StateMachine{
		cfg:          cfg,
		shards:       make([]shardState, max(cfg.Shards, 1)),
		connectivity: connectivity{view: view},
		failures:     failureTracker{streaks: map[int]*failureStreak{}, isLeaderElection: cfg.Shards == 0, trial: None},
	}
	m.plan = newPlan(view.Candidates, m.selfInView(), true)
	m.planIsStale = true
	return m
}

// Plan returns the plan of the last step.
func (m *StateMachine) Plan() *Plan { return m.plan }

// Step returns the decision that follows from the current time and from the events reported since
// the last step.
func (m *StateMachine) Step(now time.Time) Decision {
	m.now = now
	m.wakeAt = time.Time{}
	m.started = true

	m.replan()
	m.updateFailures()
	m.replan()
	m.notifyChanges()
	for i := range m.shards {
		m.stepShard(i)
	}
	m.replan()

	d := Decision{
		Actions:            m.actions,
		OwnedShards:        m.ownedShards(),
		State:              m.state(),
		CandidacyWithdrawn: m.leaving && !m.anyShard(phase.needsAnnouncement),
		RosterText:         m.rosterText(),
		RequestText:        m.requestText(),
		WatchesSuspension:  m.suspension != "" || m.anyShard(phase.holdsLock),
		WakeAt:             m.wakeAt,
		Done:               m.leaving && !m.anyShard(func(p phase) bool { return p != idle }),
	}
	m.actions = nil
	return d
}

func (m *StateMachine) isLeaderElection() bool { return m.cfg.Shards == 0 }

// NeedsAgent reports whether the candidate depends on gossip: shards are planned by it, and clients find a
// service by it. Any other candidate needs only its lock.
func (m *StateMachine) NeedsAgent() bool { return m.cfg.Shards > 0 || m.cfg.Service }

// hasAgent reports whether an agent announces the candidate, or has done so.
func (m *StateMachine) hasAgent() bool { return m.connectivity.view.Node != "" }

// reachedOrWakeAt reports whether the time t has come. If not, it schedules a step at t.
func (m *StateMachine) reachedOrWakeAt(t time.Time) bool {
	if !m.now.Before(t) {
		return true
	}
	if m.wakeAt.IsZero() || t.Before(m.wakeAt) {
		m.wakeAt = t
	}
	return false
}

func (m *StateMachine) addAction(kind ActionKind, shard int) {
	m.actions = append(m.actions, Action{Kind: kind, Shard: shard})
}

// notifyf adds an action that shows a message to the user.
func (m *StateMachine) notifyf(shard int, format string, args ...any) {
	m.actions = append(m.actions, Action{Kind: Notify, Shard: shard, Text: fmt.Sprintf(format, args...)})
}

// anyShard reports whether the phase of any shard satisfies match.
func (m *StateMachine) anyShard(match func(phase) bool) bool {
	return slices.ContainsFunc(m.shards, func(s shardState) bool { return match(s.phase) })
}

// ownedShards returns the shards to announce as owned: their worker runs and is not being stopped.
func (m *StateMachine) ownedShards() []api.Owned {
	if m.cfg.Semaphore || m.hideOwnedShards {
		return nil
	}
	var owned []api.Owned
	for i := range m.shards {
		if s := &m.shards[i]; s.phase == running && !s.lockLost {
			owned = append(owned, api.Owned{Shard: i, Fence: s.fence})
		}
	}
	return owned
}

// state returns the state that the candidate announces by gossip.
func (m *StateMachine) state() api.CandidateState {
	var state api.CandidateState
	// The state leaves out a drain: the agent announces drains itself, and does so sooner.
	if a := m.assess(); a.Eligibility > Drained {
		state.Ineligible = api.Ineligibility(a.String())
		state.Reason = a.reason
	}
	if s := &m.shards[0]; m.cfg.Semaphore && s.phase == running && !s.lockLost {
		state.Slot = s.fence
	}
	if m.isLeaderElection() {
		if s := &m.shards[0]; s.checkFails && s.phase == running && !m.cfg.Semaphore {
			state.Failing = []int{0}
		}
		return state
	}
	state.Failing = slices.DeleteFunc(m.failures.failingShards(), func(i int) bool { return m.shards[i].phase.isActive() })
	if m.failures.trial != None {
		state.Trial = new(m.failures.trial)
	}
	return state
}

// requestText returns the priority request to keep published in Redis, or "" for none.
func (m *StateMachine) requestText() string {
	paused := m.now.Before(m.shards[0].pausedUntil)
	if m.cfg.Priority == 0 || !m.cfg.CanPublish || m.leaving || paused || m.assess().Eligibility != Eligible {
		return ""
	}
	return fmt.Sprintf(priorityFormat, m.cfg.Priority)
}

// replan recomputes the plan if any of its inputs has changed.
func (m *StateMachine) replan() {
	self := m.selfInView()
	self.State = m.state()
	before := m.plan
	if !m.planIsStale && sameState(self.State, before.Candidates[before.Self].State) {
		return
	}
	m.planIsStale = false
	self.Owned = m.ownedShards()
	m.plan = newPlan(m.connectivity.view.Candidates, self, m.enabled(ruleKeepOldest))
	changed := eligibilitiesChanged(before, m.plan)
	for i := range m.shards {
		s := &m.shards[i]
		if changed {
			s.damping = damping{}
		}
		if changed || before.ownerID(i) != m.plan.ownerID(i) {
			s.resetQueuePolling()
			m.wakeAt = m.now
		}
	}
}

// notifyChanges tells the user why this candidate cannot work, once for each reason.
func (m *StateMachine) notifyChanges() {
	if c := m.admission.conflict; c != "" && c != m.lastConflictNote {
		m.lastConflictNote = c
		m.notifyf(None, "%s; waiting until the others have stopped", c)
	}
	m.notifyAgentChange()
	current := m.assess()
	before := m.lastAssessment
	m.lastAssessment = current
	if current.Eligibility == before.Eligibility || m.leaving {
		return
	}
	for i := range m.shards {
		m.shards[i].resetQueuePolling()
	}
	switch {
	case !m.hasAgent() && m.cfg.Priority == 0: // the eligibility has no effect worth a message
	case current.Eligibility == Eligible:
		m.notifyf(None, "this candidate is eligible again")
	default:
		m.notifyf(None, "this host gets work only if no other host can do it: %s", current.reason)
	}
}

// notifyAgentChange tells the user when the agent becomes unavailable and when it returns. A
// restart causes several errors that need no fix, so errors are shown only if the agent stays
// unavailable.
func (m *StateMachine) notifyAgentChange() {
	c := &m.connectivity
	var text string
	switch {
	case !c.agentUnavailable() && m.lastAgentNote == "":
	case c.agentMayRestart && !m.hasAgent(): // the host may have none
	case !c.agentUnavailable():
		text = "the agent announces this candidate again"
	case c.agentMayRestart && !m.NeedsAgent():
		text = "the agent is down; this candidate continues without it"
	case c.agentMayRestart && !m.reachedOrWakeAt(c.agentLostAt.Add(AgentRestartGrace)):
		text = fmt.Sprintf("the agent is down; this host will count as drained after %v", AgentRestartGrace)
	default:
		text = "the agent does not announce this candidate, retrying: " + c.agentError
	}
	if text != m.lastAgentNote && !m.leaving {
		m.notifyf(None, "%s", text)
	}
	m.lastAgentNote = text
}
