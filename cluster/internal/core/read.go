package core

import (
	"net/netip"
	"slices"
)

// Self returns this peer's own instance.
func (c *Core) Self() ID { return c.self.ID }

// Whole reports whether this peer knows its cluster: it has exchanged tables with another
// peer, and has the tags and services of all members that may be alive, or recordsMost
// has passed.
func (c *Core) Whole() bool {
	t := &c.contacts
	return t.joined && (c.now-t.since > recordsMost ||
		!slices.ContainsFunc(c.byID, func(r *row) bool { return !r.State.gone() && r.Rec.Number > r.number }))
}

// Lookup returns the record of id; ok is false if id is not in the table.
func (c *Core) Lookup(id ID) (Rec, bool) {
	r := c.rows[id]
	if r == nil {
		return Rec{}, false
	}
	return c.export(r), true
}

// Body returns the newest tags and services of id, and their number, 0 if there are none.
func (c *Core) Body(id ID) (number uint64, body []byte) {
	if r := c.rows[id]; r != nil {
		return r.number, r.body
	}
	return 0, nil
}

// Memories returns the peers to remember over a restart: every other member that is
// shown and not ephemeral, and those of an earlier run that were not seen since.
func (c *Core) Memories() []Memory {
	out := c.unseen()
	for _, r := range c.byID {
		if r == c.self || !r.shown || r.Ephemeral() {
			continue
		}
		m := Memory{ID: r.ID, Name: r.Name, Addr: r.Addr, Left: r.State == Left}
		if r.State.gone() {
			m.Absent = max(c.now-r.since, 0)
		}
		out = append(out, m)
	}
	return out
}

// unseen returns the peers of an earlier run that have not been seen since.
func (c *Core) unseen() []Memory {
	out := make([]Memory, 0, len(c.contacts.memory))
	for _, m := range c.contacts.memory {
		if seen, forgotten := c.recalls(m.Memory); !seen && !forgotten {
			out = append(out, m.Memory)
		}
	}
	return out
}

// Usable reports whether addr can be the address of another host. Addresses that
// strangers announce are checked with it.
func Usable(addr netip.AddrPort) bool { return usable(addr) }

// blind reports whether partners are heard on their streams while no ping is answered:
// UDP is blocked.
func (c *Core) blind() bool {
	return c.now-c.contacts.acked > blindAfter && slices.ContainsFunc(c.partners, c.hears)
}
