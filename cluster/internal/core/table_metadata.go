package core

import (
	"bytes"
	"time"
)

// The tags and services of a member do not fit into a Rec. Their owner numbers them, and
// its Rec carries the newest number. The owner sends each change to everybody. A member that
// learns of a number without getting its record asks whoever told it, and then the owner and
// random members in turn. The core interprets neither records nor patches.

// maxNumber bounds record numbers, which strangers may forge.
const maxNumber = 1 << 40

const (
	// fetchBurst is how many records are requested in one tick, so that a new member in a
	// cluster of thousands is not flooded with answers.
	fetchBurst = 64
)

// metadata keeps the tags and services of the members up to date.
type metadata struct {
	*env
	table   *table
	view    *view
	watches *watchSet
	spread  *spreader

	fetches int // records requested in this tick
}

// fetch is the state of a request for a member's record.
type fetch struct {
	due   time.Duration // when to ask next, 0 if nothing is missing
	wait  time.Duration // until the request after that
	asked ID            // who was asked last, 0 if nobody yet
}

// announced handles the announcement that r has a record of this number.
func (md *metadata) announced(r *row, number uint64) {
	if number > maxNumber {
		return
	}
	if number > r.Rec.Number {
		md.table.edit(r, func() { r.Rec.Number = number })
		md.spread.relay(r)
	}
	md.lacks(r)
}

// lacks schedules a request for r's record if this peer lacks the newest one and r can
// answer. It must be called whenever either may have become true.
func (md *metadata) lacks(r *row) {
	if r.Rec.Number > r.number && r.fetch.due == 0 && !r.State.gone() {
		r.fetch = fetch{due: md.now + md.rng.jitter(fetchAfter), wait: fetchAfter}
		md.table.schedule(r)
	}
}

// beginTick allows fetchBurst more requests.
func (md *metadata) beginTick() { md.fetches = 0 }

// fetchDue asks for r's record if it is due.
func (md *metadata) fetchDue(r *row) {
	f := &r.fetch
	switch {
	case f.due == 0 || md.now < f.due:
	case r.State.gone():
		*f = fetch{}
	case md.fetches == fetchBurst: // the next tick goes on
	default:
		f.wait = min(2*f.wait, exchangeMost)
		f.due = md.now + md.rng.jitter(f.wait)
		md.ask(md.nextToAsk(r), r)
	}
}

// nextToAsk returns the owner of r and another member in turn. The owner has the record for sure,
// but this peer may be unable to reach it.
func (md *metadata) nextToAsk(r *row) ID {
	if r.fetch.asked != r.ID {
		return r.ID
	}
	ids := md.watches.sample([]ID{r.ID}, 2)
	return ids[len(ids)-1]
}

// toldBy handles the word of teller that r has a record of this number, when that record is not on
// its way. The first such word is followed by a request at once.
func (md *metadata) toldBy(teller ID, r *row, number uint64) {
	if number > r.number && r.fetch.due > 0 && r.fetch.asked == 0 && !r.State.gone() && md.fetches < fetchBurst {
		md.ask(teller, r)
	}
}

// ask requests r's record from a member. Only the first answer may be a datagram, since the path
// may lose large ones.
func (md *metadata) ask(member ID, r *row) {
	md.fetches++
	md.spread.send([]ID{member}, Want{From: md.self.ID, Owner: r.ID, Least: r.number + 1, Stream: r.fetch.asked != 0})
	r.fetch.asked = member
}

// take handles a received record.
func (md *metadata) take(in Record) {
	r := md.table.rows[in.Peer]
	switch {
	case r == nil || in.Number > maxNumber:
		return
	case r == md.self:
		if in.Number > r.number || in.Number == r.number && !bytes.Equal(in.Body, r.body) {
			md.log(LogWarn, "somebody spread a record in this peer's name: contradicting it")
			md.publish(in.Number + 1)
		}
		return
	case in.Number <= r.number:
		return
	}
	news := r.number > 0 || len(in.Body) > 0
	md.announced(r, in.Number)
	r.number = in.Number
	r.body = in.Body
	r.data = in.Data
	r.patch = in.Patch
	r.fetch = fetch{}
	md.lacks(r)
	if news {
		md.view.updated(r)
	}
}

// set changes this peer's own record.
func (md *metadata) set(in SetRecord) {
	md.self.body = in.Body
	md.self.data = in.Data
	md.self.patch = in.Patch
	md.publish(md.self.number + 1)
	md.view.updated(md.self)
}

// publish gives this peer's record the number n, and sends it to everybody.
func (md *metadata) publish(n uint64) {
	s := md.self
	md.table.edit(s, func() { s.Rec.Number = min(n, maxNumber) })
	s.number = s.Rec.Number
	md.spread.broadcast(RecordOf{Peer: s.ID})
}

// introduce sends this peer's record to the members of its first table. Otherwise each of them
// would ask for it.
func (md *metadata) introduce() {
	md.self.patch = nil // none of them has its base
	md.spread.broadcast(RecordOf{Peer: md.self.ID})
}
