package rules

import (
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// failureThreshold is the number of consecutive failures of a shard's worker after which a
	// candidate leaves a shard to other candidates.
	failureThreshold = 2
	// stableAfter is the minimum time that a worker must run to count as stable, which clears the
	// shard's failures.
	stableAfter = 10 * time.Second
	// succeededAfter is how long a worker must run for its exit without an error to count as a
	// success. One that exits sooner has hardly begun, and must not be restarted without a pause.
	succeededAfter = time.Second
	// maxTimeToStable caps the time that a worker must run to count as stable. A worker that fails
	// less often than this is not worth moving to another host.
	maxTimeToStable = time.Hour
)

var (
	// shardBackoff and leaderBackoff are the pauses after a failure before a candidate requests the
	// lock again. The leader's pause is long enough for the next waiter to be elected.
	shardBackoff  = retry.Backoff{First: 250 * time.Millisecond, Max: 30 * time.Second}
	leaderBackoff = retry.Backoff{First: time.Second, Max: 30 * time.Second}
	// trialBackoff is the pause before a trial. In a trial, this candidate takes back a shard that
	// has failed here, to see whether it works again. The pause is long, because each trial
	// interrupts a healthy worker on another host.
	trialBackoff = retry.Backoff{First: 10 * time.Second, Max: 5 * time.Minute}
)

// A failureStreak records the consecutive failures of one shard's workers on this host.
type failureStreak struct {
	count int
	// backoffCount is the number of failures that lengthen the backoff. It restarts at 1 when a
	// worker fails after running for at least stableAfter.
	backoffCount int
	runTime      time.Duration // how long the last worker ran
	trialAt      time.Time     // when the shard may be taken back from another host
	// shardAtFault is true if the shard has failed on a host that runs other shards well, this one
	// or another. The streak then says nothing about this host, even when it has no other shard.
	shardAtFault bool
	reclaiming   bool // the shard is being taken back; its failures are not announced
}

// failureTracker records the failures of this candidate's workers, and schedules trials. In a
// trial, a failing host runs a single shard to show that it has recovered.
type failureTracker struct {
	streaks          map[int]*failureStreak // by shard
	isLeaderElection bool                   // the election has a single leader instead of shards
	lastReason       string
	lastRunTime      time.Duration // how long the last failed worker ran

	hostFailing  bool      // all workers on this host keep failing
	failingSince time.Time // when hostFailing was set
	trials       int       // trials scheduled since the host last recovered
	trialAt      time.Time // when the next trial is due
	trial        int       // the shard of the current trial, or None
}

// record adds a failure of a worker that ran for runTime. It adds weight to the shard's count of
// consecutive failures.
func (f *failureTracker) record(now time.Time, shard int, runTime time.Duration, weight int, reason string) *failureStreak {
	s := f.streaks[shard]
	if s == nil {
		s = new(failureStreak)
		f.streaks[shard] = s
	}
	s.count += weight
	s.backoffCount++
	if runTime >= stableAfter {
		s.backoffCount = 1
	}
	s.runTime = runTime
	s.trialAt = now.Add(f.trialPause(s))
	s.reclaiming = false
	f.lastReason = reason
	f.lastRunTime = runTime
	if f.trial == shard {
		f.scheduleTrial(now)
	}
	return s
}

// trialPause returns the pause before a shard that has failed here is taken back. In a leader
// election the pause starts at twice the run time of the failed worker, so that hosts whose workers
// fail slowly do not keep displacing each other.
func (f *failureTracker) trialPause(s *failureStreak) time.Duration {
	backoff := trialBackoff
	if f.isLeaderElection {
		backoff.First = min(max(2*s.runTime, backoff.First), backoff.Max)
	}
	return backoff.Delay(s.count - failureThreshold)
}

func (f *failureTracker) scheduleTrial(now time.Time) {
	f.trial = None
	f.trialAt = now.Add(trialBackoff.Delay(f.trials))
	f.trials++
}

// timeToStable returns how long a worker of shard must run to count as stable: twice as long as the
// worker that failed. So a worker that always fails after a minute also counts as failing.
func (f *failureTracker) timeToStable(shard int) time.Duration {
	runTime := f.lastRunTime
	if s := f.streaks[shard]; s != nil && (s.runTime > runTime || !f.hostFailing) {
		runTime = s.runTime
	}
	return min(max(2*runTime, stableAfter), maxTimeToStable)
}

// markStable records that a worker of shard is stable. It also clears hostFailing, so that the host
// gets its share of the shards back.
func (f *failureTracker) markStable(shard int) {
	delete(f.streaks, shard)
	if f.hostFailing {
		f.forget()
	}
}

// blameShards records that the present failures are not the host's fault.
func (f *failureTracker) blameShards() {
	for _, s := range f.streaks {
		s.shardAtFault = true
	}
	f.hostFailing = false
	f.trial = None
}

// forget clears all failures.
func (f *failureTracker) forget() {
	clear(f.streaks)
	f.hostFailing = false
	f.trial = None
	f.trials = 0
}

func (f *failureTracker) keepsFailing(shard int) bool {
	s := f.streaks[shard]
	return s != nil && s.count >= failureThreshold && !s.reclaiming
}

