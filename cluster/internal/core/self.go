package core

import (
	"time"
)

// selfState is what only this peer may say of itself: it refutes verdicts, diagnoses its own
// trouble, and damps its returns.
type selfState struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet
	spread     *spreader
	meta       *metadata

	health
}

// health is the state of selfState that a new instance does not inherit.
type health struct {
	level     uint8         // how many outages counted, at most 8
	raised    time.Duration // when it last returned to rotation, 0 if never
	began     time.Duration // when its last outage began, 0 if never
	clean     time.Duration // since when it has been healthy
	outage    bool          // it is out of rotation, and may return
	need      time.Duration // how long it must be healthy before it returns
	blame     bool          // this outage counts as a relapse
	early     bool          // it began soon after a return: a break of the network does not excuse it
	trouble   Cause         // what it noticed itself, NoCause if nothing
	lossy     bool          // trouble was Lossy, and has not ended since, though it may be worse
	recovered bool          // a trouble has ended in this outage
	good      int           // ticks without trouble in a row
	badSince  time.Duration // since when most partners accuse it
	denied    time.Duration // when it last refuted that it is gone
	votes     []vote        // the newest vote of each partner on this peer
	wentAt    time.Duration // when the first of wentOut members went out of rotation
	wentOut   int
	wentOf    int           // how many were alive before
	whole     bool          // so many were alive again since this peer returned
	split     time.Duration // when the network broke between it and others, 0 if never
	noRoute   bool          // its address cannot be dialled, by the last votes
	twin      bool          // another peer has its ID, or claims its place and cannot be refuted
}

// moved gives a new instance of this peer a clean history.
func (me *selfState) moved() { me.health = health{} }

// foundTwin records that another peer has this peer's ID.
func (me *selfState) foundTwin() { me.twin = true }

// refute handles a record of this peer that another member sent. from is 0 when this peer
// found out itself.
func (me *selfState) refute(rec *Rec, from ID) {
	s := me.self
	if s.State == Left {
		if from != 0 && rec.State < Left {
			me.spread.correct(from, s)
		}
		return
	}
	if rec.Name != s.Name {
		me.twin = true
		return
	}
	if rec.Number > s.Rec.Number { // somebody else sent tags and services in this peer's name
		me.meta.publish(rec.Number + 1)
	}
	if !rec.worse(&s.Rec) {
		// A member that got an old verdict in a table exchange asks whether it still
		// holds. Answer with the present record.
		if from != 0 && rec.State > Alive {
			me.spread.correct(from, s)
		}
		return
	}
	epoch := max(rec.Epoch, s.Epoch)
	switch {
	case rec.State == Alive:
		me.raise(epoch, s.State, s.Cause)
		return
	case rec.State >= Left:
		// Nobody but this peer may say that it left, so refute it. Do so at most once in
		// denyEvery, except with a new argument: two instances that replace each other
		// would never stop. A later exchange brings the claim again.
		argued := rec.State == Replaced && me.refuteReplaced()
		if !argued && me.denied > 0 && me.now-me.denied < denyEvery {
			return
		}
		me.denied = me.now
		me.log(LogWarn, "somebody says that this peer is gone: contradicting it", "state", rec.State)
		me.raise(epoch, s.State, s.Cause)
		return
	}
	noRoute := rec.State == Suspect && rec.Cause == Unreachable
	if !me.outage {
		me.beginOutage(me.now - rec.Age)
	}
	me.noRoute = me.noRoute || noRoute
	cause := max(rec.Cause, s.Cause)
	if rec.State == Failed {
		// The partners of a failed member no longer watch it, so nobody would see it
		// recover. A higher epoch puts it back on the ring, as a suspect.
		epoch = nextEpoch(epoch)
		cause = Overdue
	}
	me.table.edit(s, func() {
		s.Epoch = epoch
		s.State = Suspect
		s.Cause = cause
	})
	if me.tryReturn() {
		if r := me.table.other(from); r != nil && r.watch == nil { // it may be across a partition, and failed here
			me.spread.correct(from, s)
		}
		return
	}
	if cause == Overdue && me.confidence.heldUp() {
		me.table.edit(s, func() { s.Cause = Stalled })
	} else if cause == Overdue && !me.confidence.cutOff {
		me.table.edit(s, func() { s.Cause = Mute })
	}
	if me.blame && me.need > 0 {
		me.log(LogWarn, "this peer was taken out of rotation again: it comes back when all is well for a while", "cause", s.Cause, "need", me.need)
	} else {
		me.log(LogWarn, "this peer was taken out of rotation", "cause", s.Cause)
	}
	me.spread.announce(me.self)
}

// refuteReplaced refutes that another instance replaced this peer: it names the other one
// as its own predecessor, and reports whether it had not done so before. That one was
// started with a clock that was ahead, or runs beside this peer from a copy of its data.
func (me *selfState) refuteReplaced() bool {
	s := me.self
	heir := s.Prev
	for r := me.table.addrs[s.Addr]; r != nil; r = r.nextAddr {
		if r.replaces(s) {
			heir = max(heir, r.ID)
		}
	}
	for _, r := range me.table.heirs[s.ID] {
		if r.replaces(s) {
			heir = max(heir, r.ID)
			me.twin = me.twin || r.ID < s.Prev // it cannot name both
		}
	}
	if heir == s.Prev {
		return false
	}
	me.table.edit(s, func() { s.Prev = heir })
	return true
}

// raise refutes what was said of this peer up to epoch, by a record with the next epoch.
func (me *selfState) raise(epoch uint64, s State, cause Cause) {
	self := me.self
	me.table.edit(self, func() {
		self.Epoch = nextEpoch(epoch)
		self.State = s
		self.Cause = cause
		self.Level = me.level
	})
	me.votes = me.votes[:0]
	me.spread.announce(me.self)
}

// leave announces that this peer leaves.
func (me *selfState) leave() {
	s := me.self
	if s.State == Left {
		return
	}
	me.outage = false // there is no return from here
	me.table.edit(s, func() {
		s.Epoch = nextEpoch(s.Epoch)
		s.State = Left
		s.Cause = NoCause
	})
	me.spread.broadcast(me.spread.newsOf(s))
}

// nextEpoch returns the epoch after e. The last one is followed by itself: nobody accepts a
// record beyond it.
func nextEpoch(e uint64) uint64 { return min(e+1, maxEpoch) }
