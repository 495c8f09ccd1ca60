package core

import (
	"slices"
	"time"
)

// owner is what a peer knows of itself and nobody else may decide: how it is damped, and
// what is wrong with it.
type owner struct {
	level    uint8         // how many outages counted, at most 8
	raised   time.Duration // when it last returned to rotation, 0 if never
	clean    time.Duration // since when it has been healthy
	out      bool          // it is out of rotation, and may return
	need     time.Duration // how long it must be healthy before it returns
	blame    bool          // this outage counts as a relapse
	early    bool          // it began soon after a return: a break of the network does not excuse it
	trouble  Cause         // what it noticed itself, NoCause if nothing
	good     int           // ticks without trouble in a row
	badSince time.Duration // since when most partners accuse it
	stalled  time.Duration // when this process last did not run for a while
	patience time.Duration // for how long its waits still pass slower, at most stallWithin
	denied   time.Duration // when it last refuted that it is gone
	votes    []vote        // the newest vote of each partner on this peer
	wentAt   time.Duration // when the first of wentOut members went out of rotation
	wentOut  int
	wentOf   int           // how many were alive before
	whole    bool          // so many were alive again since this peer returned
	split    time.Duration // when the network broke between it and others, 0 if never
	noRoute  bool          // its address cannot be dialled, by the last votes
	twin     bool          // another peer has its ID, or claims its place and cannot be refuted
	again    int           // in how many ticks its record is announced again, 0 if not
}

// damped returns how long this peer stays out of rotation from now, 0 if it is in.
func (o *owner) damped(now time.Duration) time.Duration {
	if !o.out {
		return 0
	}
	return max(o.clean+o.need-now, time.Millisecond)
}

// accusedBy handles the vote of a partner on this peer.
func (c *Core) accusedBy(v Vote) {
	o := &c.own
	if v.Epoch < c.self.Epoch {
		if c.self.State != Left && v.Says.accuses() {
			c.send([]ID{v.From}, News{From: c.self.ID, Recs: []Rec{c.export(c.self)}})
		}
		return
	}
	at := slices.IndexFunc(o.votes, func(a vote) bool { return a.from == v.From })
	switch {
	case at >= 0 && o.votes[at].seq >= v.Seq:
		return
	case at >= 0:
		o.votes = slices.Delete(o.votes, at, at+1)
	case len(o.votes) == maxVotes:
		return
	}
	o.votes = append(o.votes, vote{v.From, v.Says, v.Epoch, v.Seq, c.now})
	if v.Says.accuses() {
		if o.out {
			o.clean = c.now
		}
	} else {
		o.noRoute = o.noRoute && v.Says != Hears // a partner that cannot dial this peer would say NoRoute
	}
}

// accusers counts the partners that accuse this peer, and reports whether any of them
// cannot dial its address.
func (o *owner) accusers() (n int, noRoute bool) {
	for _, v := range o.votes {
		if v.says.accuses() {
			n++
		}
		noRoute = noRoute || v.says == NoRoute
	}
	return n, noRoute
}

// told handles a record of this peer that another member sent. from is 0 when this peer
// found out itself.
func (c *Core) told(rec *Rec, from ID) {
	s := c.self
	if s.State == Left {
		if from != 0 && rec.State < Left {
			c.send([]ID{from}, News{From: s.ID, Recs: []Rec{c.export(s)}})
		}
		return
	}
	if rec.Name != s.Name {
		c.own.twin = true
		return
	}
	if rec.Number > s.Rec.Number { // somebody else sent tags and services in this peer's name
		c.number(rec.Number + 1)
	}
	if !rec.worse(&s.Rec) {
		// A member that got an old verdict in a table exchange asks whether it still
		// holds. Answer with the present record.
		if from != 0 && rec.State > Alive {
			c.send([]ID{from}, News{From: s.ID, Recs: []Rec{c.export(s)}})
		}
		return
	}
	o := &c.own
	epoch := max(rec.Epoch, s.Epoch)
	switch {
	case rec.State == Alive:
		c.raise(epoch, s.State, s.Cause)
		return
	case rec.State >= Left:
		// Nobody but this peer may say that it left, so refute it. Do so at most once in
		// denyEvery, except with a new argument: two instances that replace each other
		// would never stop. A later exchange brings the claim again.
		argued := rec.State == Replaced && c.refuteReplaced()
		if !argued && o.denied > 0 && c.now-o.denied < denyEvery {
			return
		}
		o.denied = c.now
		c.log(LogWarn, "somebody says that this peer is gone: contradicting it", "state", rec.State)
		c.raise(epoch, s.State, s.Cause)
		return
	}
	noRoute := rec.State == Suspect && rec.Cause == Unreachable
	if !o.out {
		c.beginOutage(c.now - rec.Age)
	}
	o.noRoute = o.noRoute || noRoute
	cause := max(rec.Cause, s.Cause)
	if rec.State == Failed {
		// The partners of a failed member no longer watch it, so nobody would see it
		// recover. A higher epoch puts it back on the ring, as a suspect.
		epoch, cause = nextEpoch(epoch), Overdue
	}
	c.edit(s, func() { s.Epoch, s.State, s.Cause = epoch, Suspect, cause })
	if c.tryReturn() {
		return
	}
	if cause == Overdue && c.heldUp() {
		c.edit(s, func() { s.Cause = Stalled })
	} else if cause == Overdue && !c.cutOff {
		c.edit(s, func() { s.Cause = Mute })
	}
	if o.need > 0 {
		c.log(LogWarn, "this peer was taken out of rotation again: it comes back when all is well for a while", "cause", s.Cause, "need", o.need)
	} else {
		c.log(LogWarn, "this peer was taken out of rotation", "cause", s.Cause)
	}
	c.announceSelf()
}

