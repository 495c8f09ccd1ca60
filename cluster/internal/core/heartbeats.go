package core

import (
	"time"
)

const (
	// maxDigestBeats is how many heartbeats travel with the answer to a ping.
	maxDigestBeats = 64
)

// heartbeats are the signs of life that members relay to one another in their acks.
type heartbeats struct {
	*env
	table      *table
	confidence *confidence
	view       *view

	nextIndex int // index in byID of the heartbeat that Digest forwards next
}

// handleBeats handles heartbeats that others forwarded.
func (hb *heartbeats) handleBeats(beats []Beat) {
	for _, b := range beats {
		r := hb.table.rows[b.Peer]
		if r == nil || r == hb.self || b.Count <= r.beatCount {
			continue
		}
		r.beatCount = b.Count
		r.startedAt = hb.now - max(b.Age, 0) - time.Duration(b.Count-1)*time.Second
		if at := hb.now - max(b.Age, 0); at > r.lastSeen {
			r.lastSeen = at
			b.Age = at
			hb.out.Heard = append(hb.out.Heard, b)
			if hb.confidence.doubtSince > 0 {
				hb.view.refresh(r)
			}
		}
	}
}

// Digest appends to dst the heartbeats to send with an ack, this peer's own first. In a
// large cluster the others take turns.
func (c *Core) Digest(dst []Beat, now time.Duration) []Beat { return c.Beats(dst, now, maxDigestBeats) }

// Beats is like Digest, with at most so many heartbeats. The Count of each is the time for
// which its member has run, in seconds, rounded up.
func (c *Core) Beats(dst []Beat, now time.Duration, limit int) []Beat {
	return c.beats.digest(dst, now, limit)
}

func (hb *heartbeats) digest(dst []Beat, now time.Duration, limit int) []Beat {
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

// Began returns when that peer started, at the latest. It is negative if the peer is older
// than this one. It may be seconds too late in a large cluster, because a heartbeat that
// others forward is older than they say.
func (c *Core) Began(id ID) time.Duration {
	r := c.table.rows[id]
	switch {
	case r == nil:
		return c.now
	case r.beatCount == 0:
		return r.stateSince
	}
	return min(r.startedAt, r.stateSince)
}
