package core

import (
	"slices"
)

const (
	// Shares of time in 1/1024: a link is bad above lossyAbove, for the median of
	// all partners, and good again below lossyBelow. Uniform loss of 30 % stays
	// below 0.37 almost always, and loss of 80 % one way above 0.5 in nine looks of
	// ten. (sim)
	lossyAbove = 512
	lossyBelow = 154

	// lateShare divides these limits for beats from the partners, which count as late
	// only after a beat interval and stalledAfter.
	lateShare = 3

	// recoverTicks is how many ticks without trouble end a trouble that this peer noticed
	// itself.
	recoverTicks = 2
)

// accusedBy handles the vote of a partner on this peer.
func (me *selfState) accusedBy(v Vote) {
	// When a partition heals, the other side's accusations arrive before its streams are open
	// again. They show that their sender is back, and not that this peer is mute.
	if from := me.table.other(v.From); from != nil && from.overdue() && v.Says == Silent && v.Epoch == me.self.Epoch {
		if me.now-from.told >= tellEvery {
			me.spread.tell(from)
		}
		return
	}
	if v.Epoch < me.self.Epoch {
		if me.self.State != Left && v.Says.accuses() {
			me.spread.correct(v.From, me.self)
		}
		return
	}
	at := slices.IndexFunc(me.votes, func(a vote) bool { return a.from == v.From })
	switch {
	case at >= 0 && me.votes[at].seq >= v.Seq:
		return
	case at >= 0:
		me.votes = slices.Delete(me.votes, at, at+1)
	case len(me.votes) == maxVotes:
		return
	}
	me.votes = append(me.votes, vote{v.From, v.Says, v.Epoch, v.Seq, me.now})
	if v.Says.accuses() {
		if me.outage {
			me.clean = me.now
		}
	} else {
		me.noRoute = me.noRoute && v.Says != Hears // a partner that cannot dial this peer would say NoRoute
	}
}

// dialledByPartner records that this peer's address can be dialled.
func (me *selfState) dialledByPartner() { me.noRoute = false }

// hearsAgain ends the trouble of a peer that was cut off, and so Deaf. A lossy peer hears nobody
// now and then, and is no better for it.
func (me *selfState) hearsAgain() {
	if me.lossy {
		me.trouble = Lossy
		return
	}
	me.endTrouble()
	me.tryReturn()
}

func (me *selfState) endTrouble() {
	me.trouble = NoCause
	me.lossy = false
	me.recovered = true
}

// accusers counts the partners that accuse this peer, and reports whether any of them
// cannot dial its address.
func (me *selfState) accusers() (n int, noRoute bool) {
	for _, v := range me.votes {
		if v.says.accuses() {
			n++
		}
		noRoute = noRoute || v.says == NoRoute
	}
	return n, noRoute
}

// check checks in each tick what is wrong with this peer, and whether it may return
// to rotation.
func (me *selfState) check() {
	if me.self.State == Left {
		return
	}
	me.votes = slices.DeleteFunc(me.votes, func(a vote) bool { return me.now-a.at >= voteLife })
	trouble := me.diagnose()
	switch {
	case trouble != NoCause:
		if me.trouble != trouble {
			me.suspectSelf(trouble)
		}
		me.good = 0
		me.clean = me.now
	case me.trouble != NoCause:
		if me.good++; me.good >= recoverTicks {
			me.endTrouble()
			for _, r := range me.watches.partners {
				r.watch.held = 0
				r.watch.late = 0
			}
		}
	}
	// massWithin gives the next break time to show.
	me.whole = me.whole || me.table.alive >= me.wentOf && me.now-me.raised >= massWithin
	if me.outage {
		if !me.healthy() {
			me.clean = me.now
		}
		me.tryReturn()
	}
}

// diagnose returns what is wrong with this peer by its own measurements, NoCause if
// nothing.
func (me *selfState) diagnose() Cause {
	n := len(me.watches.partners)
	if me.confidence.cutOff {
		return Deaf
	}
	if accusers, noRoute := me.accusers(); n >= 2 && 2*accusers > n && 2*me.watches.heardPartners() > n {
		if me.badSince == 0 {
			me.badSince = me.now
		}
		if me.now-me.badSince >= muteAfter && !noRoute {
			return Mute
		}
	} else {
		me.badSince = 0
	}
	if me.losesPackets() {
		return Lossy
	}
	return NoCause
}

// losesPackets reports whether this peer is lossy. Once it is, it must hear most partners to know
// better: the links to those that it watches in place of silent ones have no delays yet.
func (me *selfState) losesPackets() bool {
	if me.lossy {
		return me.watches.lossy(lossyBelow) || !me.hearsMost()
	}
	return me.watches.lossy(lossyAbove)
}

// suspectSelf takes this peer out of rotation for a cause that it noticed itself. It
// keeps its epoch, in which a record can only become worse.
func (me *selfState) suspectSelf(cause Cause) {
	me.trouble = cause
	me.lossy = me.lossy || cause == Lossy
	if !me.outage {
		me.beginOutage(me.now)
	} else if me.recovered {
		me.relapse()
	}
	if me.self.Cause >= cause {
		return
	}
	me.table.edit(me.self, func() {
		me.self.State = Suspect
		me.self.Cause = cause
	})
	me.log(LogWarn, "this peer takes itself out of rotation", "cause", cause)
	me.spread.announce(me.self)
}
