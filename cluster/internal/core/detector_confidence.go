package core

import (
	"slices"
	"time"
)

const (
	// slowerBy is how much slower time counts for a peer that is patient: as much as the
	// local health multiplier of Lifeguard stretches the timeouts of SWIM.
	slowerBy = 8

	// rollCall is how many random members a peer asks when most of its partners are late. If
	// half of the cluster is in reach, fewer than four answer once in a hundred times, and it
	// asks again.
	rollCall = 16

	// rollCalls is how many roll calls in a row must fail before a peer doubts its view.
	rollCalls = 2
)

// A peer that hears few of its partners, or none, cannot tell which members are alive: they
// may be gone, or it may be cut off. What it shows then is for its own view alone.

// countHeard counts the partners that are heard, and updates cutOff and doubt.
func (dt *detector) countHeard() {
	silent := 0
	heard := 0
	all := 0
	opening := 0
	anybody := false
	for _, r := range dt.watches.partners { // followRing changes partners, but only at the end of a Step
		w := r.watch
		quiet := dt.now - max(w.heard, w.since)
		hears := dt.watches.hears(r)
		anybody = anybody || hears
		if quiet > silentAfter {
			silent++ // accuse nobody yet: if no partner is heard, this peer is cut off
		}
		if w.says != Refuses && (hears || quiet > silentAfter-redialAfter) {
			all++
			if hears {
				heard++
			} else if quiet <= silentAfter { // a new stream takes two round trips, maybe long ones
				opening++
			}
		}
	}
	if all-heard != dt.confidence.silent { // the ring walk goes on for as many more members
		dt.confidence.setSilent(all - heard)
		dt.table.moveRing()
	}
	if !anybody {
		dt.repair.excuseSilence()
	}
	if silent == 0 { // otherwise they are watched in place of dead ones
		all -= opening
	}
	few := all > 2 && 3*heard <= min(all, 3*watchWidth)
	if len(dt.table.ring) > rollCall {
		dt.callRoll(few)
		inTouch := dt.confidence.inTouch(doubtWait) // only its part of the ring is gone
		anybody = anybody || inTouch
		few = few && !inTouch && !dt.confidence.awaitsRoll()
	}
	dt.updateDoubt(few)
	switch { // being cut off ends in heard, or here when all others are known to be gone
	case !anybody && silent > 1:
		dt.setCutOff(true)
	case len(dt.watches.partners) == 0:
		dt.setCutOff(false)
	}
	if dt.confidence.becomesLong() {
		dt.view.showAll()
	}
}

// callRoll asks random members for a sign of life when few partners are heard, and already when
// most are late. In a large partition some members have all their partners on the other side.
func (dt *detector) callRoll(few bool) {
	timely := 0
	late := 0
	for _, r := range dt.watches.partners {
		if w := r.watch; dt.now-max(w.heard, w.since) > redialAfter {
			late++
		} else if w.heard > 0 {
			timely++
		}
	}
	mostLate := timely <= watchWidth && late >= max(2*timely, 1)
	if !dt.confidence.callsRoll(few || mostLate) {
		return
	}
	for _, id := range dt.watches.sample(nil, rollCall) {
		// Every version answers an accusation in an old epoch with its present record.
		dt.spread.send([]ID{id}, Vote{About: id, From: dt.self.ID, Says: Silent})
	}
}

// updateDoubt updates whether this peer doubts its view. It begins to when few partners
// are heard in two ticks in a row, even if an earlier doubt has not ended. From then on it
// shows as alive only members with a sign of life since.
func (dt *detector) updateDoubt(few bool) {
	if dt.confidence.countFew(few) {
		dt.setDoubt(dt.now)
	}
	if dt.confidence.few == 0 && dt.confidence.doubt > 0 && !dt.confidence.cutOff && !slices.ContainsFunc(dt.watches.partners, dt.unaccounted) {
		dt.setDoubt(0)
		if r := dt.watches.nearest(1); r != nil { // it may have missed news
			dt.repair.want(r)
		}
	}
}

// unaccounted reports whether the partner r is in rotation without a sign of life. One by way of
// others counts, or a single broken link would keep this peer in doubt for ever.
func (dt *detector) unaccounted(r *row) bool {
	return r.State == Alive && !dt.watches.vouched(r) && dt.voting.count(r).hear == 0
}

func (dt *detector) setDoubt(since time.Duration) {
	dt.confidence.setDoubt(since)
	dt.view.showAll()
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
	dt.view.showAll()
	if !cut {
		dt.search.restart()
		for _, r := range dt.watches.partners {
			if !dt.watches.hears(r) && !r.watch.dialing {
				dt.watches.dial(r)
			}
		}
	}
}

// late handles a time in which this process did not run: others were not silent then, and
// it was not healthy.
func (dt *detector) late(gap time.Duration) {
	dt.extendDeadlines(gap)
	for _, r := range dt.table.hot {
		for i, v := range r.votes {
			if v.says.accuses() { // patience does not keep these
				dt.postpone(&r.votes[i].at, gap)
			}
		}
	}
	dt.own.heldUpFor(gap)
	dt.confidence.heldUpFor(gap)
	dt.out.Stalled = gap
}

// applyLocalHealth forgives most of the time since the last tick, while this peer has patience left.
// It gets as much as it was held up, because a busy machine may hold up others, too.
// Without this a cluster that is short of CPU time accuses healthy members, and the votes and
// the dials to new partners keep it short of CPU time.
func (dt *detector) applyLocalHealth() {
	if passed := dt.confidence.spendPatience(); passed > 0 {
		dt.extendDeadlines(passed - passed/slowerBy)
	}
}

// extendDeadlines takes a time out of all waits for others.
func (dt *detector) extendDeadlines(d time.Duration) {
	forgive := func(at *time.Duration) { dt.postpone(at, d) }
	for _, r := range dt.watches.partners {
		forgive(&r.watch.heard)
		forgive(&r.watch.since)
		forgive(&r.watch.at)
		forgive(&r.watch.acked)
	}
	for _, r := range dt.table.hot {
		for i, v := range r.votes {
			if !v.says.accuses() {
				forgive(&r.votes[i].at)
			}
		}
		forgive(&r.refusedAt)
		forgive(&r.accusedAt)
		forgive(&r.pendingAt)
	}
	dt.confidence.extendDeadlines(d)
	dt.repair.extendDeadlines(d)
	dt.search.extendDeadlines(d)
}
