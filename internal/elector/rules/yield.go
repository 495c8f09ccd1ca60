package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/retry"
)

const (
	// PriorityAfter is how long a candidate must be eligible before it displaces a leader with a
	// lower priority, so that a host that comes and goes does not take the work each time.
	PriorityAfter = 10 * time.Second
	// freeYields is how often a shard may be yielded and come back while no standing changes.
	freeYields = 3
)

var (
	// queuePollBackoff is the time between two looks into the queue of a held lock. A successor needs a
	// round of gossip and a round trip to get there.
	queuePollBackoff = retry.Backoff{First: 5 * time.Millisecond, Max: time.Second}
	// passBackoff begins with the time in which gossip usually brings a claim.
	passBackoff = retry.Backoff{First: 20 * time.Millisecond, Max: time.Second}
	// yieldBackoff slows down two candidates that each take the other for the better one. That
	// needs views that stay different, as with a candidate of v0.3.0 whose agent is away.
	yieldBackoff = retry.Backoff{First: 5 * time.Second, Max: 5 * time.Minute}
)

// needsRoster reports whether a look into the queue of a shard should also read the roster.
func (m *Machine) needsRoster(shard int) bool {
	return m.cfg.Posts && m.holderStanding(shard).Standing != Eligible
}

// holderStanding returns the standing by which this candidate compares itself with the waiters for
// a shard. A worker that runs on a failing host stays: it soon fails too, or proves the host.
func (m *Machine) holderStanding(shard int) assessment {
	aboutToStart := m.shards[shard].phase == granted && m.failures.trial != shard
	if m.cfg.Announced && m.failures.hostFailing && aboutToStart {
		return assessment{Failing, "the workers here keep failing"}
	}
	return m.assessHost()
}

// mayHaveSuccessor reports whether a look into the queue of a held lock could lead to a yield.
func (m *Machine) mayHaveSuccessor(shard int) bool {
	if m.isLeader() && m.cfg.Posts {
		return true // a request may come at any time
	}
	return m.holderStanding(shard).Standing != Eligible || m.plannedSuccessor(shard) != None
}

// plannedSuccessor returns the candidate to which the plan gives a shard that is held here, or None.
func (m *Machine) plannedSuccessor(shard int) int {
	proving := m.failures.hostFailing && m.shards[shard].phase == running
	owner := m.plan.Owner[shard]
	if owner == m.plan.Self || proving || m.connectivity.agentAway() {
		return None
	}
	return owner
}

