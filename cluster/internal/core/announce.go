package core

import (
	"slices"
	"time"
)

// News of a member must reach everybody. Everybody hands it on by gossip, once, so that it
// also gets through when packets are lost. That takes up to a second, so it is told directly
// as well. In a small cluster whoever decides something tells all others. In a large one the
// neighbours of a member that must leave rotation share this work: each member is told by
// two of them, those that a hash of the pair puts first. When many members fail at once, some
// of the neighbours have failed too, and nobody knows that yet. As soon as that is known, the
// present neighbours take over their shares.

// retelling is a verdict whose tellers may turn out to have failed.
type retelling struct {
	about   *row
	tellers []*row
	at      time.Duration
}

// announceWith changes r by change and announces it.
func (c *Core) announceWith(r *row, change func()) {
	change()
	r.told = c.now
	to := append(c.firstShare(r), r.ID)
	c.out.Sends = append(c.out.Sends, Send{To: to, Gossip: true, Msg: c.newsOf(r)})
}

// passOn spreads news of r that this peer was told.
func (c *Core) passOn(r *row) {
	var to []ID
	if r.State > Alive && len(c.ring) > directSends {
		to = c.firstShare(r)
	}
	c.out.Sends = append(c.out.Sends, Send{To: to, Gossip: true, Msg: c.newsOf(r)})
}

// newsOf returns the announcement of r. A peer that hears few partners does not vouch for a
// suspicion: it may belong to a group into which no packet gets.
func (c *Core) newsOf(r *row) News {
	news := News{From: c.self.ID, Recs: []Rec{c.export(r)}}
	if r.overdue() && (c.doubt > 0 || c.few > 0) {
		news.From = 0
	}
	return news
}

// firstShare returns the members that this peer tells about r at once.
func (c *Core) firstShare(r *row) (to []ID) {
	if len(c.ring) <= directSends {
		for _, o := range c.ring {
			if o != c.self && o != r {
				to = append(to, o.ID)
			}
		}
		return to
	}
	tellers := c.around(make([]*row, 0, 2*watchWidth), r)
	if len(c.retellings) < maxRetellings {
		c.retellings = append(c.retellings, retelling{r, tellers, c.now})
	}
	return c.share(r, tellers, nil)
}

// retell takes over the shares of tellers that turned out to have failed since the last
// tick.
func (c *Core) retell() {
	c.retellings = slices.DeleteFunc(c.retellings, func(t retelling) bool {
		return c.now-t.at > massWithin || c.rows[t.about.ID] != t.about || t.about.State == Alive
	})
	for i := range c.retellings {
		t := &c.retellings[i]
		tellers := c.around(nil, t.about)
		c.send(c.share(t.about, tellers, t.tellers), c.newsOf(t.about))
		t.tellers = tellers
	}
}

// share returns the members that this peer must tell about r if tellers share the work,
// without those that it has told when the tellers were others.
func (c *Core) share(r *row, tellers, before []*row) (to []ID) {
	if !slices.Contains(tellers, c.self) || slices.Equal(tellers, before) {
		return nil
	}
	for _, o := range c.ring {
		if o != c.self && o != r && c.tells(tellers, o) && !c.tells(before, o) {
			to = append(to, o.ID)
		}
	}
	return to
}

// around appends to dst the next watchWidth members with a vote on either side of r's
// place on the ring. r need not be on the ring.
func (c *Core) around(dst []*row, r *row) []*row {
	at, _ := slices.BinarySearchFunc(c.ring, r, compareRing)
	n := len(c.ring)
	for _, step := range []int{1, -1} {
		for i, found := 0, 0; i < min(n, walkLimit) && found < watchWidth; i++ {
			o := c.ring[(at+i)%n]
			if step < 0 {
				o = c.ring[(at-1-i+n)%n]
			}
			if o != r && (o == c.self || c.votes(o)) {
				dst = append(dst, o)
				found++
			}
		}
	}
	return dst
}

// tells reports whether this peer is one of the tellers that must tell o.
func (c *Core) tells(tellers []*row, o *row) bool {
	before, mine, one := 0, mix(c.self.place^o.place), false
	for _, p := range tellers {
		one = one || p == c.self
		if mix(p.place^o.place) > mine {
			before++
		}
	}
	return one && before < toldBy
}

// tell sends r its own record, so that r can refute it.
func (c *Core) tell(r *row) {
	r.told = c.now
	c.send([]ID{r.ID}, News{From: c.self.ID, Recs: []Rec{c.export(r)}})
}
