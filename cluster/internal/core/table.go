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
	// maxLive bounds the alive and suspect members, so that forged records cannot exhaust memory.
	maxLive = 16_384

	// maxGone bounds the instances that are gone (failed, left, forgotten or replaced). The oldest
	// are dropped first.
	maxGone = 4_096
)

// table is the membership table. It has one row for each instance (one run of a member), and keeps
// the indexes, the counters and the hash consistent with the rows. Members compare hashes to find
// out whether their tables differ. The ring orders the alive and suspect members by a hash of their
// ID, and neighbours on it monitor one another. A Step is the handling of one input by Core.
type table struct {
	*env

	rows          map[ID]*memberRow
	byID          []*memberRow                  // sorted by ID
	ring          []*memberRow                  // alive and suspect rows, sorted by ringPos
	missing       []*memberRow                  // suspect, failed and forgotten rows, sorted by ID
	byName        map[string]*memberRow         // head of a linked list, by lower-case name
	byAddr        map[netip.AddrPort]*memberRow // head of a linked list, by address
	successors    map[ID][]*memberRow           // rows by the ID of their predecessor (Record.Prev)
	numAlive      int                           // number of rows in state Alive
	numGone       int                           // number of rows whose state is gone
	nextExpiry    time.Duration                 // when the next sweep of expired rows is due
	hash          uint64                        // sum of the rows' checksums
	hashChangedAt time.Duration                 // when hash last changed

	scheduled   []*memberRow // rows with a pending timeout; each tick checks them
	dirty       []*memberRow // rows changed in this Step; identityResolver checks them
	ringChanged bool         // the ring neighbours to monitor must be chosen again

	onMissing func(r *memberRow, from State) // called when a row is added to missing
}

func newTable() table {
	return table{
		rows: map[ID]*memberRow{}, byName: map[string]*memberRow{},
		byAddr: map[netip.AddrPort]*memberRow{}, successors: map[ID][]*memberRow{}, nextExpiry: never,
	}
}

// remote returns the row of id, or nil if id is unknown or is the local member.
func (tb *table) remote(id ID) *memberRow {
	if r := tb.rows[id]; r != tb.self {
		return r
	}
	return nil
}

// nameInUse reports whether an instance of this name is neither forgotten nor replaced.
func (tb *table) nameInUse(name string) bool {
	return slices.ContainsFunc(tb.rowsNamed(name), func(r *memberRow) bool { return r.State <= Left })
}

