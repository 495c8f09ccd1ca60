package rules

import (
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/retry"
)

const (
	// failureThreshold is how many failures in a row make a candidate leave a shard to others.
	failureThreshold = 2
	// stableAfter is how long a worker must run at least to prove that it works.
	stableAfter = 10 * time.Second
	// maxProofTime bounds the proof. A worker that fails once an hour does most of its work.
	maxProofTime = time.Hour
)

var (
	// shardBackoff and leaderBackoff are the pauses before a candidate asks for the lock again. A
	// leader's is long enough for the next in the queue to be elected.
	shardBackoff  = retry.Backoff{First: 250 * time.Millisecond, Max: 30 * time.Second}
	leaderBackoff = retry.Backoff{First: time.Second, Max: 30 * time.Second}
	// trialBackoff is the pause before a candidate takes work that has failed here back from a
	// host where it runs. Each such trial interrupts a healthy worker.
	trialBackoff = retry.Backoff{First: 10 * time.Second, Max: 5 * time.Minute}
)

// A failureStreak is the failures in a row of one shard's workers on this host.
type failureStreak struct {
	count      int
	quickCount int           // the latest of them that came before stableAfter; only these lengthen the pause
	lasted     time.Duration // how long the last worker ran
	trialAt    time.Time     // from when the shard may be taken back from another host
	retried    bool          // it is being taken back, and no longer announced as failing
}

// failureTracker is what a candidate remembers of workers that have failed.
type failureTracker struct {
	streaks    map[int]*failureStreak // by shard
	isLeader   bool
	lastReason string
	lastLasted time.Duration

	hostFailing  bool
	failingSince time.Time // when hostFailing was set
	trials       int       // since the host last proved itself
	trialAt      time.Time // of the next one
	trial        int       // the shard of the present one, or None
}

// record adds a failure, which counts weight times.
func (f *failureTracker) record(now time.Time, shard int, lasted time.Duration, weight int, reason string) *failureStreak {
	s := f.streaks[shard]
	if s == nil {
		s = new(failureStreak)
		f.streaks[shard] = s
	}
	s.count += weight
	s.quickCount++
	if lasted >= stableAfter {
		s.quickCount = 1
	}
	s.lasted = lasted
	s.trialAt = now.Add(f.trialPause(s))
	s.retried = false
	f.lastReason = reason
	f.lastLasted = lasted
	if f.trial == shard {
		f.scheduleTrial(now)
	}
	return s
}

// trialPause returns the pause before work that has failed here is taken back. A leader's begins
// with twice the life of the failed worker, so that hosts that fail slowly do not take turns.
func (f *failureTracker) trialPause(s *failureStreak) time.Duration {
	backoff := trialBackoff
	if f.isLeader {
		backoff.First = min(max(2*s.lasted, backoff.First), backoff.Max)
	}
	return backoff.Delay(s.count - failureThreshold)
}

func (f *failureTracker) scheduleTrial(now time.Time) {
	f.trial = None
	f.trialAt = now.Add(trialBackoff.Delay(f.trials))
	f.trials++
}

// proofTime returns how long a worker of shard must run to prove that it works: twice as long as
// the one that failed. So a worker that takes a minute to fail keeps failing too.
func (f *failureTracker) proofTime(shard int) time.Duration {
	lasted := f.lastLasted
	if s := f.streaks[shard]; s != nil && (s.lasted > lasted || !f.hostFailing) {
		lasted = s.lasted
	}
	return min(max(2*lasted, stableAfter), maxProofTime)
}

// markProven records that a worker of shard works. A failing host gets its share back.
func (f *failureTracker) markProven(shard int) {
	delete(f.streaks, shard)
	if f.hostFailing {
		clear(f.streaks)
		f.hostFailing = false
		f.trial = None
		f.trials = 0
	}
}

func (f *failureTracker) keepsFailing(shard int) bool {
	s := f.streaks[shard]
	return s != nil && s.count >= failureThreshold && !s.retried
}

// failingShards returns the shards that keep failing here, in order.
func (f *failureTracker) failingShards() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.streaks)), func(shard int) bool { return !f.keepsFailing(shard) })
}

// reviewFailures applies what follows from the time that has passed, and from where the failed
// shards are now.
func (m *Machine) reviewFailures() {
	f := &m.failures
	if len(f.streaks) == 0 {
		return
	}
	working := false
	for i := range m.shards {
		s := &m.shards[i]
		inDoubt := f.hostFailing || f.streaks[i] != nil
		if s.phase == running && inDoubt && m.reached(m.provenAt(i)) {
			f.markProven(i)
		}
		if s.phase.isActive() && f.streaks[i] == nil {
			working = true
		}
	}
	failing := f.failingShards()
	switch {
	case m.isLeader():
		m.reviewLeader()
	case m.plan.legacy: // the others would not grant a trial
		f.hostFailing = false
		f.trial = None
	case f.hostFailing:
		m.chooseTrial(failing)
	case len(failing) > 0 && !working && m.enabled(ruleFailingHost):
		f.hostFailing = true
		f.failingSince = m.now
		f.scheduleTrial(m.now)
	default:
		m.retryOne(failing)
	}
}

// retryOne takes back a shard that has failed here and runs elsewhere, when that is due. It takes
// one at a time, because the workers that run here may be about to fail as well.
func (m *Machine) retryOne(failing []int) {
	f := &m.failures
	for shard, s := range f.streaks {
		if s.retried && m.plan.Owner[shard] == m.plan.Self {
			return
		}
	}
	for _, shard := range failing {
		if s := f.streaks[shard]; m.plan.heldElsewhere(shard) && m.reached(s.trialAt) {
			s.retried = true
			m.wake = m.now // for the next one, if the plan leaves this one where it is
			return
		}
	}
}

// provenAt returns when the running worker of a shard has proved that it works. How long it ran
// before its host began to fail proves nothing.
func (m *Machine) provenAt(shard int) time.Time {
	from := m.shards[shard].started
	if m.failures.hostFailing && from.Before(m.failures.failingSince) {
		from = m.failures.failingSince
	}
	if !m.enabled(ruleSlowFailures) {
		return from.Add(stableAfter)
	}
	return from.Add(m.failures.proofTime(shard))
}

// reviewLeader makes a candidate whose leader keeps failing ineligible for a while. There is no
// other shard to prove itself on, so its trial is to be eligible again.
func (m *Machine) reviewLeader() {
	f := &m.failures
	f.hostFailing = f.keepsFailing(0) && !m.reached(f.streaks[0].trialAt)
}

// chooseTrial picks the shard on which a failing host proves itself, when that is due. It is one
// that has failed here and runs elsewhere, so a shard that fails everywhere disturbs no other.
func (m *Machine) chooseTrial(failing []int) {
	f := &m.failures
	if m.assessHost().Standing != Eligible {
		f.trial = None
		return
	}
	// A worker that runs here is a trial already.
	if f.trial != None || m.anyShard(phase.isActive) || !m.reached(f.trialAt) {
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

func (m *Machine) onTrialElsewhere(shard int) bool {
	for i, c := range m.plan.Candidates {
		if i != m.plan.Self && c.State.Trial != nil && *c.State.Trial == shard {
			return true
		}
	}
	return false
}
