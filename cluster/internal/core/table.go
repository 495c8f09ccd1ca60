package core

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// maxLive bounds the members that may be alive, because records can be forged.
	maxLive = 16_384

	// maxGone bounds the instances that are out of the ring; the oldest are dropped first.
	maxGone = 4_096
)

// table holds the rows, and keeps their indexes and their hash in step with them.
type table struct {
	*env

	rows    map[ID]*row
	byID    []*row                  // sorted by ID
	ring    []*row                  // those that may be alive, sorted by hash
	missing []*row                  // suspect, failed or forgotten, sorted by ID
	names   map[string]*row         // in lower case, the first of a chain
	addrs   map[netip.AddrPort]*row // the first of a chain
	heirs   map[ID][]*row           // by the ID of their predecessor
	alive   int                     // rows in state Alive
	gone    int                     // rows that are out of the ring
	expires time.Duration           // when the first of them is dropped
	hash    uint64
	changed time.Duration // when hash last changed

	hot       []*row // on which time alone may decide; each tick checks them
	touched   []*row // changed by this input; identity.settle checks them
	ringMoved bool   // the partners may have changed

	onMissing func(r *row, from State) // called when a row is added to missing
}

func newTable() table {
	return table{rows: map[ID]*row{}, names: map[string]*row{}, addrs: map[netip.AddrPort]*row{}, heirs: map[ID][]*row{}, expires: never}
}

// other returns the row of another instance, nil if there is none.
func (tb *table) other(id ID) *row {
	if r := tb.rows[id]; r != tb.self {
		return r
	}
	return nil
}

// nameInUse reports whether an instance of this name is neither forgotten nor replaced.
func (tb *table) nameInUse(name string) bool {
	return slices.ContainsFunc(tb.named(name), func(r *row) bool { return r.State <= Left })
}

// export returns r's record as it is sent to others.
func (tb *table) export(r *row) Rec {
	rec := r.Rec
	rec.Age = tb.now - r.since
	return rec
}

// keep returns how long an instance in state s is remembered.
func (tb *table) keep(s State) time.Duration {
	switch s {
	case Replaced:
		return replacedFor
	case Forgotten:
		return max(replacedFor, tb.cfg.ForgetAfter)
	}
	return tb.cfg.ForgetAfter
}

// expiry returns when sweep is due to forget or drop r, never if r may be alive.
func (tb *table) expiry(r *row) time.Duration {
	ephemeral := r.Ephemeral() && r != tb.self
	switch {
	case ephemeral && (r.State == Failed || r.State == Left):
		return r.since + min(ephemeralFor, tb.cfg.ForgetAfter)
	case r.State.gone():
		return r.since + tb.keep(r.State)
	case ephemeral && r.departed(): // only shown as failed: the last survivor reaches no verdict
		return r.from + ephemeralFor
	}
	return never
}

// named returns the rows whose name is exactly name.
func (tb *table) named(name string) []*row {
	var out []*row
	for r := tb.names[strings.ToLower(name)]; r != nil; r = r.nextName {
		if r.Name == name {
			out = append(out, r)
		}
	}
	return out
}

// warnCase warns if the name of a new member differs from another one in case only.
func (tb *table) warnCase(r *row) {
	for o := r.nextName; o != nil; o = o.nextName { // the earlier rows
		if o.Name != r.Name && !o.State.gone() {
			tb.log(LogWarn, "two peers have names that differ in case only: rename one of them", "member", r.Name, "other", o.Name)
		}
	}
}

func (tb *table) ringIn(r *row) {
	at, found := slices.BinarySearchFunc(tb.ring, r, compareRing)
	if !found {
		tb.ring = slices.Insert(tb.ring, at, r)
		tb.ringMoved = true
	}
}

func (tb *table) ringOut(r *row) {
	if at, found := slices.BinarySearchFunc(tb.ring, r, compareRing); found {
		tb.ring = slices.Delete(tb.ring, at, at+1)
		tb.ringMoved = true
	}
}

// schedule lets each tick look at r, until nothing is open on it.
func (tb *table) schedule(r *row) {
	if !r.hot {
		r.hot = true
		tb.hot = append(tb.hot, r)
	}
}

// unschedule ends that for the rows on which nothing is open.
func (tb *table) unschedule() {
	tb.hot = slices.DeleteFunc(tb.hot, func(r *row) bool {
		r.hot = r.open()
		return !r.hot
	})
}

// touch has r settled and shown at the end of the Step.
func (tb *table) touch(r *row) { tb.touched = append(tb.touched, r) }

// drainTouched calls settle for each touched row that is still in the table, also for those that
// settle touches.
func (tb *table) drainTouched(settle func(r *row)) {
	for i := 0; i < len(tb.touched); i++ {
		if r := tb.touched[i]; tb.rows[r.ID] == r {
			settle(r)
		}
	}
	tb.touched = tb.touched[:0]
}

// moveRing has the partners chosen again at the end of the Step.
func (tb *table) moveRing() { tb.ringMoved = true }

