package core

import (
	"cmp"
	"slices"
	"time"
)

// export returns r's record as it is sent to others.
func (c *Core) export(r *row) Rec {
	rec := r.Rec
	rec.Age = c.now - r.since
	return rec
}

// Table appends the whole table to dst, beginning with this peer. A member whose record
// says alive but for which this peer cannot vouch has a Cause there.
func (c *Core) Table(dst []Rec) []Rec {
	dst = append(dst, c.export(c.self))
	for _, r := range c.byID {
		if r == c.self {
			continue
		}
		rec := c.export(r)
		if r.State == Alive && !c.vouched(r) {
			rec.Cause = Overdue
		}
		dst = append(dst, rec)
	}
	return dst
}

// takeNews handles announced records. It ignores this peer's own news, which it may send
// to an earlier instance at its own address: an answer would cause the next one.
func (c *Core) takeNews(in News) {
	if in.From == c.self.ID {
		return
	}
	for i := range in.Recs {
		rec := &in.Recs[i]
		c.merge(rec, !c.hearsay(rec, in.From), in.From)
	}
}

// hearsay reports whether an announced verdict may come from the far side of a broken
// network, where a few hosts take all others for dead.
func (c *Core) hearsay(rec *Rec, from ID) bool {
	switch r := c.rows[rec.ID]; {
	case r == nil || r.State != Alive || r.ID == from || c.ownVote(r).accuses():
		return false
	case rec.overdue():
		return from == 0 && c.silent <= watchWidth // if most had died, this peer would miss many too
	}
	return rec.State == Failed && rec.Cause == Unreachable // it would have been suspect first
}

// takeTable handles the table of another peer.
func (c *Core) takeTable(in Table) {
	if in.From == c.self.ID {
		c.own.twin = c.own.twin || len(in.Recs) > 0 && in.Recs[0].Name != c.self.Name
		return
	}
	c.firstTable = !c.contacts.joined
	c.contacts.met(c, in.From)
	if c.firstTable && len(in.Recs) > directSends {
		c.grow(len(in.Recs))
		c.log(LogInfo, "many members joined", "count", len(in.Recs))
	}
	for i := range in.Recs {
		rec := &in.Recs[i]
		if rec.State == Alive && rec.Cause != NoCause {
			if c.rows[rec.ID] == nil {
				rec.State = Suspect
			} else {
				rec.Cause = NoCause
			}
		}
		c.merge(rec, rec.ID == in.From, in.From)
	}
	if c.firstTable {
		c.announceSelf()
		c.sendRecord() // otherwise each member would ask for it
	}
}

// merge handles one record. fresh means that it was just decided, or comes from its
// owner, and is not hearsay.
func (c *Core) merge(rec *Rec, fresh bool, from ID) {
	if rec.ID == c.self.ID {
		c.told(rec, from)
		return
	}
	r := c.rows[rec.ID]
	switch {
	case r == nil:
		c.admit(rec)
		if r = c.rows[rec.ID]; r == nil {
			return
		}
		if fresh {
			r.spoke = c.now
		}
		if from != rec.ID && r.State == Alive && !c.firstTable && len(c.ring) <= directSends {
			c.send([]ID{r.ID}, News{From: c.self.ID, Recs: []Rec{c.export(c.self)}}) // r may not know this peer either
		}
		return
	case rec.Number > r.Rec.Number:
		c.announced(r, rec.Number)
	}
	// Two peers have drawn this ID: tell the one that is reached by it. That message has no
	// sender, so that it causes no further one.
	if rec.Name != r.Name && from != 0 {
		c.send([]ID{r.ID}, News{Recs: []Rec{*rec, c.export(r)}})
	}
	final := rec.State >= Left && (rec.State != Forgotten || r.State != Alive) // the far side of a partition forgets live members
	switch {
	case !rec.worse(&r.Rec):
		if fresh && from != 0 && from != rec.ID && r.Epoch > rec.Epoch {
			c.send([]ID{from}, News{From: c.self.ID, Recs: []Rec{c.export(r)}}) // the sender has missed that r raised its epoch
		}
	case r.State.gone() && !rec.State.gone() && len(c.ring) >= maxLive: // no room, as in admit
	case fresh || rec.ownWord() || final || r.State >= rec.State:
		c.adopt(r, rec)
		if fresh {
			c.passOn(r)
		}
		if len(r.votes) > 0 { // they arrived before rec
			c.judge(r)
		}
	default:
		c.suspend(r, rec)
	}
}

