package core

// view decides what is shown of each row, and reports the changes.
type view struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet

	stats Stats // only the counters
}

func (vw *view) refreshAll() {
	for _, r := range vw.table.byID {
		if !r.State.gone() {
			vw.refresh(r)
		}
	}
}

// refresh updates what is shown of r, and reports changes.
func (vw *view) refresh(r *row) {
	state := r.State
	cause := r.Cause
	if state == Alive {
		cause = NoCause
	}
	if r != vw.self && !state.gone() {
		switch {
		case vw.confidence.cutOff && (r.swimDead || vw.confidence.cutOffLong):
			state = Failed
			cause = Unreachable
		case state == Alive && !vw.watches.confirmedAlive(r):
			state = Suspect
			cause = Overdue
		case state == Alive && r.watch != nil && r.watch.evidence == Refuses && vw.now-r.watch.evidenceSince >= crashWait:
			state, cause = Suspect, Unreachable // for this peer alone: other partners hear it
		}
	}
	if r == vw.self && state == Suspect && (vw.confidence.cutOff || cause == Deaf && len(vw.table.ring) == 1) {
		state, cause = Alive, NoCause // a peer that is cut off can still select itself, also once it has forgotten all others
	}
	visible := state <= Left && !r.hidden
	switch {
	case !visible && !r.visible:
		return
	case !visible:
		r.visible = false
		kind := Replaces
		if r.State == Forgotten || vw.table.rows[r.ID] == nil || r.Ephemeral() && !vw.table.nameInUse(r.Name) {
			kind = Dropped
		}
		vw.out.Changes = append(vw.out.Changes, Change{Kind: kind, Peer: r.ID, From: r.shownState, To: r.shownState, Why: r.shownCause})
	case !r.visible:
		r.visible = true
		r.shownState = state
		r.shownCause = cause
		r.shownSince = r.stateSince
		vw.out.Changes = append(vw.out.Changes, Change{Kind: Joined, Peer: r.ID, To: state, Why: cause})
		if !vw.firstTable || len(vw.table.byID) <= maxDirectClusterSize { // takeTable logs one line for many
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
		kind := Changed
		if state == from {
			kind = Updated
		}
		vw.out.Changes = append(vw.out.Changes, Change{Kind: kind, Peer: r.ID, From: from, To: state, Why: cause})
	}
}

// reportUpdate reports that something else than the state of r changed.
func (vw *view) reportUpdate(r *row) {
	if r.visible {
		vw.out.Changes = append(vw.out.Changes, Change{Kind: Updated, Peer: r.ID, From: r.shownState, To: r.shownState, Why: r.shownCause})
	}
}
