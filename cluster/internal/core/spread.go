package core

import (
	"slices"
	"time"
)

const (
	// repeatTicks is after how many ticks a peer sends its record to everybody again:
	// gossip has reached most members by then, and the others would find out by comparing
	// tables, which takes seconds.
	repeatTicks = 3

	// selfSends is how many members a peer tells about itself: only one member sends these
	// datagrams.
	selfSends = 512

	// toldBy is how many partners tell each member of a large cluster about a verdict:
	// one may be dead too, or its datagram lost.
	toldBy = 2

	// maxRetellings bounds the verdicts whose tellers may turn out to have failed.
	maxRetellings = 1_024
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

// spreader decides who is told of a change.
type spreader struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet

	retellings []retelling // verdicts of the last massWithin
	again      int         // in how many ticks this peer's record is announced again, 0 if not
}

// announceWith changes r by change and announces it.
func (sp *spreader) announceWith(r *row, change func()) {
	change()
	r.told = sp.now
	to := append(sp.firstShare(r), r.ID)
	sp.out.Sends = append(sp.out.Sends, Send{To: to, Gossip: true, Msg: sp.newsOf(r)})
}

// passOn spreads news of r that this peer was told.
func (sp *spreader) passOn(r *row) {
	var to []ID
	if r.State > Alive && len(sp.table.ring) > directSends {
		to = sp.firstShare(r)
	}
	sp.out.Sends = append(sp.out.Sends, Send{To: to, Gossip: true, Msg: sp.newsOf(r)})
}

// newsOf returns the announcement of r. A peer that hears few partners does not vouch for a
// suspicion: it may belong to a group into which no packet gets.
func (sp *spreader) newsOf(r *row) News {
	news := News{From: sp.self.ID, Recs: []Rec{sp.table.export(r)}}
	if r.overdue() && (sp.confidence.doubt > 0 || sp.confidence.few > 0) {
		news.From = 0
	}
	return news
}

// firstShare returns the members that this peer tells about r at once.
func (sp *spreader) firstShare(r *row) (to []ID) {
	if len(sp.table.ring) <= directSends {
		for _, o := range sp.table.ring {
			if o != sp.self && o != r {
				to = append(to, o.ID)
			}
		}
		return to
	}
	tellers := sp.watches.around(make([]*row, 0, 2*watchWidth), r)
	if len(sp.retellings) < maxRetellings {
		sp.retellings = append(sp.retellings, retelling{r, tellers, sp.now})
	}
	return sp.share(r, tellers, nil)
}

// retell takes over the shares of tellers that turned out to have failed since the last
// tick.
func (sp *spreader) retell() {
	sp.retellings = slices.DeleteFunc(sp.retellings, func(t retelling) bool {
		return sp.now-t.at > massWithin || sp.table.rows[t.about.ID] != t.about || t.about.State == Alive
	})
	for i := range sp.retellings {
		t := &sp.retellings[i]
		tellers := sp.watches.around(nil, t.about)
		sp.send(sp.share(t.about, tellers, t.tellers), sp.newsOf(t.about))
		t.tellers = tellers
	}
}

// share returns the members that this peer must tell about r if tellers share the work,
// without those that it has told when the tellers were others.
func (sp *spreader) share(r *row, tellers, before []*row) (to []ID) {
	if !slices.Contains(tellers, sp.self) || slices.Equal(tellers, before) {
		return nil
	}
	for _, o := range sp.table.ring {
		if o != sp.self && o != r && sp.tells(tellers, o) && !sp.tells(before, o) {
			to = append(to, o.ID)
		}
	}
	return to
}

// tells reports whether this peer is one of the tellers that must tell o.
func (sp *spreader) tells(tellers []*row, o *row) bool {
	before, mine, one := 0, mix(sp.self.place^o.place), false
	for _, p := range tellers {
		one = one || p == sp.self
		if mix(p.place^o.place) > mine {
			before++
		}
	}
	return one && before < toldBy
}

// tell sends r its own record, so that r can refute it.
func (sp *spreader) tell(r *row) {
	r.told = sp.now
	sp.send([]ID{r.ID}, News{From: sp.self.ID, Recs: []Rec{sp.table.export(r)}})
}

// everybody returns the members to which this peer announces itself, at most selfSends:
// the nearest on the ring, and then the failed ones, because they may just have come back.
func (sp *spreader) everybody() []ID {
	to := make([]ID, 0, min(len(sp.table.byID), selfSends))
	at, _ := slices.BinarySearchFunc(sp.table.ring, sp.self, compareRing)
	if len(sp.table.ring) > selfSends { // half of them on either side
		at += len(sp.table.ring) - selfSends/2
	}
	for i := range sp.table.ring {
		if r := sp.table.ring[(at+i)%len(sp.table.ring)]; r != sp.self && len(to) < selfSends {
			to = append(to, r.ID)
		}
	}
	for _, r := range sp.table.missing {
		if r.State == Failed && len(to) < selfSends {
			to = append(to, r.ID)
		}
	}
	return to
}

// handOn spreads the record of a new member by gossip: that member tells only those that
// it knows, and others may join at the same time. Records in a first table are new only
// to this peer.
func (sp *spreader) handOn(r *row) {
	if !sp.firstTable {
		sp.out.Sends = append(sp.out.Sends, Send{Gossip: true, Msg: News{Recs: []Rec{sp.table.export(r)}}})
	}
}

// announceSelf sends this peer's record to everybody.
func (sp *spreader) announceSelf() {
	sp.again = repeatTicks
	sp.out.Sends = append(sp.out.Sends, Send{To: sp.everybody(), Gossip: true, Msg: News{From: sp.self.ID, Recs: []Rec{sp.table.export(sp.self)}}})
}

// sendRecord sends this peer's record to everybody.
func (sp *spreader) sendRecord() {
	sp.again = repeatTicks
	sp.out.Sends = append(sp.out.Sends, Send{To: sp.everybody(), Gossip: true, Msg: RecordOf{Peer: sp.self.ID}})
}

// send sends m to the given members, leaving out those that are unknown: messages of
// strangers may name any ID.
func (sp *spreader) send(to []ID, m Message) {
	if to = slices.DeleteFunc(to, func(id ID) bool { return sp.table.rows[id] == nil }); len(to) == 0 {
		return
	}
	sp.out.Sends = append(sp.out.Sends, Send{To: to, Msg: m})
}