// refuteReplaced refutes that another instance replaced this peer: it names the other one
// as its own predecessor, and reports whether it had not done so before. That one was
// started with a clock that was ahead, or runs beside this peer from a copy of its data.
func (c *Core) refuteReplaced() bool {
	s := c.self
	heir := s.Prev
	for r := c.addrs[s.Addr]; r != nil; r = r.nextAddr {
		if r.replaces(s) {
			heir = max(heir, r.ID)
		}
	}
	for _, r := range c.heirs[s.ID] {
		if r.replaces(s) {
			heir = max(heir, r.ID)
			c.own.twin = c.own.twin || r.ID < s.Prev // it cannot name both
		}
	}
	if heir == s.Prev {
		return false
	}
	c.edit(s, func() { s.Prev = heir })
	return true
}

// beginOutage begins an outage of this peer. The others took it out of rotation at the
// given time.
func (c *Core) beginOutage(at time.Duration) {
	o := &c.own
	o.out, o.clean = true, c.now
	split := o.split > 0 && (at-o.split).Abs() <= splitWithin
	// If one member connects two halves of a broken network, each return is too early, and
	// must not be free. A peer that hears nobody is in no such half, and one that heard all
	// again was not too early: the network broke once more.
	o.early = o.raised > 0 && at-o.raised < splitWithin && !c.cutOff && !o.whole
	// With fewer than two partners nobody can tell whose link broke.
	o.blame = len(c.partners) > 1 && (o.early || !split)
	if at-o.raised >= relapseWithin {
		o.level = 0
	}
	o.need = 0
	if o.level > 0 && o.blame {
		o.need = min(cleanFirst<<(o.level-1), cleanMost)
	}
}

// went records that one of so many members that were alive went out of rotation. If a
// third of them do within massWithin, the network broke between them and this peer. One
// that was cut off learns this only when it hears the others again.
func (o *owner) went(now time.Duration, alive int) {
	if now-o.wentAt > massWithin {
		o.wentAt, o.wentOut, o.wentOf = now, 0, alive
	}
	if o.wentOut++; o.wentOut < 2 || 3*o.wentOut < o.wentOf-1 {
		return
	}
	o.split = now
	if o.blame && !o.early && now-o.clean <= splitWithin { // only now it shows that the last outage was no relapse
		o.blame, o.need = false, 0
		if !o.out {
			o.level--
		}
	}
}

// tryReturn returns this peer to rotation if it may, announces it, and reports whether it
// did.
func (c *Core) tryReturn() bool {
	o := &c.own
	waits := c.now-o.clean < o.need && c.alive > 0 // a damped member is better than none
	if !o.out || o.trouble != NoCause || waits || o.noRoute && c.now-o.clean < relapseWithin {
		return false
	}
	o.out = false
	if o.blame {
		o.level = min(o.level+1, 8)
	}
	o.raised, o.whole = c.now, false
	if o.need > 0 {
		c.log(LogInfo, "this peer is back in rotation", "took", o.need)
	}
	c.raise(c.self.Epoch, Alive, NoCause)
	return true
}

// nextEpoch returns the epoch after e. The last one is followed by itself: nobody accepts a
// record beyond it.
func nextEpoch(e uint64) uint64 { return min(e+1, maxEpoch) }

// raise refutes what was said of this peer up to epoch, by a record with the next epoch.
func (c *Core) raise(epoch uint64, s State, cause Cause) {
	self := c.self
	c.edit(self, func() {
		self.Epoch, self.State, self.Cause, self.Level = nextEpoch(epoch), s, cause, c.own.level
	})
	c.own.votes = c.own.votes[:0]
	c.announceSelf()
}

