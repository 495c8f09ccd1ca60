package core

import (
	"slices"
	"time"
)

const (
	// localHealthMultiplier is the factor by which timeouts are stretched after this process has
	// stalled. It equals the maximum by which Lifeguard stretches SWIM's timeouts.
	localHealthMultiplier = 8

	// rollCallSize is how many random members are asked for a sign of life when most partners are
	// late. If half of the cluster is reachable, one roll call in a hundred gets fewer than four
	// answers, and is repeated.
	rollCallSize = 16

	// maxFailedRollCalls is how many consecutive roll calls must fail before the local member
	// doubts its view.
	maxFailedRollCalls = 2
)

// A member that hears few or none of its partners (the ring neighbours with which it exchanges
// heartbeats) cannot tell which members are alive: they may be gone, or it may be cut off. It then
// doubts its view, and shows the others as suspect without gossiping that. If it hears no partner,
// it is cut off. In a large cluster it first makes a roll call: it asks random members for a sign
// of life.

// updateConfidence counts the partners that are heard, and decides whether the local member doubts
// its view or is cut off.
func (dt *detector) updateConfidence() {
	silent := 0 // partners that have been silent for silentAfter
	heard := 0
	counted := 0 // partners that are heard, or have had time to answer
	opening := 0 // counted partners that are unheard, but whose stream may still be opening
	anyHeard := false
	for _, r := range dt.watches.partners { // partners change only at the end of a Step
		w := r.watch
		quiet := dt.now - max(w.lastHeard, w.startedAt)
		hears := dt.watches.hears(r)
		anyHeard = anyHeard || hears
		if quiet > silentAfter {
			silent++ // no accusation yet: the local member may be the one that is cut off
		}
		hadTimeToAnswer := hears || quiet > silentAfter-redialAfter
		if w.evidence != Refuses && hadTimeToAnswer {
			counted++
			if hears {
				heard++
			} else if dt.watches.mayBeOpening(r) {
				opening++
			}
		}
	}
	// An extra partner is chosen for each one that does not answer, so choose the partners again.
	if counted-heard != dt.confidence.silentPartners {
		dt.confidence.setSilentPartners(counted - heard)
		dt.table.markRingChanged()
	}
	if !anyHeard {
		dt.antiEntropy.resetAckTimer()
	}
	// If every unheard partner may still be opening its stream, the ring has merely changed.
	if heard+opening == counted {
		counted = heard
	}
	// Most partners are silent if at most a third, and at most watchWidth, are heard.
	mostSilent := counted > 2 && 3*heard <= min(counted, 3*watchWidth)
	if len(dt.table.ring) > rollCallSize {
		dt.sendRollCallIfDue(mostSilent)
		// If gossip still arrives, only the local part of the ring is gone.
		hasGossip := dt.confidence.hasRecentGossip(degradedObjectionWait)
		anyHeard = anyHeard || hasGossip
		mostSilent = mostSilent && !hasGossip && !dt.confidence.awaitsRollCall()
	}
	dt.updateDoubt(mostSilent)
	// The cut-off state ends in markHeard, or here once all other members are known to be gone.
	switch {
	case !anyHeard && silent > 1:
		dt.setCutOff(true)
	case len(dt.watches.partners) == 0:
		dt.setCutOff(false)
	}
	if dt.confidence.markCutOffLongIfDue() {
		dt.view.refreshAll()
	}
}

// sendRollCallIfDue asks random members for a sign of life when few partners are heard or most are
// late. In a large partition some members have all their partners on the other side.
func (dt *detector) sendRollCallIfDue(mostSilent bool) {
	timely := 0
	late := 0
	for _, r := range dt.watches.partners {
		if w := r.watch; dt.now-max(w.lastHeard, w.startedAt) > redialAfter {
			late++
		} else if w.lastHeard > 0 {
			timely++
		}
	}
	mostLate := timely <= watchWidth && late >= max(2*timely, 1)
	if !dt.confidence.tryStartRollCall(mostSilent || mostLate) {
		return
	}
	for _, id := range dt.watches.appendRandom(nil, rollCallSize) {
		// The request is an accusation of incarnation 0. Members of every release answer such an
		// outdated accusation with their current record.
		dt.broadcaster.send([]ID{id}, Vote{About: id, From: dt.self.ID, Evidence: Silent})
	}
}

