package core

import (
	"slices"
	"time"
)

// repairer decides when to exchange tables with a member that answers.
type repairer struct {
	*env
	table      *table
	watches    *watchSet
	confidence *confidence
	view       *view
	beats      *heartbeats

	joined  bool
	since   time.Duration // when joined became true
	wanted  ID            // a member to exchange tables with as soon as next allows, 0 if none
	differs time.Duration // since when tables of others have differed, 0 if they do not
	wait    time.Duration // between two exchanges
	next    time.Duration // when the next exchange may start
	acked   time.Duration // when a ping was last answered, or nobody was there to answer
	blind   time.Duration // when the next exchange without an answered ping is due
	greeted bool          // a table was exchanged since this peer has its address
	greet   retry         // of exchanges until then
}

// start sets the timers of a new Core.
func (rp *repairer) start() {
	rp.acked = rp.now
	rp.wait = differsFor
}

// moved has a table exchanged soon, because SWIM has met nobody at this peer's new address.
func (rp *repairer) moved() {
	rp.greeted = false
	rp.greet = retry{}
}

// excuseSilence records that nobody could answer a ping, so that UDP is not taken for blocked.
func (rp *repairer) excuseSilence() { rp.acked = rp.now }

// extendDeadlines takes d out of the wait for an answer to a ping.
func (rp *repairer) extendDeadlines(d time.Duration) { rp.postpone(&rp.acked, d) }

// met records an exchange of tables with from.
func (rp *repairer) met(from ID) {
	if !rp.joined {
		rp.joined = true
		rp.since = rp.now
	}
	rp.greeted = true
	if r := rp.table.rows[from]; r != nil {
		r.retry = retry{}
	}
}

// want asks for an exchange of tables with r.
func (rp *repairer) want(r *row) { rp.wanted = r.ID }

// ack handles the answer to a ping. It carries heartbeats, and a hash that tells whether
// the tables differ.
func (rp *repairer) ack(in Ack) {
	rp.acked = rp.now
	rp.beats.take(in.Beats)
	r := rp.table.other(in.Peer)
	if r == nil { // SWIM knows more members. A neighbour is asked, since this one may be of another cluster.
		if r = rp.watches.nearest(1); r != nil {
			rp.compare(r, in.Hash)
		}
		return
	}
	r.beatAt = rp.now
	if rp.confidence.doubt > 0 {
		rp.view.show(r)
	}
	if r.watch != nil {
		r.watch.acked = rp.now
	}
	rp.out.Heard = append(rp.out.Heard, Beat{Peer: r.ID, Count: r.beat, Age: rp.now})
	rp.compare(r, in.Hash)
}

// compare exchanges tables with r when the hashes of others have differed for differsFor.
func (rp *repairer) compare(r *row, hash uint64) {
	if hash == rp.table.hash {
		rp.differs = 0
		rp.wait = differsFor
		rp.next = min(rp.next, rp.now+differsFor)
		return
	}
	if rp.differs == 0 {
		rp.differs = rp.now
	}
	// While the own table changes, news is still arriving.
	settled := rp.now-rp.table.changed >= differsFor || rp.now-rp.differs >= replayFor
	if settled && rp.now-rp.differs >= differsFor && rp.now >= rp.next {
		rp.exchange(r)
	}
}

// exchange asks for an exchange of tables with r, and schedules the earliest next one.
func (rp *repairer) exchange(r *row) {
	rp.next = rp.now + rp.rng.jitter(rp.wait)
	rp.wait = min(2*rp.wait, max(exchangeMost, time.Duration(len(rp.table.byID))*perMember))
	rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
}

// tick starts the exchanges that are due.
func (rp *repairer) tick() {
	if rp.self.State == Left {
		return
	}
	if r := rp.table.other(rp.wanted); r != nil && rp.now >= rp.next {
		rp.wanted = 0
		rp.exchange(r)
	}
	// Tables are compared by the answers to pings. There are none while UDP is blocked, and
	// before SWIM has met anybody at this address.
	if r := rp.toMeet(); r != nil {
		rp.blind = rp.now + rp.rng.jitter(blindEvery)
		rp.greet.tried(rp.env, lastRetry)
		rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
	}
}

// toMeet returns a partner that this peer must meet, nil if there is none. They take turns,
// because this peer may be unable to dial some.
func (rp *repairer) toMeet() *row {
	for i := range rp.watches.partners {
		if r := rp.watches.partners[(rp.greet.tries+i)%len(rp.watches.partners)]; rp.mustMeet(r) {
			return r
		}
	}
	return nil
}

// mustMeet reports whether to exchange tables with the partner r although no answer to a
// ping says that they differ. If only some members answer, the others may be unable to
// reach this peer, and it would not learn that they show it as unreachable.
func (rp *repairer) mustMeet(r *row) bool {
	w := r.watch
	greet := !rp.greeted && rp.now >= rp.greet.next
	rounds := time.Duration(len(rp.table.ring)) * perPing
	unanswered := rp.now-rp.acked > blindAfter || rp.now-max(w.acked, w.since) > blindAfter+rounds
	return rp.watches.hears(r) && (greet || unanswered && rp.now >= rp.blind)
}

// udpBlocked reports whether partners are heard on their streams while no ping is answered:
// UDP is blocked.
func (rp *repairer) udpBlocked() bool {
	return rp.now-rp.acked > blindAfter && slices.ContainsFunc(rp.watches.partners, rp.watches.hears)
}
