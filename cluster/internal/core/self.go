package core

import (
	"time"
)

// selfState is what only this peer may say of itself: it refutes verdicts, diagnoses its own
// trouble, and damps its returns.
type selfState struct {
	*env
	table       *table
	confidence  *confidence
	watches     *watchSet
	broadcaster *broadcaster
	meta        *metadataSync

	selfHealth
}

// selfHealth is the state of selfState that a new instance does not inherit.
type selfHealth struct {
	dampingLevel      uint8         // how many outages counted, at most 8
	returnedAt        time.Duration // when it last returned to rotation, 0 if never
	outageBeganAt     time.Duration // when its last outage began, 0 if never
	healthySince      time.Duration // since when it has been healthy
	inOutage          bool          // it is out of rotation, and may return
	requiredHealthy   time.Duration // how long it must be healthy before it returns
	penalized         bool          // this outage counts as a relapse
	returnedTooEarly  bool          // it began soon after a return: a break of the network does not excuse it
	trouble           Cause         // what it noticed itself, NoCause if nothing
	lossy             bool          // trouble was Lossy, and has not ended since, though it may be worse
	recovered         bool          // a trouble has ended in this outage
	healthyTicks      int           // ticks without trouble in a row
	accusedSince      time.Duration // since when most partners accuse it
	refutedGoneAt     time.Duration // when it last refuted that it is gone
	votes             []vote        // the newest vote of each partner on this peer
	downWindowStart   time.Duration // when the first of wentOut members went out of rotation
	downInWindow      int
	aliveBeforeWindow int           // how many were alive before
	clusterRecovered  bool          // so many were alive again since this peer returned
	partitionAt       time.Duration // when the network broke between it and others, 0 if never
	noRoute           bool          // its address cannot be dialled, by the last votes
	duplicateID       bool          // another peer has its ID, or claims its place and cannot be refuted
}

// resetAfterMove gives a new instance of this peer a clean history.
func (me *selfState) resetAfterMove() { me.selfHealth = selfHealth{} }

// markDuplicateID records that another peer has this peer's ID.
func (me *selfState) markDuplicateID() { me.duplicateID = true }

// refute handles a record of this peer that another member sent. from is 0 when this peer
// found out itself.
func (me *selfState) refute(rec *Rec, from ID) {
	self := me.self
	if self.State == Left {
		if from != 0 && rec.State < Left {
			me.broadcaster.sendCorrection(from, self)
		}
		return
	}
	if rec.Name != self.Name {
		me.duplicateID = true
		return
	}
	if rec.Number > self.Rec.Number { // somebody else sent tags and services in this peer's name
		me.meta.publish(rec.Number + 1)
	}
	if !rec.supersedes(&self.Rec) {
		// A member that got an old verdict in a table exchange asks whether it still
		// holds. Answer with the present record.
		if from != 0 && rec.State > Alive {
			me.broadcaster.sendCorrection(from, self)
		}
		return
	}
	epoch := max(rec.Epoch, self.Epoch)
	switch {
	case rec.State == Alive:
		me.raiseIncarnation(epoch, self.State, self.Cause)
		return
	case rec.State >= Left:
		// Nobody but this peer may say that it left, so refute it. Do so at most once in
		// denyEvery, except with a new argument: two instances that replace each other
		// would never stop. A later exchange brings the claim again.
		newPredecessor := rec.State == Replaced && me.refuteReplaced()
		if !newPredecessor && me.refutedGoneAt > 0 && me.now-me.refutedGoneAt < refuteGoneEvery {
			return
		}
		me.refutedGoneAt = me.now
		me.log(LogWarn, "somebody says that this peer is gone: contradicting it", "state", rec.State)
		me.raiseIncarnation(epoch, self.State, self.Cause)
		return
	}
	noRoute := rec.State == Suspect && rec.Cause == Unreachable
	if !me.inOutage {
		me.beginOutage(me.now - rec.Age)
	}
	me.noRoute = me.noRoute || noRoute
	cause := max(rec.Cause, self.Cause)
	if rec.State == Failed {
		// The partners of a failed member no longer watch it, so nobody would see it
		// recover. A higher epoch puts it back on the ring, as a suspect.
		epoch = nextEpoch(epoch)
		cause = Overdue
	}
	me.table.edit(self, func() {
		self.Epoch = epoch
		self.State = Suspect
		self.Cause = cause
	})
	if me.tryReturn() {
		if r := me.table.remote(from); r != nil && r.watch == nil { // it may be across a partition, and failed here
			me.broadcaster.sendCorrection(from, self)
		}
		return
	}
	if cause == Overdue && me.confidence.recentlyStalled() {
		me.table.edit(self, func() { self.Cause = Stalled })
	} else if cause == Overdue && !me.confidence.cutOff {
		me.table.edit(self, func() { self.Cause = Mute })
	}
	if me.penalized && me.requiredHealthy > 0 {
		me.log(LogWarn, "this peer was taken out of rotation again: it comes back when all is well for a while", "cause", self.Cause, "need", me.requiredHealthy)
	} else {
		me.log(LogWarn, "this peer was taken out of rotation", "cause", self.Cause)
	}
	me.broadcaster.announce(me.self)
}

// refuteReplaced refutes that another instance replaced this peer: it names the other one
// as its own predecessor, and reports whether it had not done so before. That one was
// started with a clock that was ahead, or runs beside this peer from a copy of its data.
func (me *selfState) refuteReplaced() bool {
	self := me.self
	claimant := self.Prev
	for r := me.table.byAddr[self.Addr]; r != nil; r = r.nextByAddr {
		if r.replaces(self) {
			claimant = max(claimant, r.ID)
		}
	}
	for _, r := range me.table.successors[self.ID] {
		if r.replaces(self) {
			claimant = max(claimant, r.ID)
			me.duplicateID = me.duplicateID || r.ID < self.Prev // it cannot name both
		}
	}
	if claimant == self.Prev {
		return false
	}
	me.table.edit(self, func() { self.Prev = claimant })
	return true
}

// raiseIncarnation refutes what was said of this peer up to epoch, by a record with the next epoch.
func (me *selfState) raiseIncarnation(epoch uint64, s State, cause Cause) {
	self := me.self
	me.table.edit(self, func() {
		self.Epoch = nextEpoch(epoch)
		self.State = s
		self.Cause = cause
		self.Level = me.dampingLevel
	})
	me.votes = me.votes[:0]
	me.broadcaster.announce(me.self)
}

// leave announces that this peer leaves.
func (me *selfState) leave() {
	s := me.self
	if s.State == Left {
		return
	}
	me.inOutage = false // there is no return from here
	me.table.edit(s, func() {
		s.Epoch = nextEpoch(s.Epoch)
		s.State = Left
		s.Cause = NoCause
	})
	me.broadcaster.broadcast(me.broadcaster.newsOf(s))
}

// nextEpoch returns the epoch after e. The last one is followed by itself: nobody accepts a
// record beyond it.
func nextEpoch(e uint64) uint64 { return min(e+1, maxEpoch) }
