package core

import (
	"slices"
	"time"
)

// Whoever changes a record sends it to everybody, unless many members may be doing the same: in
// a large cluster verdicts and returns go only to those concerned. Whoever makes or learns of a
// change also relays it, once, to a few others. That floods it through the cluster, also when
// packets are lost, and costs each member the same however many changes there are.

const (
	// maxDirectClusterSize is the size up to which every change is sent to all members at once. A
	// partition makes each member decide on several others, which is N² datagrams.
	maxDirectClusterSize = 64
	// maxBroadcastTargets is how many members a peer tells of its own start, end, tags and services.
	// Only one member sends these datagrams.
	maxBroadcastTargets = 1024

	// A batch goes to the nearest partner on either side, which reaches every member of a
	// ring, and to relayFanout random members, which takes log N hops.
	rebroadcastFanout = 2
	// rebroadcastBurst batches may follow one another at once, so that a single change is not
	// delayed. After that there is one in relayEvery.
	rebroadcastBurst = 3
	// recsPerBatch is how many records of the usual 50 bytes fit into a datagram. The caller
	// splits a batch of longer ones.
	recsPerBatch = 24
)

// broadcaster decides who is told of a change.
type broadcaster struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet

	queue           []*row        // changed since the last batch
	burstRefilledAt time.Duration // when all relayBurst batches are available again
	neighbours      [2]*row       // the nearest partners that were heard at the last tick
}

// announce spreads a change of r that this peer has made.
func (sp *broadcaster) announce(r *row) {
	var to []ID
	switch {
	case sp.table.numAlive+len(sp.table.missing) <= maxDirectClusterSize:
		to = sp.allMembers(r == sp.self)
	case r == sp.self:
		for _, p := range sp.watches.partners {
			to = append(to, p.ID)
		}
	}
	if r != sp.self && !slices.Contains(to, r.ID) {
		to = append(to, r.ID)
	}
	r.notifiedAt = sp.now
	sp.sendRows(to, r)
	sp.rebroadcast(r)
}

// broadcast sends m, which is about this peer, to everybody, whatever the size of the cluster.
func (sp *broadcaster) broadcast(m Message) {
	sp.send(sp.allMembers(false), m)
	sp.rebroadcast(sp.self)
}

// allMembers returns the members that may be alive, at most selfSends, and with failed those
// too: they may be the other side of a partition that has just healed.
func (sp *broadcaster) allMembers(includeFailed bool) []ID {
	to := make([]ID, 0, min(len(sp.table.byID), maxBroadcastTargets))
	for _, r := range sp.table.byID {
		if r != sp.self && len(to) < maxBroadcastTargets && (r.State.onRing() || includeFailed && r.State == Failed) {
			to = append(to, r.ID)
		}
	}
	return to
}

// rebroadcast queues the record of r for the next batch. Those in a first table are new only to this
// peer, unless they are still spreading: others may join at the same time.
func (sp *broadcaster) rebroadcast(r *row) {
	if sp.firstTable && r != sp.self && sp.now-r.stateSince > minSyncInterval {
		return
	}
	if r.rebroadcastAt = max(sp.now, 1); !r.queued {
		r.queued = true
		sp.queue = append(sp.queue, r)
	}
}

// flush sends the next batch if it is due.
func (sp *broadcaster) flush() {
	if len(sp.queue) == 0 || sp.burstRefilledAt-sp.now > (rebroadcastBurst-1)*rebroadcastEvery {
		return
	}
	sp.burstRefilledAt = max(sp.burstRefilledAt, sp.now) + rebroadcastEvery
	for _, r := range sp.queue {
		r.queued = false
	}
	var to []ID
	for _, step := range []int{1, -1} {
		if o := sp.watches.nearestHeard(step); o != nil && !slices.Contains(to, o.ID) {
			to = append(to, o.ID)
		}
	}
	sp.sendRows(sp.watches.appendRandom(to, 2+rebroadcastFanout), sp.queue...)
	sp.queue = sp.queue[:0]
}

// replay sends a new neighbour the recent changes: the batches with them may have gone to dead
// members. One that has just returned gets no verdicts, which may be about its own side of a
// partition.
func (sp *broadcaster) replay() {
	if sp.self.State == Left {
		return
	}
	for side, step := range []int{1, -1} {
		o := sp.watches.nearestHeard(step)
		if o == sp.neighbours[side] {
			continue
		}
		if sp.neighbours[side] = o; o == nil {
			continue
		}
		returned := o.rejoining(sp.now)
		var recent []*row
		for _, r := range sp.table.byID {
			if r.rebroadcastAt > 0 && sp.now-r.rebroadcastAt <= replayWindow && (r.State == Alive || !returned) {
				recent = append(recent, r)
			}
		}
		sp.sendRows([]ID{o.ID}, recent...)
	}
}

// sendRows sends the records of rows as news. A peer that doubts its view does not vouch for
// suspicions: it may belong to a group into which no packet gets.
func (sp *broadcaster) sendRows(to []ID, rows ...*row) {
	var trusted, doubted []Rec
	for _, r := range rows {
		if r.overdue() && sp.confidence.doubts() {
			doubted = append(doubted, sp.table.export(r))
		} else {
			trusted = append(trusted, sp.table.export(r))
		}
	}
	for recs := range slices.Chunk(trusted, recsPerBatch) {
		sp.send(slices.Clone(to), News{From: sp.self.ID, Recs: recs})
	}
	for recs := range slices.Chunk(doubted, recsPerBatch) {
		sp.send(slices.Clone(to), News{Recs: recs})
	}
}

// newsOf returns the record of r as news.
func (sp *broadcaster) newsOf(r *row) News {
	return News{From: sp.self.ID, Recs: []Rec{sp.table.export(r)}}
}

// sendCorrection sends the record of r to a member that has shown an older one.
func (sp *broadcaster) sendCorrection(to ID, r *row) { sp.send([]ID{to}, sp.newsOf(r)) }

// notify sends r its own record, so that r can refute it.
func (sp *broadcaster) notify(r *row) {
	r.notifiedAt = sp.now
	sp.sendCorrection(r.ID, r)
}

// notifyIfFailed tells the sender of a message its record, if that says failed.
func (sp *broadcaster) notifyIfFailed(sender ID) {
	if r := sp.table.remote(sender); r != nil && r.State == Failed && sp.now-r.notifiedAt >= notifyEvery {
		sp.notify(r)
	}
}

// send sends m to the given members, leaving out those that are unknown: an unauthenticated
// sender may name any ID.
func (sp *broadcaster) send(to []ID, m Message) {
	if to = slices.DeleteFunc(to, func(id ID) bool { return sp.table.rows[id] == nil }); len(to) > 0 {
		sp.out.Sends = append(sp.out.Sends, Send{To: to, Msg: m})
	}
}
