package core

import (
	"slices"
	"time"
)

// vote is what another partner said of a member.
type vote struct {
	from  ID
	says  Evidence
	epoch uint64 // of the accused member
	seq   uint64
	at    time.Duration
}

// counts reports whether v counts at now for a member in this epoch. A vote may arrive
// before the record that raised the epoch; then it counts once that record is here.
func (v *vote) counts(epoch uint64, now time.Duration) bool {
	return v.epoch == epoch && now-v.at < voteLife
}

// tally counts the votes on a member.
type tally struct {
	all     int // partners, and others that voted
	accuse  int
	witness int // of accuse, without this peer's vote
	crash   int // of accuse, those that say Refuses
	hear    int
	noRoute int // of accuse, those that say NoRoute
}

func (t *tally) add(e Evidence) {
	switch {
	case e == Hears:
		t.hear++
	case e.accuses():
		t.accuse++
		if e == Refuses {
			t.crash++
		}
		if e == NoRoute {
			t.noRoute++
		}
	}
}

func (t *tally) witnesses(e Evidence) {
	if e.accuses() {
		t.witness++
	}
}

// count counts the votes on r. A partner whose own address refuses this peer is left out:
// it cannot vote, and waiting for it would only delay the decision.
func (c *Core) count(r *row) (t tally) {
	var scratch [2 * watchWidth]*row
	partners := c.voters(scratch[:0], r)
	for _, p := range partners {
		t.all++
		if p == c.self {
			t.add(c.ownVote(r))
			continue
		}
		if i := r.voteOf(p.ID); i >= 0 && r.votes[i].counts(r.Epoch, c.now) {
			t.add(r.votes[i].says)
			t.witnesses(r.votes[i].says)
		}
	}
	for _, v := range r.votes { // votes of members that are no partners of r any more
		if v.counts(r.Epoch, c.now) && !slices.ContainsFunc(partners, func(p *row) bool { return p.ID == v.from }) {
			if p := c.rows[v.from]; p != nil && p.State == Alive {
				t.all++
				t.add(v.says)
				t.witnesses(v.says)
			}
		}
	}
	return t
}

// ownVote returns this peer's own vote on r. A peer that is held up is slow to accuse, but it
// does not contradict others with an old sign of life.
func (c *Core) ownVote(r *row) Evidence {
	switch w := r.watch; {
	case w == nil:
		return Nothing
	case w.says == Hears && (!c.hears(r) || c.now-r.beatAt > silentAfter+stallWithin):
		return Nothing
	default:
		return w.says
	}
}

// voteOf returns the index of the vote of id, -1 if there is none.
func (r *row) voteOf(id ID) int {
	return slices.IndexFunc(r.votes, func(v vote) bool { return v.from == id })
}

// vote sends this peer's vote on its partner r to the other partners of r, and to r.
func (c *Core) vote(r *row, ask bool) {
	if c.self.State == Left {
		return
	}
	r.watch.told = c.now
	c.sendVote(r, r.watch.says, ask)
}

// answer sends this peer's vote on r to asker. If this peer hears r, it also tells the
// other partners from time to time, so that mistaken votes do not decide. A peer that was
// held up does not: such answers would keep a busy machine busy.
func (c *Core) answer(r *row, asker ID) {
	says := c.ownVote(r)
	if says == Hears && !c.heldUp() && c.now-r.answered >= crashWait/2 {
		r.answered = c.now
		c.sendVote(r, says, false)
		if slices.ContainsFunc(c.partnersOf(nil, r), func(p *row) bool { return p.ID == asker }) {
			return
		}
	}
	if says != Nothing && !c.cutOff {
		c.seq++
		c.send([]ID{asker}, Vote{About: r.ID, From: c.self.ID, Epoch: r.Epoch, Seq: c.seq, Says: says})
	}
}

func (c *Core) sendVote(r *row, says Evidence, ask bool) {
	c.seq++
	to := make([]ID, 0, 2*watchWidth+1)
	for _, p := range c.partnersOf(nil, r) {
		if p != c.self {
			to = append(to, p.ID)
		}
	}
	to = append(to, r.ID)
	c.send(to, Vote{About: r.ID, From: c.self.ID, Epoch: r.Epoch, Seq: c.seq, Says: says, Ask: ask})
}

// send sends m to the given members, leaving out those that are unknown: messages of
// strangers may name any ID.
func (c *Core) send(to []ID, m Message) {
	if to = slices.DeleteFunc(to, func(id ID) bool { return c.rows[id] == nil }); len(to) == 0 {
		return
	}
	c.out.Sends = append(c.out.Sends, Send{To: to, Msg: m})
}

