package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// PreemptAfter is how long a candidate must be eligible (fit to run workers) before it
	// displaces a leader with a lower priority, so that a flapping host does not take the
	// leadership each time.
	PreemptAfter = 10 * time.Second
	// undampedYields is how many consecutive yields of one shard are not delayed. To yield is to
	// release a lock voluntarily for a waiting candidate. A change of any candidate's eligibility
	// resets the count.
	undampedYields = 3
	// FirstYieldDelay is how long a shard stays after undampedYields. Candidates that start together
	// can use those up before their views agree, which delays an even spread by this time.
	FirstYieldDelay = 5 * time.Second
)

var (
	// queuePollBackoff is the time between two reads of a held lock's queue. A successor needs a
	// round of gossip and a round trip to Redis to join the queue.
	queuePollBackoff = retry.Backoff{First: 5 * time.Millisecond, Max: time.Second}
	// declineBackoff delays the next decision after a decline: the release of a newly granted lock
	// without starting the worker. Its first delay is about the time that gossip takes to announce
	// a new owner.
	declineBackoff = retry.Backoff{First: 20 * time.Millisecond, Max: time.Second}
	// yieldBackoff slows down two candidates that each consider the other the better one. This
	// happens only while their views differ, for example when both have lost their agents.
	yieldBackoff = retry.Backoff{First: FirstYieldDelay, Max: 5 * time.Minute}
)

// needsRoster reports whether a read of a shard's queue should also read the roster, the list in
// Redis on which the candidates publish their eligibilities.
func (m *StateMachine) needsRoster(shard int) bool {
	return m.cfg.CanPublish && m.holderEligibility(shard).Eligibility != Eligible
}

// holderEligibility returns the eligibility with which this candidate compares itself to the
// waiters for a shard. Failures on this host count only before the worker starts. A worker that
// already runs is kept: the worker soon either fails too, or shows that the host has recovered.
func (m *StateMachine) holderEligibility(shard int) assessment {
	aboutToStart := m.shards[shard].phase == granted && m.failures.trial != shard
	if m.hasAgent() && m.failures.hostFailing && aboutToStart {
		return assessment{Failing, "the workers here keep failing"}
	}
	return m.assessHost()
}

// mayHaveSuccessor reports whether reading the queue of a held lock could lead to a yield.
func (m *StateMachine) mayHaveSuccessor(shard int) bool {
	if m.isLeaderElection() && m.cfg.CanPublish {
		return true // a handover or priority request may come at any time
	}
	return m.holderEligibility(shard).Eligibility != Eligible || m.plannedSuccessor(shard) != None
}

// plannedSuccessor returns the candidate to which the plan gives a shard that is held here, or None.
func (m *StateMachine) plannedSuccessor(shard int) int {
	onTrial := m.failures.hostFailing && m.shards[shard].phase == running
	owner := m.plan.Owner[shard]
	if owner == m.plan.Self || onTrial || m.connectivity.agentUnavailable() {
		return None
	}
	return owner
}

