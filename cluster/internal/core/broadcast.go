package core

import (
	"slices"
	"time"
)

// In a small cluster, a member that changes a membership record sends it directly to all members.
// In a large cluster many members may make changes at once, so a suspicion goes directly only to
// the suspect. Its refutation goes only to the suspect's partners: its neighbours on the hash ring
// of members, which monitor its heartbeats. Every member that makes or learns of a change also
// rebroadcasts it once to a few others. That floods the change through the cluster despite packet
// loss, and costs each member the same however many changes there are.

const (
	// maxDirectClusterSize is the cluster size up to which every change is sent directly to all
	// members. In a partition each member suspects several others, so direct sends take N²
	// datagrams.
	maxDirectClusterSize = 64
	// maxBroadcastTargets is the most members to which a member directly sends its own join, leave
	// and metadata. Only that one member sends these datagrams.
	maxBroadcastTargets = 1024

	// rebroadcastFanout is how many random members get each batch, which reaches all members in log
	// N hops. A batch also goes to the nearest partner on either side,
	// so that no member is missed.
	rebroadcastFanout = 2
	// rebroadcastBurst is how many batches may be sent without a pause, so that a single change is
	// not delayed. After that, one batch is sent per rebroadcastEvery.
	rebroadcastBurst = 3
	// recordsPerBatch is how many records of the usual 50 bytes fit into a datagram. The caller
	// splits a batch of longer ones.
	recordsPerBatch = 24
)

// broadcaster gossips changes of membership records: it chooses the recipients and paces the
// batches.
type broadcaster struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet

	queue           []*memberRow  // table entries that changed since the last batch
	burstRefilledAt time.Duration // when a full rebroadcastBurst is available again
	neighbours      [2]*memberRow // the nearest partners that were heard at the last tick
}

// announce gossips a change of r that the local member has made.
func (bc *broadcaster) announce(r *memberRow) {
	var to []ID
	switch {
	case bc.table.numAlive+len(bc.table.missing) <= maxDirectClusterSize:
		to = bc.allMembers(r == bc.self)
	case r == bc.self:
		for _, p := range bc.watches.partners {
			to = append(to, p.ID)
		}
	}
	if r != bc.self && !slices.Contains(to, r.ID) {
		to = append(to, r.ID)
	}
	r.refutePromptedAt = bc.now
	bc.sendRows(to, r)
	bc.rebroadcast(r)
}

// broadcast sends m, a message about the local member, to all members regardless of the cluster's
// size.
func (bc *broadcaster) broadcast(m Message) {
	bc.send(bc.allMembers(false), m)
	bc.rebroadcast(bc.self)
}

// allMembers returns the other alive and suspect members, at most maxBroadcastTargets.
// includeFailed adds the failed ones, which may be on the other side of a partition that has just
// healed.
func (bc *broadcaster) allMembers(includeFailed bool) []ID {
	to := make([]ID, 0, min(len(bc.table.byID), maxBroadcastTargets))
	for _, r := range bc.table.byID {
		wantedFailed := includeFailed && r.State == Failed
		wanted := r.State.onRing() || wantedFailed
		if r != bc.self && len(to) < maxBroadcastTargets && wanted {
			to = append(to, r.ID)
		}
	}
	return to
}

// rebroadcast queues the record of r for the next batch. Records from the first table after a join
// are skipped, because the cluster knows them already. Very recent records are still queued: other
// members may be joining at the same time, and may have missed them.
func (bc *broadcaster) rebroadcast(r *memberRow) {
	if bc.firstTable && r != bc.self && bc.now-r.stateSince > minSyncInterval {
		return
	}
	r.rebroadcastAt = max(bc.now, 1) // 0 would mean never
	if !r.queued {
		r.queued = true
		bc.queue = append(bc.queue, r)
	}
}

