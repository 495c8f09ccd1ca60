package rules

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/retry"
)

// acquirePause is the maximum pause before a failed attempt to join a lock's queue is retried.
const acquirePause = time.Second

// An Outcome says how a worker has ended.
type Outcome int

// The outcomes of a worker.
const (
	Exited  Outcome = iota // the worker ended by itself, without an error
	Failed                 // the worker ended by itself, with an error
	Stopped                // the Stop action ended the worker
	Lost                   // the worker was stopped because its lock was lost
)

// View records the agent's latest view of the election. It also marks the agent as available.
func (m *Machine) View(view api.Election) {
	m.connectivity.view = view
	m.connectivity.agentLostAt = time.Time{}
	m.planIsStale = true
}

// AgentLost records that the agent no longer announces this candidate. mayRestart is true if a
// restart of the agent would explain the reason.
func (m *Machine) AgentLost(now time.Time, reason string, mayRestart bool) {
	c := &m.connectivity
	if !c.agentAway() {
		c.agentLostAt = now
	}
	c.agentError = reason
	c.agentMayRestart = mayRestart
}

// Posted records the text that this candidate now has on the roster (the list of candidates in
// Redis), or "" if it has no entry.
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

// PostFailed records that Redis failed to store the roster entry or to return the roster.
func (m *Machine) PostFailed(reason string) {
	m.admission.postFailed = true
	if m.cfg.Announced {
		m.connectivity.redisError = reason
	}
}

// PostRefused records that the roster refused this candidate, because the candidate on node uses a
// different number of shards.
func (m *Machine) PostRefused(shards int, node string) {
	m.admission.postFailed = false
	m.connectivity.redisError = ""
	m.admission.conflict = fmt.Sprintf("%v: %s here, %s on %s", ErrShardCount, CountText(m.cfg.Shards), CountText(shards), node)
}

// RosterRead records the result of reading the roster.
func (m *Machine) RosterRead(now time.Time, roster api.Lock) {
	m.connectivity.observeRoster(now, roster)
}

// Granted records that the Acquire action has obtained the lock.
func (m *Machine) Granted(shard int, fence uint64) {
	s := &m.shards[shard]
	s.phase = granted
	s.fence = fence
	s.queueWasRead = false
	s.resetQueuePolling()
	m.lastAcquireError = ""
	m.planIsStale = true
}

// NotGranted records that the Acquire action has ended without the lock. reason describes a
// transient error, or is empty if the wait was cancelled.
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

// Looked records the result of the Look action, which reads a lock's queue. If the read failed,
// failure describes the error and q is empty.
func (m *Machine) Looked(now time.Time, shard int, q Queue, failure string) {
	m.now = now
	// Only a candidate that must yield reports a failed read. Other candidates learn of a Redis
	// failure when they lose their lock or their roster entry.
	mustYield := m.assessHost().Standing != Eligible && m.connectivity.redisError == ""
	if failure != "" && failure != m.lastQueueError && mustYield {
		m.notifyf(None, "failed to look for a successor, retrying: %s", failure)
	}
	m.lastQueueError = failure
	s := &m.shards[shard]
	s.readingQueue = false
	if s.queueReadFence != s.fence {
		return // the read belongs to an earlier grant
	}
	s.queueWasRead = true
	s.queue = &q
	s.nextQueueRead = now.Add(queuePollBackoff.Delay(s.queueReads))
	s.queueReads++
	if m.isLeader() {
		m.trackRequests(q.Requests)
	}
}

// LockLost records that the lock of a shard is lost. The driver stops the worker on its own.
func (m *Machine) LockLost(shard int) {
	s := &m.shards[shard]
	s.lost = true
	m.planIsStale = true
}

// Hung records that the health check of a running worker has been failing for too long.
func (m *Machine) Hung(now time.Time, shard int, reason string) {
	m.now = now
	s := &m.shards[shard]
	if s.phase != running {
		return
	}
	// A hang counts as repeated failures, because it has already cost the time of many restarts.
	s.pause = m.pauseAfter(m.failures.record(now, shard, now.Sub(s.started), failureThreshold, reason))
	m.giveUp(shard, reason)
}

// Ended records that a shard's worker has ended. The reason is shown to the user.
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

// handleLostWorker tells the user that a worker has lost its lock. A leader pauses before it
// campaigns again.
func (m *Machine) handleLostWorker(shard int, reason string) {
	if !m.isLeader() {
		m.notifyf(shard, "%s", reason)
		return
	}
	s := &m.shards[shard]
	s.pause = m.jitter(leaderBackoff.First)
	m.notifyf(None, "%s; retrying in %v", reason, roundPause(s.pause))
}

// handleFailedWorker restarts a shard's worker under the same lock after its first failure, and
// gives up the shard after repeated failures. A leader always gives up its lock, so that the next
// candidate in the queue gets a chance.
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

// pauseAfter returns how long to wait after the failures in s before requesting the lock again.
func (m *Machine) pauseAfter(s *failureStreak) time.Duration {
	if m.isLeader() {
		return m.jitter(leaderBackoff.Delay(s.quickCount - 1))
	}
	return shardBackoff.Delay(s.quickCount - failureThreshold)
}

// Released records that the Release action has finished.
func (m *Machine) Released(now time.Time, shard int) {
	s := &m.shards[shard]
	*s = shardState{
		pausedUntil:  now.Add(s.pause),
		backupSince:  now.Add(-backupAfter), // the previous holder may queue as backup at once
		readingQueue: s.readingQueue,
		damping:      s.damping,
	}
	m.planIsStale = true
}

// Restart stops a running worker and starts it again under the same lock, which does not count as a
// failure. It reports whether the worker was running.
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

// Retire permanently takes the workers out of load balancing, but lets them run.
func (m *Machine) Retire() { m.retired = true }

// Leave makes the candidate stop its workers and release its locks. It has ended when Step
// returns Decision.Done.
func (m *Machine) Leave() { m.leaving = true }

func (m *Machine) jitter(d time.Duration) time.Duration { return retry.Jitter(d, m.cfg.Random()) }

func roundPause(d time.Duration) time.Duration { return d.Round(50 * time.Millisecond) }