// yieldReason returns why a held lock goes to a waiter, or "" if it stays.
func (m *Machine) yieldReason(shard int, q Queue) string {
	own := m.holderStanding(shard)
	if !m.enabled(ruleOnlyToWaiters) && (own.Standing != Eligible || m.plannedSuccessor(shard) != None) {
		return "it should be elsewhere"
	}
	// The successor must find this candidate's standing on the roster, or it might yield back.
	published := !m.cfg.Posts || m.admission.posted == m.rosterText()
	damped := m.shards[shard].damping.blocksYield(m.now)
	for _, w := range q.Lock.Waiters {
		standing, known := q.Standing(w, m.connectivity.view, m.connectivity.agentAway())
		// A leader's standby may run without --yield-on-drain, and so be unknown.
		better := standing < own.Standing && (known || m.isLeader())
		// Two that both post their standing agree on who is better.
		bothPosted := slices.ContainsFunc(q.Roster.Holds(), func(post api.LockHold) bool { return post.Node == w.Node && post.PID == w.PID })
		if better && published && (bothPosted || !damped) && m.enabled(ruleYieldToBetter) {
			return fmt.Sprintf("%s, and %s waits", own.reason, w.Node)
		}
		if m.isLeader() {
			if reason := m.requestedReason(w, standing <= own.Standing, q); reason != "" {
				return reason
			}
			continue
		}
		if next := m.plannedSuccessor(shard); next != None && m.plan.Candidates[next].Node == w.Node && !damped {
			if reason := plannedReason(shard, m.plan.Candidates[next], standing <= own.Standing); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// plannedReason returns why a shard goes to its planned owner, which waits, or "" if it stays.
func plannedReason(shard int, owner api.Candidate, asGood bool) string {
	onTrial := owner.State != nil && owner.State.Trial != nil && *owner.State.Trial == shard
	switch {
	case onTrial:
		return fmt.Sprintf("%s has failed before, and tries this shard", owner.Node)
	case asGood:
		return fmt.Sprintf("%s gets it, to spread the shards evenly", owner.Node)
	}
	return ""
}

// requestedReason returns why the leader gives way to a waiter because of a handover or a priority, or
// "" if it does not.
func (m *Machine) requestedReason(w api.LockWaiter, asGood bool, q Queue) string {
	s := &m.shards[0]
	if !asGood {
		return ""
	}
	if h, found := q.handover(); found && h.allows(w.Node) {
		// The queue may reach the named member only after others, which pass the lock on.
		passingThrough := s.phase == granted && q.Lock.Holder != nil && !h.allows(q.Lock.Holder.Node)
		if h.fence == s.fence || passingThrough {
			return "an operator has asked for a handover"
		}
	}
	priority, post := q.Priority(w.Node, w.PID)
	// A leader that has not begun yet loses nothing by giving way at once.
	settled := s.phase == granted || m.now.Sub(m.requestFirstSeen[post]) >= PriorityAfter
	if priority > m.cfg.Priority && settled {
		return fmt.Sprintf("%s waits with the priority %d", w.Node, priority)
	}
	return ""
}

// trackRequests remembers since when each post has been seen. The clock of Redis may differ from
// this one, so the time of the post does not tell that.
func (m *Machine) trackRequests(requests api.Lock) {
	since := map[uint64]time.Time{}
	for _, post := range requests.Holds() {
		since[post.Fence] = m.now
		if earlier, found := m.requestFirstSeen[post.Fence]; found {
			since[post.Fence] = earlier
		}
	}
	m.requestFirstSeen = since
}

// damping counts how often a shard was yielded in a row, while no standing changed.
type damping struct {
	yields    int
	keepUntil time.Time // the shard is not yielded before, except on request

	// A lock that is passed on before its worker has started is counted apart: that stops no work,
	// and mostly means that one view is a few milliseconds behind.
	passes      int
	decideAfter time.Time // when the lock comes back before, the views get until then to agree
}

func (d *damping) blocksYield(now time.Time) bool {
	passing := d.passes >= freeYields && now.Sub(d.decideAfter) < time.Second
	return passing || now.Before(d.keepUntil)
}

func (d *damping) countPass(now time.Time) {
	if now.Sub(d.decideAfter) >= time.Second {
		d.passes = 0
	}
	d.decideAfter = now.Add(passBackoff.Delay(d.passes))
	d.passes++
}

func (m *Machine) countYield(shard int) {
	d := &m.shards[shard].damping
	if m.now.Sub(d.keepUntil) > time.Minute {
		d.yields = 0
	}
	d.yields++
	d.keepUntil = m.now
	if d.yields >= freeYields && m.enabled(ruleDamping) {
		d.keepUntil = m.now.Add(yieldBackoff.Delay(d.yields - freeYields))
	}
}

// standingsChanged reports whether two plans differ in their candidates, or in what these say of
// themselves. Then a yield is no repetition.
func standingsChanged(before, after *Plan) bool {
	return !slices.EqualFunc(before.Candidates, after.Candidates, func(a, b api.Candidate) bool {
		return a.ID == b.ID && a.Draining == b.Draining && sameState(a.State, b.State)
	})
}

func sameState(a, b *api.CandidateState) bool {
	if a == nil || b == nil {
		return a == b
	}
	sameTrial := (a.Trial == nil) == (b.Trial == nil) && (a.Trial == nil || *a.Trial == *b.Trial)
	return sameTrial && a.Ineligible == b.Ineligible && a.Reason == b.Reason && slices.Equal(a.Failing, b.Failing)
}
