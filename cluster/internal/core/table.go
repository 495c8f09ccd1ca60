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

	rows          map[ID]*row
	byID          []*row                  // sorted by ID
	ring          []*row                  // those that may be alive, sorted by hash
	missing       []*row                  // suspect, failed or forgotten, sorted by ID
	byName        map[string]*row         // in lower case, the first of a chain
	byAddr        map[netip.AddrPort]*row // the first of a chain
	successors    map[ID][]*row           // by the ID of their predecessor
	numAlive      int                     // rows in state Alive
	numGone       int                     // rows that are out of the ring
	nextExpiry    time.Duration           // when the first of them is dropped
	hash          uint64
	hashChangedAt time.Duration // when hash last changed

	scheduled   []*row // on which time alone may decide; each tick checks them
	dirty       []*row // changed by this input; identity.settle checks them
	ringChanged bool   // the partners may have changed

	onMissing func(r *row, from State) // called when a row is added to missing
}

func newTable() table {
	return table{rows: map[ID]*row{}, byName: map[string]*row{}, byAddr: map[netip.AddrPort]*row{}, successors: map[ID][]*row{}, nextExpiry: never}
}

// remote returns the row of another instance, nil if there is none.
func (tb *table) remote(id ID) *row {
	if r := tb.rows[id]; r != tb.self {
		return r
	}
	return nil
}

// nameInUse reports whether an instance of this name is neither forgotten nor replaced.
func (tb *table) nameInUse(name string) bool {
	return slices.ContainsFunc(tb.rowsNamed(name), func(r *row) bool { return r.State <= Left })
}

// export returns r's record as it is sent to others.
func (tb *table) export(r *row) Rec {
	rec := r.Rec
	rec.Age = tb.now - r.stateSince
	return rec
}

// retention returns how long an instance in state s is remembered.
func (tb *table) retention(s State) time.Duration {
	switch s {
	case Replaced:
		return replacedRetention
	case Forgotten:
		return max(replacedRetention, tb.cfg.ForgetAfter)
	}
	return tb.cfg.ForgetAfter
}

// expiry returns when sweep is due to forget or drop r, never if r may be alive.
func (tb *table) expiry(r *row) time.Duration {
	ephemeral := r.Ephemeral() && r != tb.self
	switch {
	case ephemeral && (r.State == Failed || r.State == Left):
		return r.stateSince + min(ephemeralRetention, tb.cfg.ForgetAfter)
	case r.State.gone():
		return r.stateSince + tb.retention(r.State)
	case ephemeral && r.departed(): // only shown as failed: the last survivor reaches no verdict
		return r.shownSince + ephemeralRetention
	}
	return never
}

// rowsNamed returns the rows whose name is exactly name.
func (tb *table) rowsNamed(name string) []*row {
	var out []*row
	for r := tb.byName[strings.ToLower(name)]; r != nil; r = r.nextByName {
		if r.Name == name {
			out = append(out, r)
		}
	}
	return out
}

// warnCaseConflict warns if the name of a new member differs from another one in case only.
func (tb *table) warnCaseConflict(r *row) {
	for o := r.nextByName; o != nil; o = o.nextByName { // the earlier rows
		if o.Name != r.Name && !o.State.gone() {
			tb.log(LogWarn, "two peers have names that differ in case only: rename one of them", "member", r.Name, "other", o.Name)
		}
	}
}

func (tb *table) addToRing(r *row) {
	at, found := slices.BinarySearchFunc(tb.ring, r, compareRing)
	if !found {
		tb.ring = slices.Insert(tb.ring, at, r)
		tb.ringChanged = true
	}
}

func (tb *table) removeFromRing(r *row) {
	if at, found := slices.BinarySearchFunc(tb.ring, r, compareRing); found {
		tb.ring = slices.Delete(tb.ring, at, at+1)
		tb.ringChanged = true
	}
}

// schedule lets each tick look at r, until nothing is open on it.
func (tb *table) schedule(r *row) {
	if !r.scheduled {
		r.scheduled = true
		tb.scheduled = append(tb.scheduled, r)
	}
}

// unscheduleIdle ends that for the rows on which nothing is open.
func (tb *table) unscheduleIdle() {
	tb.scheduled = slices.DeleteFunc(tb.scheduled, func(r *row) bool {
		r.scheduled = r.needsTick()
		return !r.scheduled
	})
}

// markDirty has r settled and shown at the end of the Step.
func (tb *table) markDirty(r *row) { tb.dirty = append(tb.dirty, r) }

// drainDirty calls settle for each touched row that is still in the table, also for those that
// settle touches.
func (tb *table) drainDirty(settle func(r *row)) {
	for i := 0; i < len(tb.dirty); i++ {
		if r := tb.dirty[i]; tb.rows[r.ID] == r {
			settle(r)
		}
	}
	tb.dirty = tb.dirty[:0]
}

// markRingChanged has the partners chosen again at the end of the Step.
func (tb *table) markRingChanged() { tb.ringChanged = true }

// clearRingChanged records that the partners fit the ring.
func (tb *table) clearRingChanged() { tb.ringChanged = false }

// noteExpiry makes the next sweep due no later than r's expiry.
func (tb *table) noteExpiry(r *row) { tb.nextExpiry = min(tb.nextExpiry, tb.expiry(r)) }

