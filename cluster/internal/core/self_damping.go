package core

import (
	"slices"
	"time"
)

// dampingRemaining returns how long this peer stays out of rotation from now, 0 if it is in.
func (me *selfState) dampingRemaining(now time.Duration) time.Duration {
	if !me.inOutage {
		return 0
	}
	return max(me.healthySince+me.requiredHealthy-now, time.Millisecond)
}

// recordStall takes a time in which this process did not run out of that for which it was healthy.
func (me *selfState) recordStall(gap time.Duration) { me.postpone(&me.healthySince, gap) }

// beginOutage begins an outage of this peer. The others took it out of rotation at the
// given time.
func (me *selfState) beginOutage(at time.Duration) {
	me.inOutage = true
	me.healthySince = me.now
	me.recovered = false
	// A peer returns as soon as it is told, which may be before its fault is over. What is said
	// of it within silentAfter is another sign of that fault: new silence takes longer.
	if left := me.outageBeganAt + silentAfter - me.now; me.outageBeganAt > 0 && left > 0 {
		me.penalized = false
		me.requiredHealthy = left
		return
	}
	me.outageBeganAt = me.now
	partitioned := me.partitionAt > 0 && (at-me.partitionAt).Abs() <= partitionWindow
	// If one member connects two halves of a broken network, each return is too early, and
	// must not be free. A peer that hears nobody is in no such half, and one that heard all
	// again was not too early: the network broke once more.
	me.returnedTooEarly = me.returnedAt > 0 && at-me.returnedAt < partitionWindow && !me.confidence.cutOff && !me.clusterRecovered
	// With fewer than two partners nobody can tell whose link broke.
	me.penalized = len(me.watches.partners) > 1 && (me.returnedTooEarly || !partitioned)
	if at-me.returnedAt >= relapseWindow {
		me.dampingLevel = 0
	}
	me.requiredHealthy = 0
	if me.dampingLevel > 0 && me.penalized {
		me.requiredHealthy = min(minDamping<<(me.dampingLevel-1), maxDamping)
	}
}

// markRelapse damps an outage that was taken for the rest of the one before, because its trouble has
// ended and come back. A host that loses most packets seems healthy for a second now and then.
func (me *selfState) markRelapse() {
	if !me.penalized && me.requiredHealthy > 0 {
		me.penalized = true
		me.requiredHealthy = minDamping
	}
}

// recordMemberDown records that one of so many members that were alive went out of rotation. If a
// third of them do within massWithin, the network broke between them and this peer. One
// that was cut off learns this only when it hears the others again.
func (me *selfState) recordMemberDown(now time.Duration, alive int) {
	if now-me.downWindowStart > massOutageWindow {
		me.downWindowStart = now
		me.downInWindow = 0
		me.aliveBeforeWindow = alive
	}
	if me.downInWindow++; me.downInWindow < 2 || 3*me.downInWindow < me.aliveBeforeWindow-1 {
		return
	}
	me.partitionAt = now
	if me.penalized && !me.returnedTooEarly && now-me.healthySince <= partitionWindow { // only now it shows that the last outage was no relapse
		me.penalized = false
		me.requiredHealthy = 0
		if !me.inOutage {
			me.dampingLevel--
		}
	}
}

// tryReturn returns this peer to rotation if it may, announces it, and reports whether it
// did.
func (me *selfState) tryReturn() bool {
	waits := me.now-me.healthySince < me.requiredHealthy && me.table.numAlive > 0 // a damped member is better than none
	if !me.inOutage || me.trouble != NoCause || waits || me.noRoute && me.now-me.healthySince < relapseWindow {
		return false
	}
	me.inOutage = false
	if me.penalized {
		me.dampingLevel = min(me.dampingLevel+1, 8)
	}
	me.returnedAt = me.now
	me.clusterRecovered = false
	if me.requiredHealthy > 0 {
		me.log(LogInfo, "this peer is back in rotation", "took", me.requiredHealthy)
	}
	me.raiseIncarnation(me.self.Epoch, Alive, NoCause)
	return true
}

// healthy reports whether this peer hears most partners, and none accuses it.
func (me *selfState) healthy() bool {
	return me.hearsMostPartners() && !slices.ContainsFunc(me.votes, func(v vote) bool { return v.evidence.accuses() && me.now-v.at < renewEvery+TickEvery })
}

// hearsMostPartners reports whether this peer hears at least two thirds of its partners that are in
// rotation. Partners out of rotation do not count: they may be dead for good, and this peer would
// never return.
func (me *selfState) hearsMostPartners() bool {
	heard := 0
	all := 0
	for _, r := range me.watches.partners {
		if r.State == Alive {
			all++
			if me.watches.hears(r) {
				heard++
			}
		}
	}
	return 3*heard >= 2*all
}
