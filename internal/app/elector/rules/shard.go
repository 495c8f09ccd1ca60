package rules

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

const (
	// backupQueueDelay is how long a shard's backup (the candidate that takes over if the planned owner
	// leaves) waits before it queues for the lock. The delay lets the planned owner request a free
	// lock first.
	backupQueueDelay = 200 * time.Millisecond
	// unownedQueueDelay is how long a shard may be unowned before every candidate waits for it. A planned
	// move takes a small fraction of this time.
	unownedQueueDelay = time.Second
	// WithdrawTimeout bounds the wait until the local agent has taken a worker out of load
	// balancing.
	WithdrawTimeout = 250 * time.Millisecond
)

// A phase is the stage of one shard's life cycle on this candidate.
type phase int

const (
	idle        phase = iota
	waiting           // the candidate is in the lock's queue
	cancelling        // the candidate is leaving the queue
	granted           // the lock is held; the worker has not started
	running           // the worker runs, and gossip announces the shard as owned
	withdrawing       // the shard is no longer announced; the worker is stopped or restarted next
	stopping          // the worker has been told to stop
	ended             // the worker has ended; the lock is released next
	releasing
)

func (p phase) holdsLock() bool         { return p >= granted }
func (p phase) isActive() bool          { return p == granted || p == running }
func (p phase) needsAnnouncement() bool { return p == running || p == withdrawing }

// shardState is the state of one shard on this candidate.
type shardState struct {
	phase phase

	// These fields apply while the lock is not held.
	pausedUntil  time.Time // the lock is not requested before this time
	backupSince  time.Time // zero unless the plan makes this candidate the backup
	unownedSince time.Time // zero while any candidate announces that it owns the shard

	// These fields apply while the lock is held.
	fence             uint64
	lockLost          bool          // the lock has been lost
	startedAt         time.Time     // when the worker started
	workerAlive       bool          // the worker has not ended
	checkFails        bool          // the worker fails its health check
	withdrawnAt       time.Time     // when the withdrawing phase began
	restartPending    bool          // start the worker again after the withdrawing phase
	stopReason        string        // why the worker is stopped
	pauseAfterRelease time.Duration // how long to wait after the release before queueing again

	// These fields track the holder's polling of the lock's queue, in which it looks for a waiter
	// that should get the lock instead.
	readingQueue   bool
	queueReadFence uint64 // the value of fence when the last read began
	queueWasRead   bool   // a read has finished since the grant
	queue          *Queue // the result of the last read, until a step has used it
	queueReads     int    // reads since the last change of the plan, for the backoff
	nextQueueRead  time.Time

	yieldAt time.Time // when the lock is to be handed to a waiter, or zero
	// damping delays yields if the shard keeps moving between candidates.
	damping damping
}

// resetQueuePolling makes the next read of the queue due immediately.
func (s *shardState) resetQueuePolling() {
	s.queueReads = 0
	s.nextQueueRead = time.Time{}
}

// stepShard advances shard i through its phases.
func (m *StateMachine) stepShard(i int) {
	s := &m.shards[i]
	switch s.phase {
	case idle:
		if m.shouldQueue(i) {
			s.phase = waiting
			m.addAction(Acquire, i)
		}
	case waiting:
		if !m.shouldQueue(i) {
			s.phase = cancelling
			m.addAction(Cancel, i)
		}
	case granted:
		m.stepGranted(i)
	case running:
		m.stepRunning(i)
	}
	if s.phase == withdrawing {
		m.stepWithdrawing(i)
	}
	if s.phase == ended {
		m.release(i)
	}
}

// shouldQueue reports whether this candidate should be in the queue of a shard's lock.
func (m *StateMachine) shouldQueue(i int) bool {
	s := &m.shards[i]
	unowned := m.isUnowned(i)
	backup := m.shouldQueueAsBackup(i)
	if m.leaving || !m.mayQueue() || !m.reachedOrWakeAt(s.pausedUntil) {
		return false
	}
	return m.isLeaderElection() || m.plan.Owner[i] == m.plan.Self || backup || unowned
}

// isUnowned reports whether a shard has had no owner for so long that every candidate should queue
// for it. A candidate that has lost its agent cannot see the owners, and treats all shards as
// unowned.
func (m *StateMachine) isUnowned(i int) bool {
	s := &m.shards[i]
	if m.isLeaderElection() || !m.enabled(ruleUnownedShards) {
		return false
	}
	if m.connectivity.agentUnavailable() && m.reachedOrWakeAt(m.connectivity.agentLostAt.Add(AgentRestartGrace)) {
		return true
	}
	if m.plan.Holder[i] != None {
		s.unownedSince = time.Time{}
		return false
	}
	if s.unownedSince.IsZero() {
		s.unownedSince = m.now
	}
	return m.plan.Owner[i] == None || m.reachedOrWakeAt(s.unownedSince.Add(unownedQueueDelay))
}

// shouldQueueAsBackup reports whether this candidate should wait behind the owner of a shard.
func (m *StateMachine) shouldQueueAsBackup(i int) bool {
	s := &m.shards[i]
	wouldFail := m.failures.hostFailing || m.failures.keepsFailing(i)
	if m.plan.Backup[i] != m.plan.Self || wouldFail {
		s.backupSince = time.Time{}
		return false
	}
	if s.backupSince.IsZero() {
		s.backupSince = m.now
	}
	return s.phase == waiting || m.reachedOrWakeAt(s.backupSince.Add(backupQueueDelay))
}

