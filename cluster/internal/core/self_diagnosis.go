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

	// recvLimitDivisor divides these limits for beats from the partners, which count as late
	// only after a beat interval and stalledAfter.
	recvLimitDivisor = 3

	// recoverTicks is how many ticks without trouble end a trouble that this peer noticed
	// itself.
	recoverTicks = 2
)

// handleVote handles the vote of a partner on this peer.
func (me *selfState) handleVote(v Vote) {
	// When a partition heals, the other side's accusations arrive before its streams are open
	// again. They show that their sender is back, and not that this peer is mute.
	if from := me.table.remote(v.From); from != nil && from.overdue() && v.Says == Silent && v.Epoch == me.self.Epoch {
		if me.now-from.notifiedAt >= notifyEvery {
			me.broadcaster.notify(from)
		}
		return
	}
	if v.Epoch < me.self.Epoch {
		if me.self.State != Left && v.Says.accuses() {
			me.broadcaster.sendCorrection(v.From, me.self)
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
		if me.inOutage {
			me.healthySince = me.now
		}
	} else {
		me.noRoute = me.noRoute && v.Says != Hears // a partner that cannot dial this peer would say NoRoute
	}
}

// dialledByPartner records that this peer's address can be dialled.
func (me *selfState) dialledByPartner() { me.noRoute = false }

// onReconnected ends the trouble of a peer that was cut off, and so Deaf. A lossy peer hears nobody
// now and then, and is no better for it.
func (me *selfState) onReconnected() {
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

// countAccusers counts the partners that accuse this peer, and reports whether any of them
// cannot dial its address.
func (me *selfState) countAccusers() (n int, noRoute bool) {
	for _, v := range me.votes {
		if v.evidence.accuses() {
			n++
		}
		noRoute = noRoute || v.evidence == NoRoute
	}
	return n, noRoute
}

// tick checks in each tick what is wrong with this peer, and whether it may return
// to rotation.
func (me *selfState) tick() {
	if me.self.State == Left {
		return
	}
	me.votes = slices.DeleteFunc(me.votes, func(a vote) bool { return me.now-a.at >= voteTTL })
	trouble := me.diagnose()
	switch {
	case trouble != NoCause:
		if me.trouble != trouble {
			me.suspectSelf(trouble)
		}
		me.healthyTicks = 0
		me.healthySince = me.now
	case me.trouble != NoCause:
		if me.healthyTicks++; me.healthyTicks >= recoverTicks {
			me.endTrouble()
			for _, r := range me.watches.partners {
				r.watch.sendDelayShare = 0
				r.watch.recvDelayShare = 0
			}
		}
	}
	// massWithin gives the next break time to show.
	me.clusterRecovered = me.clusterRecovered || me.table.numAlive >= me.aliveBeforeWindow && me.now-me.returnedAt >= massOutageWindow
	if me.inOutage {
		if !me.healthy() {
			me.healthySince = me.now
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
	if accusers, noRoute := me.countAccusers(); n >= 2 && 2*accusers > n && 2*me.watches.countHeard() > n {
		if me.accusedSince == 0 {
			me.accusedSince = me.now
		}
		if me.now-me.accusedSince >= muteAfter && !noRoute {
			return Mute
		}
	} else {
		me.accusedSince = 0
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
		return me.watches.lossy(lossyBelow) || !me.hearsMostPartners()
	}
	return me.watches.lossy(lossyAbove)
}

// suspectSelf takes this peer out of rotation for a cause that it noticed itself. It
// keeps its epoch, in which a record can only become worse.
func (me *selfState) suspectSelf(cause Cause) {
	me.trouble = cause
	me.lossy = me.lossy || cause == Lossy
	if !me.inOutage {
		me.beginOutage(me.now)
	} else if me.recovered {
		me.markRelapse()
	}
	if me.self.Cause >= cause {
		return
	}
	me.table.edit(me.self, func() {
		me.self.State = Suspect
		me.self.Cause = cause
	})
	me.log(LogWarn, "this peer takes itself out of rotation", "cause", cause)
	me.broadcaster.announce(me.self)
}