// takeVote handles the vote of another member.
func (c *Core) takeVote(v Vote) {
	if v.From == c.self.ID || v.Says > Refuses {
		return
	}
	if v.About == c.self.ID {
		c.accusedBy(v)
		return
	}
	r := c.rows[v.About]
	if r == nil {
		if from := c.other(v.From); from != nil && c.now >= c.contacts.next {
			c.exchange(from) // it knows more than this peer, and waits for its answer
		}
		return
	}
	// One side has missed that r raised its epoch, or that r is gone. If it is the
	// sender, this tells it; if it is this peer, the sender answers.
	if v.Epoch != r.Epoch || v.Ask && r.State.gone() {
		c.send([]ID{v.From}, News{From: c.self.ID, Recs: []Rec{c.export(r)}})
	}
	if v.Epoch < r.Epoch || v.Epoch == r.Epoch && r.State.gone() {
		return
	}
	if v.Says != Nothing {
		c.store(r, v)
	}
	if v.Says == Refuses && r.watch != nil && !r.watch.says.accuses() && !r.watch.dialing && c.now-r.watch.dialed > redialAfter/4 {
		c.dial(r) // one accusation is enough to check it
	}
	if v.Ask {
		c.answer(r, v.From)
	}
	c.judge(r)
}

// store keeps the newest vote of each member on r, and at most maxVotes of them.
func (c *Core) store(r *row, v Vote) {
	i := r.voteOf(v.From)
	switch {
	case i < 0 && len(r.votes) < maxVotes:
		r.votes = append(r.votes, vote{v.From, v.Says, v.Epoch, v.Seq, c.now})
	case i < 0:
		oldest := 0
		for j, o := range r.votes {
			if o.at < r.votes[oldest].at {
				oldest = j
			}
		}
		r.votes[oldest] = vote{v.From, v.Says, v.Epoch, v.Seq, c.now}
	case v.Seq > r.votes[i].seq:
		r.votes[i] = vote{v.From, v.Says, v.Epoch, v.Seq, c.now}
	}
	c.heat(r)
}

// judge decides on r by the votes of its partners. Only a partner of r does so: others do
// not hear r, and one mistaken vote would decide.
func (c *Core) judge(r *row) {
	if r == c.self || r.State.gone() || c.self.State == Left {
		return
	}
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.epoch < r.Epoch || c.now-v.at >= voteLife })
	t := c.count(r)
	c.judgePending(r, t)
	if r.State.gone() || r.watch == nil {
		return
	}
	if t.crash > 0 {
		if r.refusedAt == 0 {
			r.refusedAt = c.now
		}
		if 2*t.crash > t.all || c.now-r.refusedAt >= crashWait && t.crash > t.hear+t.noRoute {
			c.verdict(r, Failed, Crashed)
			return
		}
	} else {
		r.refusedAt = 0
	}
	if t.accuse < 2 {
		r.accusedAt = 0
	} else if r.accusedAt == 0 {
		r.accusedAt = c.now
	}
	// Two accusers suffice if nobody hears r. A peer that is out of rotation, or hears
	// few partners, waits longer: the votes that it can count are no majority.
	wait := silenceWait
	if c.own.out || c.few > 0 {
		wait = doubtWait
	}
	unheard := c.ownVote(r).accuses() && r.accusedAt > 0 && c.now-r.accusedAt >= wait && t.hear == 0 && c.own.trouble == NoCause
	if r.State == Alive && (2*t.accuse > t.all && c.few == 0 || unheard) {
		cause := Overdue
		if t.noRoute > 0 {
			cause = Unreachable
		}
		c.verdict(r, Suspect, cause)
	}
	if r.swimDead || r.State == Suspect && c.now-r.since >= buryAfter {
		c.judgeSwim(r, t)
	}
	c.show(r)
}

// insist asks the partners of r again in each tick until there is a decision: answers may
// be lost.
func (c *Core) insist(r *row) {
	if w := r.watch; w != nil && r.State == Alive && r.accusedAt > 0 && !c.cutOff && w.told < c.now {
		w.told = c.now
		c.ask(r)
	}
}

// judgeSwim decides on r after SWIM declared it dead, or after r was suspect for
// buryAfter. Another partner must say that it does not hear r, and none that it does.
// Missing answers prove nothing.
func (c *Core) judgeSwim(r *row, t tally) {
	switch {
	case c.own.out || c.heldUp(): // SWIM's messages may be lost or late as well: leave it to others
	case !r.swimAsked:
		r.swimAsked, r.swimAt = true, c.now
		c.ask(r)
	case c.now-r.swimAt < askWait:
	case t.hear == 0 && t.noRoute == 0 && (t.witness > 0 || t.all == 1 && t.accuse == 1) && (r.Level == 0 && !r.ownWord() || c.now-r.beatAt >= unheardFor):
		c.verdict(r, Failed, Unreachable)
	case c.now-r.swimAt >= askAgain:
		r.swimAt = c.now
		c.ask(r)
		if t.hear > 0 { // SWIM is wrong; a table exchange corrects it
			c.contacts.want(r)
		}
	}
}

// ask asks the partners of r whether they hear it.
func (c *Core) ask(r *row) { c.sendVote(r, c.ownVote(r), true) }

// verdict changes the state of r to a worse one, and announces it to everybody.
func (c *Core) verdict(r *row, s State, cause Cause) {
	if c.cutOff && cause != Crashed {
		return
	}
	rec := Rec{Epoch: r.Epoch, State: s, Cause: cause}
	if !rec.worse(&r.Rec) {
		return
	}
	c.announceWith(r, func() { c.edit(r, func() { r.State, r.Cause = s, cause }) })
}
