package core

import (
	"strings"
)

// named returns the rows whose name is exactly name.
func (c *Core) named(name string) []*row {
	var out []*row
	for r := c.names[strings.ToLower(name)]; r != nil; r = r.nextName {
		if r.Name == name {
			out = append(out, r)
		}
	}
	return out
}

// settle updates names and what is shown after all changes of a Step. It looks at whole
// sets of records, so that the order in which they arrived plays no part.
func (c *Core) settle() {
	for i := 0; i < len(c.touched); i++ { // replace may append rows
		r := c.touched[i]
		if c.rows[r.ID] != r {
			continue
		}
		c.settleAddr(r)
		c.settleName(r.Name)
	}
	c.touched = c.touched[:0]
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

// settleAddr marks as replaced every instance whose place r took, and r itself if another
// instance took its place.
func (c *Core) settleAddr(r *row) {
	for o := c.addrs[r.Addr]; o != nil; o = o.nextAddr { // replace changes no address
		if r.replaces(o) {
			c.replace(o, r)
		} else if o.replaces(r) {
			c.replace(r, o)
		}
	}
	if o := c.rows[r.Prev]; o != nil && r.replaces(o) {
		c.replace(o, r)
	}
	for _, o := range c.heirs[r.ID] {
		if o.replaces(r) {
			c.replace(r, o)
			break
		}
	}
}

// replace marks o as replaced by heir, and tells o, which refutes that if it is alive. For
// this it must know heir.
func (c *Core) replace(o, heir *row) {
	if o.State >= Forgotten {
		return
	}
	if o == c.self {
		rec := o.Rec
		rec.State = Replaced
		c.told(&rec, 0)
		return
	}
	c.edit(o, func() { o.State, o.Cause = Replaced, NoCause })
	c.send([]ID{o.ID}, News{From: c.self.ID, Recs: []Rec{c.export(heir), c.export(o)}})
}

// settleName decides which instance of a name is eligible and which ones are hidden, and
// shows them all.
func (c *Core) settleName(name string) {
	var first *row // the earliest that is alive
	var last ID    // the latest that is remembered
	live := 0
	rows := c.named(name)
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
		hidden := (live > 0 || r.ID != last) && (r.State == Failed || r.State == Left) && r != c.self
		conflict := live > 1 && r.State == Alive
		shadowed := conflict && r != first
		news := r.conflict != conflict || r.shadowed != shadowed
		if conflict && !r.conflict {
			c.log(LogWarn, "another live peer has the same name: rename one of them", "member", r.Name, "addr", r.Addr)
		}
		r.hidden, r.conflict, r.shadowed = hidden, conflict, shadowed
		shown := r.shown
		c.show(r)
		if news && shown {
			c.updated(r)
		}
	}
}

// warnCase warns if the name of a new member differs from another one in case only.
func (c *Core) warnCase(r *row) {
	for o := r.nextName; o != nil; o = o.nextName { // the earlier rows
		if o.Name != r.Name && !o.State.gone() {
			c.log(LogWarn, "two peers have names that differ in case only: rename one of them", "member", r.Name, "other", o.Name)
		}
	}
}
