package core

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// row is what this peer knows of one instance.
type row struct {
	Rec
	place uint64        // position on the ring
	since time.Duration // when State last changed
	hot   bool          // it is in Core.hot
	shown bool          // it is in the list that is shown
	seen  State         // the state that is shown
	why   Cause         // the cause that is shown
	from  time.Duration // since when seen is shown

	swimDead  bool          // SWIM holds it dead
	swimAt    time.Duration // when SWIM's opinion changed, or the partners were last asked
	swimAsked bool          // the partners were asked whether SWIM is right
	beat      uint64        // the highest heartbeat counter
	began     time.Duration // when the peer started, at the latest, according to that heartbeat
	beatAt    time.Duration // the last sign of life
	spoke     time.Duration // when it last sent news of itself
	number    uint64        // the number of body
	body      []byte        // its tags and services
	data      any           // the same, decoded
	fetch     fetch
	watch     *watch        // nil unless it is a partner
	votes     []vote        // of others on it
	refusedAt time.Duration // when the first partner said Refuses, 0 if none does
	accusedAt time.Duration // when the second partner accused it, 0 if fewer do
	pending   *Rec          // a verdict from a table exchange that it may still refute
	pendingAt time.Duration // when pending arrived, 0 if there is none
	told      time.Duration // when it was last told that it is out of rotation
	answered  time.Duration // when this peer last said that it hears it
	conflict  bool          // another live instance has its name
	shadowed  bool          // that one started earlier, so this one is not eligible
	hidden    bool          // a newer instance of its name is shown instead
	retry     retry
	nextName  *row // the next row of the same name, in whatever case
	nextAddr  *row // the next row of the same address
}

// doubtful reports whether a decision on r may become due by time alone.
func (r *row) doubtful() bool {
	return !r.State.gone() && (len(r.votes) > 0 || r.pendingAt > 0 || r.swimDead || r.watch != nil && r.watch.says.accuses())
}

// open reports whether a decision on r, or a request for its record, will be due soon.
func (r *row) open() bool { return r.doubtful() || r.fetch.due > 0 }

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
	r := c.rows[id]
	if r == nil || !r.shown {
		return Info{}, false
	}
	return Info{
		Rec: r.Rec, Shown: r.seen, Why: r.why, Since: r.from, Body: r.body, Data: r.data, Number: r.number,
		Conflict: r.conflict, Shadowed: r.shadowed, Self: r == c.self,
	}, true
}

// heat lets each tick look at r, until nothing is open on it.
func (c *Core) heat(r *row) {
	if !r.hot {
		r.hot = true
		c.hot = append(c.hot, r)
	}
}

// insert adds a row for rec to the table.
func (c *Core) insert(rec Rec) *row {
	r := &row{Rec: rec, place: place(rec.ID), since: c.now - rec.Age}
	r.Age = 0
	c.rows[r.ID] = r
	c.byID = insertByID(c.byID, r)
	key := strings.ToLower(r.Name)
	r.nextName, c.names[key] = c.names[key], r
	c.warnCase(r)
	c.address(r)
	c.inherit(r)
	c.hash += r.sum()
	c.moved(r, 0, r.State)
	c.touched = append(c.touched, r)
	return r
}

// moved updates the ring and the counters after r changed its state. State 0 means
// outside of the table.
func (c *Core) moved(r *row, from, to State) {
	switch was, is := from.onRing(), to.onRing(); {
	case was && !is:
		c.ringOut(r)
	case is && !was:
		c.ringIn(r)
	}
	switch was, is := from.gone(), to.gone(); {
	case was && !is:
		c.gone--
	case is && !was:
		c.gone++
	}
	if to.gone() {
		c.expires = min(c.expires, c.expiry(r))
	}
	if from == Alive {
		c.alive--
	}
	if to == Alive {
		c.alive++
	}
	switch was, is := from.missing(), to.missing(); {
	case was && !is:
		c.missing = deleteByID(c.missing, r)
	case is && !was:
		c.missing = insertByID(c.missing, r)
		if r.Cause == Crashed { // its process is gone, and its next start announces itself
			r.retry.next = c.now + c.rng.jitter(lastRetry)
		}
		if from == Alive && r != c.self {
			c.own.went(c.now, c.alive+1)
		}
	}
}

// grow makes room for n more rows at once.
func (c *Core) grow(n int) {
	c.rows, c.names, c.addrs = grown(c.rows, n), grown(c.names, n), grown(c.addrs, n)
	c.byID, c.ring, c.touched = slices.Grow(c.byID, n), slices.Grow(c.ring, n), slices.Grow(c.touched, n)
	c.out.Changes = slices.Grow(c.out.Changes, n)
}

func grown[K comparable](m map[K]*row, n int) map[K]*row {
	out := make(map[K]*row, len(m)+n)
	maps.Copy(out, m)
	return out
}

// remove removes r from the table.
func (c *Core) remove(r *row) {
	delete(c.rows, r.ID)
	c.byID = deleteByID(c.byID, r)
	key := strings.ToLower(r.Name)
	if first := unlink(c.names[key], r, (*row).byName); first != nil {
		c.names[key] = first
	} else {
		delete(c.names, key)
	}
	c.unaddress(r, r.Addr)
	c.disinherit(r, r.Prev)
	c.hash -= r.sum()
	c.moved(r, r.State, 0)
	if r.hot {
		c.hot = without(c.hot, r)
	}
	if r.watch != nil {
		c.unwatch(r)
	}
}

