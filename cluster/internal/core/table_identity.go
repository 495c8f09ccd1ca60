package core

import (
	"cmp"
	"slices"
)

// identity decides which instance replaces another, which holds a name, and which are forgotten.
type identity struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet
	view       *view
	spread     *spreader
	repair     *repairer
	search     *searcher
	own        *selfState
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
func (nm *identity) forget(name string) {
	for _, m := range nm.search.memory {
		if m.Name == name && nm.table.rows[m.ID] == nil {
			nm.table.insert(Rec{ // others accept only records with wire versions that they speak
				ID: m.ID, Name: m.Name, Addr: m.Addr, Epoch: 1, State: Failed, Cause: Unreachable,
				WireMin: nm.self.WireMin, WireMax: nm.self.WireMax,
			})
		}
	}
	for _, r := range nm.table.named(name) {
		if r != nm.self && r.departed() {
			nm.table.edit(r, func() {
				r.State = Forgotten
				r.Cause = NoCause
			})
			nm.spread.announce(r)
		}
	}
	nm.search.recollect(0)
}

// sweep drops the instances whose time to be remembered is over, and the oldest ones if
// there are more than maxGone. It forgets a failed one first, as an operator would: it may
// be on the other side of a partition.
func (nm *identity) sweep() {
	var gone []*row
	for _, r := range nm.table.byID {
		if nm.table.expiry(r) != never {
			gone = append(gone, r)
		}
	}
	slices.SortStableFunc(gone, func(a, b *row) int { return cmp.Compare(a.since, b.since) })
	nm.table.beginSweep()
	for i, r := range gone {
		switch at := nm.table.expiry(r); {
		case len(gone)-i > maxGone && r.State.gone():
			nm.drop(r)
		case at > nm.now:
			nm.table.noteExpiry(r)
		case r.State <= Failed:
			nm.table.edit(r, func() {
				r.State = Forgotten
				r.Cause = NoCause
			})
		case r.State == Left && r.Ephemeral():
			// Members that do not know the flag would bring a dropped record back. All
			// versions hide a replaced instance, do not dial it, and drop it after replacedFor.
			nm.table.edit(r, func() { r.State = Replaced })
		default:
			nm.drop(r)
		}
	}
}

// drop removes r from the table and from what is shown.
func (nm *identity) drop(r *row) {
	nm.table.remove(r)
	if r.watch != nil {
		nm.watches.unwatch(r)
	}
	r.hidden = true
	nm.view.show(r)
}

// move creates the new instance of this peer, which replaces the old one.
func (nm *identity) move(in Move) {
	old := nm.self
	for len(nm.watches.partners) > 0 {
		nm.watches.unwatch(nm.watches.partners[0])
	}
	rec := old.Rec
	rec.ID, rec.Prev, rec.Addr = in.ID, old.ID, in.Addr
	rec.Epoch = 1
	rec.State = Alive
	rec.Cause = NoCause
	rec.Level = 0
	rec.Number = 1
	rec.Age = 0
	r := nm.table.insert(rec)
	r.number = 1
	r.body = old.body
	r.data = old.data
	nm.self = r
	nm.own.moved()
	nm.confidence.moved()
	nm.repair.moved()
	nm.replace(old, r)
	nm.spread.broadcast(nm.spread.newsOf(r))
}

// settle updates names and what is shown after all changes of a Step. It looks at whole
// sets of records, so that the order in which they arrived plays no part.
func (nm *identity) settle() {
	nm.table.drainTouched(func(r *row) {
		nm.settleAddr(r)
		nm.settleName(r.Name)
	})
}

// settleAddr marks as replaced every instance whose place r took, and r itself if another
// instance took its place.
func (nm *identity) settleAddr(r *row) {
	for o := nm.table.addrs[r.Addr]; o != nil; o = o.nextAddr { // replace changes no address
		if r.replaces(o) {
			nm.replace(o, r)
		} else if o.replaces(r) {
			nm.replace(r, o)
		}
	}
	if o := nm.table.rows[r.Prev]; o != nil && r.replaces(o) {
		nm.replace(o, r)
	}
	for _, o := range nm.table.heirs[r.ID] {
		if o.replaces(r) {
			nm.replace(r, o)
			break
		}
	}
}

// replace marks o as replaced by heir, and tells o, which refutes that if it is alive. For
// this it must know heir.
func (nm *identity) replace(o, heir *row) {
	if o.State >= Forgotten {
		return
	}
	if o == nm.self {
		rec := o.Rec
		rec.State = Replaced
		nm.own.refute(&rec, 0)
		return
	}
	nm.table.edit(o, func() {
		o.State = Replaced
		o.Cause = NoCause
	})
	nm.spread.send([]ID{o.ID}, News{From: nm.self.ID, Recs: []Rec{nm.table.export(heir), nm.table.export(o)}})
}

// settleName decides which instance of a name is eligible and which ones are hidden, and
// shows them all.
func (nm *identity) settleName(name string) {
	var first *row // the earliest that is alive
	var last ID    // the latest that is remembered
	live := 0
	rows := nm.table.named(name)
	for _, r := range rows {
		if r.State <= Left {
			last = max(last, r.ID)
		}
		if r.State == Alive {
			live++
			if first == nil || r.ID < first.ID {
				first = r
			}
		}
	}
	for _, r := range rows {
		hidden := (live > 0 || r.ID != last) && (r.State == Failed || r.State == Left) && r != nm.self
		conflict := live > 1 && r.State == Alive
		shadowed := conflict && r != first
		news := r.conflict != conflict || r.shadowed != shadowed
		if conflict && !r.conflict {
			nm.log(LogWarn, "another live peer has the same name: rename one of them", "member", r.Name, "addr", r.Addr)
		}
		r.hidden = hidden
		r.conflict = conflict
		r.shadowed = shadowed
		shown := r.shown
		nm.view.show(r)
		if news && shown {
			nm.view.updated(r)
		}
	}
}