// failingShards returns the shards that keep failing here, in order.
func (f *failureTracker) failingShards() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.streaks)), func(shard int) bool { return !f.keepsFailing(shard) })
}

// updateFailures updates the failure state from the elapsed time and from the current holders of
// the failed shards: it clears the failures of stable workers, marks the host as failing, or starts
// a trial.
func (m *StateMachine) updateFailures() {
	f := &m.failures
	if len(f.streaks) == 0 {
		return
	}
	working := false
	var longestRun time.Duration // among the workers that have not failed
	for i := range m.shards {
		s := &m.shards[i]
		hasFailures := f.hostFailing || f.streaks[i] != nil
		if s.phase == running && hasFailures && m.reachedOrWakeAt(m.stableAt(i)) {
			f.markStable(i)
		}
		if s.phase.isActive() && f.streaks[i] == nil {
			working = true
		}
		if s.phase == running && f.streaks[i] == nil && !f.hostFailing {
			longestRun = max(longestRun, m.now.Sub(s.startedAt))
		}
	}
	for shard, streak := range f.streaks {
		streak.shardAtFault = streak.shardAtFault || longestRun >= f.timeToStable(shard)
	}
	failing := f.failingShards()
	hostMayBeAtFault := slices.ContainsFunc(failing, func(shard int) bool { return !f.streaks[shard].shardAtFault })
	switch {
	case m.isLeaderElection():
		m.updateLeaderFailures()
	case f.hostFailing && m.failOnWorkingHosts(failing):
		f.blameShards()
	case f.hostFailing:
		m.chooseTrial(failing)
	case hostMayBeAtFault && !working && m.enabled(ruleFailingHost):
		f.hostFailing = true
		f.failingSince = m.now
		f.scheduleTrial(m.now)
	default:
		m.reclaimOneShard(failing)
	}
}

// failOnWorkingHosts reports whether each of these shards runs nowhere, and keeps failing on an
// eligible host that runs other shards. No trial is possible then, and none is needed.
func (m *StateMachine) failOnWorkingHosts(shards []int) bool {
	for _, shard := range shards {
		failsThere := func(c api.Candidate) bool {
			return c.State.Ineligible == "" && len(c.Owned) > 0 && slices.Contains(c.State.Failing, shard)
		}
		if m.plan.Holder[shard] != None || !slices.ContainsFunc(m.plan.Candidates, failsThere) {
			return false
		}
	}
	return len(shards) > 0
}

// reclaimOneShard takes back a shard that has failed here and runs elsewhere, once its trial is due. It
// takes one shard at a time, because the workers that run here may be about to fail as well.
func (m *StateMachine) reclaimOneShard(failing []int) {
	f := &m.failures
	for shard, s := range f.streaks {
		if s.reclaiming && m.plan.Owner[shard] == m.plan.Self {
			return
		}
	}
	for _, shard := range failing {
		if s := f.streaks[shard]; m.plan.heldElsewhere(shard) && m.reachedOrWakeAt(s.trialAt) {
			s.reclaiming = true
			m.wakeAt = m.now // if the plan does not move this shard, the next step tries another
			return
		}
	}
}

// stableAt returns when the running worker of a shard counts as stable. If the host is marked as
// failing, the worker's run time is measured from that moment at the earliest.
func (m *StateMachine) stableAt(shard int) time.Time {
	from := m.shards[shard].startedAt
	if m.failures.hostFailing && from.Before(m.failures.failingSince) {
		from = m.failures.failingSince
	}
	if !m.enabled(ruleSlowFailures) {
		return from.Add(stableAfter)
	}
	return from.Add(m.failures.timeToStable(shard))
}

// updateLeaderFailures makes a candidate whose leader worker keeps failing ineligible for a while.
// There is no other shard for a trial, so the candidate simply becomes eligible again afterwards.
func (m *StateMachine) updateLeaderFailures() {
	f := &m.failures
	f.hostFailing = f.keepsFailing(0) && !m.reachedOrWakeAt(f.streaks[0].trialAt)
}

// chooseTrial picks the shard for a failing host's trial, once the trial is due. It picks a shard
// that has failed here and runs on another host. So a shard that fails on every host never causes a
// trial, and no healthy worker is interrupted for it.
func (m *StateMachine) chooseTrial(failing []int) {
	f := &m.failures
	if m.assessHost().Eligibility != Eligible {
		f.trial = None
		return
	}
	// A worker that already runs here tests the host as well, so it needs no separate trial.
	if f.trial != None || m.anyShard(phase.isActive) || !m.reachedOrWakeAt(f.trialAt) {
		return
	}
	if !m.enabled(ruleTrial) {
		clear(f.streaks)
		f.hostFailing = false
		return
	}
	for _, shard := range failing {
		leastFailed := f.trial == None || f.streaks[shard].count < f.streaks[f.trial].count
		if leastFailed && m.plan.heldElsewhere(shard) && !m.onTrialElsewhere(shard) {
			f.trial = shard
		}
	}
}

func (m *StateMachine) onTrialElsewhere(shard int) bool {
	for i, c := range m.plan.Candidates {
		if i != m.plan.Self && c.State.Trial != nil && *c.State.Trial == shard {
			return true
		}
	}
	return false
}