// export returns r's record as it is sent to others, with its current Age.
func (tb *table) export(r *memberRow) Record {
	rec := r.Record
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

// expiry returns when r's retention ends, at which identityResolver.sweep forgets or drops it. It
// returns the constant never if r may be alive.
func (tb *table) expiry(r *memberRow) time.Duration {
	ephemeral := r.Ephemeral() && r != tb.self
	switch {
	case ephemeral && (r.State == Failed || r.State == Left):
		return r.stateSince + min(ephemeralRetention, tb.cfg.ForgetAfter)
	case r.State.gone():
		return r.stateSince + tb.retention(r.State)
	case ephemeral && r.departed(): // only shown as failed: the local member is isolated
		return r.shownSince + ephemeralRetention
	}
	return never
}

// rowsNamed returns the rows whose name is exactly name.
func (tb *table) rowsNamed(name string) []*memberRow {
	var out []*memberRow
	for r := tb.byName[strings.ToLower(name)]; r != nil; r = r.nextByName {
		if r.Name == name {
			out = append(out, r)
		}
	}
	return out
}

// warnCaseConflict warns if the name of a new member differs from another one in case only.
func (tb *table) warnCaseConflict(r *memberRow) {
	for o := r.nextByName; o != nil; o = o.nextByName { // r is the head, so these are older rows
		if o.Name != r.Name && !o.State.gone() {
			tb.log(LogWarn, "two members have names that differ in case only: rename one of them", "member", r.Name, "other", o.Name)
		}
	}
}

func (tb *table) addToRing(r *memberRow) {
	at, found := slices.BinarySearchFunc(tb.ring, r, compareRing)
	if !found {
		tb.ring = slices.Insert(tb.ring, at, r)
		tb.ringChanged = true
	}
}

func (tb *table) removeFromRing(r *memberRow) {
	if at, found := slices.BinarySearchFunc(tb.ring, r, compareRing); found {
		tb.ring = slices.Delete(tb.ring, at, at+1)
		tb.ringChanged = true
	}
}

// schedule makes each tick check r, until r has no pending timeout.
func (tb *table) schedule(r *memberRow) {
	if !r.scheduled {
		r.scheduled = true
		tb.scheduled = append(tb.scheduled, r)
	}
}

// unscheduleIdle removes the rows without a pending timeout from the scheduled list.
func (tb *table) unscheduleIdle() {
	tb.scheduled = slices.DeleteFunc(tb.scheduled, func(r *memberRow) bool {
		r.scheduled = r.needsTick()
		return !r.scheduled
	})
}

// markDirty queues r for the end of the Step, which checks it for name conflicts and updates the
// state that users see.
func (tb *table) markDirty(r *memberRow) { tb.dirty = append(tb.dirty, r) }

// drainDirty calls resolve for each dirty row that is still in the table, including the rows that
// resolve itself marks as dirty.
func (tb *table) drainDirty(resolve func(r *memberRow)) {
	for i := 0; i < len(tb.dirty); i++ {
		if r := tb.dirty[i]; tb.rows[r.ID] == r {
			resolve(r)
		}
	}
	tb.dirty = tb.dirty[:0]
}

// markRingChanged requests that the neighbours to monitor be chosen again at the end of the Step.
func (tb *table) markRingChanged() { tb.ringChanged = true }

// clearRingChanged records that the monitored neighbours match the ring.
func (tb *table) clearRingChanged() { tb.ringChanged = false }

// noteExpiry makes the next sweep due no later than r's expiry.
func (tb *table) noteExpiry(r *memberRow) { tb.nextExpiry = min(tb.nextExpiry, tb.expiry(r)) }

// beginSweep resets nextExpiry. The sweep then calls noteExpiry for each row that stays.
func (tb *table) beginSweep() { tb.nextExpiry = never }

// insert adds a row for rec to the table.
func (tb *table) insert(rec Record) *memberRow {
	r := &memberRow{Record: rec, ringPos: ringPosition(rec.ID), stateSince: tb.now - rec.Age}
	r.Age = 0
	tb.rows[r.ID] = r
	tb.byID = insertByID(tb.byID, r)
	key := strings.ToLower(r.Name)
	r.nextByName = tb.byName[key]
	tb.byName[key] = r
	tb.warnCaseConflict(r)
	tb.indexAddr(r)
	tb.indexSuccessor(r)
	tb.hash = tb.hash + r.checksum()
	tb.hashChangedAt = tb.now
	tb.onStateChange(r, 0, r.State)
	tb.markDirty(r)
	return r
}

// onStateChange updates the ring, the missing list and the counters after r changed its state.
// State 0 means that r is not in the table.
func (tb *table) onStateChange(r *memberRow, from, to State) {
	switch {
	case from.onRing() && !to.onRing():
		tb.removeFromRing(r)
	case to.onRing() && !from.onRing():
		tb.addToRing(r)
	}
	switch {
	case from.gone() && !to.gone():
		tb.numGone--
	case to.gone() && !from.gone():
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
	switch {
	case from.missing() && !to.missing():
		tb.missing = deleteByID(tb.missing, r)
	case to.missing() && !from.missing():
		tb.missing = insertByID(tb.missing, r)
		tb.onMissing(r, from)
	}
}

// grow makes room for n more rows at once.
func (tb *table) grow(n int) {
	tb.rows = growMap(tb.rows, n)
	tb.byName = growMap(tb.byName, n)
	tb.byAddr = growMap(tb.byAddr, n)
	tb.byID = slices.Grow(tb.byID, n)
	tb.ring = slices.Grow(tb.ring, n)
	tb.dirty = slices.Grow(tb.dirty, n)
	tb.out.Changes = slices.Grow(tb.out.Changes, n)
}

// remove removes r from the table.
func (tb *table) remove(r *memberRow) {
	delete(tb.rows, r.ID)
	tb.byID = deleteByID(tb.byID, r)
	key := strings.ToLower(r.Name)
	if first := unlink(tb.byName[key], r, (*memberRow).nameLink); first != nil {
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

func (tb *table) indexAddr(r *memberRow) {
	r.nextByAddr = tb.byAddr[r.Addr]
	tb.byAddr[r.Addr] = r
}

func (tb *table) unindexAddr(r *memberRow, addr netip.AddrPort) {
	if first := unlink(tb.byAddr[addr], r, (*memberRow).addrLink); first != nil {
		tb.byAddr[addr] = first
	} else {
		delete(tb.byAddr, addr)
	}
}

func (tb *table) indexSuccessor(r *memberRow) {
	if r.Prev != 0 {
		tb.successors[r.Prev] = append(tb.successors[r.Prev], r)
	}
}

func (tb *table) unindexSuccessor(r *memberRow, prev ID) {
	tb.successors[prev] = deleteRow(tb.successors[prev], r)
	if len(tb.successors[prev]) == 0 {
		delete(tb.successors, prev)
	}
}

// edit calls f, which modifies r, and then updates the hash, the indexes and the counters.
func (tb *table) edit(r *memberRow, f func()) {
	state := r.State
	addr := r.Addr
	prev := r.Prev
	since := r.stateSince
	sum := r.checksum()
	f()
	if r.checksum() != sum {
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

// ringPosition returns the position of an instance on the ring. The IDs of instances that start at
// about the same time differ in few bits, so they are hashed.
func ringPosition(id ID) uint64 { return mix(uint64(id)) }

// mix is the 64-bit finalizer of MurmurHash3.
func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

func compareRing(o, r *memberRow) int {
	return cmp.Or(cmp.Compare(o.ringPos, r.ringPos), cmp.Compare(o.ID, r.ID))
}

// growMap returns a copy of m with room for n more entries.
func growMap[K comparable](m map[K]*memberRow, n int) map[K]*memberRow {
	out := make(map[K]*memberRow, len(m)+n)
	maps.Copy(out, m)
	return out
}

// Rows of one name form a linked list, and so do rows of one address. Nearly all lists
// have one row.

func (r *memberRow) nameLink() **memberRow { return &r.nextByName }

func (r *memberRow) addrLink() **memberRow { return &r.nextByAddr }

// unlink removes r from the linked list that starts at first, and returns the new head. next
// returns the address of a row's link field.
func unlink(first, r *memberRow, next func(*memberRow) **memberRow) *memberRow {
	for at := &first; *at != nil; at = next(*at) {
		if *at == r {
			*at = *next(r)
			break
		}
	}
	*next(r) = nil
	return first
}

func compareID(o *memberRow, id ID) int { return cmp.Compare(o.ID, id) }

func insertByID(rows []*memberRow, r *memberRow) []*memberRow {
	at, _ := slices.BinarySearchFunc(rows, r.ID, compareID)
	return slices.Insert(rows, at, r)
}

func deleteByID(rows []*memberRow, r *memberRow) []*memberRow {
	if at, found := slices.BinarySearchFunc(rows, r.ID, compareID); found {
		return slices.Delete(rows, at, at+1)
	}
	return rows
}

func deleteRow(rows []*memberRow, r *memberRow) []*memberRow {
	if at := slices.Index(rows, r); at >= 0 {
		return slices.Delete(rows, at, at+1)
	}
	return rows
}
