package core

import (
	"slices"
	"time"
)

// A member that changes a record sends it directly to all members, unless many may be doing the
// same: in a large cluster, suspicions and refutations go directly only to the members concerned.
// Every member that makes or learns of a change also rebroadcasts it once to a few others. That
// floods the change through the cluster despite packet loss, and costs each member the same however
// many changes there are.

const (
	// maxDirectClusterSize is the cluster size up to which every change is sent directly to all
	// members. A partition makes each member decide on several others, which takes N² datagrams.
	maxDirectClusterSize = 64
	// maxBroadcastTargets is the most members to which a member directly sends its own join, leave
	// and metadata. Only that one member sends these datagrams.
	maxBroadcastTargets = 1024

	// rebroadcastFanout is how many random members get each batch, which reaches all members in log
	// N hops. A batch also goes to the nearest partner (monitored ring neighbour) on either side,
	// so that no member is missed.
	rebroadcastFanout = 2
	// rebroadcastBurst is how many batches may be sent without a pause, so that a single change is
	// not delayed. After that, one batch is sent per rebroadcastEvery.
	rebroadcastBurst = 3
	// recsPerBatch is how many records of the usual 50 bytes fit into a datagram. The caller splits
	// a batch of longer ones.
	recsPerBatch = 24
)

// broadcaster gossips changes of membership records: it chooses the recipients and paces the
// batches.
type broadcaster struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet

	queue           []*row        // rows that changed since the last batch
	burstRefilledAt time.Duration // when a full rebroadcastBurst is available again
	neighbours      [2]*row       // the nearest partners that were heard at the last tick
}

// announce gossips a change of r that the local member has made.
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

// broadcast sends m, a message about the local member, to all members regardless of the cluster's
// size.
func (sp *broadcaster) broadcast(m Message) {
	sp.send(sp.allMembers(false), m)
	sp.rebroadcast(sp.self)
}

// allMembers returns the other alive and suspect members, at most maxBroadcastTargets.
// includeFailed adds the failed ones, which may be on the other side of a partition that has just
// healed.
func (sp *broadcaster) allMembers(includeFailed bool) []ID {
	to := make([]ID, 0, min(len(sp.table.byID), maxBroadcastTargets))
	for _, r := range sp.table.byID {
		wantedFailed := includeFailed && r.State == Failed
		wanted := r.State.onRing() || wantedFailed
		if r != sp.self && len(to) < maxBroadcastTargets && wanted {
			to = append(to, r.ID)
		}
	}
	return to
}

// rebroadcast queues the record of r for the next batch. Records from the first table after a join
// are skipped, because the cluster knows them already. Very recent ones are not: other members may
// be joining at the same time.
func (sp *broadcaster) rebroadcast(r *row) {
	if sp.firstTable && r != sp.self && sp.now-r.stateSince > minSyncInterval {
		return
	}
	r.rebroadcastAt = max(sp.now, 1) // 0 would mean never
	if !r.queued {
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

// replay sends the recent changes to a new ring neighbour, because the batches that carried them
// may have gone to dead members. A neighbour that has just rejoined gets only alive records: the
// others may accuse its own side of a partition.
func (sp *broadcaster) replay() {
	if sp.self.State == Left {
		return
	}
	for side, step := range []int{1, -1} {
		o := sp.watches.nearestHeard(step)
		if o == sp.neighbours[side] {
			continue
		}
		sp.neighbours[side] = o
		if o == nil {
			continue
		}
		returned := o.rejoining(sp.now)
		var recent []*row
		for _, r := range sp.table.byID {
			changedRecently := r.rebroadcastAt > 0 && sp.now-r.rebroadcastAt <= replayWindow
			withheld := returned && r.State != Alive
			if changedRecently && !withheld {
				recent = append(recent, r)
			}
		}
		sp.sendRows([]ID{o.ID}, recent...)
	}
}

// sendRows sends the records of rows as News. While the local member doubts its view, it sends
// suspicions without a sender, so that receivers confirm them first: it may belong to a group of
// hosts that receives no packets from the rest.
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

// newsOf returns a News message with the record of r.
func (sp *broadcaster) newsOf(r *row) News {
	return News{From: sp.self.ID, Recs: []Rec{sp.table.export(r)}}
}

// sendCorrection sends the record of r to a member that has an outdated one.
func (sp *broadcaster) sendCorrection(to ID, r *row) { sp.send([]ID{to}, sp.newsOf(r)) }

// notify sends r its own record, so that r can refute it.
func (sp *broadcaster) notify(r *row) {
	r.notifiedAt = sp.now
	sp.sendCorrection(r.ID, r)
}

// notifyIfFailed notifies the sender of a message if it is recorded as failed, at most once per
// notifyEvery.
func (sp *broadcaster) notifyIfFailed(sender ID) {
	if r := sp.table.remote(sender); r != nil && r.State == Failed && sp.now-r.notifiedAt >= notifyEvery {
		sp.notify(r)
	}
}

// send sends m to the given members. It skips unknown IDs, because an unauthenticated sender may
// name any ID.
func (sp *broadcaster) send(to []ID, m Message) {
	to = slices.DeleteFunc(to, func(id ID) bool { return sp.table.rows[id] == nil })
	if len(to) > 0 {
		sp.out.Sends = append(sp.out.Sends, Send{To: to, Msg: m})
	}
}
