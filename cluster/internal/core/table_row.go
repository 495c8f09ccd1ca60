package core

import (
	"time"
)

// row is what this peer knows of one instance. Rows are the data on which all parts work.
type row struct {
	Rec
	ringPos    uint64        // position on the ring
	stateSince time.Duration // when State last changed
	scheduled  bool          // it is in table.hot
	visible    bool          // it is in the list that is shown
	shownState State         // the state that is shown
	shownCause Cause         // the cause that is shown
	shownSince time.Duration // since when seen is shown

	directNewsAt  time.Duration // when it first told this peer its present epoch itself
	swimDead      bool          // SWIM holds it dead
	swimCheckedAt time.Duration // when SWIM's opinion changed, or the partners were last asked
	swimAsked     bool          // the partners were asked whether SWIM is right
	beatCount     uint64        // the highest heartbeat counter
	startedAt     time.Duration // when the peer started, at the latest, according to that heartbeat
	lastSeen      time.Duration // the last sign of life
	lastNewsAt    time.Duration // when it last sent news of itself
	bodyNumber    uint64        // the number of body
	body          []byte        // its tags and services
	data          any           // the same, decoded
	patch         []byte        // builds body from the record before it; nil if there is none
	fetch         fetchState
	watch         *watch        // nil unless it is a partner
	votes         []vote        // of others on it
	refusedAt     time.Duration // when the first partner said Refuses, 0 if none does
	accusedAt     time.Duration // when the second partner accused it, 0 if fewer do
	pending       *Rec          // a verdict from a table exchange that it may still refute
	pendingAt     time.Duration // when pending arrived, 0 if there is none
	notifiedAt    time.Duration // when it was last told that it is out of rotation
	defendedAt    time.Duration // when this peer last said that it hears it
	conflict      bool          // another live instance has its name
	shadowed      bool          // that one started earlier, so this one is not eligible
	hidden        bool          // a newer instance of its name is shown instead
	retry         backoff
	rebroadcastAt time.Duration // when its last change was queued for a batch, 0 if never
	queued        bool          // it is in spreader.queue
	nextByName    *row          // the next row of the same name, in whatever case
	nextByAddr    *row          // the next row of the same address
}

// awaitsVerdict reports whether a decision on r may become due by time alone.
func (r *row) awaitsVerdict() bool {
	return !r.State.gone() && (len(r.votes) > 0 || r.pendingAt > 0 || r.swimDead || r.watch != nil && r.watch.evidence.accuses())
}

// needsTick reports whether a decision on r, or a request for its record, will be due soon.
func (r *row) needsTick() bool { return r.awaitsVerdict() || r.fetch.due > 0 }

// checksum is the part of r in the hash of the table. Tables with equal hashes hold the same
// records.
func (r *row) checksum() uint64 {
	x := uint64(r.ID)
	x = mix(x ^ r.Epoch<<8 ^ uint64(r.State)<<4 ^ uint64(r.Cause))
	return mix(x ^ r.Number<<8 ^ uint64(r.Level))
}

// An operator forgets a member by the record state Forgotten. It spreads as other states
// do, and an instance that is still alive refutes it with a higher epoch.

// departed reports whether an operator may forget r. What is shown to the operator counts
// too: a peer that is cut off shows members as failed while their records still say
// alive.
func (r *row) departed() bool {
	return r.State == Failed || r.State == Left || r.visible && r.shownState.gone()
}

// rejoining reports whether r is out of rotation or has just come back, so that it may have been
// on the other side of a partition.
func (r *row) rejoining(now time.Duration) bool {
	return r.State != Alive || r.Epoch > 1 && now-r.lastNewsAt < replayWindow
}
