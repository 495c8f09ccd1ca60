package core

import (
	"slices"
	"time"
)

const (
	// relapseWithin is how long a member must stay in rotation before its next return is
	// undamped again. (sim)
	relapseWithin = 300 * time.Second

	// cleanFirst is how long a member must be healthy before its second return. It
	// doubles with each relapse, up to cleanMost. It must exceed the 20 s for which a
	// flapping link may work between two outages.
	cleanFirst = 30 * time.Second
	cleanMost  = 300 * time.Second

	// massWithin: if a third of the members leave rotation within this time, the network
	// has broken. All partners notice that within two beats, and decide. By then it is also
	// known which of those that had to announce it have failed.
	massWithin = 3 * time.Second

	// splitWithin is how long after such a break the other side may have taken this peer
	// out of rotation, or declared it failed: SWIM's verdict comes some ten seconds
	// later.
	splitWithin = 20 * time.Second

	// denyEvery is how often a peer refutes that it is gone.
	denyEvery = time.Second

	// Shares of time in 1/1024: a link is bad above lossyAbove, for the median of
	// all partners, and good again below lossyBelow. Uniform loss of 30 % stays
	// below 0.37 almost always, and loss of 80 % one way above 0.5 in nine looks of
	// ten. (sim)
	lossyAbove = 512
	lossyBelow = 154

	// lateShare divides these limits for beats from the partners, which count as late
	// only after a beat interval and stalledAfter.
	lateShare = 3

	// muteAfter is how long most partners must accuse a peer that hears them before it is
	// mute.
	muteAfter = time.Second

	// recoverTicks is how many ticks without trouble end a trouble that this peer noticed
	// itself.
	recoverTicks = 2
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
	level    uint8         // how many outages counted, at most 8
	raised   time.Duration // when it last returned to rotation, 0 if never
	began    time.Duration // when its last outage began, 0 if never
	clean    time.Duration // since when it has been healthy
	outage   bool          // it is out of rotation, and may return
	need     time.Duration // how long it must be healthy before it returns
	blame    bool          // this outage counts as a relapse
	early    bool          // it began soon after a return: a break of the network does not excuse it
	trouble  Cause         // what it noticed itself, NoCause if nothing
	good     int           // ticks without trouble in a row
	badSince time.Duration // since when most partners accuse it
	denied   time.Duration // when it last refuted that it is gone
	votes    []vote        // the newest vote of each partner on this peer
	wentAt   time.Duration // when the first of wentOut members went out of rotation
	wentOut  int
	wentOf   int           // how many were alive before
	whole    bool          // so many were alive again since this peer returned
	split    time.Duration // when the network broke between it and others, 0 if never
	noRoute  bool          // its address cannot be dialled, by the last votes
	twin     bool          // another peer has its ID, or claims its place and cannot be refuted
}

// damped returns how long this peer stays out of rotation from now, 0 if it is in.
func (me *selfState) damped(now time.Duration) time.Duration {
	if !me.outage {
		return 0
	}
	return max(me.clean+me.need-now, time.Millisecond)
}

// accusedBy handles the vote of a partner on this peer.
func (me *selfState) accusedBy(v Vote) {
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
		epoch, cause = nextEpoch(epoch), Overdue
	}
	me.table.edit(s, func() { s.Epoch, s.State, s.Cause = epoch, Suspect, cause })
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

// beginOutage begins an outage of this peer. The others took it out of rotation at the
// given time.
func (me *selfState) beginOutage(at time.Duration) {
	me.outage, me.clean = true, me.now
	// A peer returns as soon as it is told, which may be before its fault is over. What is said
	// of it within silentAfter is another sign of that fault: new silence takes longer.
	if left := me.began + silentAfter - me.now; me.began > 0 && left > 0 {
		me.blame, me.need = false, left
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

// went records that one of so many members that were alive went out of rotation. If a
// third of them do within massWithin, the network broke between them and this peer. One
// that was cut off learns this only when it hears the others again.
func (me *selfState) went(now time.Duration, alive int) {
	if now-me.wentAt > massWithin {
		me.wentAt, me.wentOut, me.wentOf = now, 0, alive
	}
	if me.wentOut++; me.wentOut < 2 || 3*me.wentOut < me.wentOf-1 {
		return
	}
	me.split = now
	if me.blame && !me.early && now-me.clean <= splitWithin { // only now it shows that the last outage was no relapse
		me.blame, me.need = false, 0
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
	me.raised, me.whole = me.now, false
	if me.need > 0 {
		me.log(LogInfo, "this peer is back in rotation", "took", me.need)
	}
	me.raise(me.self.Epoch, Alive, NoCause)
	return true
}

// raise refutes what was said of this peer up to epoch, by a record with the next epoch.
func (me *selfState) raise(epoch uint64, s State, cause Cause) {
	self := me.self
	me.table.edit(self, func() {
		self.Epoch, self.State, self.Cause, self.Level = nextEpoch(epoch), s, cause, me.level
	})
	me.votes = me.votes[:0]
	me.spread.announce(me.self)
}

// suspectSelf takes this peer out of rotation for a cause that it noticed itself. It
// keeps its epoch, in which a record can only become worse.
func (me *selfState) suspectSelf(cause Cause) {
	me.trouble = cause
	if !me.outage {
		me.beginOutage(me.now)
	}
	if me.self.Cause >= cause {
		return
	}
	me.table.edit(me.self, func() { me.self.State, me.self.Cause = Suspect, cause })
	me.log(LogWarn, "this peer takes itself out of rotation", "cause", cause)
	me.spread.announce(me.self)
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
		me.good, me.clean = 0, me.now
	case me.trouble != NoCause:
		if me.good++; me.good >= recoverTicks {
			me.trouble = NoCause
			for _, r := range me.watches.partners {
				r.watch.held, r.watch.late = 0, 0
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
	limit := lossyAbove
	if me.trouble == Lossy {
		limit = lossyBelow
	}
	if me.watches.lossy(limit) {
		return Lossy
	}
	return NoCause
}

// healthy reports whether this peer hears at least two thirds of its partners that are in
// rotation, and none of them accuses it. Partners out of rotation do not count: they may
// be dead for good, and this peer would never return.
func (me *selfState) healthy() bool {
	heard, all := 0, 0
	for _, r := range me.watches.partners {
		if r.State == Alive {
			all++
			if me.watches.hears(r) {
				heard++
			}
		}
	}
	return 3*heard >= 2*all && !slices.ContainsFunc(me.votes, func(v vote) bool { return v.says.accuses() && me.now-v.at < renewEvery+TickEvery })
}

// leave announces that this peer leaves.
func (me *selfState) leave() {
	s := me.self
	if s.State == Left {
		return
	}
	me.outage = false // there is no return from here
	me.table.edit(s, func() { s.Epoch, s.State, s.Cause = nextEpoch(s.Epoch), Left, NoCause })
	me.spread.broadcast(me.spread.newsOf(s))
}

// nextEpoch returns the epoch after e. The last one is followed by itself: nobody accepts a
// record beyond it.
func nextEpoch(e uint64) uint64 { return min(e+1, maxEpoch) }
