package core

import "slices"

// An operator forgets a member by the record state Forgotten. It spreads as other states
// do, and an instance that is still alive refutes it with a higher epoch.

// departed reports whether an operator may forget r. What is shown to the operator counts
// too: a peer that is cut off shows members as failed while their records still say
// alive.
func (r *row) departed() bool {
	return r.State == Failed || r.State == Left || r.shown && r.seen.gone()
}

// nameInUse reports whether an instance of this name is neither forgotten nor replaced.
func (c *Core) nameInUse(name string) bool {
	return slices.ContainsFunc(c.named(name), func(r *row) bool { return r.State <= Left })
}

// Departed reports whether name is known, and whether all its instances are gone.
func (c *Core) Departed(name string) (known, gone bool) {
	gone = true
	for _, r := range c.named(name) {
		if r.shown {
			known, gone = true, gone && r != c.self && r.departed()
		}
	}
	return known || c.contacts.remembers(name), gone
}

// forget drops the departed instances of a name on all members, also those that are only
// remembered from an earlier run, here or elsewhere.
func (c *Core) forget(name string) {
	for _, m := range c.contacts.memory {
		if m.Name == name && c.rows[m.ID] == nil {
			c.insert(Rec{ // others accept only records with wire versions that they speak
				ID: m.ID, Name: m.Name, Addr: m.Addr, Epoch: 1, State: Failed, Cause: Unreachable,
				WireMin: c.self.WireMin, WireMax: c.self.WireMax,
			})
		}
	}
	for _, r := range c.named(name) {
		if r != c.self && r.departed() {
			c.announceWith(r, func() { c.edit(r, func() { r.State, r.Cause = Forgotten, NoCause }) })
		}
	}
	c.recollect(0)
}