// announceSelf sends this peer's record to everybody.
func (c *Core) announceSelf() {
	c.own.again = repeatTicks
	c.out.Sends = append(c.out.Sends, Send{To: c.everybody(), Gossip: true, Msg: News{From: c.self.ID, Recs: []Rec{c.export(c.self)}}})
}

// suspectSelf takes this peer out of rotation for a cause that it noticed itself. It
// keeps its epoch, in which a record can only become worse.
func (c *Core) suspectSelf(cause Cause) {
	o := &c.own
	o.trouble = cause
	if !o.out {
		c.beginOutage(c.now)
	}
	if c.self.Cause >= cause {
		return
	}
	c.edit(c.self, func() { c.self.State, c.self.Cause = Suspect, cause })
	c.log(LogWarn, "this peer takes itself out of rotation", "cause", cause)
	c.announceSelf()
}

// lookAtSelf checks in each tick what is wrong with this peer, and whether it may return
// to rotation.
func (c *Core) lookAtSelf() {
	o := &c.own
	if c.self.State == Left {
		return
	}
	if o.again > 0 {
		if o.again--; o.again == 0 {
			c.send(c.everybody(), News{From: c.self.ID, Recs: []Rec{c.export(c.self)}})
		}
	}
	o.votes = slices.DeleteFunc(o.votes, func(a vote) bool { return c.now-a.at >= voteLife })
	trouble := c.diagnose()
	switch {
	case trouble != NoCause:
		if o.trouble != trouble {
			c.suspectSelf(trouble)
		}
		o.good, o.clean = 0, c.now
	case o.trouble != NoCause:
		if o.good++; o.good >= recoverTicks {
			o.trouble = NoCause
			for _, r := range c.partners {
				r.watch.held, r.watch.late = 0, 0
			}
		}
	}
	// massWithin gives the next break time to show.
	o.whole = o.whole || c.alive >= o.wentOf && c.now-o.raised >= massWithin
	if o.out {
		if !c.healthy() {
			o.clean = c.now
		}
		c.tryReturn()
	}
}

// diagnose returns what is wrong with this peer by its own measurements, NoCause if
// nothing.
func (c *Core) diagnose() Cause {
	o := &c.own
	n := len(c.partners)
	if c.cutOff {
		return Deaf
	}
	if accusers, noRoute := o.accusers(); n >= 2 && 2*accusers > n && 2*c.heardPartners() > n {
		if o.badSince == 0 {
			o.badSince = c.now
		}
		if c.now-o.badSince >= muteAfter && !noRoute {
			return Mute
		}
	} else {
		o.badSince = 0
	}
	if c.lossy() {
		return Lossy
	}
	return NoCause
}

// lossy reports whether most links of this peer lose packets: both the streams that it
// dialled and, by their late heartbeats, those of its other partners. If only the dialled
// ones were slow, the fault might be its neighbours'.
func (c *Core) lossy() bool {
	var links [2][4 * watchWidth]int
	held, late := links[0][:0], links[1][:0]
	for _, r := range c.partners {
		if r.watch.succ {
			held = append(held, r.watch.held)
		}
		late = append(late, r.watch.late)
	}
	limit := lossyAbove
	if c.own.trouble == Lossy {
		limit = lossyBelow
	}
	return len(held) >= 3 && median(held) > limit && median(late) > limit/lateShare
}

// median sorts of and returns its middle value, the lower one of two.
func median(of []int) int {
	slices.Sort(of)
	return of[(len(of)-1)/2]
}

// heardPartners counts the partners that this peer hears.
func (c *Core) heardPartners() (n int) {
	for _, r := range c.partners {
		if c.hears(r) {
			n++
		}
	}
	return n
}

// healthy reports whether this peer hears at least two thirds of its partners that are in
// rotation, and none of them accuses it. Partners out of rotation do not count: they may
// be dead for good, and this peer would never return.
func (c *Core) healthy() bool {
	heard, all := 0, 0
	for _, r := range c.partners {
		if r.State == Alive {
			all++
			if c.hears(r) {
				heard++
			}
		}
	}
	return 3*heard >= 2*all && !slices.ContainsFunc(c.own.votes, func(v vote) bool { return v.says.accuses() && c.now-v.at < renewEvery+TickEvery })
}

// leave announces that this peer leaves.
func (c *Core) leave() {
	s := c.self
	if s.State == Left {
		return
	}
	c.own.out = false // there is no return from here
	c.edit(s, func() { s.Epoch, s.State, s.Cause = nextEpoch(s.Epoch), Left, NoCause })
	c.announceSelf()
}