// yieldReason returns why this candidate should yield a held lock to a waiter, or "" if it should
// keep the lock.
func (m *StateMachine) yieldReason(shard int, q Queue) string {
	own := m.holderEligibility(shard)
	if !m.enabled(ruleOnlyToWaiters) && (own.Eligibility != Eligible || m.plannedSuccessor(shard) != None) {
		return "it should be elsewhere"
	}
	// The successor must find this candidate's eligibility on the roster, or it might yield back.
	published := !m.cfg.CanPublish || m.admission.entryText == m.rosterText()
	damped := m.shards[shard].damping.blocksYield(m.now)
	for _, w := range q.Lock.Waiters {
		eligibility, known := q.Eligibility(w, m.connectivity.view, m.connectivity.agentUnavailable())
		// In a leader election, a waiter without an agent is neither in gossip
		// nor on the roster. Such an unknown waiter counts as eligible.
		better := eligibility < own.Eligibility && (known || m.isLeaderElection())
		// Two candidates that both publish their eligibility agree on which is better. The lock
		// cannot bounce between them, so the yield need not be delayed.
		waiterOnRoster := slices.ContainsFunc(q.Roster.Holds(), func(entry api.LockHold) bool { return entry.Node == w.Node && entry.PID == w.PID })
		allowed := waiterOnRoster || !damped
		if better && published && allowed && m.enabled(ruleYieldToBetter) {
			return fmt.Sprintf("%s, and %s is waiting", own.reason, w.Node)
		}
		if m.isLeaderElection() {
			if reason := m.requestedYieldReason(w, eligibility <= own.Eligibility, q); reason != "" {
				return reason
			}
			continue
		}
		if next := m.plannedSuccessor(shard); next != None && m.plan.Candidates[next].Node == w.Node && !damped {
			if reason := plannedYieldReason(shard, own, m.plan.Candidates[next], eligibility); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// plannedYieldReason returns why a shard should move to its planned owner, which is waiting, or "" if it
// should stay. own is the holder's eligibility.
func plannedYieldReason(shard int, own assessment, owner api.Candidate, ownerEligibility Eligibility) string {
	onTrial := owner.State.Trial != nil && *owner.State.Trial == shard
	switch {
	case onTrial:
		return fmt.Sprintf("%s failed earlier and gets this shard as a trial", owner.Node)
	case ownerEligibility < own.Eligibility:
		return fmt.Sprintf("%s, and %s is waiting", own.reason, owner.Node)
	case ownerEligibility == own.Eligibility:
		return fmt.Sprintf("%s gets it, to spread the shards evenly", owner.Node)
	}
	return ""
}

// requestedYieldReason returns why a handover request or a higher priority makes the leader yield to the
// waiter w, or "" if neither does.
func (m *StateMachine) requestedYieldReason(w api.LockWaiter, noWorse bool, q Queue) string {
	s := &m.shards[0]
	if !noWorse {
		return ""
	}
	if h, found := q.handover(); found && h.allows(w.Node) {
		// Other candidates may be ahead of the named successor in the queue. They pass the lock on.
		passingThrough := s.phase == granted && q.Lock.Holder != nil && !h.allows(q.Lock.Holder.Node)
		if h.fence == s.fence || passingThrough {
			return "an operator has asked for a handover"
		}
	}
	priority, requestFence := q.Priority(w.Node, w.PID)
	// A leader whose worker has not started loses nothing by yielding at once.
	mayPreempt := s.phase == granted || m.now.Sub(m.requestFirstSeen[requestFence]) >= PreemptAfter
	if priority > m.cfg.Priority && mayPreempt {
		return fmt.Sprintf("%s is waiting with priority %d", w.Node, priority)
	}
	return ""
}

// trackRequests records when each priority or handover request was first seen. The request's own
// timestamp cannot be used, because the clock of Redis may differ from the local one.
func (m *StateMachine) trackRequests(requests api.Lock) {
	firstSeen := map[uint64]time.Time{}
	for _, entry := range requests.Holds() {
		firstSeen[entry.Fence] = m.now
		if earlier, found := m.requestFirstSeen[entry.Fence]; found {
			firstSeen[entry.Fence] = earlier
		}
	}
	m.requestFirstSeen = firstSeen
}

// damping keeps a shard from bouncing between candidates. It counts the consecutive yields during
// which no candidate's eligibility changed.
type damping struct {
	yields    int
	keepUntil time.Time // before this time the shard is not yielded merely because gossip suggests it

	// A decline is a yield before the worker has started. Declines are counted separately: they
	// interrupt no work, and mostly mean that one view is a few milliseconds behind.
	declines    int
	decideAfter time.Time // after a new grant, wait until then for the views to agree
}

// blocksYield reports whether the shard has moved too often to be yielded now.
func (d *damping) blocksYield(now time.Time) bool {
	keepsDeclining := d.declines >= undampedYields && now.Sub(d.decideAfter) < time.Second
	return keepsDeclining || now.Before(d.keepUntil)
}

// countDecline records a decline, and delays the next decision. A second without one resets the
// count.
func (d *damping) countDecline(now time.Time) {
	if now.Sub(d.decideAfter) >= time.Second {
		d.declines = 0
	}
	d.decideAfter = now.Add(declineBackoff.Delay(d.declines))
	d.declines++
}

// countYield records a yield of shard. After undampedYields in a row it delays the next one.
func (m *StateMachine) countYield(shard int) {
	d := &m.shards[shard].damping
	if m.now.Sub(d.keepUntil) > time.Minute {
		d.yields = 0
	}
	d.yields++
	d.keepUntil = m.now
	if d.yields >= undampedYields && m.enabled(ruleDamping) {
		d.keepUntil = m.now.Add(yieldBackoff.Delay(d.yields - undampedYields))
	}
}

// eligibilitiesChanged reports whether two plans differ in their candidates, or in the states that
// the candidates announce. Such a change resets the damping.
func eligibilitiesChanged(before, after *Plan) bool {
	return !slices.EqualFunc(before.Candidates, after.Candidates, func(a, b api.Candidate) bool {
		return a.ID == b.ID && a.Drained == b.Drained && sameState(a.State, b.State)
	})
}

func sameState(a, b api.CandidateState) bool {
	sameTrial := (a.Trial == nil) == (b.Trial == nil) && (a.Trial == nil || *a.Trial == *b.Trial)
	return sameTrial && a.Ineligible == b.Ineligible && a.Reason == b.Reason && slices.Equal(a.Failing, b.Failing)
}