// admit adds a row for a record of an unknown instance, in the state that the record
// gives.
func (c *Core) admit(rec *Rec) {
	if rec.State.gone() {
		// This peer may have dropped it already, a little earlier than others.
		if keep := c.keep(rec.State); rec.Age >= keep-keep/16 || c.gone >= maxGone {
			return
		}
	} else if len(c.ring) >= maxLive {
		return
	}
	r := c.insert(*rec)
	c.contacts.drop(rec.ID)
	c.announced(r, rec.Number)
	r.beatAt = c.now
	if rec.State == Alive {
		c.handOn(r)
	}
}

// handOn spreads the record of a new member by gossip: that member tells only those that
// it knows, and others may join at the same time. Records in a first table are new only
// to this peer.
func (c *Core) handOn(r *row) {
	if !c.firstTable {
		c.out.Sends = append(c.out.Sends, Send{Gossip: true, Msg: News{Recs: []Rec{c.export(r)}}})
	}
}

// adopt updates r from rec.
func (c *Core) adopt(r *row, rec *Rec) {
	raised, from := rec.Epoch > r.Epoch, r.Addr
	if raised && r.State == Alive && rec.State == Alive {
		c.own.went(c.now, c.alive) // and it is back already
	}
	news := raised && (r.Version != rec.Version || r.Addr != rec.Addr)
	c.edit(r, func() {
		if r.State != rec.State {
			r.since = c.now - rec.Age
		}
		r.Epoch, r.State, r.Cause = rec.Epoch, rec.State, rec.Cause
		if raised {
			r.Prev, r.Addr, r.Level, r.Version = rec.Prev, rec.Addr, rec.Level, rec.Version
			r.WireMin, r.WireMax, r.Ext = rec.WireMin, rec.WireMax, rec.Ext
		}
	})
	r.pendingAt = 0
	if raised {
		r.spoke = c.now
		c.voidEvidence(r)
		c.heat(r) // SWIM may still hold it dead
		c.lacks(r)
	}
	if r.Addr != from && r.watch != nil {
		r.watch.proven = false
		c.dial(r)
	}
	if news {
		c.updated(r)
	}
}

// voidEvidence removes the evidence against r from before it raised its epoch.
func (c *Core) voidEvidence(r *row) {
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.epoch < r.Epoch })
	r.refusedAt, r.accusedAt, r.pendingAt, r.told = 0, 0, 0, 0
	r.swimAsked = false
	if w := r.watch; w != nil {
		switch {
		case w.says == NoRoute: // a new epoch does not make its address reachable
			w.told = 0
		case w.says.accuses():
			w.says, w.heard = Nothing, 0
		}
		if w.heard == 0 {
			w.since = c.now
		}
	}
}

// suspend tells r the verdict rec from a table exchange, and waits for its answer.
func (c *Core) suspend(r *row, rec *Rec) {
	if r.pendingAt > 0 && !rec.worse(r.pending) {
		return
	}
	if r.pendingAt == 0 {
		r.pendingAt = c.now
		c.ask(r)
	}
	pending := *rec
	r.pending = &pending
	c.send([]ID{r.ID}, News{From: c.self.ID, Recs: []Rec{pending}})
	c.heat(r)
}

// judgePending decides on a verdict from a table exchange after askWait.
func (c *Core) judgePending(r *row, t tally) {
	if r.pendingAt == 0 || c.now-r.pendingAt < askWait {
		return
	}
	p := r.pending
	r.pending, r.pendingAt = nil, 0
	if t.hear > 0 && t.hear >= t.accuse {
		return // its partners hear it, so its answer will come, or another exchange
	}
	if p.worse(&r.Rec) {
		c.adopt(r, p)
	}
}