func (c *Core) address(r *row) { r.nextAddr, c.addrs[r.Addr] = c.addrs[r.Addr], r }

func (c *Core) unaddress(r *row, addr netip.AddrPort) {
	if first := unlink(c.addrs[addr], r, (*row).byAddr); first != nil {
		c.addrs[addr] = first
	} else {
		delete(c.addrs, addr)
	}
}

func (c *Core) inherit(r *row) {
	if r.Prev != 0 {
		c.heirs[r.Prev] = append(c.heirs[r.Prev], r)
	}
}

func (c *Core) disinherit(r *row, prev ID) {
	if c.heirs[prev] = without(c.heirs[prev], r); len(c.heirs[prev]) == 0 {
		delete(c.heirs, prev)
	}
}

// Rows of one name form a linked list, and so do rows of one address. Nearly all lists
// have one row.

func (r *row) byName() **row { return &r.nextName }
func (r *row) byAddr() **row { return &r.nextAddr }

// unlink removes r from a list and returns the new first row.
func unlink(first, r *row, next func(*row) **row) *row {
	for at := &first; *at != nil; at = next(*at) {
		if *at == r {
			*at = *next(r)
			break
		}
	}
	*next(r) = nil
	return first
}

func compareID(o *row, id ID) int { return cmp.Compare(o.ID, id) }

func insertByID(rows []*row, r *row) []*row {
	at, _ := slices.BinarySearchFunc(rows, r.ID, compareID)
	return slices.Insert(rows, at, r)
}

func deleteByID(rows []*row, r *row) []*row {
	if at, found := slices.BinarySearchFunc(rows, r.ID, compareID); found {
		return slices.Delete(rows, at, at+1)
	}
	return rows
}

func without(rows []*row, r *row) []*row {
	if at := slices.Index(rows, r); at >= 0 {
		return slices.Delete(rows, at, at+1)
	}
	return rows
}

// sum is the part of r in the hash of the table. Tables with equal hashes hold the same
// records.
func (r *row) sum() uint64 {
	x := uint64(r.ID)
	x = mix(x ^ r.Epoch<<8 ^ uint64(r.State)<<4 ^ uint64(r.Cause))
	return mix(x ^ r.Number<<8 ^ uint64(r.Level))
}

// edit changes r by f, and updates all that depends on it.
func (c *Core) edit(r *row, f func()) {
	state, addr, prev, since := r.State, r.Addr, r.Prev, r.since
	c.hash -= r.sum()
	f()
	c.hash += r.sum()
	if r.Addr != addr {
		c.unaddress(r, addr)
		c.address(r)
	}
	if r.Prev != prev {
		c.disinherit(r, prev)
		c.inherit(r)
	}
	if r.State != state {
		if r.since == since {
			r.since = c.now
		}
		c.moved(r, state, r.State)
	}
	c.touched = append(c.touched, r)
}

// show updates what is shown of r, and reports changes.
func (c *Core) show(r *row) {
	s, why := r.State, r.Cause
	if s == Alive {
		why = NoCause
	}
	if r != c.self && !s.gone() {
		switch {
		case c.cutOff && (r.swimDead || c.cutLong):
			s, why = Failed, Unreachable
		case s == Alive && !c.vouched(r):
			s, why = Suspect, Overdue
		case s == Alive && r.watch != nil && r.watch.says == Refuses && c.now-r.watch.at >= crashWait:
			s, why = Suspect, Unreachable // for this peer alone: other partners hear it
		}
	}
	if r == c.self && s == Suspect && (c.cutOff || why == Deaf && len(c.ring) == 1) {
		s, why = Alive, NoCause // a peer that is cut off can still select itself, also once it has forgotten all others
	}
	visible := s <= Left && !r.hidden
	switch {
	case !visible && !r.shown:
		return
	case !visible:
		r.shown = false
		kind := Replaces
		if r.State == Forgotten || c.rows[r.ID] == nil || r.Ephemeral() && !c.nameInUse(r.Name) {
			kind = Dropped
		}
		c.out.Changes = append(c.out.Changes, Change{Kind: kind, Peer: r.ID, From: r.seen, To: r.seen, Why: r.why})
	case !r.shown:
		r.shown, r.seen, r.why, r.from = true, s, why, r.since
		c.out.Changes = append(c.out.Changes, Change{Kind: Joined, Peer: r.ID, To: s, Why: why})
		if !c.firstTable || len(c.byID) <= directSends { // takeTable logs one line for many
			c.log(LogInfo, "member joined", "member", r.Name, "addr", r.Addr, "state", s)
		}
	case s != r.seen || why != r.why:
		from := r.seen
		if s != from {
			r.from = c.now
			switch {
			case s == Alive:
				c.stats.Flaps++
			case from == Alive && s < Left:
				c.stats.Suspicions++
			}
			level := LogInfo
			if s == Failed {
				level = LogWarn
			}
			c.log(level, "member changed", "member", r.Name, "addr", r.Addr, "state", s, "cause", why)
		}
		r.seen, r.why = s, why
		c.expires = min(c.expires, c.expiry(r))
		kind := Changed
		if s == from {
			kind = Updated
		}
		c.out.Changes = append(c.out.Changes, Change{Kind: kind, Peer: r.ID, From: from, To: s, Why: why})
	}
}

// updated reports that something else than the state of r changed.
func (c *Core) updated(r *row) {
	if r.shown {
		c.out.Changes = append(c.out.Changes, Change{Kind: Updated, Peer: r.ID, From: r.seen, To: r.seen, Why: r.why})
	}
}