// stepGranted starts the worker, unless a better candidate waits.
func (m *StateMachine) stepGranted(i int) {
	s := &m.shards[i]
	if m.admission.conflict != "" && !m.hasAgent() {
		m.admission.conflict = "" // check the number of shards again after the next grant
		s.pauseAfterRelease = conflictPause
		s.phase = ended
		return
	}
	if m.leaving || s.lockLost || !m.mayQueue() {
		s.phase = ended
		return
	}
	if m.mayHaveSuccessor(i) {
		if !m.reachedOrWakeAt(s.damping.decideAfter) {
			return
		}
		if !s.queueWasRead {
			m.readQueue(i)
			return
		}
		if s.queue != nil && m.yieldReason(i, *s.queue) != "" {
			s.damping.countDecline(m.now)
			s.phase = ended
			return
		}
	}
	if m.mayStart() {
		m.start(i)
	}
}

func (m *StateMachine) start(i int) {
	s := &m.shards[i]
	s.phase = running
	s.startedAt = m.now
	s.workerAlive = true
	s.checkFails = false
	s.restartPending = false
	s.queue = nil
	m.planIsStale = true
	m.wakeAt = m.now // for the timers of a running worker
	m.addAction(Start, i)
}

// stepRunning keeps the worker running, unless a better candidate waits.
func (m *StateMachine) stepRunning(i int) {
	s := &m.shards[i]
	switch {
	case s.lockLost:
		s.phase = stopping
		return
	case m.leaving:
		m.giveUpShard(i, "this candidate is shutting down")
		return
	case m.suspension != "":
		m.giveUpShard(i, m.suspension)
		return
	case m.admission.conflict != "" && m.enabled(ruleShardCount):
		m.giveUpShard(i, m.admission.conflict)
		return
	}
	q := s.queue
	s.queue = nil
	// A holder does not yield because of its own Redis error. After an outage, other candidates may
	// rank higher only because they have reconnected to Redis sooner.
	if !m.mayHaveSuccessor(i) || m.connectivity.redisError != "" {
		return
	}
	if q != nil {
		if reason := m.yieldReason(i, *q); reason != "" {
			m.yield(i, reason)
			return
		}
		s.yieldAt = time.Time{}
	}
	if m.reachedOrWakeAt(s.nextQueueRead) {
		m.readQueue(i)
	}
}

// yield gives up a shard for a waiter. Yields are YieldInterval apart: if this one is not due yet,
// yield reserves a time and has the queue read again then.
func (m *StateMachine) yield(i int, reason string) {
	s := &m.shards[i]
	if s.yieldAt.IsZero() {
		if m.nextYield.Before(m.now) {
			m.nextYield = m.now
		}
		s.yieldAt = m.nextYield
		m.nextYield = m.nextYield.Add(m.cfg.YieldInterval)
	}
	if !m.reachedOrWakeAt(s.yieldAt) {
		s.nextQueueRead = s.yieldAt
		return
	}
	m.countYield(i)
	m.giveUpShard(i, reason)
}

// readQueue requests a read of the lock's queue, unless a read is in flight.
func (m *StateMachine) readQueue(i int) {
	s := &m.shards[i]
	if !s.readingQueue {
		s.readingQueue = true
		s.queueReadFence = s.fence
		m.actions = append(m.actions, Action{Kind: ReadQueue, Shard: i, WithRoster: m.needsRoster(i)})
	}
}

// giveUpShard takes a running worker out of load balancing. stepWithdrawing then stops it.
func (m *StateMachine) giveUpShard(i int, reason string) {
	m.actions = append(m.actions, Action{Kind: Notify, Shard: i, Text: reason, IsReleaseReason: true})
	m.stopAnnouncingShard(i)
	m.shards[i].stopReason = reason
}

// stopAnnouncingShard stops announcing shard i as owned, which takes its worker out of load balancing.
func (m *StateMachine) stopAnnouncingShard(i int) {
	s := &m.shards[i]
	s.phase = withdrawing
	s.withdrawnAt = m.now
	m.planIsStale = true
}

// stepWithdrawing waits until the agent has removed the worker's service instance. It then stops or
// restarts the worker. So a stopping worker gets no new requests, and a restarted worker gets none
// until its health check passes.
func (m *StateMachine) stepWithdrawing(i int) {
	s := &m.shards[i]
	inRotation := m.cfg.Service && !m.connectivity.agentUnavailable() &&
		slices.ContainsFunc(m.selfInView().Owned, func(o api.Owned) bool { return o.Shard == i })
	if inRotation && !s.lockLost && !m.reachedOrWakeAt(s.withdrawnAt.Add(WithdrawTimeout)) {
		return
	}
	switch {
	case s.workerAlive:
		s.phase = stopping
		m.actions = append(m.actions, Action{Kind: Stop, Shard: i, Text: s.stopReason})
	case s.restartPending && !s.lockLost && !m.leaving && m.mayQueue():
		m.start(i)
	default:
		s.phase = ended
	}
}

func (m *StateMachine) release(i int) {
	m.shards[i].phase = releasing
	m.planIsStale = true
	m.addAction(Release, i)
}
