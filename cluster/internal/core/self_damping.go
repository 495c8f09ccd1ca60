package core

import (
	"slices"
	"time"
)

// damped returns how long this peer stays out of rotation from now, 0 if it is in.
func (me *selfState) damped(now time.Duration) time.Duration {
	if !me.outage {
		return 0
	}
	return max(me.clean+me.need-now, time.Millisecond)
}

// heldUpFor takes a time in which this process did not run out of that for which it was healthy.
func (me *selfState) heldUpFor(gap time.Duration) { me.postpone(&me.clean, gap) }

// beginOutage begins an outage of this peer. The others took it out of rotation at the
// given time.
func (me *selfState) beginOutage(at time.Duration) {
	me.outage = true
	me.clean = me.now
	me.recovered = false
	// A peer returns as soon as it is told, which may be before its fault is over. What is said
	// of it within silentAfter is another sign of that fault: new silence takes longer.
	if left := me.began + silentAfter - me.now; me.began > 0 && left > 0 {
		me.blame = false
		me.need = left
		return
	}
	me.began = me.now
	split := me.split > 0 && (at-me.split).Abs() <= splitWithin
	// If one member connects two halves of a broken network, each return is too early, and
	// must not be free. A peer that hears nobody is in no such half, and one that heard all
	// again was not too early: the network broke once more.
	me.early = me.raised > 0 && at-me.raised < splitWithin && !me.confidence.cutOff && !me.whole
	// With fewer than two partners nobody can tell whose link broke.
	me.blame = len(me.watches.partners) > 1 && (me.early || !split)
	if at-me.raised >= relapseWithin {
		me.level = 0
	}
	me.need = 0
	if me.level > 0 && me.blame {
		me.need = min(cleanFirst<<(me.level-1), cleanMost)
	}
}

// relapse damps an outage that was taken for the rest of the one before, because its trouble has
// ended and come back. A host that loses most packets seems healthy for a second now and then.
func (me *selfState) relapse() {
	if !me.blame && me.need > 0 {
		me.blame = true
		me.need = cleanFirst
	}
}

// went records that one of so many members that were alive went out of rotation. If a
// third of them do within massWithin, the network broke between them and this peer. One
// that was cut off learns this only when it hears the others again.
func (me *selfState) went(now time.Duration, alive int) {
	if now-me.wentAt > massWithin {
		me.wentAt = now
		me.wentOut = 0
		me.wentOf = alive
	}
	if me.wentOut++; me.wentOut < 2 || 3*me.wentOut < me.wentOf-1 {
		return
	}
	me.split = now
	if me.blame && !me.early && now-me.clean <= splitWithin { // only now it shows that the last outage was no relapse
		me.blame = false
		me.need = 0
		if !me.outage {
			me.level--
		}
	}
}

// tryReturn returns this peer to rotation if it may, announces it, and reports whether it
// did.
func (me *selfState) tryReturn() bool {
	waits := me.now-me.clean < me.need && me.table.alive > 0 // a damped member is better than none
	if !me.outage || me.trouble != NoCause || waits || me.noRoute && me.now-me.clean < relapseWithin {
		return false
	}
	me.outage = false
	if me.blame {
		me.level = min(me.level+1, 8)
	}
	me.raised = me.now
	me.whole = false
	if me.need > 0 {
		me.log(LogInfo, "this peer is back in rotation", "took", me.need)
	}
	me.raise(me.self.Epoch, Alive, NoCause)
	return true
}

// healthy reports whether this peer hears most partners, and none accuses it.
func (me *selfState) healthy() bool {
	return me.hearsMost() && !slices.ContainsFunc(me.votes, func(v vote) bool { return v.says.accuses() && me.now-v.at < renewEvery+TickEvery })
}

// hearsMost reports whether this peer hears at least two thirds of its partners that are in
// rotation. Partners out of rotation do not count: they may be dead for good, and this peer would
// never return.
func (me *selfState) hearsMost() bool {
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
