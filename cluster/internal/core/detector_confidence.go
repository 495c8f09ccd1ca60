package core

import (
	"slices"
	"time"
)

const (
	// localHealthMultiplier is how much slower time counts for a peer that is patient: as much as the
	// local health multiplier of Lifeguard stretches the timeouts of SWIM.
	localHealthMultiplier = 8

	// rollCallSize is how many random members a peer asks when most of its partners are late. If
	// half of the cluster is in reach, fewer than four answer once in a hundred times, and it
	// asks again.
	rollCallSize = 16

	// maxFailedRollCalls is how many roll calls in a row must fail before a peer doubts its view.
	maxFailedRollCalls = 2
)

// A peer that hears few of its partners, or none, cannot tell which members are alive: they
// may be gone, or it may be cut off. What it shows then is for its own view alone.

// updateConfidence counts the partners that are heard, and updates cutOff and doubt.
func (dt *detector) updateConfidence() {
	silent := 0
	heard := 0
	counted := 0
	opening := 0
	anyHeard := false
	for _, r := range dt.watches.partners { // followRing changes partners, but only at the end of a Step
		w := r.watch
		quiet := dt.now - max(w.lastHeard, w.startedAt)
		hears := dt.watches.hears(r)
		anyHeard = anyHeard || hears
		if quiet > silentAfter {
			silent++ // accuse nobody yet: if no partner is heard, this peer is cut off
		}
		if w.evidence != Refuses && (hears || quiet > silentAfter-redialAfter) {
			counted++
			if hears {
				heard++
			} else if quiet <= silentAfter { // a new stream takes two round trips, maybe long ones
				opening++
			}
		}
	}
	if counted-heard != dt.confidence.silentPartners { // the ring walk goes on for as many more members
		dt.confidence.setSilentPartners(counted - heard)
		dt.table.markRingChanged()
	}
	if !anyHeard {
		dt.antiEntropy.resetAckTimer()
	}
	if silent == 0 { // otherwise they are watched in place of dead ones
		counted -= opening
	}
	fewHeard := counted > 2 && 3*heard <= min(counted, 3*watchWidth)
	if len(dt.table.ring) > rollCallSize {
		dt.sendRollCallIfDue(fewHeard)
		hasNews := dt.confidence.hasRecentNews(doubtWait) // only its part of the ring is gone
		anyHeard = anyHeard || hasNews
		fewHeard = fewHeard && !hasNews && !dt.confidence.awaitsRollCall()
	}
	dt.updateDoubt(fewHeard)
	switch { // being cut off ends in heard, or here when all others are known to be gone
	case !anyHeard && silent > 1:
		dt.setCutOff(true)
	case len(dt.watches.partners) == 0:
		dt.setCutOff(false)
	}
	if dt.confidence.checkCutOffLong() {
		dt.view.refreshAll()
	}
}

// sendRollCallIfDue asks random members for a sign of life when few partners are heard, and already when
// most are late. In a large partition some members have all their partners on the other side.
func (dt *detector) sendRollCallIfDue(few bool) {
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
	if !dt.confidence.tryStartRollCall(few || mostLate) {
		return
	}
	for _, id := range dt.watches.appendRandom(nil, rollCallSize) {
		// Every version answers an accusation in an old epoch with its present record.
		dt.broadcaster.send([]ID{id}, Vote{About: id, From: dt.self.ID, Says: Silent})
	}
}

// updateDoubt updates whether this peer doubts its view. It begins to when few partners
// are heard in two ticks in a row, even if an earlier doubt has not ended. From then on it
// shows as alive only members with a sign of life since.
func (dt *detector) updateDoubt(few bool) {
	if dt.confidence.countFewHeard(few) {
		dt.setDoubt(dt.now)
	}
	if dt.confidence.fewHeardTicks == 0 && dt.confidence.doubtSince > 0 && !dt.confidence.cutOff && !slices.ContainsFunc(dt.watches.partners, dt.unconfirmed) {
		dt.setDoubt(0)
		if r := dt.watches.nearestHeard(1); r != nil { // it may have missed news
			dt.antiEntropy.requestSync(r)
		}
	}
}

// unconfirmed reports whether the partner r is in rotation without a sign of life. One by way of
// others counts, or a single broken link would keep this peer in doubt for ever.
func (dt *detector) unconfirmed(r *row) bool {
	return r.State == Alive && !dt.watches.confirmedAlive(r) && dt.voting.countVotes(r).hearing == 0
}

func (dt *detector) setDoubt(since time.Duration) {
	dt.confidence.setDoubt(since)
	dt.view.refreshAll()
}

// setCutOff records whether no partner at all is heard. Then this peer is cut off, or the
// last one alive, and it accuses nobody.
func (dt *detector) setCutOff(cut bool) {
	if cut == dt.confidence.cutOff {
		return
	}
	dt.confidence.setCutOff(cut)
	if cut {
		dt.log(LogWarn, "no partner answers: this peer is cut off, or the last one", "fix", "check this host's network")
	} else {
		dt.log(LogInfo, "partners answer again")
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

// handleStall handles a time in which this process did not run: others were not silent then, and
// it was not healthy.
func (dt *detector) handleStall(gap time.Duration) {
	dt.extendDeadlines(gap)
	for _, r := range dt.table.scheduled {
		for i, v := range r.votes {
			if v.evidence.accuses() { // patience does not keep these
				dt.postpone(&r.votes[i].at, gap)
			}
		}
	}
	dt.selfState.recordStall(gap)
	dt.confidence.recordStall(gap)
	dt.out.Stalled = gap
}

// applyLocalHealth forgives most of the time since the last tick, while this peer has patience left.
// It gets as much as it was held up, because a busy machine may hold up others, too.
// Without this a cluster that is short of CPU time accuses healthy members, and the votes and
// the dials to new partners keep it short of CPU time.
func (dt *detector) applyLocalHealth() {
	if passed := dt.confidence.spendLocalHealthBudget(); passed > 0 {
		dt.extendDeadlines(passed - passed/localHealthMultiplier)
	}
}

// extendDeadlines takes a time out of all waits for others.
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
		extend(&r.refusedAt)
		extend(&r.accusedAt)
		extend(&r.pendingAt)
	}
	dt.confidence.extendDeadlines(d)
	dt.antiEntropy.extendDeadlines(d)
	dt.reconnector.extendDeadlines(d)
}
