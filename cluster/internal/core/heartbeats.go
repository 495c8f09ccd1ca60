package core

import (
	"time"
)

const (
	// maxAckBeats is the most heartbeats that are piggybacked on the ack of a ping.
	maxAckBeats = 64
)

// heartbeats gossips when each member was last alive. Members piggyback the heartbeats that they
// know on their acks to SWIM pings. A heartbeat here is a Beat: a member's uptime counter, and the
// time since the member reported it.
type heartbeats struct {
	*env
	table      *table
	confidence *confidence
	view       *view

	nextIndex int // index in table.byID of the member whose heartbeat is forwarded next
}

// handleBeats updates the last-seen and start times of members from forwarded heartbeats.
func (hb *heartbeats) handleBeats(beats []Beat) {
	for _, b := range beats {
		r := hb.table.rows[b.Peer]
		if r == nil || r == hb.self || b.Count <= r.beatCount {
			continue
		}
		r.beatCount = b.Count
		sentAt := hb.now - max(b.Age, 0)
		uptime := time.Duration(b.Count-1) * time.Second
		r.startedAt = sentAt - uptime
		if sentAt > r.lastSeen {
			r.lastSeen = sentAt
			b.Age = sentAt // in Output.Heard, Age is a point in time
			hb.out.Heard = append(hb.out.Heard, b)
			if hb.confidence.doubtSince > 0 {
				hb.view.refresh(r)
			}
		}
	}
}

// AppendAckBeats appends to dst the heartbeats to send with an ack, the local member's first. In a
// large cluster successive calls cover the other members round robin.
func (c *Core) AppendAckBeats(dst []Beat, now time.Duration) []Beat {
	return c.AppendBeats(dst, now, maxAckBeats)
}

// AppendBeats is like AppendAckBeats, with at most limit heartbeats. The Count of each is its
// member's uptime in seconds, rounded up.
func (c *Core) AppendBeats(dst []Beat, now time.Duration, limit int) []Beat {
	return c.beats.appendBeats(dst, now, limit)
}

func (hb *heartbeats) appendBeats(dst []Beat, now time.Duration, limit int) []Beat {
	dst = append(dst, Beat{Peer: hb.self.ID, Count: uint64(now/time.Second) + 1})
	i := 0
	n := len(hb.table.byID)
	for ; i < n && len(dst) < limit; i++ {
		r := hb.table.byID[(hb.nextIndex+i)%n]
		if r != hb.self && !r.State.gone() && r.beatCount > 0 {
			dst = append(dst, Beat{Peer: r.ID, Count: r.beatCount, Age: max(now-r.lastSeen, 0)})
		}
	}
	hb.nextIndex = (hb.nextIndex + i) % n
	return dst
}

// StartedAt returns an upper bound on the start time of the member id, on the clock of Step. It is
// negative if that member started before the local one. In a large cluster it may be seconds too
// late, because the Age of a forwarded heartbeat omits the time in transit.
func (c *Core) StartedAt(id ID) time.Duration {
	r := c.table.rows[id]
	switch {
	case r == nil:
		return c.now
	case r.beatCount == 0:
		return r.stateSince
	}
	return min(r.startedAt, r.stateSince)
}
