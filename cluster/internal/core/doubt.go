package core

import (
	"slices"
	"time"
)

// A peer that hears few of its partners, or none, cannot tell which members are alive: they
// may be gone, or it may be cut off. What it shows then is for its own view alone.

// countHeard counts the partners that are heard, and updates cutOff and doubt.
func (c *Core) countHeard() {
	silent, heard, all := 0, 0, 0
	anybody := false
	for _, r := range c.partners { // followRing changes partners, but only at the end of a Step
		w := r.watch
		quiet := c.now - max(w.heard, w.since)
		hears := c.hears(r)
		anybody = anybody || hears
		if quiet > silentAfter {
			silent++ // accuse nobody yet: if no partner is heard, this peer is cut off
		}
		if w.says != Refuses && (hears || quiet > silentAfter-redialAfter) {
			all++
			if hears {
				heard++
			}
		}
	}
	if all-heard != c.silent { // the ring walk goes on for as many more members
		c.silent, c.ringMoved = all-heard, true
	}
	if !anybody { // nobody could answer a ping, so silence does not mean that UDP is blocked
		c.contacts.acked = c.now
	}
	c.updateDoubt(all > 2 && 3*heard <= min(all, 3*watchWidth))
	switch { // being cut off ends in heard, or here when all others are known to be gone
	case !anybody && silent > 1:
		c.setCutOff(true)
	case len(c.partners) == 0:
		c.setCutOff(false)
	}
	if c.cutOff && !c.cutLong && c.now-c.cutAt >= buryAfter {
		c.cutLong = true
		c.showAll()
	}
}

// updateDoubt updates whether this peer doubts its view. It begins to when few partners
// are heard in two ticks in a row, even if an earlier doubt has not ended. From then on it
// shows as alive only members with a sign of life since.
func (c *Core) updateDoubt(few bool) {
	switch {
	case !few:
		c.few = 0
	case c.few < 2:
		if c.few++; c.few == 2 {
			c.setDoubt(c.now)
		}
	}
	if c.few == 0 && c.doubt > 0 && !c.cutOff && !slices.ContainsFunc(c.partners, func(r *row) bool { return r.State == Alive && !c.hears(r) }) {
		c.setDoubt(0)
	}
}

func (c *Core) setDoubt(since time.Duration) {
	c.doubt = since
	c.showAll()
}

func (c *Core) showAll() {
	for _, r := range c.byID {
		if !r.State.gone() {
			c.show(r)
		}
	}
}

// vouched reports whether this peer is sure that r is alive: it does not doubt its view,
// or it has had a sign of life of r since it began to.
func (c *Core) vouched(r *row) bool {
	return c.doubt == 0 || c.hears(r) || r.beatAt > c.doubt && (r.watch == nil || r.watch.says != Silent)
}

// setCutOff records whether no partner at all is heard. Then this peer is cut off, or the
// last one alive, and it accuses nobody.
func (c *Core) setCutOff(cut bool) {
	if cut == c.cutOff {
		return
	}
	c.cutOff, c.cutLong = cut, false
	if cut {
		c.cutAt, c.doubt = c.now, c.now
		c.log(LogWarn, "no partner answers: this peer is cut off, or the last one", "fix", "check this host's network")
	} else {
		c.log(LogInfo, "partners answer again")
	}
	c.showAll()
	if !cut {
		c.contacts.retryAll(c)
		for _, r := range c.partners {
			if !c.hears(r) && !r.watch.dialing {
				c.dial(r)
			}
		}
	}
}