// ringFollowed records that the partners fit the ring.
func (tb *table) ringFollowed() { tb.ringMoved = false }

// noteExpiry makes the next sweep due no later than r's expiry.
func (tb *table) noteExpiry(r *row) { tb.expires = min(tb.expires, tb.expiry(r)) }

// beginSweep forgets when the next sweep is due. The sweep notes the expiry of each row that stays.
func (tb *table) beginSweep() { tb.expires = never }

// insert adds a row for rec to the table.
func (tb *table) insert(rec Rec) *row {
	r := &row{Rec: rec, place: place(rec.ID), since: tb.now - rec.Age}
	r.Age = 0
	tb.rows[r.ID] = r
	tb.byID = insertByID(tb.byID, r)
	key := strings.ToLower(r.Name)
	r.nextName, tb.names[key] = tb.names[key], r
	tb.warnCase(r)
	tb.address(r)
	tb.inherit(r)
	tb.hash = tb.hash + r.sum()
	tb.changed = tb.now
	tb.moved(r, 0, r.State)
	tb.touch(r)
	return r
}

// moved updates the ring and the counters after r changed its state. State 0 means
// outside of the table.
func (tb *table) moved(r *row, from, to State) {
	switch was, is := from.onRing(), to.onRing(); {
	case was && !is:
		tb.ringOut(r)
	case is && !was:
		tb.ringIn(r)
	}
	switch was, is := from.gone(), to.gone(); {
	case was && !is:
		tb.gone--
	case is && !was:
		tb.gone++
	}
	if to.gone() {
		tb.noteExpiry(r)
	}
	if from == Alive {
		tb.alive--
	}
	if to == Alive {
		tb.alive++
	}
	switch was, is := from.missing(), to.missing(); {
	case was && !is:
		tb.missing = deleteByID(tb.missing, r)
	case is && !was:
		tb.missing = insertByID(tb.missing, r)
		tb.onMissing(r, from)
	}
}

// grow makes room for n more rows at once.
func (tb *table) grow(n int) {
	tb.rows, tb.names, tb.addrs = grown(tb.rows, n), grown(tb.names, n), grown(tb.addrs, n)
	tb.byID, tb.ring, tb.touched = slices.Grow(tb.byID, n), slices.Grow(tb.ring, n), slices.Grow(tb.touched, n)
	tb.out.Changes = slices.Grow(tb.out.Changes, n)
}

// remove removes r from the table.
func (tb *table) remove(r *row) {
	delete(tb.rows, r.ID)
	tb.byID = deleteByID(tb.byID, r)
	key := strings.ToLower(r.Name)
	if first := unlink(tb.names[key], r, (*row).byName); first != nil {
		tb.names[key] = first
	} else {
		delete(tb.names, key)
	}
	tb.unaddress(r, r.Addr)
	tb.disinherit(r, r.Prev)
	tb.hash -= r.sum()
	tb.moved(r, r.State, 0)
	if r.hot {
		tb.hot = without(tb.hot, r)
	}
}

func (tb *table) address(r *row) { r.nextAddr, tb.addrs[r.Addr] = tb.addrs[r.Addr], r }

func (tb *table) unaddress(r *row, addr netip.AddrPort) {
	if first := unlink(tb.addrs[addr], r, (*row).byAddr); first != nil {
		tb.addrs[addr] = first
	} else {
		delete(tb.addrs, addr)
	}
}

func (tb *table) inherit(r *row) {
	if r.Prev != 0 {
		tb.heirs[r.Prev] = append(tb.heirs[r.Prev], r)
	}
}

func (tb *table) disinherit(r *row, prev ID) {
	if tb.heirs[prev] = without(tb.heirs[prev], r); len(tb.heirs[prev]) == 0 {
		delete(tb.heirs, prev)
	}
}

// edit changes r by f, and updates all that depends on it.
func (tb *table) edit(r *row, f func()) {
	state := r.State
	addr := r.Addr
	prev := r.Prev
	since := r.since
	sum := r.sum()
	if f(); r.sum() != sum {
		tb.hash = tb.hash - sum + r.sum()
		tb.changed = tb.now
	}
	if r.Addr != addr {
		tb.unaddress(r, addr)
		tb.address(r)
	}
	if r.Prev != prev {
		tb.disinherit(r, prev)
		tb.inherit(r)
	}
	if r.State != state {
		if r.since == since {
			r.since = tb.now
		}
		tb.moved(r, state, r.State)
	}
	tb.touch(r)
}

// place returns the position of an instance on the ring. IDs of starts at about the same
// time differ in few bits, so they are hashed.
func place(id ID) uint64 { return mix(uint64(id)) }

func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

func compareRing(o, r *row) int {
	return cmp.Or(cmp.Compare(o.place, r.place), cmp.Compare(o.ID, r.ID))
}

func grown[K comparable](m map[K]*row, n int) map[K]*row {
	out := make(map[K]*row, len(m)+n)
	maps.Copy(out, m)
	return out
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
