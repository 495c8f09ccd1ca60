package core

import (
	"bytes"
	"time"
)

// The tags and services of a member do not fit into a Rec. Their owner numbers them, and
// its Rec carries the newest number. A small record is sent to everybody; a member that
// lacks the newest number asks the owner. The core does not interpret the content.

// maxNumber bounds record numbers, which strangers may forge.
const maxNumber = 1 << 40

// fetch is the state of a request for a member's record.
type fetch struct {
	due  time.Duration // when to ask its owner next, 0 if nothing is missing
	wait time.Duration // until the request after that
}

// announced handles the announcement that r has a record of this number.
func (c *Core) announced(r *row, number uint64) {
	if number > maxNumber {
		return
	}
	if number > r.Rec.Number {
		c.edit(r, func() { r.Rec.Number = number })
	}
	c.lacks(r)
}

// lacks schedules a request for r's record if this peer lacks the newest one and r can
// answer. It must be called whenever either may have become true.
func (c *Core) lacks(r *row) {
	if r.Rec.Number > r.number && r.fetch.due == 0 && !r.State.gone() {
		r.fetch = fetch{due: c.now + c.rng.jitter(fetchAfter), wait: fetchAfter}
		c.heat(r)
	}
}

// fetchDue asks for r's record if it is due.
func (c *Core) fetchDue(r *row) {
	f := &r.fetch
	switch {
	case f.due == 0 || c.now < f.due:
	case r.State.gone():
		*f = fetch{}
	case c.fetches == fetchBurst: // the next tick goes on
	default:
		c.fetches++
		f.wait = min(2*f.wait, exchangeMost)
		f.due = c.now + c.rng.jitter(f.wait)
		c.send([]ID{r.ID}, Want{From: c.self.ID, Owner: r.ID})
	}
}

// takeRecord handles a received record.
func (c *Core) takeRecord(in Record) {
	r := c.rows[in.Peer]
	switch {
	case r == nil || in.Number > maxNumber:
		return
	case r == c.self:
		if in.Number > r.number || in.Number == r.number && !bytes.Equal(in.Body, r.body) {
			c.log(LogWarn, "somebody spread a record in this peer's name: contradicting it")
			c.number(in.Number + 1)
		}
		return
	case in.Number <= r.number:
		return
	}
	news := r.number > 0 || len(in.Body) > 0
	c.edit(r, func() { r.Rec.Number = max(r.Rec.Number, in.Number) })
	r.number, r.body, r.data = in.Number, in.Body, in.Data
	if r.number >= r.Rec.Number {
		r.fetch = fetch{}
	}
	if news {
		c.updated(r)
	}
	// Gossip reaches the members that the owner did not reach. A newcomer receives the
	// records of all, which are news to nobody else.
	if t := &c.contacts; t.joined && c.now-t.since > recordsMost {
		c.out.Sends = append(c.out.Sends, Send{Gossip: true, Msg: RecordOf{Peer: r.ID}})
	}
}

// setRecord changes this peer's own record.
func (c *Core) setRecord(in SetRecord) {
	c.self.body, c.self.data = in.Body, in.Data
	c.number(c.self.number + 1)
	c.updated(c.self)
}

// number gives this peer's record the number n, and sends it to everybody.
func (c *Core) number(n uint64) {
	s := c.self
	c.edit(s, func() { s.Rec.Number = min(n, maxNumber) })
	s.number = s.Rec.Number
	c.sendRecord()
}

// sendRecord sends this peer's record to everybody.
func (c *Core) sendRecord() {
	c.own.again = repeatTicks
	c.out.Sends = append(c.out.Sends, Send{To: c.everybody(), Gossip: true, Msg: RecordOf{Peer: c.self.ID}})
}
