package core

import "net/netip"

// Move makes this peer continue as another instance, at this address or another.
type Move struct {
	ID   ID
	Addr netip.AddrPort
}

func (Move) input() {}

// Spent reports whether this instance is of no use any more, and needs a Move. A forged record
// may have used up its epochs or record numbers, so that it can refute nothing. Or a peer with
// another name has the same ID. Or it cannot refute that it was replaced.
func (c *Core) Spent() bool {
	return c.self.Epoch == maxEpoch || c.self.number == maxNumber || c.own.twin
}

// Senior returns the latest of the live instances that have this peer's name, compare
// greater, and yet have run for longer, 0 if there is none: a clock was wrong. The earliest
// instance of a name is eligible, so this peer takes the name from it until a Move to an
// instance that compares greater still.
func (c *Core) Senior() (last ID) {
	if !c.self.conflict {
		return 0
	}
	for _, r := range c.named(c.self.Name) {
		if r.State == Alive && r.ID > c.self.ID && r.since < c.started {
			last = max(last, r.ID)
		}
	}
	return last
}

// move creates the new instance of this peer, which replaces the old one.
func (c *Core) move(in Move) {
	old := c.self
	for len(c.partners) > 0 {
		c.unwatch(c.partners[0])
	}
	rec := old.Rec
	rec.ID, rec.Prev, rec.Addr = in.ID, old.ID, in.Addr
	rec.Epoch, rec.State, rec.Cause, rec.Level, rec.Number, rec.Age = 1, Alive, NoCause, 0, 1, 0
	r := c.insert(rec)
	r.number, r.body, r.data = 1, old.body, old.data
	c.self, c.own, c.cutOff = r, owner{}, false
	c.contacts.greeted, c.contacts.greet = false, retry{}
	c.replace(old, r)
	c.announceSelf()
}