// swim handles SWIM's opinion of an instance.
func (c *Core) swim(in Swim) {
	if in.Peer == c.self.ID {
		return
	}
	r := c.rows[in.Peer]
	if r == nil {
		c.contacts.heardOf(in.Peer, in.Addr, in.Dead, c.now)
		return
	}
	if r.swimDead != in.Dead {
		r.swimDead, r.swimAt, r.swimAsked = in.Dead, c.now, false
		c.heat(r)
		c.judge(r)
		c.show(r)
	}
}

// takeBeats handles heartbeats that others forwarded.
func (c *Core) takeBeats(beats []Beat) {
	for _, b := range beats {
		r := c.rows[b.Peer]
		if r == nil || r == c.self || b.Count <= r.beat {
			continue
		}
		r.beat = b.Count
		r.began = c.now - max(b.Age, 0) - time.Duration(b.Count-1)*time.Second
		if at := c.now - max(b.Age, 0); at > r.beatAt {
			r.beatAt = at
			b.Age = at
			c.out.Heard = append(c.out.Heard, b)
			if c.doubt > 0 {
				c.show(r)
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
	dst = append(dst, Beat{Peer: c.self.ID, Count: uint64(now/time.Second) + 1})
	i, n := 0, len(c.byID)
	for ; i < n && len(dst) < most; i++ {
		r := c.byID[(c.beatTurn+i)%n]
		if r != c.self && !r.State.gone() && r.beat > 0 {
			dst = append(dst, Beat{Peer: r.ID, Count: r.beat, Age: max(now-r.beatAt, 0)})
		}
	}
	c.beatTurn = (c.beatTurn + i) % n
	return dst
}

// Began returns when that peer started, at the latest. It is negative if the peer is older
// than this one. It may be seconds too late in a large cluster, because a heartbeat that
// others forward is older than they say.
func (c *Core) Began(id ID) time.Duration {
	r := c.rows[id]
	switch {
	case r == nil:
		return c.now
	case r.beat == 0:
		return r.since
	}
	return min(r.began, r.since)
}

// Hash returns the hash of the table.
func (c *Core) Hash() uint64 { return c.hash }

// keep returns how long an instance in state s is remembered.
func (c *Core) keep(s State) time.Duration {
	switch s {
	case Replaced:
		return replacedFor
	case Forgotten:
		return max(replacedFor, c.cfg.ForgetAfter)
	}
	return c.cfg.ForgetAfter
}

// expiry returns when sweep is due to forget or drop r, never if r may be alive.
func (c *Core) expiry(r *row) time.Duration {
	ephemeral := r.Ephemeral() && r != c.self
	switch {
	case ephemeral && (r.State == Failed || r.State == Left):
		return r.since + min(ephemeralFor, c.cfg.ForgetAfter)
	case r.State.gone():
		return r.since + c.keep(r.State)
	case ephemeral && r.departed(): // only shown as failed: the last survivor reaches no verdict
		return r.from + ephemeralFor
	}
	return never
}

// sweep drops the instances whose time to be remembered is over, and the oldest ones if
// there are more than maxGone. It forgets a failed one first, as an operator would: it may
// be on the other side of a partition.
func (c *Core) sweep() {
	var gone []*row
	for _, r := range c.byID {
		if c.expiry(r) != never {
			gone = append(gone, r)
		}
	}
	slices.SortStableFunc(gone, func(a, b *row) int { return cmp.Compare(a.since, b.since) })
	c.expires = never
	for i, r := range gone {
		switch at := c.expiry(r); {
		case len(gone)-i > maxGone && r.State.gone():
			c.drop(r)
		case at > c.now:
			c.expires = min(c.expires, at)
		case r.State <= Failed:
			c.edit(r, func() { r.State, r.Cause = Forgotten, NoCause })
		case r.State == Left && r.Ephemeral():
			// Members that do not know the flag would bring a dropped record back. All
			// versions hide a replaced instance, do not dial it, and drop it after replacedFor.
			c.edit(r, func() { r.State = Replaced })
		default:
			c.drop(r)
		}
	}
}

// drop removes r from the table and from what is shown.
func (c *Core) drop(r *row) {
	c.remove(r)
	r.hidden = true
	c.show(r)
}
