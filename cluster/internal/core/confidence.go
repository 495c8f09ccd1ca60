package core

import (
	"time"
)

// confidence tracks how far the local member can trust its own failure detection. Its partners are
// the ring neighbours with which it exchanges heartbeats. When it hears few of them (at most a
// third), it is in doubt: it shows members without a newer sign of life as suspect. When it hears
// none, it is cut off. In a large cluster a roll call precedes the doubt: the local member asks
// random members for a sign of life.
type confidence struct {
	*env

	cutOff                  bool          // no partner is heard
	cutOffAt                time.Duration // when cutOff became true
	cutOffLong              bool          // cut off for suspectTimeout: all others are shown as failed
	silentPartners          int           // number of partners that do not answer
	mostPartnersSilentTicks int           // consecutive ticks with at most a third heard; stops at 2
	doubtSince              time.Duration // since when the view has been in doubt, 0 if it is not

	// Local health, as in Lifeguard: after a stall of this process, timeouts run slower.
	stalledAt         time.Duration // when the last stall was reported
	localHealthBudget time.Duration // how much longer timeouts run slower, at most stallWindow
	lastTick          time.Duration // time of the last Tick, moved forward by any stalls since

	lastRollCall  time.Duration                // when the last roll call was sent
	rollCalls     int                          // consecutive roll calls with too few answers so far
	gossipSenders [watchWidth + 1]gossipSender // the latest distinct senders of gossip, newest first
}

// gossipSender records when gossip last arrived from a member.
type gossipSender struct {
	id ID
	at time.Duration
}

// degraded reports whether the local member may be missing votes: it hears few partners, or is not
// alive itself.
func (cf *confidence) degraded() bool {
	return cf.mostPartnersSilentTicks > 0 || cf.self.State != Alive
}

// inDoubt reports whether the local member cannot tell which members are alive.
func (cf *confidence) inDoubt() bool { return cf.mostPartnersSilentTicks > 0 || cf.doubtSince > 0 }

// recordGossipFrom records that gossip from the member id has arrived, by moving id to the front of
// gossipSenders.
func (cf *confidence) recordGossipFrom(id ID) {
	if id == 0 {
		return
	}
	at := 0
	for at < watchWidth && cf.gossipSenders[at].id != id {
		at++
	}
	copy(cf.gossipSenders[1:at+1], cf.gossipSenders[:at])
	cf.gossipSenders[0] = gossipSender{id, cf.now}
}

// hasRecentGossip reports whether more than watchWidth members (half the usual number of partners)
// have sent gossip within d. That shows that the network of the local member works.
func (cf *confidence) hasRecentGossip(d time.Duration) bool {
	last := cf.gossipSenders[watchWidth]
	return last.id != 0 && cf.now-last.at <= d
}

// recentlyStalled reports whether this process was stalled within the last stallWindow.
func (cf *confidence) recentlyStalled() bool {
	return cf.stalledAt > 0 && cf.now-cf.stalledAt < stallWindow
}

// recordStall records that this process did not run for gap, and adds gap to the local health
// budget.
func (cf *confidence) recordStall(gap time.Duration) {
	cf.postpone(&cf.lastTick, gap)
	cf.localHealthBudget = min(cf.localHealthBudget+gap, stallWindow)
	cf.stalledAt = cf.now
}

// spendLocalHealthBudget deducts the time since the last tick from the budget, as far as it lasts,
// and returns the amount deducted.
func (cf *confidence) spendLocalHealthBudget() time.Duration {
	passed := max(min(cf.now-cf.lastTick, cf.localHealthBudget), 0)
	cf.lastTick = cf.now
	cf.localHealthBudget -= passed
	return passed
}

// extendDeadlines extends by d the timeouts for being cut off and for missing gossip.
func (cf *confidence) extendDeadlines(d time.Duration) {
	cf.postpone(&cf.cutOffAt, d)
	for i := range cf.gossipSenders {
		cf.postpone(&cf.gossipSenders[i].at, d)
	}
}

// recordMostPartnersSilent records whether most partners were silent in this tick. It reports
// whether this is the second such tick in a row, at which the local member starts to doubt its
// view.
func (cf *confidence) recordMostPartnersSilent(mostSilent bool) bool {
	switch {
	case !mostSilent:
		cf.mostPartnersSilentTicks = 0
	case cf.mostPartnersSilentTicks < 2:
		cf.mostPartnersSilentTicks++
		return cf.mostPartnersSilentTicks == 2
	}
	return false
}

func (cf *confidence) setSilentPartners(n int) { cf.silentPartners = n }

// setDoubt records when the doubt began; 0 ends it.
func (cf *confidence) setDoubt(since time.Duration) { cf.doubtSince = since }

// tryStartRollCall reports whether the caller should send a roll call now, and if so counts it.
// needed is true if most partners are silent or late.
func (cf *confidence) tryStartRollCall(needed bool) bool {
	if !needed || cf.hasRecentGossip(redialAfter) {
		cf.rollCalls = 0
		return false
	}
	wait := silenceObjectionWait
	if cf.recentlyStalled() && cf.rollCalls > 0 { // the answers are late, not lost
		wait = stallWindow
	}
	if cf.cutOff || cf.now-cf.lastRollCall < wait {
		return false
	}
	cf.lastRollCall = cf.now
	cf.rollCalls++
	return true
}

// awaitsRollCall reports whether the local member must wait for answers to roll calls before it
// doubts its view. A roll call counts as failed when the next one is sent.
func (cf *confidence) awaitsRollCall() bool {
	return cf.doubtSince == 0 && cf.rollCalls <= maxFailedRollCalls
}

// setCutOff records whether no partner is heard. Being cut off also puts the view in doubt.
func (cf *confidence) setCutOff(cut bool) {
	cf.cutOff = cut
	cf.cutOffLong = false
	if cut {
		cf.cutOffAt = cf.now
		cf.doubtSince = cf.now
	}
}

// markCutOffLongIfDue sets cutOffLong when the local member has been cut off for suspectTimeout. It
// returns true only for the call that sets it.
func (cf *confidence) markCutOffLongIfDue() bool {
	if !cf.cutOff || cf.cutOffLong || cf.now-cf.cutOffAt < suspectTimeout {
		return false
	}
	cf.cutOffLong = true
	return true
}

// resetAfterMove clears the stall and cut-off state when the local member continues under a new ID.
func (cf *confidence) resetAfterMove() {
	cf.cutOff = false
	cf.stalledAt = 0
	cf.localHealthBudget = 0
}
