package core

import "time"

// antiEntropy decides when to sync, that is, to exchange full membership tables (push/pull), with a
// reachable member, to repair updates that gossip has missed. The ack of each SWIM ping carries a
// hash of the sender's table, and a lasting difference triggers an exchange. Where no acks arrive,
// it falls back to periodic exchanges with partners, the ring neighbours that are monitored over
// TCP. A partner is heard while its heartbeats arrive.
type antiEntropy struct {
	*env
	table      *table
	watches    *watchSet
	confidence *confidence
	view       *view
	beats      *heartbeats

	joined                bool          // at least one table has been exchanged
	joinedAt              time.Duration // when joined became true
	requestedPeer         ID            // a member to exchange with once nextSyncAt allows, 0 if none
	differsSince          time.Duration // since when received hashes have differed, 0 if they match
	interval              time.Duration // current backoff between two exchanges
	nextSyncAt            time.Duration // when the next exchange may start
	lastAckAt             time.Duration // when a ping was last answered, or no partner could answer
	nextFallbackAt        time.Duration // when the next fallback exchange is due
	syncedFromCurrentAddr bool          // a table has been exchanged from the current local address
	firstSyncBackoff      backoff       // paces the attempts until syncedFromCurrentAddr is true
}

// start sets the timers of a new Core.
func (ae *antiEntropy) start() {
	ae.lastAckAt = ae.now
	ae.interval = minSyncInterval
}

// resetAfterMove schedules an early exchange after the local member has taken a new ID or address
// (a Move). SWIM then knows no members yet, so no ack would trigger an exchange.
func (ae *antiEntropy) resetAfterMove() {
	ae.syncedFromCurrentAddr = false
	ae.firstSyncBackoff = backoff{}
}

// resetAckTimer restarts the wait for an ack. It is called while no partner is heard, so that the
// missing acks are not mistaken for blocked UDP.
func (ae *antiEntropy) resetAckTimer() { ae.lastAckAt = ae.now }

// extendDeadlines extends the wait for an ack by d.
func (ae *antiEntropy) extendDeadlines(d time.Duration) { ae.postpone(&ae.lastAckAt, d) }

// recordSync records an exchange of tables with from.
func (ae *antiEntropy) recordSync(from ID) {
	if !ae.joined {
		ae.joined = true
		ae.joinedAt = ae.now
	}
	ae.syncedFromCurrentAddr = true
	if r := ae.table.rows[from]; r != nil {
		r.retry = backoff{}
	}
}

// requestSync schedules an exchange of tables with r for the next tick that the backoff allows.
func (ae *antiEntropy) requestSync(r *memberRow) { ae.requestedPeer = r.ID }

// handleAck handles the ack of a ping. The ack carries the last-seen times of members (Beats), and
// a hash that shows whether the tables differ.
func (ae *antiEntropy) handleAck(in Ack) {
	ae.lastAckAt = ae.now
	ae.beats.handleBeats(in.Beats)
	r := ae.table.remote(in.Peer)
	if r == nil {
		// SWIM knows a member that the table lacks. Sync with a neighbour instead of that member,
		// which may belong to another cluster.
		if neighbour := ae.watches.nearestHeard(1); neighbour != nil {
			ae.compareHash(neighbour, in.Hash)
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

// compareHash starts an exchange with r once the received hashes have differed from the local one
// for minSyncInterval.
func (ae *antiEntropy) compareHash(r *memberRow, hash uint64) {
	if hash == ae.table.hash {
		ae.differsSince = 0
		ae.interval = minSyncInterval
		ae.nextSyncAt = min(ae.nextSyncAt, ae.now+minSyncInterval)
		return
	}
	if ae.differsSince == 0 {
		ae.differsSince = ae.now
	}
	// While the local table keeps changing, gossip is still arriving and may remove the difference.
	settled := ae.now-ae.table.hashChangedAt >= minSyncInterval || ae.now-ae.differsSince >= replayWindow
	if settled && ae.now-ae.differsSince >= minSyncInterval && ae.now >= ae.nextSyncAt {
		ae.startSync(r)
	}
}

// startSync asks for an exchange of tables with r, and schedules the earliest next one.
func (ae *antiEntropy) startSync(r *memberRow) {
	ae.nextSyncAt = ae.now + ae.rng.jitter(ae.interval)
	ae.interval = min(2*ae.interval, max(maxSyncInterval, time.Duration(len(ae.table.byID))*syncIntervalPerMember))
	ae.out.PushPulls = append(ae.out.PushPulls, PushPull{Peer: r.ID, Addr: r.Addr})
}

// tick starts the exchanges that are due.
func (ae *antiEntropy) tick() {
	if ae.self.State == Left {
		return
	}
	if r := ae.table.remote(ae.requestedPeer); r != nil && ae.now >= ae.nextSyncAt {
		ae.requestedPeer = 0
		ae.startSync(r)
	}
	// Hashes arrive only with acks. There are none while UDP is blocked, or before SWIM knows any
	// member at the current address.
	if r := ae.fallbackPartner(); r != nil {
		ae.nextFallbackAt = ae.now + ae.rng.jitter(fallbackSyncEvery)
		ae.firstSyncBackoff.recordAttempt(ae.env, maxReconnectWait)
		ae.out.PushPulls = append(ae.out.PushPulls, PushPull{Peer: r.ID, Addr: r.Addr})
	}
}

// fallbackPartner returns a partner that needs a fallback exchange, or nil if there is none.
// Attempts rotate through the partners, because some may be impossible to dial.
func (ae *antiEntropy) fallbackPartner() *memberRow {
	for i := range ae.watches.partners {
		r := ae.watches.partners[(ae.firstSyncBackoff.tries+i)%len(ae.watches.partners)]
		if ae.needsFallbackSync(r) {
			return r
		}
	}
	return nil
}

// needsFallbackSync reports whether to exchange tables with the partner r although no ack has shown
// a difference. That is so before the first exchange, and when acks are missing, from all members
// or from r alone. In the last case r may have marked the local member as unreachable, and only an
// exchange would reveal that.
func (ae *antiEntropy) needsFallbackSync(r *memberRow) bool {
	w := r.watch
	firstSyncDue := !ae.syncedFromCurrentAddr && ae.now >= ae.firstSyncBackoff.next
	rounds := time.Duration(len(ae.table.ring)) * ackWaitPerMember
	unanswered := ae.now-ae.lastAckAt > udpBlockedAfter || ae.now-max(w.lastAckAt, w.startedAt) > udpBlockedAfter+rounds
	fallbackDue := unanswered && ae.now >= ae.nextFallbackAt
	due := firstSyncDue || fallbackDue
	return ae.watches.hears(r) && due
}
