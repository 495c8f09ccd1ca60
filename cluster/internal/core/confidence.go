package core

import (
	"time"
)

// confidence is how far this peer can trust its own observations.
type confidence struct {
	*env

	cutOff            bool          // no partner is heard
	cutOffAt          time.Duration // when cutOff became true
	cutOffLong        bool          // that was buryAfter ago: all others are shown as failed
	silentPartners    int           // partners that do not answer
	fewHeardTicks     int           // ticks in a row in which few partners were heard, at most 2
	doubtSince        time.Duration // since when this peer has doubted its view, 0 if it does not
	stalledAt         time.Duration // when this process last did not run for a while
	localHealthBudget time.Duration // for how long its waits still pass slower, at most stallWithin
	lastTick          time.Duration // when the last Tick was, plus the gaps of Late since

	lastRollCall time.Duration              // when the last roll call was
	rollCalls    int                        // roll calls in a row that too few have answered
	senders      [watchWidth + 1]newsSender // of the latest news, the newest first
}

type newsSender struct {
	id ID
	at time.Duration
}

// degraded reports whether the votes that this peer can count may be too few: it hears few
// partners, or is out of rotation itself.
func (cf *confidence) degraded() bool { return cf.fewHeardTicks > 0 || cf.self.State != Alive }

// doubts reports whether this peer cannot tell which members are alive.
func (cf *confidence) doubts() bool { return cf.fewHeardTicks > 0 || cf.doubtSince > 0 }

// recordNewsFrom records that news of the member id has arrived.
func (cf *confidence) recordNewsFrom(id ID) {
	if id == 0 {
		return
	}
	at := 0
	for at < watchWidth && cf.senders[at].id != id {
		at++
	}
	copy(cf.senders[1:at+1], cf.senders[:at])
	cf.senders[0] = newsSender{id, cf.now}
}

// hasRecentNews reports whether more than watchWidth members have sent news within d.
func (cf *confidence) hasRecentNews(d time.Duration) bool {
	last := cf.senders[watchWidth]
	return last.id != 0 && cf.now-last.at <= d
}

// recentlyStalled reports whether this process was held up within stallWithin.
func (cf *confidence) recentlyStalled() bool {
	return cf.stalledAt > 0 && cf.now-cf.stalledAt < stallWindow
}

// recordStall records a time in which this process did not run, and gives as much patience.
func (cf *confidence) recordStall(gap time.Duration) {
	cf.postpone(&cf.lastTick, gap)
	cf.localHealthBudget = min(cf.localHealthBudget+gap, stallWindow)
	cf.stalledAt = cf.now
}

// spendLocalHealthBudget returns how much of the time since the last tick this peer has had patience for.
func (cf *confidence) spendLocalHealthBudget() time.Duration {
	passed := max(min(cf.now-cf.lastTick, cf.localHealthBudget), 0)
	cf.lastTick = cf.now
	cf.localHealthBudget -= passed
	return passed
}

// extendDeadlines takes d out of the time for which this peer has been cut off, or without news.
func (cf *confidence) extendDeadlines(d time.Duration) {
	cf.postpone(&cf.cutOffAt, d)
	for i := range cf.senders {
		cf.postpone(&cf.senders[i].at, d)
	}
}

// countFewHeard counts a tick, in which few partners were heard or not. It reports whether that is the
// second such tick in a row, at which a doubt begins.
func (cf *confidence) countFewHeard(few bool) bool {
	switch {
	case !few:
		cf.fewHeardTicks = 0
	case cf.fewHeardTicks < 2:
		cf.fewHeardTicks++
		return cf.fewHeardTicks == 2
	}
	return false
}

func (cf *confidence) setSilentPartners(partners int) { cf.silentPartners = partners }

func (cf *confidence) setDoubt(since time.Duration) { cf.doubtSince = since }

// tryStartRollCall reports whether a roll call is due, and counts it.
func (cf *confidence) tryStartRollCall(needed bool) bool {
	if !needed || cf.hasRecentNews(redialAfter) {
		cf.rollCalls = 0
		return false
	}
	wait := silenceWait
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

// awaitsRollCall reports whether a doubt must wait for the answers to roll calls. A call has failed
// when the next one is made.
func (cf *confidence) awaitsRollCall() bool {
	return cf.doubtSince == 0 && cf.rollCalls <= maxFailedRollCalls
}

// setCutOff begins or ends a time in which no partner is heard. A doubt begins with it.
func (cf *confidence) setCutOff(cut bool) {
	cf.cutOff = cut
	cf.cutOffLong = false
	if cut {
		cf.cutOffAt = cf.now
		cf.doubtSince = cf.now
	}
}

// checkCutOffLong reports, once, that this peer has been cut off for buryAfter.
func (cf *confidence) checkCutOffLong() bool {
	if !cf.cutOff || cf.cutOffLong || cf.now-cf.cutOffAt < suspectTimeout {
		return false
	}
	cf.cutOffLong = true
	return true
}

// resetAfterMove forgets what held up or cut off the earlier instance of this peer.
func (cf *confidence) resetAfterMove() {
	cf.cutOff = false
	cf.stalledAt = 0
	cf.localHealthBudget = 0
}
