package core

import (
	"slices"
)

// judge decides on r by the votes of its partners. Only a partner of r does so: others do
// not hear r, and one mistaken vote would decide.
func (vt *voting) judge(r *row) {
	if r == vt.self || r.State.gone() || vt.self.State == Left {
		return
	}
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.epoch < r.Epoch || vt.now-v.at >= voteLife })
	t := vt.count(r)
	vt.judgePending(r, t)
	if r.State.gone() || r.watch == nil {
		return
	}
	if t.crash > 0 {
		if r.refusedAt == 0 {
			r.refusedAt = vt.now
		}
		if 2*t.crash > t.all || vt.now-r.refusedAt >= crashWait && t.crash > t.hear+t.noRoute {
			vt.verdict(r, Failed, Crashed)
			return
		}
	} else {
		r.refusedAt = 0
	}
	if t.accuse < 2 {
		r.accusedAt = 0
	} else if r.accusedAt == 0 {
		r.accusedAt = vt.now
	}
	// Two accusers suffice if nobody hears r. A peer that is out of rotation, or hears
	// few partners, waits longer: the votes that it can count are no majority.
	wait := silenceWait
	if vt.confidence.degraded() {
		wait = doubtWait
	}
	unheard := vt.watches.ownVote(r).accuses() && r.accusedAt > 0 && vt.now-r.accusedAt >= wait && t.hear == 0 && vt.own.trouble == NoCause
	// Among suspects one vote could be a majority.
	majority := 2*t.accuse > t.all && t.accuse >= min(2, vt.table.alive-1) && vt.confidence.few == 0
	if r.State == Alive && (majority || unheard) {
		cause := Overdue
		if t.noRoute > 0 {
			cause = Unreachable
		}
		vt.verdict(r, Suspect, cause)
	}
	if r.swimDead || r.State == Suspect && vt.now-r.since >= buryAfter {
		vt.judgeSwim(r, t)
	}
	vt.view.show(r)
}

// insist asks the partners of r again in each tick until there is a decision: answers may
// be lost.
func (vt *voting) insist(r *row) {
	if w := r.watch; w != nil && r.State == Alive && r.accusedAt > 0 && !vt.confidence.cutOff && w.told < vt.now {
		w.told = vt.now
		vt.ask(r)
	}
}

// swim handles SWIM's opinion of an instance.
func (vt *voting) swim(in Swim) {
	if r := vt.table.other(in.Peer); r != nil && r.swimDead != in.Dead {
		r.swimDead = in.Dead
		r.swimAt = vt.now
		r.swimAsked = false
		vt.table.schedule(r)
		vt.judge(r)
		vt.view.show(r)
	}
}

// judgeSwim decides on r after SWIM declared it dead, or after r was suspect for buryAfter. The
// partners are asked. The verdict stands if one of them, or this peer, misses r and nobody hears
// it. A member in rotation becomes suspect first, so that all take one way to failed.
func (vt *voting) judgeSwim(r *row, t tally) {
	missed := t.accuse > 0 && t.hear == 0 && t.noRoute == 0
	switch {
	case vt.self.State != Alive || vt.confidence.heldUp(): // SWIM's messages may be lost or late as well: leave it to others
	case !r.swimAsked:
		r.swimAsked = true
		r.swimAt = vt.now
		vt.ask(r)
	case vt.now-r.swimAt < askWait:
	case r.State == Alive && r.watch.says.accuses() && vt.now-r.watch.at < askWait: // the accusation has asked them anew
	case missed && r.State == Alive:
		vt.verdict(r, Suspect, Overdue)
	case missed && (r.Level == 0 && !r.ownWord() || vt.now-r.beatAt >= unheardFor):
		vt.verdict(r, Failed, Unreachable)
	case vt.now-r.swimAt >= askAgain:
		r.swimAt = vt.now
		vt.ask(r)
		if t.hear > 0 { // SWIM is wrong; a table exchange corrects it
			vt.repair.want(r)
		}
	}
}

// verdict changes the state of r to a worse one, and announces it to everybody.
func (vt *voting) verdict(r *row, s State, cause Cause) {
	if vt.confidence.cutOff && cause != Crashed {
		return
	}
	rec := Rec{Epoch: r.Epoch, State: s, Cause: cause}
	if !rec.worse(&r.Rec) {
		return
	}
	vt.table.edit(r, func() {
		r.State = s
		r.Cause = cause
	})
	vt.spread.announce(r)
}

// confirm tells r the verdict rec, which may be outdated, and waits for its answer. With ask it
// also asks the partners of r.
func (vt *voting) confirm(r *row, rec *Rec, ask bool) {
	if r.pendingAt > 0 && !rec.worse(r.pending) {
		return
	}
	if r.pendingAt == 0 {
		if r.pendingAt = vt.now; ask {
			vt.ask(r)
		}
	}
	pending := *rec
	r.pending = &pending
	vt.spread.send([]ID{r.ID}, News{From: vt.self.ID, Recs: []Rec{pending}})
	vt.table.schedule(r)
}

// judgePending decides on a verdict from a table exchange after askWait.
func (vt *voting) judgePending(r *row, t tally) {
	if r.pendingAt == 0 || vt.now-r.pendingAt < askWait {
		return
	}
	p := r.pending
	r.pending = nil
	r.pendingAt = 0
	if t.hear > 0 && t.hear >= t.accuse {
		return // its partners hear it, so its answer will come, or another exchange
	}
	if p.worse(&r.Rec) {
		vt.adopt(r, p)
	}
}

// adopt updates r from rec.
func (vt *voting) adopt(r *row, rec *Rec) {
	raised := rec.Epoch > r.Epoch
	from := r.Addr
	if raised && r.State == Alive && rec.State == Alive {
		vt.own.went(vt.now, vt.table.alive) // and it is back already
	}
	news := raised && (r.Version != rec.Version || r.Addr != rec.Addr)
	vt.table.edit(r, func() {
		if r.State != rec.State {
			r.since = vt.now - rec.Age
		}
		r.Epoch = rec.Epoch
		r.State = rec.State
		r.Cause = rec.Cause
		if raised {
			r.Prev = rec.Prev
			r.Addr = rec.Addr
			r.Level = rec.Level
			r.Version = rec.Version
			r.WireMin = rec.WireMin
			r.WireMax = rec.WireMax
			r.Ext = rec.Ext
		}
	})
	r.pendingAt = 0
	if raised {
		r.spoke = vt.now
		vt.voidEvidence(r)
		vt.table.schedule(r) // SWIM may still hold it dead
		vt.meta.lacks(r)
	}
	if r.Addr != from && r.watch != nil {
		r.watch.proven = false
		vt.watches.dial(r)
	}
	if news {
		vt.view.updated(r)
	}
}

// voidEvidence removes the evidence against r from before it raised its epoch.
func (vt *voting) voidEvidence(r *row) {
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.epoch < r.Epoch })
	r.refusedAt = 0
	r.accusedAt = 0
	r.pendingAt = 0
	r.told = 0
	r.swimAsked = false
	if w := r.watch; w != nil {
		switch {
		case w.says == NoRoute: // a new epoch does not make its address reachable
			w.told = 0
		case w.says.accuses():
			w.says = Nothing
			w.heard = 0
		}
		if w.heard == 0 {
			w.since = vt.now
		}
	}
}
