package core

import (
	"net/netip"
	"slices"
	"time"
)

// Info is one instance as users see it.
type Info struct {
	Rec
	Shown    State         // Alive, Suspect, Failed or Left
	Why      Cause         // of Shown
	Since    time.Duration // when Shown last changed, on the clock of Step
	Body     []byte
	Data     any
	Number   uint64
	Conflict bool // another live instance has its name
	Shadowed bool // that one started earlier, so this one is not eligible
	Self     bool // this peer
}

// Shown returns the instance id as users see it; ok is false if it is not shown.
func (c *Core) Shown(id ID) (i Info, ok bool) {
	r := c.table.rows[id]
	if r == nil || !r.visible {
		return Info{}, false
	}
	return Info{
		Rec: r.Rec, Shown: r.shownState, Why: r.shownCause, Since: r.shownSince, Body: r.body, Data: r.data, Number: r.bodyNumber,
		Conflict: r.conflict, Shadowed: r.shadowed, Self: r == c.self,
	}, true
}

// Table appends the whole table to dst, beginning with this peer. A member whose record
// says alive but for which this peer cannot vouch has a Cause there.
func (c *Core) Table(dst []Rec) []Rec {
	dst = append(dst, c.table.export(c.self))
	for _, r := range c.table.byID {
		if r == c.self {
			continue
		}
		rec := c.table.export(r)
		if r.State == Alive && !c.watches.confirmedAlive(r) {
			rec.Cause = Overdue
		}
		dst = append(dst, rec)
	}
	return dst
}

// Hash returns the hash of the table.
func (c *Core) Hash() uint64 { return c.table.hash }

// Departed reports whether name is known, and whether all its instances are gone.
func (c *Core) Departed(name string) (known, gone bool) {
	gone = true
	for _, r := range c.table.rowsNamed(name) {
		if r.visible {
			known, gone = true, gone && r != c.self && r.departed()
		}
	}
	return known || c.reconnector.remembers(name), gone
}

// Spent reports whether this instance is of no use any more, and needs a Move. A forged record
// may have used up its epochs or record numbers, so that it can refute nothing. Or a peer with
// another name has the same ID. Or it cannot refute that it was replaced.
func (c *Core) Spent() bool {
	return c.self.Epoch == maxEpoch || c.self.bodyNumber == maxNumber || c.selfState.duplicateID
}

// Senior returns the latest of the live instances that have this peer's name, compare
// greater, and yet have run for longer, 0 if there is none: a clock was wrong. The earliest
// instance of a name is eligible, so this peer takes the name from it until a Move to an
// instance that compares greater still.
func (c *Core) Senior() (last ID) {
	if !c.self.conflict {
		return 0
	}
	for _, r := range c.table.rowsNamed(c.self.Name) {
		if r.State == Alive && r.ID > c.self.ID && r.stateSince < c.startedAt {
			last = max(last, r.ID)
		}
	}
	return last
}

// Self returns this peer's own instance.
func (c *Core) Self() ID { return c.self.ID }

// Whole reports whether this peer knows its cluster: it has exchanged tables with another peer,
// and has the tags and services of all members in rotation, or recordsMost has passed. For
// newestWithin it also waits for those of suspects, and for newer ones than it has.
func (c *Core) Whole() bool {
	waited := c.now - c.antiEntropy.joinedAt
	missing := func(r *row) bool {
		return r.Rec.Number > r.bodyNumber && (r.State == Alive && r.bodyNumber == 0 || !r.State.gone() && waited <= newestMetadataWait)
	}
	return c.antiEntropy.joined && (waited > maxMetadataWait || !slices.ContainsFunc(c.table.byID, missing))
}

// Lookup returns the record of id; ok is false if id is not in the table.
func (c *Core) Lookup(id ID) (Rec, bool) {
	r := c.table.rows[id]
	if r == nil {
		return Rec{}, false
	}
	return c.table.export(r), true
}

// Body returns the newest tags and services of id, and their number, 0 if there are none.
func (c *Core) Body(id ID) (number uint64, body []byte) {
	if r := c.table.rows[id]; r != nil {
		return r.bodyNumber, r.body
	}
	return 0, nil
}

// Patch returns what builds the newest record of id from the one before it, nil if this peer has
// nothing of the kind. It is kept for members that have missed it.
func (c *Core) Patch(id ID) []byte {
	if r := c.table.rows[id]; r != nil {
		return r.patch
	}
	return nil
}

// Memories returns the peers to remember over a restart: every other member that is
// shown and not ephemeral, and those of an earlier run that were not seen since.
func (c *Core) Memories() []Memory {
	out := c.reconnector.unseen()
	for _, r := range c.table.byID {
		if r == c.self || !r.visible || r.Ephemeral() {
			continue
		}
		m := Memory{ID: r.ID, Name: r.Name, Addr: r.Addr, Left: r.State == Left}
		if r.State.gone() {
			m.Absent = max(c.now-r.stateSince, 0)
		}
		out = append(out, m)
	}
	return out
}

// Usable reports whether addr can be the address of another host. Addresses that
// strangers announce are checked with it.
func Usable(addr netip.AddrPort) bool { return usable(addr) }
