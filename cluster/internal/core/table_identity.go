package core

import (
	"cmp"
	"slices"
)

// identityResolver decides which instance replaces another, which holds a name, and which are forgotten.
type identityResolver struct {
	*env
	table       *table
	confidence  *confidence
	watches     *watchSet
	view        *view
	broadcaster *broadcaster
	antiEntropy *antiEntropy
	reconnector *reconnector
	selfState   *selfState
}

// replaces reports whether r takes the place of o: r names o as its predecessor, or r is
// the later start at the same address. If o is alive, it refutes that by naming r as its
// own predecessor. That holds for all starts between the two as well, because o can name
// only one.
func (r *row) replaces(o *row) bool {
	refuted := o.Prev == r.ID || o.ID < r.ID && r.ID < o.Prev
	if r.State >= Forgotten || refuted {
		return false
	}
	return r.Prev == o.ID || r.Addr == o.Addr && r.ID > o.ID
}

// forget drops the departed instances of a name on all members, also those that are only
// remembered from an earlier run, here or elsewhere.
func (ir *identityResolver) forget(name string) {
	for _, m := range ir.reconnector.remembered {
		if m.Name == name && ir.table.rows[m.ID] == nil {
			ir.table.insert(Rec{ // others accept only records with wire versions that they speak
				ID: m.ID, Name: m.Name, Addr: m.Addr, Epoch: 1, State: Failed, Cause: Unreachable,
				WireMin: ir.self.WireMin, WireMax: ir.self.WireMax,
			})
		}
	}
	for _, r := range ir.table.rowsNamed(name) {
		if r != ir.self && r.departed() {
			ir.table.edit(r, func() {
				r.State = Forgotten
				r.Cause = NoCause
			})
			ir.broadcaster.announce(r)
		}
	}
	ir.reconnector.pruneRemembered(0)
}

// sweep drops the instances whose time to be remembered is over, and the oldest ones if
// there are more than maxGone. It forgets a failed one first, as an operator would: it may
// be on the other side of a partition.
func (ir *identityResolver) sweep() {
	var gone []*row
	for _, r := range ir.table.byID {
		if ir.table.expiry(r) != never {
			gone = append(gone, r)
		}
	}
	slices.SortStableFunc(gone, func(a, b *row) int { return cmp.Compare(a.stateSince, b.stateSince) })
	ir.table.beginSweep()
	for i, r := range gone {
		switch at := ir.table.expiry(r); {
		case len(gone)-i > maxGone && r.State.gone():
			ir.drop(r)
		case at > ir.now:
			ir.table.noteExpiry(r)
		case r.State <= Failed:
			ir.table.edit(r, func() {
				r.State = Forgotten
				r.Cause = NoCause
			})
		case r.State == Left && r.Ephemeral():
			// Members that do not know the flag would bring a dropped record back. All
			// versions hide a replaced instance, do not dial it, and drop it after replacedFor.
			ir.table.edit(r, func() { r.State = Replaced })
		default:
			ir.drop(r)
		}
	}
}

// drop removes r from the table and from what is shown.
func (ir *identityResolver) drop(r *row) {
	ir.table.remove(r)
	if r.watch != nil {
		ir.watches.unwatch(r)
	}
	r.hidden = true
	ir.view.refresh(r)
}

// move creates the new instance of this peer, which replaces the old one.
func (ir *identityResolver) move(in Move) {
	old := ir.self
	for len(ir.watches.partners) > 0 {
		ir.watches.unwatch(ir.watches.partners[0])
	}
	rec := old.Rec
	rec.ID, rec.Prev, rec.Addr = in.ID, old.ID, in.Addr
	rec.Epoch = 1
	rec.State = Alive
	rec.Cause = NoCause
	rec.Level = 0
	rec.Number = 1
	rec.Age = 0
	r := ir.table.insert(rec)
	r.bodyNumber = 1
	r.body = old.body
	r.data = old.data
	ir.self = r
	ir.selfState.resetAfterMove()
	ir.confidence.resetAfterMove()
	ir.antiEntropy.resetAfterMove()
	ir.replace(old, r)
	ir.broadcaster.broadcast(ir.broadcaster.newsOf(r))
}

// resolve updates names and what is shown after all changes of a Step. It looks at whole
// sets of records, so that the order in which they arrived plays no part.
func (ir *identityResolver) resolve() {
	ir.table.drainDirty(func(r *row) {
		ir.resolveReplacements(r)
		ir.resolveName(r.Name)
	})
}

// resolveReplacements marks as replaced every instance whose place r took, and r itself if another
// instance took its place.
func (ir *identityResolver) resolveReplacements(r *row) {
	for o := ir.table.byAddr[r.Addr]; o != nil; o = o.nextByAddr { // replace changes no address
		if r.replaces(o) {
			ir.replace(o, r)
		} else if o.replaces(r) {
			ir.replace(r, o)
		}
	}
	if o := ir.table.rows[r.Prev]; o != nil && r.replaces(o) {
		ir.replace(o, r)
	}
	for _, o := range ir.table.successors[r.ID] {
		if o.replaces(r) {
			ir.replace(r, o)
			break
		}
	}
}

// replace marks o as replaced by heir, and tells o, which refutes that if it is alive. For
// this it must know heir.
func (ir *identityResolver) replace(old, successor *row) {
	if old.State >= Forgotten {
		return
	}
	if old == ir.self {
		rec := old.Rec
		rec.State = Replaced
		ir.selfState.refute(&rec, 0)
		return
	}
	ir.table.edit(old, func() {
		old.State = Replaced
		old.Cause = NoCause
	})
	ir.broadcaster.send([]ID{old.ID}, News{From: ir.self.ID, Recs: []Rec{ir.table.export(successor), ir.table.export(old)}})
}

// resolveName decides which instance of a name is eligible and which ones are hidden, and
// shows them all.
func (ir *identityResolver) resolveName(name string) {
	var earliestAlive *row // the earliest that is alive
	var latestID ID        // the latest that is remembered
	live := 0
	rows := ir.table.rowsNamed(name)
	for _, r := range rows {
		if r.State <= Left {
			latestID = max(latestID, r.ID)
		}
		if r.State == Alive {
			live++
			if earliestAlive == nil || r.ID < earliestAlive.ID {
				earliestAlive = r
			}
		}
	}
	for _, r := range rows {
		hidden := (live > 0 || r.ID != latestID) && (r.State == Failed || r.State == Left) && r != ir.self
		conflict := live > 1 && r.State == Alive
		shadowed := conflict && r != earliestAlive
		conflictChanged := r.conflict != conflict || r.shadowed != shadowed
		if conflict && !r.conflict {
			ir.log(LogWarn, "another live peer has the same name: rename one of them", "member", r.Name, "addr", r.Addr)
		}
		r.hidden = hidden
		r.conflict = conflict
		r.shadowed = shadowed
		wasVisible := r.visible
		ir.view.refresh(r)
		if conflictChanged && wasVisible {
			ir.view.reportUpdate(r)
		}
	}
}
