package rules

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

// acquirePause is the maximum pause before a failed attempt to join a lock's queue is retried.
const acquirePause = time.Second

// resumeSpread is how much later than one candidate another may learn of a resume. Each looks once a second.
const resumeSpread = time.Second

// An Outcome says how a worker, the work that runs under a shard's lock, has ended.
type Outcome int

// The outcomes of a worker.
const (
	Exited  Outcome = iota // the worker ended by itself, without an error
	Failed                 // the worker ended by itself, with an error
	Stopped                // the Stop action ended the worker
	Lost                   // the worker was stopped because its lock was lost
)

// OnView records the latest view of the election from the agent, the local daemon that gossips for
// this candidate. It also marks the agent as available.
func (m *StateMachine) OnView(view api.Election) {
	if view.Node != m.connectivity.view.Node {
		// Holders know their successors by name, so the waits under the old one must begin anew.
		for i := range m.shards {
			if m.shards[i].phase == waiting {
				m.shards[i].phase = cancelling
				m.addAction(Cancel, i)
			}
		}
	}
	m.connectivity.view = view
	m.connectivity.agentLostAt = time.Time{}
	m.planIsStale = true
}

// OnAgentLost records that the agent no longer announces this candidate. mayRestart is true if the
// error, described by reason, is one that a restarting agent causes.
func (m *StateMachine) OnAgentLost(now time.Time, reason string, mayRestart bool) {
	c := &m.connectivity
	if !c.agentUnavailable() {
		c.agentLostAt = now
	}
	c.agentError = reason
	c.agentMayRestart = mayRestart
}

// OnRosterEntryWritten records the text that this candidate now has on the roster (the list of candidates in
// Redis), or "" if it has no entry.
func (m *StateMachine) OnRosterEntryWritten(text string) {
	m.admission.entryText = text
	m.admission.writeFailed = false
	if text != "" {
		m.admission.everAdmitted = true
		m.admission.conflict = ""
		m.lastConflictNote = ""
		m.connectivity.redisError = ""
	}
}

// OnRosterFailed records that Redis failed to store the roster entry or to return the roster.
func (m *StateMachine) OnRosterFailed(reason string) {
	m.admission.writeFailed = true
	if m.hasAgent() {
		m.connectivity.redisError = reason
	}
}

// OnRosterRefused records that the roster refused this candidate, because the candidate on node uses a
// different number of shards.
func (m *StateMachine) OnRosterRefused(shards int, node string) {
	m.admission.writeFailed = false
	m.connectivity.redisError = ""
	m.admission.conflict = fmt.Sprintf("%v: %s here, %s on %s", ErrShardCount, FormatShardCount(m.cfg.Shards), FormatShardCount(shards), node)
}

// OnRosterRead records the result of reading the roster.
func (m *StateMachine) OnRosterRead(now time.Time, roster api.Lock) {
	m.connectivity.observeRoster(now, roster)
}

// OnSuspension records whether the election is suspended. reason describes the suspension, or is empty if there is none.
func (m *StateMachine) OnSuspension(now time.Time, reason string) {
	wasSuspended := m.suspension != ""
	m.suspension = reason
	switch {
	case reason != "" && !wasSuspended:
		m.notifyf(None, "waiting, because the election is %s", reason)
	case reason == "" && wasSuspended:
		m.notifyf(None, "the election is resumed")
		// The planned owner of a shard may be the last to learn of that.
		for i := range m.shards {
			m.shards[i].backupSince = now.Add(resumeSpread)
			m.shards[i].unownedSince = now.Add(resumeSpread)
		}
	}
}

// OnGranted records that the Acquire action has obtained the lock, with the fencing token fence.
func (m *StateMachine) OnGranted(shard int, fence uint64) {
	s := &m.shards[shard]
	s.phase = granted
	s.fence = fence
	s.queueWasRead = false
	s.resetQueuePolling()
	m.lastAcquireError = ""
	m.planIsStale = true
}