// flush sends the next batch if it is due.
func (bc *broadcaster) flush() {
	if len(bc.queue) == 0 || bc.burstRefilledAt-bc.now > (rebroadcastBurst-1)*rebroadcastEvery {
		return
	}
	bc.burstRefilledAt = max(bc.burstRefilledAt, bc.now) + rebroadcastEvery
	for _, r := range bc.queue {
		r.queued = false
	}
	var to []ID
	for _, step := range []int{1, -1} {
		if o := bc.watches.nearestHeard(step); o != nil && !slices.Contains(to, o.ID) {
			to = append(to, o.ID)
		}
	}
	bc.sendRows(bc.watches.appendRandom(to, 2+rebroadcastFanout), bc.queue...)
	bc.queue = bc.queue[:0]
}

// replayToNewNeighbours sends the recent changes to a new ring neighbour, because the batches that
// carried them may have gone to dead members. A neighbour that has just rejoined gets only alive
// records, because the other records may accuse members on its side of a partition.
func (bc *broadcaster) replayToNewNeighbours() {
	if bc.self.State == Left {
		return
	}
	for side, step := range []int{1, -1} {
		o := bc.watches.nearestHeard(step)
		if o == bc.neighbours[side] {
			continue
		}
		bc.neighbours[side] = o
		if o == nil {
			continue
		}
		rejoined := o.rejoining(bc.now)
		var recent []*memberRow
		for _, r := range bc.table.byID {
			changedRecently := r.rebroadcastAt > 0 && bc.now-r.rebroadcastAt <= replayWindow
			withheld := rejoined && r.State != Alive
			if changedRecently && !withheld {
				recent = append(recent, r)
			}
		}
		bc.sendRows([]ID{o.ID}, recent...)
	}
}

// sendRows sends the records of rows as Gossip. While most of the local member's partners are
// silent, its suspicions are unreliable: it may belong to a group of hosts that receives no packets
// from the rest. It then sends them with From set to 0, which makes receivers confirm them first.
func (bc *broadcaster) sendRows(to []ID, rows ...*memberRow) {
	var trusted, doubted []Record
	for _, r := range rows {
		if r.overdue() && bc.confidence.inDoubt() {
			doubted = append(doubted, bc.table.export(r))
		} else {
			trusted = append(trusted, bc.table.export(r))
		}
	}
	for recs := range slices.Chunk(trusted, recordsPerBatch) {
		bc.send(slices.Clone(to), Gossip{From: bc.self.ID, Records: recs})
	}
	for recs := range slices.Chunk(doubted, recordsPerBatch) {
		bc.send(slices.Clone(to), Gossip{Records: recs})
	}
}

// gossipAbout returns a Gossip message with the record of r.
func (bc *broadcaster) gossipAbout(r *memberRow) Gossip {
	return Gossip{From: bc.self.ID, Records: []Record{bc.table.export(r)}}
}

// sendCorrection sends the record of r to a member that has an outdated one.
func (bc *broadcaster) sendCorrection(to ID, r *memberRow) { bc.send([]ID{to}, bc.gossipAbout(r)) }

// promptRefutation sends r the local record of r, so that r can refute a suspicion in it.
func (bc *broadcaster) promptRefutation(r *memberRow) {
	r.refutePromptedAt = bc.now
	bc.sendCorrection(r.ID, r)
}

// promptRefutationIfFailed tells the sender of a message that it is recorded as failed, if it is,
// so that it can refute that. It does so at most once per refutePromptEvery.
func (bc *broadcaster) promptRefutationIfFailed(sender ID) {
	if r := bc.table.remote(sender); r != nil && r.State == Failed && bc.now-r.refutePromptedAt >= refutePromptEvery {
		bc.promptRefutation(r)
	}
}

// send sends m to the given members. It skips unknown IDs, because an unauthenticated sender may
// name any ID.
func (bc *broadcaster) send(to []ID, m Message) {
	to = slices.DeleteFunc(to, func(id ID) bool { return bc.table.rows[id] == nil })
	if len(to) > 0 {
		bc.out.Sends = append(bc.out.Sends, Send{To: to, Msg: m})
	}
}
