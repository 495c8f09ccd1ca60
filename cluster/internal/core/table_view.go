package core

import "slices"

// view derives the state that users see for each member, and reports changes in Output.Changes. The
// shown state may differ from the gossiped record, for example while the local member is cut off
// from the network.
type view struct {
	*env
	table      *table
	confidence *confidence // tells whether the local member is cut off (hears no heartbeats)
	watches    *watchSet   // heartbeat monitoring of other members

	stats Stats // only the counters Suspicions and Flaps are kept here
}

// refreshAll refreshes every alive or suspect member.
func (vw *view) refreshAll() {
	for _, r := range vw.table.byID {
		if !r.State.gone() {
			vw.refresh(r)
		}
	}
}

// refresh recomputes the shown state of r, and reports and logs any change.
func (vw *view) refresh(r *memberRow) {
	state := r.State
	cause := r.Cause
	if state == Alive {
		cause = NoCause
	}
	if r.damped() && !vw.nameHasAliveMember(r.Name) {
		cause = Damped
	}
	if r != vw.self && !state.gone() {
		// Declaring a member failed takes votes, which do not arrive while the local member is cut
		// off. It then shows others as failed without changing their records: those that
		// the SWIM probes have declared dead (swimDead), and after a long isolation all of them.
		presumedDead := r.swimDead || vw.confidence.cutOffLong
		switch {
		case vw.confidence.cutOff && presumedDead:
			state = Failed
			cause = Unreachable
		case r.presumedHeard() && !vw.watches.confirmedAlive(r):
			state = Suspect
			cause = Overdue
		case r.presumedHeard() && r.watch != nil && r.watch.evidence == Refuses && vw.now-r.watch.evidenceSince >= crashObjectionWait:
			// r's address has refused the local member's dials for crashObjectionWait, the time that
			// other members have to contradict a report of a crash. The record is still Alive, as when
			// others get r's heartbeats. So only the shown state changes.
			state = Suspect
			cause = Unreachable
		}
	}
	// A member that is cut off shows itself as alive, so that its own load balancing can still
	// select it. Once all other members have expired from its table, cutOff no longer indicates the
	// isolation. The member then recognizes it by its own cause, Deaf (no heartbeats arrive).
	lastMember := cause == Deaf && len(vw.table.ring) == 1
	isolated := vw.confidence.cutOff || lastMember
	if r == vw.self && state == Suspect && isolated {
		state = Alive
		cause = NoCause
	}
	visible := state <= Left && !r.hidden
	switch {
	case !visible && !r.visible:
		return
	case !visible:
		r.visible = false
		kind := Superseded
		ephemeralEnded := r.Ephemeral() && !vw.table.nameInUse(r.Name)
		if r.State == Forgotten || vw.table.rows[r.ID] == nil || ephemeralEnded {
			kind = Dropped
		}
		vw.out.Changes = append(vw.out.Changes, Change{Kind: kind, Peer: r.ID, From: r.shownState, To: r.shownState, Cause: r.shownCause})
	case !r.visible:
		r.visible = true
		r.shownState = state
		r.shownCause = cause
		r.shownSince = r.stateSince
		vw.out.Changes = append(vw.out.Changes, Change{Kind: Joined, Peer: r.ID, To: state, Cause: cause})
		// firstTable is true while the local member merges the member list that it got on joining.
		// In a large cluster, merger.handleTable logs one line for that list, not one per member.
		if !vw.firstTable || len(vw.table.byID) <= maxDirectClusterSize {
			vw.log(LogInfo, "member joined", "member", r.Name, "addr", r.Addr, "state", state)
		}
	case state != r.shownState || cause != r.shownCause:
		from := r.shownState
		if state != from {
			r.shownSince = vw.now
			switch {
			case state == Alive:
				vw.stats.Flaps++
			case from == Alive && state < Left:
				vw.stats.Suspicions++
			}
			level := LogInfo
			if state == Failed {
				level = LogWarn
			}
			vw.log(level, "member changed", "member", r.Name, "addr", r.Addr, "state", state, "cause", cause)
		}
		r.shownState = state
		r.shownCause = cause
		vw.table.noteExpiry(r)
		kind := StateChanged
		if state == from {
			kind = Updated
		}
		vw.out.Changes = append(vw.out.Changes, Change{Kind: kind, Peer: r.ID, From: from, To: state, Cause: cause})
	}
}

// nameHasAliveMember reports whether an alive instance holds name. A damped instance of the same name
// must not get its requests, even as a last resort.
func (vw *view) nameHasAliveMember(name string) bool {
	return slices.ContainsFunc(vw.table.rowsNamed(name), func(r *memberRow) bool { return r.State == Alive })
}

// reportUpdate reports a change of r other than its state, such as new tags or a new address.
func (vw *view) reportUpdate(r *memberRow) {
	if r.visible {
		vw.out.Changes = append(vw.out.Changes, Change{Kind: Updated, Peer: r.ID, From: r.shownState, To: r.shownState, Cause: r.shownCause})
	}
}
