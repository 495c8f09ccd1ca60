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

// metadataSync keeps the tags and services of the members up to date.
type metadataSync struct {
	*env
	table       *table
	view        *view
	watches     *watchSet
	broadcaster *broadcaster

	requestsThisTick int // records requested in this tick
}

// fetchState is the state of a request for a member's record.
type fetchState struct {
	due       time.Duration // when to ask next, 0 if nothing is missing
	wait      time.Duration // until the request after that
	lastAsked ID            // who was asked last, 0 if nobody yet
}

// noteNumber handles the announcement that r has a record of this number.
func (md *metadataSync) noteNumber(r *row, number uint64) {
	if number > maxNumber {
		return
	}
	if number > r.Rec.Number {
		md.table.edit(r, func() { r.Rec.Number = number })
		md.broadcaster.rebroadcast(r)
	}
	md.scheduleFetch(r)
}

// scheduleFetch schedules a request for r's record if this peer lacks the newest one and r can
// answer. It must be called whenever either may have become true.
func (md *metadataSync) scheduleFetch(r *row) {
	if r.Rec.Number > r.bodyNumber && r.fetch.due == 0 && !r.State.gone() {
		r.fetch = fetchState{due: md.now + md.rng.jitter(fetchAfter), wait: fetchAfter}
		md.table.schedule(r)
	}
}

// beginTick allows fetchBurst more requests.
func (md *metadataSync) beginTick() { md.requestsThisTick = 0 }

// fetchIfDue asks for r's record if it is due.
func (md *metadataSync) fetchIfDue(r *row) {
	f := &r.fetch
	switch {
	case f.due == 0 || md.now < f.due:
	case r.State.gone():
		*f = fetchState{}
	case md.requestsThisTick == fetchBurst: // the next tick goes on
	default:
		f.wait = min(2*f.wait, maxSyncInterval)
		f.due = md.now + md.rng.jitter(f.wait)
		md.request(md.nextSource(r), r)
	}
}

// nextSource returns the owner of r and another member in turn. The owner has the record for sure,
// but this peer may be unable to reach it.
func (md *metadataSync) nextSource(r *row) ID {
	if r.fetch.lastAsked != r.ID {
		return r.ID
	}
	ids := md.watches.appendRandom([]ID{r.ID}, 2)
	return ids[len(ids)-1]
}

// fetchFromSender handles the word of teller that r has a record of this number, when that record is not on
// its way. The first such word is followed by a request at once.
func (md *metadataSync) fetchFromSender(sender ID, r *row, number uint64) {
	if number > r.bodyNumber && r.fetch.due > 0 && r.fetch.lastAsked == 0 && !r.State.gone() && md.requestsThisTick < fetchBurst {
		md.request(sender, r)
	}
}

// request requests r's record from a member. Only the first answer may be a datagram, since the path
// may lose large ones.
func (md *metadataSync) request(member ID, r *row) {
	md.requestsThisTick++
	md.broadcaster.send([]ID{member}, Want{From: md.self.ID, Owner: r.ID, Least: r.bodyNumber + 1, Stream: r.fetch.lastAsked != 0})
	r.fetch.lastAsked = member
}

// handleRecord handles a received record.
func (md *metadataSync) handleRecord(in Record) {
	r := md.table.rows[in.Peer]
	switch {
	case r == nil || in.Number > maxNumber:
		return
	case r == md.self:
		if in.Number > r.bodyNumber || in.Number == r.bodyNumber && !bytes.Equal(in.Body, r.body) {
			md.log(LogWarn, "somebody spread a record in this peer's name: contradicting it")
			md.publish(in.Number + 1)
		}
		return
	case in.Number <= r.bodyNumber:
		return
	}
	changed := r.bodyNumber > 0 || len(in.Body) > 0
	md.noteNumber(r, in.Number)
	r.bodyNumber = in.Number
	r.body = in.Body
	r.data = in.Data
	r.patch = in.Patch
	r.fetch = fetchState{}
	md.scheduleFetch(r)
	if changed {
		md.view.reportUpdate(r)
	}
}

// setLocal changes this peer's own record.
func (md *metadataSync) setLocal(in SetRecord) {
	md.self.body = in.Body
	md.self.data = in.Data
	md.self.patch = in.Patch
	md.publish(md.self.bodyNumber + 1)
	md.view.reportUpdate(md.self)
}

// publish gives this peer's record the number n, and sends it to everybody.
func (md *metadataSync) publish(n uint64) {
	s := md.self
	md.table.edit(s, func() { s.Rec.Number = min(n, maxNumber) })
	s.bodyNumber = s.Rec.Number
	md.broadcaster.broadcast(RecordOf{Peer: s.ID})
}

// broadcastInitial sends this peer's record to the members of its first table. Otherwise each of them
// would ask for it.
func (md *metadataSync) broadcastInitial() {
	md.self.patch = nil // none of them has its base
	md.broadcaster.broadcast(RecordOf{Peer: md.self.ID})
}
