package core

import (
	"net/netip"
	"slices"
	"time"
)

// Info describes one instance (one run of a member) as users see it.
type Info struct {
	Record
	ShownState  State         // Alive, Suspect, Failed or Left
	ShownCause  Cause         // the cause of ShownState
	Since       time.Duration // when ShownState last changed, on the clock of Step
	Body        []byte        // encoded metadata (tags and services)
	Data        any           // decoded metadata
	BodyVersion uint64        // version of Body
	Conflict    bool          // another live instance has its name
	Shadowed    bool          // the conflicting instance started earlier, and keeps the name
	Self        bool          // this is the local member
}

// Shown returns the instance id as users see it; ok is false if it is not shown.
func (c *Core) Shown(id ID) (i Info, ok bool) {
	r := c.table.rows[id]
	if r == nil || !r.visible {
		return Info{}, false
	}
	return Info{
		Record: r.Record, ShownState: r.shownState, ShownCause: r.shownCause, Since: r.shownSince, Body: r.body, Data: r.data, BodyVersion: r.bodyVersion,
		Conflict: r.conflict, Shadowed: r.shadowed, Self: r == c.self,
	}, true
}

// Table appends all records to dst, beginning with the local member's. An alive record gets the
// cause Overdue if the local member cannot confirm that the member is alive.
func (c *Core) Table(dst []Record) []Record {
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

// Unconnected returns the partners that have stayed alive for at least d although the local member
// could not reach them, which means that other members can. It returns none while the local member has
// a fault of its own.
func (c *Core) Unconnected(d time.Duration) (out []Record) {
	if c.self.State != Alive || c.confidence.cutOff {
		return nil
	}
	for _, r := range c.watches.partners {
		outvoted := r.shownState == Alive && r.watch.evidence.accuses()
		if outvoted && c.now-max(r.watch.evidenceSince, r.shownSince) >= d {
			out = append(out, r.Record)
		}
	}
	return out
}

// Hash returns the hash of the table.
func (c *Core) Hash() uint64 { return c.table.hash }

// Departed reports whether name is known, and whether all its instances have failed or left.
func (c *Core) Departed(name string) (known, gone bool) {
	gone = true
	for _, r := range c.table.rowsNamed(name) {
		if r.visible {
			known = true
			gone = gone && r != c.self && r.departed()
		}
	}
	return known || c.reconnector.remembers(name), gone
}

// NeedsNewID reports whether the local member needs a new ID, which the caller assigns with the
// input Move. There are three reasons: a forged record has exhausted its incarnation or metadata
// numbers, so that it cannot refute anything; a member with another name has the same ID; or
// another instance claims to have replaced it, and it cannot refute the claim.
func (c *Core) NeedsNewID() bool {
	return c.self.Incarnation == maxIncarnation || c.self.bodyVersion == maxMetaVersion || c.selfState.duplicateID
}

// LongerRunningDuplicate returns the ID of a live instance that has the local member's name and has
// run for longer, yet has a greater ID. It returns the greatest such ID, or 0 if there is none. IDs
// derive from the start time and the lowest ID wins a name conflict, so a result means that a wrong
// clock has given the name to the local member. A Move to an ID above the result corrects that.
func (c *Core) LongerRunningDuplicate() (greatest ID) {
	if !c.self.conflict {
		return 0
	}
	for _, r := range c.table.rowsNamed(c.self.Name) {
		if r.State == Alive && r.ID > c.self.ID && r.stateSince < c.startedAt {
			greatest = max(greatest, r.ID)
		}
	}
	return greatest
}

// Self returns the local member's ID.
func (c *Core) Self() ID { return c.self.ID }

// InitialSyncDone reports whether the initial sync is complete: a table has been exchanged with
// another member, and either the metadata of all alive members has arrived or maxMetadataWait has
// passed. For the first newestMetadataWait it also waits for the metadata of suspects, and for newer
// versions.
func (c *Core) InitialSyncDone() bool {
	waited := c.now - c.antiEntropy.joinedAt
	missing := func(r *memberRow) bool {
		essential := r.State == Alive && r.bodyVersion == 0
		worthWaiting := !r.State.gone() && waited <= newestMetadataWait
		wanted := essential || worthWaiting
		return r.Record.MetaVersion > r.bodyVersion && wanted
	}
	if !c.antiEntropy.joined {
		return false
	}
	return waited > maxMetadataWait || !slices.ContainsFunc(c.table.byID, missing)
}

// Lookup returns the record of id; ok is false if id is not in the table.
func (c *Core) Lookup(id ID) (Record, bool) {
	r := c.table.rows[id]
	if r == nil {
		return Record{}, false
	}
	return c.table.export(r), true
}

// Body returns the newest encoded metadata of id and its version number, 0 if there is none.
func (c *Core) Body(id ID) (version uint64, body []byte) {
	if r := c.table.rows[id]; r != nil {
		return r.bodyVersion, r.body
	}
	return 0, nil
}

// Patch returns the delta from the previous version of id's metadata to the newest one, or nil if
// there is none. It is kept for members that have missed the update.
func (c *Core) Patch(id ID) []byte {
	if r := c.table.rows[id]; r != nil {
		return r.patch
	}
	return nil
}

// MembersToRemember returns the members to remember across a restart: every other member that is
// shown and not ephemeral (its name may be used again), and the members of an earlier run that have
// not been seen since.
func (c *Core) MembersToRemember() []RememberedMember {
	out := c.reconnector.unseen()
	for _, r := range c.table.byID {
		if r == c.self || !r.visible || r.Ephemeral() {
			continue
		}
		m := RememberedMember{ID: r.ID, Name: r.Name, Addr: r.Addr, Left: r.State == Left}
		if r.State.gone() {
			m.Absent = max(c.now-r.stateSince, 0)
		}
		out = append(out, m)
	}
	return out
}

// UsesCopiedMembers reports whether the local member is a clone that has not joined yet, and still
// remembers members of its original.
func (c *Core) UsesCopiedMembers() bool { return c.cfg.CloneOf != 0 && len(c.reconnector.unseen()) > 0 }

// IsUsableAddr reports whether addr can be the address of another host. It is used to validate
// addresses from untrusted senders.
func IsUsableAddr(addr netip.AddrPort) bool { return isUnicastAddr(addr) }
