package core

import (
	"time"
)

const (
	// digestBeats is how many heartbeats travel with the answer to a ping.
	digestBeats = 64
)

// heartbeats are the signs of life that members relay to one another in their acks.
type heartbeats struct {
	*env
	table      *table
	confidence *confidence
	view       *view

	turn int // index in byID of the heartbeat that Digest forwards next
}

// take handles heartbeats that others forwarded.
func (hb *heartbeats) take(beats []Beat) {
	for _, b := range beats {
		r := hb.table.rows[b.Peer]
		if r == nil || r == hb.self || b.Count <= r.beat {
			continue
		}
		r.beat = b.Count
		r.began = hb.now - max(b.Age, 0) - time.Duration(b.Count-1)*time.Second
		if at := hb.now - max(b.Age, 0); at > r.beatAt {
			r.beatAt = at
			b.Age = at
			hb.out.Heard = append(hb.out.Heard, b)
			if hb.confidence.doubt > 0 {
				hb.view.show(r)
			}
		}
	}
}

// Digest appends to dst the heartbeats to send with an ack, this peer's own first. In a
// large cluster the others take turns.
func (c *Core) Digest(dst []Beat, now time.Duration) []Beat { return c.Beats(dst, now, digestBeats) }

// Beats is like Digest, with at most so many heartbeats. The Count of each is the time for
// which its member has run, in seconds, rounded up.
func (c *Core) Beats(dst []Beat, now time.Duration, most int) []Beat {
	return c.beats.digest(dst, now, most)
}

func (hb *heartbeats) digest(dst []Beat, now time.Duration, most int) []Beat {
	dst = append(dst, Beat{Peer: hb.self.ID, Count: uint64(now/time.Second) + 1})
	i := 0
	n := len(hb.table.byID)
	for ; i < n && len(dst) < most; i++ {
		r := hb.table.byID[(hb.turn+i)%n]
		if r != hb.self && !r.State.gone() && r.beat > 0 {
			dst = append(dst, Beat{Peer: r.ID, Count: r.beat, Age: max(now-r.beatAt, 0)})
		}
	}
	hb.turn = (hb.turn + i) % n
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
	case r.beat == 0:
		return r.since
	}
	return min(r.began, r.since)
}
