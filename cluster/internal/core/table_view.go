package core

// view decides what is shown of each row, and reports the changes.
type view struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet

	stats Stats // only the counters
}

func (vw *view) showAll() {
	for _, r := range vw.table.byID {
		if !r.State.gone() {
			vw.show(r)
		}
	}
}

// show updates what is shown of r, and reports changes.
func (vw *view) show(r *row) {
	s := r.State
	why := r.Cause
	if s == Alive {
		why = NoCause
	}
	if r != vw.self && !s.gone() {
		switch {
		case vw.confidence.cutOff && (r.swimDead || vw.confidence.cutLong):
			s = Failed
			why = Unreachable
		case s == Alive && !vw.watches.vouched(r):
			s = Suspect
			why = Overdue
		case s == Alive && r.watch != nil && r.watch.says == Refuses && vw.now-r.watch.at >= crashWait:
			s, why = Suspect, Unreachable // for this peer alone: other partners hear it
		}
	}
	if r == vw.self && s == Suspect && (vw.confidence.cutOff || why == Deaf && len(vw.table.ring) == 1) {
		s, why = Alive, NoCause // a peer that is cut off can still select itself, also once it has forgotten all others
	}
	visible := s <= Left && !r.hidden
	switch {
	case !visible && !r.shown:
		return
	case !visible:
		r.shown = false
		kind := Replaces
		if r.State == Forgotten || vw.table.rows[r.ID] == nil || r.Ephemeral() && !vw.table.nameInUse(r.Name) {
			kind = Dropped
		}
		vw.out.Changes = append(vw.out.Changes, Change{Kind: kind, Peer: r.ID, From: r.seen, To: r.seen, Why: r.why})
	case !r.shown:
		r.shown = true
		r.seen = s
		r.why = why
		r.from = r.since
		vw.out.Changes = append(vw.out.Changes, Change{Kind: Joined, Peer: r.ID, To: s, Why: why})
		if !vw.firstTable || len(vw.table.byID) <= directSends { // takeTable logs one line for many
			vw.log(LogInfo, "member joined", "member", r.Name, "addr", r.Addr, "state", s)
		}
	case s != r.seen || why != r.why:
		from := r.seen
		if s != from {
			r.from = vw.now
			switch {
			case s == Alive:
				vw.stats.Flaps++
			case from == Alive && s < Left:
				vw.stats.Suspicions++
			}
			level := LogInfo
			if s == Failed {
				level = LogWarn
			}
			vw.log(level, "member changed", "member", r.Name, "addr", r.Addr, "state", s, "cause", why)
		}
		r.seen = s
		r.why = why
		vw.table.noteExpiry(r)
		kind := Changed
		if s == from {
			kind = Updated
		}
		vw.out.Changes = append(vw.out.Changes, Change{Kind: kind, Peer: r.ID, From: from, To: s, Why: why})
	}
}

// updated reports that something else than the state of r changed.
func (vw *view) updated(r *row) {
	if r.shown {
		vw.out.Changes = append(vw.out.Changes, Change{Kind: Updated, Peer: r.ID, From: r.seen, To: r.seen, Why: r.why})
	}
}
