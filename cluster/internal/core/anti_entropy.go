package core

import (
	"slices"
	"time"
)

// antiEntropy decides when to exchange tables with a member that answers.
type antiEntropy struct {
	*env
	table      *table
	watches    *watchSet
	confidence *confidence
	view       *view
	beats      *heartbeats

	joined         bool
	joinedAt       time.Duration // when joined became true
	requested      ID            // a member to exchange tables with as soon as next allows, 0 if none
	differsSince   time.Duration // since when tables of others have differed, 0 if they do not
	interval       time.Duration // between two exchanges
	nextSyncAt     time.Duration // when the next exchange may start
	lastAckAt      time.Duration // when a ping was last answered, or nobody was there to answer
	nextFallbackAt time.Duration // when the next exchange without an answered ping is due
	syncedAtAddr   bool          // a table was exchanged since this peer has its address
	firstSync      backoff       // of exchanges until then
}

// start sets the timers of a new Core.
func (ae *antiEntropy) start() {
	ae.lastAckAt = ae.now
	ae.interval = minSyncInterval
}

// resetAfterMove has a table exchanged soon, because SWIM has met nobody at this peer's new address.
func (ae *antiEntropy) resetAfterMove() {
	ae.syncedAtAddr = false
	ae.firstSync = backoff{}
}

// resetAckTimer records that nobody could answer a ping, so that UDP is not taken for blocked.
func (ae *antiEntropy) resetAckTimer() { ae.lastAckAt = ae.now }

// extendDeadlines takes d out of the wait for an answer to a ping.
func (ae *antiEntropy) extendDeadlines(d time.Duration) { ae.postpone(&ae.lastAckAt, d) }

// recordSync records an exchange of tables with from.
func (ae *antiEntropy) recordSync(from ID) {
	if !ae.joined {
		ae.joined = true
		ae.joinedAt = ae.now
	}
	ae.syncedAtAddr = true
	if r := ae.table.rows[from]; r != nil {
		r.retry = backoff{}
	}
}

// requestSync asks for an exchange of tables with r.
func (ae *antiEntropy) requestSync(r *row) { ae.requested = r.ID }

// handleAck handles the answer to a ping. It carries heartbeats, and a hash that tells whether
// the tables differ.
func (ae *antiEntropy) handleAck(in Ack) {
	ae.lastAckAt = ae.now
	ae.beats.handleBeats(in.Beats)
	r := ae.table.remote(in.Peer)
	if r == nil { // SWIM knows more members. A neighbour is asked, since this one may be of another cluster.
		if r = ae.watches.nearestHeard(1); r != nil {
			ae.compareHash(r, in.Hash)
		}
		return
	}
	r.lastSeen = ae.now
	if ae.confidence.doubtSince > 0 {
		ae.view.refresh(r)
	}
	if r.watch != nil {
		r.watch.lastAckAt = ae.now
	}
	ae.out.Heard = append(ae.out.Heard, Beat{Peer: r.ID, Count: r.beatCount, Age: ae.now})
	ae.compareHash(r, in.Hash)
}

// compareHash exchanges tables with r when the hashes of others have differed for differsFor.
func (ae *antiEntropy) compareHash(r *row, hash uint64) {
	if hash == ae.table.hash {
		ae.differsSince = 0
		ae.interval = minSyncInterval
		ae.nextSyncAt = min(ae.nextSyncAt, ae.now+minSyncInterval)
		return
	}
	if ae.differsSince == 0 {
		ae.differsSince = ae.now
	}
	// While the own table changes, news is still arriving.
	settled := ae.now-ae.table.hashChangedAt >= minSyncInterval || ae.now-ae.differsSince >= replayWindow
	if settled && ae.now-ae.differsSince >= minSyncInterval && ae.now >= ae.nextSyncAt {
		ae.startSync(r)
	}
}

// startSync asks for an exchange of tables with r, and schedules the earliest next one.
func (ae *antiEntropy) startSync(r *row) {
	ae.nextSyncAt = ae.now + ae.rng.jitter(ae.interval)
	ae.interval = min(2*ae.interval, max(maxSyncInterval, time.Duration(len(ae.table.byID))*syncIntervalPerMember))
	ae.out.Contacts = append(ae.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
}

// tick starts the exchanges that are due.
func (ae *antiEntropy) tick() {
	if ae.self.State == Left {
		return
	}
	if r := ae.table.remote(ae.requested); r != nil && ae.now >= ae.nextSyncAt {
		ae.requested = 0
		ae.startSync(r)
	}
	// Tables are compared by the answers to pings. There are none while UDP is blocked, and
	// before SWIM has met anybody at this address.
	if r := ae.fallbackPartner(); r != nil {
		ae.nextFallbackAt = ae.now + ae.rng.jitter(fallbackSyncEvery)
		ae.firstSync.recordAttempt(ae.env, maxReconnectWait)
		ae.out.Contacts = append(ae.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
	}
}

// fallbackPartner returns a partner that this peer must meet, nil if there is none. They take turns,
// because this peer may be unable to dial some.
func (ae *antiEntropy) fallbackPartner() *row {
	for i := range ae.watches.partners {
		if r := ae.watches.partners[(ae.firstSync.tries+i)%len(ae.watches.partners)]; ae.needsFallbackSync(r) {
			return r
		}
	}
	return nil
}

// needsFallbackSync reports whether to exchange tables with the partner r although no answer to a
// ping says that they differ. If only some members answer, the others may be unable to
// reach this peer, and it would not learn that they show it as unreachable.
func (ae *antiEntropy) needsFallbackSync(r *row) bool {
	w := r.watch
	firstSyncDue := !ae.syncedAtAddr && ae.now >= ae.firstSync.next
	rounds := time.Duration(len(ae.table.ring)) * ackWaitPerMember
	unanswered := ae.now-ae.lastAckAt > udpBlockedAfter || ae.now-max(w.lastAckAt, w.startedAt) > udpBlockedAfter+rounds
	return ae.watches.hears(r) && (firstSyncDue || unanswered && ae.now >= ae.nextFallbackAt)
}

// udpBlocked reports whether partners are heard on their streams while no ping is answered:
// UDP is blocked.
func (ae *antiEntropy) udpBlocked() bool {
	return ae.now-ae.lastAckAt > udpBlockedAfter && slices.ContainsFunc(ae.watches.partners, ae.watches.hears)
}
