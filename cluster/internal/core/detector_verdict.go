package core

import (
	"slices"
)

// This file turns votes into verdicts: decisions that a member is suspect or failed. The voters
// are the member's partners, the ring neighbours that exchange heartbeats with it. A vote either
// accuses the member (it is silent, or dials to it fail) or says that the voter hears its
// heartbeats. In each function, r is the row of the membership table for the member being judged.

// judge declares r suspect or failed if the votes justify it. Only a partner of r does so: other
// members do not monitor r, and might decide on a single mistaken vote.
func (vt *voting) judge(r *row) {
	if r == vt.self || r.State.gone() || vt.self.State == Left {
		return
	}
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.incarnation < r.Incarnation || vt.now-v.at >= voteTTL })
	t := vt.countVotes(r)
	vt.judgePending(r, t)
	if r.State.gone() || r.watch == nil {
		return
	}
	// A refused connection means that the process is gone, unless a firewall refused it. So r has
	// crashed if most voters were refused, or if after crashWait more were refused than hear r.
	if t.refused > 0 {
		if r.refusedAt == 0 {
			r.refusedAt = vt.now
		}
		refusedByMajority := 2*t.refused > t.voters
		refusalStands := vt.now-r.refusedAt >= crashWait && t.refused > t.hearing+t.noRoute
		if refusedByMajority || refusalStands {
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
	// Two accusers suffice if no partner hears r. The local member waits longer if it is suspect
	// itself or hears few partners, because it may be missing votes.
	wait := silenceWait
	if vt.confidence.degraded() {
		wait = doubtWait
	}
	waitElapsed := r.accusedAt > 0 && vt.now-r.accusedAt >= wait
	unheard := vt.watches.ownVote(r).accuses() && waitElapsed && t.hearing == 0 && vt.selfState.fault == NoCause
	// A majority needs two accusers where the cluster has them: if r's other neighbours are
	// suspect, a single vote would be a majority.
	majority := 2*t.accusing > t.voters && t.accusing >= min(2, vt.table.numAlive-1) && vt.confidence.fewHeardTicks == 0
	shouldSuspect := majority || unheard
	if r.State == Alive && shouldSuspect {
		cause := Overdue
		if t.noRoute > 0 {
			cause = Unreachable
		}
		vt.declare(r, Suspect, cause)
	}
	suspectTimedOut := r.State == Suspect && vt.now-r.stateSince >= suspectTimeout
	if r.swimDead || suspectTimedOut {
		vt.judgeSwim(r, t)
	}
	vt.view.refresh(r)
}

// askAgainIfUndecided asks the partners of an accused member for their votes in each tick until
// there is a verdict, because answers may be lost.
func (vt *voting) askAgainIfUndecided(r *row) {
	if w := r.watch; w != nil && r.State == Alive && r.accusedAt > 0 && !vt.confidence.cutOff && w.lastVoteAt < vt.now {
		w.lastVoteAt = vt.now
		vt.askPartners(r)
	}
}

// handleSwim records whether memberlist's SWIM failure detector considers a member dead.
func (vt *voting) handleSwim(in SwimStatus) {
	if r := vt.table.remote(in.Peer); r != nil && r.swimDead != in.Dead {
		r.swimDead = in.Dead
		r.swimCheckedAt = vt.now
		r.swimAsked = false
		vt.table.schedule(r)
		vt.judge(r)
		vt.view.refresh(r)
	}
}

// judgeSwim decides on r after SWIM declared it dead, or after it has been suspect for
// suspectTimeout. It asks the partners, and confirms the verdict if at least one partner accuses r
// and none hears it. An alive member becomes suspect first, so that every member takes the same
// path to failed.
func (vt *voting) judgeSwim(r *row, t tally) {
	unheard := t.accusing > 0 && t.hearing == 0 && t.noRoute == 0
	// A member that has been flapping, or has reported its own fault, may be partly reachable. It
	// is declared failed only after dampedSuspectTimeout without a sign of life.
	stable := r.DampingLevel == 0 && !r.selfReported()
	mayFail := stable || vt.now-r.lastSeen >= dampedSuspectTimeout
	switch {
	case vt.self.State != Alive || vt.confidence.recentlyStalled():
		// The local member is unhealthy itself, so its SWIM results are unreliable. Other members
		// must decide.
	case !r.swimAsked:
		r.swimAsked = true
		r.swimCheckedAt = vt.now
		vt.askPartners(r)
	case vt.now-r.swimCheckedAt < askWait: // wait for the answers
	case r.State == Alive && r.watch.evidence.accuses() && vt.now-r.watch.evidenceSince < askWait:
		// The local member has just accused r, which asked the partners for new votes. Wait for
		// them.
	case unheard && r.State == Alive:
		vt.declare(r, Suspect, Overdue)
	case unheard && mayFail:
		vt.declare(r, Failed, Unreachable)
	case vt.now-r.swimCheckedAt >= askAgainEvery:
		r.swimCheckedAt = vt.now
		vt.askPartners(r)
		if t.hearing > 0 { // SWIM is wrong; a table exchange corrects it
			vt.antiEntropy.requestSync(r)
		}
	}
}

// declare changes the state of r to a worse one and gossips the verdict. While the local member is
// cut off (hears no partner), the silence of others proves nothing, so it declares only crashes.
func (vt *voting) declare(r *row, s State, cause Cause) {
	if vt.confidence.cutOff && cause != Crashed {
		return
	}
	rec := Record{Incarnation: r.Incarnation, State: s, Cause: cause}
	if !rec.supersedes(&r.Record) {
		return
	}
	vt.table.edit(r, func() {
		r.State = s
		r.Cause = cause
	})
	vt.broadcaster.announce(r)
}

// requestConfirmation stores the received verdict rec as pending instead of applying it, because it
// may be outdated. It sends rec to r so that r can refute it. With requestVotes it also asks r's
// partners for their votes.
func (vt *voting) requestConfirmation(r *row, rec *Record, wantsReply bool) {
	if r.pendingAt > 0 && !rec.supersedes(r.pending) {
		return
	}
	if r.pendingAt == 0 {
		r.pendingAt = vt.now
		if wantsReply {
			vt.askPartners(r)
		}
	}
	pending := *rec
	r.pending = &pending
	vt.broadcaster.send([]ID{r.ID}, Gossip{From: vt.self.ID, Records: []Record{pending}})
	vt.table.schedule(r)
}

// judgePending applies the pending verdict on r after askWait. It discards the verdict instead if
// some partners hear r, and they are at least as many as the accusers.
func (vt *voting) judgePending(r *row, t tally) {
	if r.pendingAt == 0 || vt.now-r.pendingAt < askWait {
		return
	}
	p := r.pending
	r.pending = nil
	r.pendingAt = 0
	if t.hearing > 0 && t.hearing >= t.accusing {
		return // r is heard, so its refutation or another table exchange will follow
	}
	if p.supersedes(&r.Record) {
		vt.adopt(r, p)
	}
}

// adopt overwrites r with the newer record rec. If rec has a higher incarnation, r has refuted the
// accusations, so the evidence against r is cleared too.
func (vt *voting) adopt(r *row, rec *Record) {
	raised := rec.Incarnation > r.Incarnation
	oldAddr := r.Addr
	if raised && r.State == Alive && rec.State == Alive {
		vt.selfState.recordMemberDown(vt.now, vt.table.numAlive) // r had an outage and has already recovered
	}
	detailsDiffer := r.Version != rec.Version || r.Addr != rec.Addr
	detailsChanged := raised && detailsDiffer
	vt.table.edit(r, func() {
		if r.State != rec.State {
			r.stateSince = vt.now - rec.Age
		}
		r.Incarnation = rec.Incarnation
		r.State = rec.State
		r.Cause = rec.Cause
		if raised {
			r.Prev = rec.Prev
			r.Addr = rec.Addr
			r.DampingLevel = rec.DampingLevel
			r.Version = rec.Version
			r.WireMin = rec.WireMin
			r.WireMax = rec.WireMax
			r.Ext = rec.Ext
		}
	})
	r.pendingAt = 0
	if raised {
		r.announcedAt = vt.now
		vt.clearEvidence(r)
		vt.table.schedule(r) // SWIM may still consider r dead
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

// clearEvidence discards the evidence against r from before it raised its incarnation.
func (vt *voting) clearEvidence(r *row) {
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.incarnation < r.Incarnation })
	r.refusedAt = 0
	r.accusedAt = 0
	r.pendingAt = 0
	r.notifiedAt = 0
	r.swimAsked = false
	if w := r.watch; w != nil {
		switch {
		case w.evidence == NoRoute: // a new incarnation does not make the address reachable
			w.lastVoteAt = 0
		case w.evidence.accuses():
			w.evidence = NoEvidence
			w.lastHeard = 0
		}
		if w.lastHeard == 0 {
			w.startedAt = vt.now
		}
	}
}