// OnNotGranted records that the Acquire action has ended without the lock. reason describes a
// transient error, or is empty if the wait was cancelled.
func (m *StateMachine) OnNotGranted(now time.Time, shard int, reason string) {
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

// OnQueueRead records the result of the ReadQueue action, which reads a lock's queue. If the read
// failed, failure describes the error and q is empty.
func (m *StateMachine) OnQueueRead(now time.Time, shard int, q Queue, failure string) {
	m.now = now
	// Only a candidate that must yield (hand its lock to a waiter, for example because this host is
	// drained) tells the user about a failed read. Other candidates learn of a Redis failure when
	// they lose their lock or their roster entry.
	mustYield := m.assessHost().Eligibility != Eligible && m.connectivity.redisError == ""
	if failure != "" && failure != m.lastQueueError && mustYield {
		m.notifyf(None, "failed to look for a successor, retrying: %s", failure)
	}
	m.lastQueueError = failure
	s := &m.shards[shard]
	s.readingQueue = false
	if s.queueReadFence != s.fence {
		return // the lock was released after this read began
	}
	s.queueWasRead = true
	s.queue = &q
	s.nextQueueRead = now.Add(queuePollBackoff.Delay(s.queueReads))
	s.queueReads++
	if m.isLeaderElection() {
		m.trackRequests(q.Requests)
	}
}

// OnLockLost records that the lock of a shard is lost. No Stop action follows, because the caller
// stops the worker itself.
func (m *StateMachine) OnLockLost(shard int) {
	s := &m.shards[shard]
	s.lockLost = true
	m.planIsStale = true
}

// OnCheck records whether the health check of a running worker passes. A leader announces a failure, so that
// the status can show it.
func (m *StateMachine) OnCheck(shard int, passes bool) { m.shards[shard].checkFails = !passes }

// OnWorkerHung records that the health check of a running worker has been failing for too long.
func (m *StateMachine) OnWorkerHung(now time.Time, shard int, reason string) {
	m.now = now
	s := &m.shards[shard]
	if s.phase != running {
		return
	}
	// A hang counts as failureThreshold failures, so the shard is left to other candidates at once.
	// Detecting the hang has already cost as much downtime as several crashes would.
	s.pauseAfterRelease = m.pauseAfterFailures(m.failures.record(now, shard, now.Sub(s.startedAt), failureThreshold, reason))
	m.giveUpShard(shard, reason)
}

// OnWorkerEnded records that a shard's worker has ended. The reason is shown to the user.
func (m *StateMachine) OnWorkerEnded(now time.Time, shard int, outcome Outcome, reason string) {
	m.now = now
	m.planIsStale = true
	s := &m.shards[shard]
	wasRunning := s.phase == running
	s.workerAlive = false
	s.phase = ended
	runTime := now.Sub(s.startedAt)
	switch {
	case outcome == Stopped && s.restartPending:
		m.stopAnnouncingShard(shard)
	case outcome == Stopped:
	case outcome == Lost || s.lockLost:
		s.lockLost = true
		m.campaignAgain(shard, reason)
	case !wasRunning:
	case outcome == Exited && runTime >= succeededAfter:
		m.failures.markStable(shard)
		if m.isLeaderElection() {
			m.campaignAgain(shard, reason)
		} else {
			m.restartWorker(shard, reason)
		}
	default:
		m.handleFailedWorker(shard, runTime, reason)
	}
}

// campaignAgain tells the user why a worker that has not failed is without its lock. In a leader election it also
// sets a pause before the candidate queues for the lock again.
func (m *StateMachine) campaignAgain(shard int, reason string) {
	if !m.isLeaderElection() {
		m.notifyf(shard, "%s", reason)
		return
	}
	s := &m.shards[shard]
	s.pauseAfterRelease = m.jitter(leaderBackoff.First)
	m.notifyf(None, "%s; retrying in %v", reason, roundPause(s.pauseAfterRelease))
}

// handleFailedWorker restarts a shard's worker under the same lock after its first failure, and
// gives up the shard after repeated failures. A leader always gives up its lock, so that the next
// candidate in the queue gets a chance.
func (m *StateMachine) handleFailedWorker(shard int, runTime time.Duration, reason string) {
	s := &m.shards[shard]
	streak := m.failures.record(m.now, shard, runTime, 1, reason)
	switch {
	case m.isLeaderElection():
		s.pauseAfterRelease = m.pauseAfterFailures(streak)
		m.notifyf(None, "%s; retrying in %v", reason, roundPause(s.pauseAfterRelease))
	case streak.count < failureThreshold || !m.enabled(ruleGiveUpFailing):
		m.restartWorker(shard, reason)
	default:
		s.pauseAfterRelease = m.pauseAfterFailures(streak)
		m.notifyf(shard, "%s again; letting another candidate take over, or retrying in %v", reason, roundPause(s.pauseAfterRelease))
	}
}

// restartWorker tells the user the reason, and schedules a restart of the worker under the same lock.
func (m *StateMachine) restartWorker(shard int, reason string) {
	m.notifyf(shard, "%s; restarting it", reason)
	m.stopAnnouncingShard(shard)
	m.shards[shard].restartPending = true
}

// pauseAfterFailures returns how long to wait after the failures in s before requesting the lock again.
func (m *StateMachine) pauseAfterFailures(s *failureStreak) time.Duration {
	if m.isLeaderElection() {
		return m.jitter(leaderBackoff.Delay(s.backoffCount - 1))
	}
	return shardBackoff.Delay(s.backoffCount - failureThreshold)
}

// OnReleased records that the Release action has finished.
func (m *StateMachine) OnReleased(now time.Time, shard int) {
	s := &m.shards[shard]
	*s = shardState{
		pausedUntil:  now.Add(s.pauseAfterRelease),
		backupSince:  now.Add(-backupQueueDelay), // backdated, so that rejoining the queue is not delayed
		readingQueue: s.readingQueue,
		damping:      s.damping,
	}
	m.planIsStale = true
}

// Restart stops a running worker and starts it again under the same lock, which does not count as a
// failure. It reports whether the worker was running.
func (m *StateMachine) Restart(now time.Time, shard int) bool {
	m.now = now
	s := &m.shards[shard]
	if s.phase != running || s.lockLost || m.leaving {
		return false
	}
	m.restartWorker(shard, "a restart was requested")
	s.stopReason = "it is restarted"
	return true
}

// ForgetFailures makes a candidate whose workers have failed eligible again, and ends its pauses.
// It is for a deploy: the failures of the old program say nothing about the new one.
func (m *StateMachine) ForgetFailures() {
	m.failures.forget()
	for i := range m.shards {
		m.shards[i].pausedUntil = time.Time{}
		m.shards[i].pauseAfterRelease = 0
	}
	m.planIsStale = true
}

// StopAnnouncingShards permanently stops announcing this candidate's shards by gossip. The workers keep
// running, but load balancers no longer send them requests.
func (m *StateMachine) StopAnnouncingShards() { m.hideOwnedShards = true }

// Leave makes the candidate stop its workers and release its locks. The candidate has ended when
// Step returns Decision.Done.
func (m *StateMachine) Leave() { m.leaving = true }

func (m *StateMachine) jitter(d time.Duration) time.Duration { return retry.Jitter(d, m.cfg.Random()) }

func roundPause(d time.Duration) time.Duration { return d.Round(50 * time.Millisecond) }