// beginSweep forgets when the next sweep is due. The sweep notes the expiry of each row that stays.
func (tb *table) beginSweep() { tb.nextExpiry = never }

// insert adds a row for rec to the table.
func (tb *table) insert(rec Rec) *row {
	r := &row{Rec: rec, ringPos: ringPosition(rec.ID), stateSince: tb.now - rec.Age}
	r.Age = 0
	tb.rows[r.ID] = r
	tb.byID = insertByID(tb.byID, r)
	key := strings.ToLower(r.Name)
	r.nextByName, tb.byName[key] = tb.byName[key], r
	tb.warnCaseConflict(r)
	tb.indexAddr(r)
	tb.indexSuccessor(r)
	tb.hash = tb.hash + r.checksum()
	tb.hashChangedAt = tb.now
	tb.onStateChange(r, 0, r.State)
	tb.markDirty(r)
	return r
}

// onStateChange updates the ring and the counters after r changed its state. State 0 means
// outside of the table.
func (tb *table) onStateChange(r *row, from, to State) {
	switch was, is := from.onRing(), to.onRing(); {
	case was && !is:
		tb.removeFromRing(r)
	case is && !was:
		tb.addToRing(r)
	}
	switch was, is := from.gone(), to.gone(); {
	case was && !is:
		tb.numGone--
	case is && !was:
		tb.numGone++
	}
	if to.gone() {
		tb.noteExpiry(r)
	}
	if from == Alive {
		tb.numAlive--
	}
	if to == Alive {
		tb.numAlive++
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
	tb.rows, tb.byName, tb.byAddr = growMap(tb.rows, n), growMap(tb.byName, n), growMap(tb.byAddr, n)
	tb.byID, tb.ring, tb.dirty = slices.Grow(tb.byID, n), slices.Grow(tb.ring, n), slices.Grow(tb.dirty, n)
	tb.out.Changes = slices.Grow(tb.out.Changes, n)
}

// remove removes r from the table.
func (tb *table) remove(r *row) {
	delete(tb.rows, r.ID)
	tb.byID = deleteByID(tb.byID, r)
	key := strings.ToLower(r.Name)
	if first := unlink(tb.byName[key], r, (*row).nameLink); first != nil {
		tb.byName[key] = first
	} else {
		delete(tb.byName, key)
	}
	tb.unindexAddr(r, r.Addr)
	tb.unindexSuccessor(r, r.Prev)
	tb.hash -= r.checksum()
	tb.onStateChange(r, r.State, 0)
	if r.scheduled {
		tb.scheduled = deleteRow(tb.scheduled, r)
	}
}

func (tb *table) indexAddr(r *row) { r.nextByAddr, tb.byAddr[r.Addr] = tb.byAddr[r.Addr], r }

func (tb *table) unindexAddr(r *row, addr netip.AddrPort) {
	if first := unlink(tb.byAddr[addr], r, (*row).addrLink); first != nil {
		tb.byAddr[addr] = first
	} else {
		delete(tb.byAddr, addr)
	}
}

func (tb *table) indexSuccessor(r *row) {
	if r.Prev != 0 {
		tb.successors[r.Prev] = append(tb.successors[r.Prev], r)
	}
}

func (tb *table) unindexSuccessor(r *row, prev ID) {
	if tb.successors[prev] = deleteRow(tb.successors[prev], r); len(tb.successors[prev]) == 0 {
		delete(tb.successors, prev)
	}
}

// edit changes r by f, and updates all that depends on it.
func (tb *table) edit(r *row, f func()) {
	state := r.State
	addr := r.Addr
	prev := r.Prev
	since := r.stateSince
	sum := r.checksum()
	if f(); r.checksum() != sum {
		tb.hash = tb.hash - sum + r.checksum()
		tb.hashChangedAt = tb.now
	}
	if r.Addr != addr {
		tb.unindexAddr(r, addr)
		tb.indexAddr(r)
	}
	if r.Prev != prev {
		tb.unindexSuccessor(r, prev)
		tb.indexSuccessor(r)
	}
	if r.State != state {
		if r.stateSince == since {
			r.stateSince = tb.now
		}
		tb.onStateChange(r, state, r.State)
	}
	tb.markDirty(r)
}

// ringPosition returns the position of an instance on the ring. IDs of starts at about the same
// time differ in few bits, so they are hashed.
func ringPosition(id ID) uint64 { return mix(uint64(id)) }

func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

func compareRing(o, r *row) int {
	return cmp.Or(cmp.Compare(o.ringPos, r.ringPos), cmp.Compare(o.ID, r.ID))
}

func growMap[K comparable](m map[K]*row, n int) map[K]*row {
	out := make(map[K]*row, len(m)+n)
	maps.Copy(out, m)
	return out
}

// Rows of one name form a linked list, and so do rows of one address. Nearly all lists
// have one row.

func (r *row) nameLink() **row { return &r.nextByName }

func (r *row) addrLink() **row { return &r.nextByAddr }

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

func deleteRow(rows []*row, r *row) []*row {
	if at := slices.Index(rows, r); at >= 0 {
		return slices.Delete(rows, at, at+1)
	}
	return rows
}