// updateDoubt starts or ends the doubt in the local view. A doubt starts when few partners are
// heard in two consecutive ticks, even if an earlier doubt has not ended. From then on only members
// with a newer sign of life are shown as alive.
func (dt *detector) updateDoubt(mostSilent bool) {
	if dt.confidence.recordMostPartnersSilent(mostSilent) {
		dt.setDoubt(dt.now)
	}
	if dt.confidence.mostPartnersSilentTicks == 0 && dt.confidence.doubtSince > 0 && !dt.confidence.cutOff &&
		!slices.ContainsFunc(dt.watches.partners, dt.lacksSignOfLife) {
		dt.setDoubt(0)
		if r := dt.watches.nearestHeard(1); r != nil { // catch up on gossip that was missed
			dt.antiEntropy.requestSync(r)
		}
	}
}

// lacksSignOfLife reports whether the partner r is recorded as alive, but has given no sign of life
// since the doubt began. Another partner's Hears vote counts as a sign of life; otherwise a single
// broken link would keep the doubt for ever.
func (dt *detector) lacksSignOfLife(r *memberRow) bool {
	return r.State == Alive && !dt.watches.confirmedAlive(r) && dt.voting.countVotes(r).hearing == 0
}

// setDoubt records when the doubt began (0 ends it), and updates the states that users see.
func (dt *detector) setDoubt(since time.Duration) {
	dt.confidence.setDoubt(since)
	dt.view.refreshAll()
}

// setCutOff records whether no partner at all is heard. The local member is then cut off or the
// last one alive, and accuses no other member.
func (dt *detector) setCutOff(cut bool) {
	if cut == dt.confidence.cutOff {
		return
	}
	dt.confidence.setCutOff(cut)
	if cut {
		dt.log(LogWarn, "no neighbour is responding: this member is cut off, or is the last one running", "fix", "check this host's network")
	} else {
		dt.log(LogInfo, "neighbours are responding again")
	}
	dt.view.refreshAll()
	if !cut {
		dt.reconnector.resetBackoff()
		for _, r := range dt.watches.partners {
			if !dt.watches.hears(r) && !r.watch.dialing {
				dt.watches.dial(r)
			}
		}
	}
}

// handleStall handles a gap in which this process did not run. The gap counts neither as silence of
// other members nor as healthy time of the local one.
func (dt *detector) handleStall(gap time.Duration) {
	dt.extendDeadlines(gap)
	for _, r := range dt.table.scheduled {
		for i, v := range r.votes {
			if v.evidence.accuses() { // extendDeadlines skips accusing votes
				dt.postpone(&r.votes[i].at, gap)
			}
		}
	}
	dt.selfState.recordStall(gap)
	dt.confidence.recordStall(gap)
	dt.out.Stalled = gap
}

// applyLocalHealth slows all timeouts by localHealthMultiplier after this process has stalled, for
// as long as the recent stalls lasted (confidence.localHealthBudget). The overload that stalled
// this process may delay other members too. Without this, a cluster that is short of CPU time
// accuses healthy members, and the resulting votes and dials keep it short of CPU time.
func (dt *detector) applyLocalHealth() {
	if passed := dt.confidence.spendLocalHealthBudget(); passed > 0 {
		dt.extendDeadlines(passed - passed/localHealthMultiplier)
	}
}

// extendDeadlines extends by d every timeout that waits for another member.
func (dt *detector) extendDeadlines(d time.Duration) {
	extend := func(at *time.Duration) { dt.postpone(at, d) }
	for _, r := range dt.watches.partners {
		extend(&r.watch.lastHeard)
		extend(&r.watch.startedAt)
		extend(&r.watch.evidenceSince)
		extend(&r.watch.lastAckAt)
	}
	for _, r := range dt.table.scheduled {
		for i, v := range r.votes {
			if !v.evidence.accuses() {
				extend(&r.votes[i].at)
			}
		}
		extend(&r.dialRefusedSince)
		extend(&r.accusedSince)
		extend(&r.pendingVerdictAt)
	}
	dt.confidence.extendDeadlines(d)
	dt.antiEntropy.extendDeadlines(d)
	dt.reconnector.extendDeadlines(d)
}
