package rules

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/retry"
)

// acquirePause is the longest pause after Redis has refused to put a candidate into a queue.
const acquirePause = time.Second

// An Outcome says how a worker has ended.
type Outcome int

// The outcomes of a worker.
const (
	Exited  Outcome = iota // by itself, without an error
	Failed                 // by itself, with an error
	Stopped                // after the action Stop
	Lost                   // because its lock was lost
)

// View reports a view of the election from the agent, which is thus there.
func (m *Machine) View(view api.Election) {
	m.connectivity.view = view
	m.connectivity.agentLostAt = time.Time{}
	m.planIsStale = true
}

// AgentLost reports that the agent does not announce this candidate. mayRestart says that a restart
// of the agent would explain the reason.
func (m *Machine) AgentLost(now time.Time, reason string, mayRestart bool) {
	c := &m.connectivity
	if !c.agentAway() {
		c.agentLostAt = now
	}
	c.agentError = reason
	c.agentMayRestart = mayRestart
}

// Posted reports the text that this candidate now has on the roster, or "" if it has none.
func (m *Machine) Posted(text string) {
	m.admission.posted = text
	m.admission.postFailed = false
	if text != "" {
		m.admission.everPosted = true
		m.admission.conflict = ""
		m.lastConflictNote = ""
		m.connectivity.redisError = ""
	}
}

// PostFailed reports that Redis did not take a post for the roster, or could not be read.
func (m *Machine) PostFailed(reason string) {
	m.admission.postFailed = true
	if m.cfg.Announced {
		m.connectivity.redisError = reason
	}
}

// PostRefused reports that the roster has candidates with another number of shards.
func (m *Machine) PostRefused(shards int, node string) {
	m.admission.postFailed = false
	m.connectivity.redisError = ""
	m.admission.conflict = fmt.Sprintf("%v: %s here, %s on %s", ErrShardCount, CountText(m.cfg.Shards), CountText(shards), node)
}

// RosterRead reports a reading of the roster.
func (m *Machine) RosterRead(now time.Time, roster api.Lock) {
	m.connectivity.observeRoster(now, roster)
}

// Granted reports that the action Acquire has got the lock.
func (m *Machine) Granted(shard int, fence uint64) {
	s := &m.shards[shard]
	s.phase = granted
	s.fence = fence
	s.queueWasRead = false
	s.resetQueuePolling()
	m.lastAcquireError = ""
	m.planIsStale = true
}

// NotGranted reports that the action Acquire has ended without the lock: because of Cancel if the
// reason is empty, and otherwise because of an error that may pass.
func (m *Machine) NotGranted(now time.Time, shard int, reason string) {
	s := &m.shards[shard]
	s.phase = idle
	if reason == "" {
		return
	}
	pause := m.jitter(acquirePause)
	s.pausedUntil = now.Add(pause)
	if reason != m.lastAcquireError {
		m.lastAcquireError = reason
		m.notifyf(None, "%s; retrying in %v", reason, roundPause(pause))
	}
}

// Looked reports the result of the action Look. After a failure the Queue is empty.
func (m *Machine) Looked(now time.Time, shard int, q Queue, failure string) {
	m.now = now
	// The loss of the lock, or of the place on the roster, tells the same to all others.
	mustYield := m.assessHost().Standing != Eligible && m.connectivity.redisError == ""
	if failure != "" && failure != m.lastQueueError && mustYield {
		m.notifyf(None, "failed to look for a successor, retrying: %s", failure)
	}
	m.lastQueueError = failure
	s := &m.shards[shard]
	s.readingQueue = false
	if s.queueReadFence != s.fence {
		return // it was for an earlier grant
	}
	s.queueWasRead = true
	s.queue = &q
	s.nextQueueRead = now.Add(queuePollBackoff.Delay(s.queueReads))
	s.queueReads++
	if m.isLeader() {
		m.trackRequests(q.Requests)
	}
}

// LockLost reports that the lock of a shard is lost. A worker under it is stopped by its driver.
func (m *Machine) LockLost(shard int) {
	s := &m.shards[shard]
	s.lost = true
	m.planIsStale = true
}

