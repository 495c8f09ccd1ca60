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
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.epoch < r.Epoch || vt.now-v.at >= voteTTL })
	t := vt.countVotes(r)
	vt.judgePending(r, t)
	if r.State.gone() || r.watch == nil {
		return
	}
	if t.refused > 0 {
		if r.refusedAt == 0 {
			r.refusedAt = vt.now
		}
		if 2*t.refused > t.voters || vt.now-r.refusedAt >= crashWait && t.refused > t.hearing+t.noRoute {
			vt.declare(r, Failed, Crashed)
			return
		}
	} else {
		r.refusedAt = 0
	}
	if t.accusing < 2 {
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
	unheard := vt.watches.ownVote(r).accuses() && r.accusedAt > 0 && vt.now-r.accusedAt >= wait && t.hearing == 0 && vt.selfState.trouble == NoCause
	// Among suspects one vote could be a majority.
	majority := 2*t.accusing > t.voters && t.accusing >= min(2, vt.table.numAlive-1) && vt.confidence.fewHeardTicks == 0
	if r.State == Alive && (majority || unheard) {
		cause := Overdue
		if t.noRoute > 0 {
			cause = Unreachable
		}
		vt.declare(r, Suspect, cause)
	}
	if r.swimDead || r.State == Suspect && vt.now-r.stateSince >= suspectTimeout {
		vt.judgeSwim(r, t)
	}
	vt.view.refresh(r)
}

// askAgainIfUndecided asks the partners of r again in each tick until there is a decision: answers may
// be lost.
func (vt *voting) askAgainIfUndecided(r *row) {
	if w := r.watch; w != nil && r.State == Alive && r.accusedAt > 0 && !vt.confidence.cutOff && w.lastVoteAt < vt.now {
		w.lastVoteAt = vt.now
		vt.askPartners(r)
	}
}

// handleSwim handles SWIM's opinion of an instance.
func (vt *voting) handleSwim(in Swim) {
	if r := vt.table.remote(in.Peer); r != nil && r.swimDead != in.Dead {
		r.swimDead = in.Dead
		r.swimCheckedAt = vt.now
		r.swimAsked = false
		vt.table.schedule(r)
		vt.judge(r)
		vt.view.refresh(r)
	}
}

// judgeSwim decides on r after SWIM declared it dead, or after r was suspect for buryAfter. The
// partners are asked. The verdict stands if one of them, or this peer, misses r and nobody hears
// it. A member in rotation becomes suspect first, so that all take one way to failed.
func (vt *voting) judgeSwim(r *row, t tally) {
	missed := t.accusing > 0 && t.hearing == 0 && t.noRoute == 0
	switch {
	case vt.self.State != Alive || vt.confidence.recentlyStalled(): // SWIM's messages may be lost or late as well: leave it to others
	case !r.swimAsked:
		r.swimAsked = true
		r.swimCheckedAt = vt.now
		vt.askPartners(r)
	case vt.now-r.swimCheckedAt < askWait:
	case r.State == Alive && r.watch.evidence.accuses() && vt.now-r.watch.evidenceSince < askWait: // the accusation has asked them anew
	case missed && r.State == Alive:
		vt.declare(r, Suspect, Overdue)
	case missed && (r.Level == 0 && !r.selfReported() || vt.now-r.lastSeen >= dampedSuspectTimeout):
		vt.declare(r, Failed, Unreachable)
	case vt.now-r.swimCheckedAt >= askAgainEvery:
		r.swimCheckedAt = vt.now
		vt.askPartners(r)
		if t.hearing > 0 { // SWIM is wrong; a table exchange corrects it
			vt.antiEntropy.requestSync(r)
		}
	}
}

// declare changes the state of r to a worse one, and announces it to everybody.
func (vt *voting) declare(r *row, s State, cause Cause) {
	if vt.confidence.cutOff && cause != Crashed {
		return
	}
	rec := Rec{Epoch: r.Epoch, State: s, Cause: cause}
	if !rec.supersedes(&r.Rec) {
		return
	}
	vt.table.edit(r, func() {
		r.State = s
		r.Cause = cause
	})
	vt.broadcaster.announce(r)
}

// requestConfirmation tells r the verdict rec, which may be outdated, and waits for its answer. With ask it
// also asks the partners of r.
func (vt *voting) requestConfirmation(r *row, rec *Rec, ask bool) {
	if r.pendingAt > 0 && !rec.supersedes(r.pending) {
		return
	}
	if r.pendingAt == 0 {
		if r.pendingAt = vt.now; ask {
			vt.askPartners(r)
		}
	}
	pending := *rec
	r.pending = &pending
	vt.broadcaster.send([]ID{r.ID}, News{From: vt.self.ID, Recs: []Rec{pending}})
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
	if t.hearing > 0 && t.hearing >= t.accusing {
		return // its partners hear it, so its answer will come, or another exchange
	}
	if p.supersedes(&r.Rec) {
		vt.adopt(r, p)
	}
}

// adopt updates r from rec.
func (vt *voting) adopt(r *row, rec *Rec) {
	raised := rec.Epoch > r.Epoch
	oldAddr := r.Addr
	if raised && r.State == Alive && rec.State == Alive {
		vt.selfState.recordMemberDown(vt.now, vt.table.numAlive) // and it is back already
	}
	detailsChanged := raised && (r.Version != rec.Version || r.Addr != rec.Addr)
	vt.table.edit(r, func() {
		if r.State != rec.State {
			r.stateSince = vt.now - rec.Age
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
		r.lastNewsAt = vt.now
		vt.clearEvidence(r)
		vt.table.schedule(r) // SWIM may still hold it dead
		vt.meta.scheduleFetch(r)
	}
	if r.Addr != oldAddr && r.watch != nil {
		r.watch.addrVerified = false
		vt.watches.dial(r)
	}
	if detailsChanged {
		vt.view.reportUpdate(r)
	}
}

// clearEvidence removes the evidence against r from before it raised its epoch.
func (vt *voting) clearEvidence(r *row) {
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.epoch < r.Epoch })
	r.refusedAt = 0
	r.accusedAt = 0
	r.pendingAt = 0
	r.notifiedAt = 0
	r.swimAsked = false
	if w := r.watch; w != nil {
		switch {
		case w.evidence == NoRoute: // a new epoch does not make its address reachable
			w.lastVoteAt = 0
		case w.evidence.accuses():
			w.evidence = Nothing
			w.lastHeard = 0
		}
		if w.lastHeard == 0 {
			w.startedAt = vt.now
		}
	}
}