// Hung reports that the check of a running worker has not passed for too long.
func (m *Machine) Hung(now time.Time, shard int, reason string) {
	m.now = now
	s := &m.shards[shard]
	if s.phase != running {
		return
	}
	// Unlike a crash, a hang has already cost the time of many restarts.
	s.pause = m.pauseAfter(m.failures.record(now, shard, now.Sub(s.started), failureThreshold, reason))
	m.giveUp(shard, reason)
}

// Ended reports that the worker of the action Start has ended. The reason is for people.
func (m *Machine) Ended(now time.Time, shard int, outcome Outcome, reason string) {
	m.now = now
	m.planIsStale = true
	s := &m.shards[shard]
	wasRunning := s.phase == running
	s.workerAlive = false
	s.phase = ended
	lasted := now.Sub(s.started)
	switch {
	case outcome == Stopped && s.restart:
		m.withdraw(shard)
	case outcome == Stopped:
	case outcome == Lost || s.lost:
		s.lost = true
		m.handleLostWorker(shard, reason)
	case !wasRunning:
	case outcome == Exited && lasted >= stableAfter:
		m.failures.markProven(shard)
		m.restart(shard, reason)
	default:
		m.handleFailedWorker(shard, lasted, reason)
	}
}

func (m *Machine) handleLostWorker(shard int, reason string) {
	if !m.isLeader() {
		m.notifyf(shard, "%s", reason)
		return
	}
	s := &m.shards[shard]
	s.pause = m.jitter(leaderBackoff.First)
	m.notifyf(None, "%s; retrying in %v", reason, roundPause(s.pause))
}

// handleFailedWorker restarts a shard's worker in place after its first failure. A leader always gives
// the next in the queue a chance.
func (m *Machine) handleFailedWorker(shard int, lasted time.Duration, reason string) {
	s := &m.shards[shard]
	streak := m.failures.record(m.now, shard, lasted, 1, reason)
	switch {
	case m.isLeader():
		s.pause = m.pauseAfter(streak)
		m.notifyf(None, "%s; retrying in %v", reason, roundPause(s.pause))
	case streak.count < failureThreshold || !m.enabled(ruleLeaveFailing):
		m.restart(shard, reason)
	default:
		s.pause = m.pauseAfter(streak)
		m.notifyf(shard, "%s again; leaving it to others, or retrying in %v", reason, roundPause(s.pause))
	}
}

func (m *Machine) restart(shard int, reason string) {
	m.notifyf(shard, "%s; restarting it", reason)
	m.withdraw(shard)
	m.shards[shard].restart = true
}

func (m *Machine) pauseAfter(s *failureStreak) time.Duration {
	if m.isLeader() {
		return m.jitter(leaderBackoff.Delay(s.quickCount - 1))
	}
	return shardBackoff.Delay(s.quickCount - failureThreshold)
}

// Released reports that the action Release has ended.
func (m *Machine) Released(now time.Time, shard int) {
	s := &m.shards[shard]
	*s = shardState{
		pausedUntil:  now.Add(s.pause),
		backupSince:  now.Add(-backupAfter), // one that has just held the lock lines up at once
		readingQueue: s.readingQueue,
		damping:      s.damping,
	}
	m.planIsStale = true
}

// Restart has a running worker stopped, and started again under the same lock. That is no failure.
// It reports whether the worker was running.
func (m *Machine) Restart(now time.Time, shard int) bool {
	m.now = now
	s := &m.shards[shard]
	if s.phase != running || s.lost || m.leaving {
		return false
	}
	m.restart(shard, "a restart was requested")
	s.stopReason = "it is restarted"
	return true
}

// Retire takes the workers out of rotation for good, but lets them run.
func (m *Machine) Retire() { m.retired = true }

// Leave makes the candidate stop its workers and release its locks. It has ended when Step
// returns Decision.Done.
func (m *Machine) Leave() { m.leaving = true }

func (m *Machine) jitter(d time.Duration) time.Duration { return retry.Jitter(d, m.cfg.Random()) }

func roundPause(d time.Duration) time.Duration { return d.Round(50 * time.Millisecond) }
