package core

import (
	"slices"
	"time"
)

// Evidence is what a partner says of a member. Values from Silent on accuse it.
type Evidence uint8

const (
	Nothing Evidence = iota
	Hears            // it heard the member within silentAfter
	Silent           // it did not
	NoRoute          // it hears the member but cannot dial its address
	Refuses          // the member's address refuses, or another instance answers there
)

func (e Evidence) accuses() bool { return e >= Silent }

// watch is this peer's view of one of its partners.
type watch struct {
	succ    bool          // this peer dials it, and keeps the stream open
	out     bool          // that stream is open, according to the present tick
	since   time.Duration // when the watch began, or the epoch was raised
	heard   time.Duration // when its last byte arrived, 0 if none has
	broke   time.Duration // when a stream last broke: what was heard before proves nothing
	says    Evidence      // what this peer says of it
	at      time.Duration // since when it has said so
	told    time.Duration // when the others were last told
	dialing bool
	dialed  time.Duration // when the last dial began
	proven  bool          // a dial to its address succeeded
	acked   time.Duration // when it last answered a ping
	held    int           // share of time in which heartbeats to it were delayed, in 1/1024
	late    int           // share of time in which its heartbeats were late, in 1/1024
}

// followRing watches the partners that the ring now gives this peer, and no others.
func (c *Core) followRing() {
	c.ringMoved = false
	if c.self.State == Left {
		return
	}
	var scratch [4 * watchWidth]*row
	after, _ := c.walk(scratch[:0], 1)
	all, usual := c.walk(after, -1)
	succs := len(after)
	for _, r := range slices.Clone(c.partners) {
		if !slices.Contains(all, r) {
			c.unwatch(r)
		}
	}
	for i, r := range all {
		// A member beyond the usual partners does not expect this peer, so this peer
		// dials it.
		succ := i >= usual || slices.Contains(all[:succs], r)
		if r.watch == nil {
			r.watch = &watch{since: c.now}
			c.partners = append(c.partners, r)
		} else if r.watch.succ && !succ {
			c.hang(r, true)
			r.watch.dialing = false // no result of the dial will come
		}
		fresh := succ && !r.watch.succ
		if r.watch.succ = succ; fresh && !r.watch.dialing {
			c.dial(r)
		}
	}
	for i := 0; i < len(c.hot); i++ { // with other partners there may be a majority now
		if r := c.hot[i]; r.doubtful() {
			c.judge(r)
		}
	}
}

// unwatch stops watching r, and closes its streams.
func (c *Core) unwatch(r *row) {
	c.partners = without(c.partners, r)
	r.watch = nil
	r.refusedAt, r.accusedAt = 0, 0 // only a partner keeps them up to date
	c.hang(r, false)
	c.touched = append(c.touched, r)
}

// hang closes the streams of r. One that this Step asked for is not dialled.
func (c *Core) hang(r *row, onlyOut bool) {
	c.out.Dials = slices.DeleteFunc(c.out.Dials, func(d Dial) bool { return d.Peer == r.ID })
	c.out.Closes = append(c.out.Closes, Close{Peer: r.ID, OnlyOut: onlyOut})
}

// dial asks for a stream to r, or only for a probe if r is to dial this peer.
func (c *Core) dial(r *row) {
	w := r.watch
	w.dialing, w.dialed = true, c.now
	c.out.Dials = append(c.out.Dials, Dial{Peer: r.ID, Addr: r.Addr, Probe: !w.succ})
}

// up handles a new stream to or from id.
func (c *Core) up(id ID, out bool) {
	r := c.other(id)
	if r == nil {
		return
	}
	if r.State.gone() { // it is alive: tell it what its record says
		c.tell(r)
		return
	}
	w := r.watch
	if w == nil {
		return
	}
	if out {
		w.proven, w.dialing = true, false
	} else {
		c.own.noRoute = false // somebody could dial this peer
	}
	c.heard(r, c.now)
	if !w.proven && !w.dialing {
		c.dial(r) // r can dial this peer; find out whether this peer can dial r
	}
}

// dialled handles the result of a dial.
func (c *Core) dialled(id ID, result DialResult) {
	r := c.other(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.dialing = false
	switch result {
	case Answered:
		w.proven = true
		c.heard(r, c.now)
	case Refused:
		if c.hears(r) || r.spoke > w.broke && c.now-r.spoke <= silentAfter {
			w.proven = false
			c.noRoute(r) // it is alive, and a firewall refuses
		} else {
			c.say(r, Refuses)
		}
	case TimedOut:
		if c.hears(r) && !c.heldUp() {
			c.noRoute(r)
		}
	}
}

// noRoute handles a failed dial to r, which is heard. It counts only after the first
// second of a watch: one failure may be a lost packet.
func (c *Core) noRoute(r *row) {
	if w := r.watch; !w.proven && c.now-w.since > redialAfter {
		c.say(r, NoRoute)
	}
}

// broke handles a stream of r that ended without a closing message.
func (c *Core) broke(id ID) {
	r := c.other(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.since, w.heard, w.broke = max(w.since, w.heard), 0, c.now // the silence counts from the last byte
	if w.says == Hears {
		w.says = Nothing // so that say announces when it is heard again
	}
	c.dial(r)
}

// hears reports whether r is a partner that was heard within silentAfter.
func (c *Core) hears(r *row) bool {
	w := r.watch
	return w != nil && w.heard > 0 && c.now-w.heard <= silentAfter
}

// heard records that r was heard at a time.
func (c *Core) heard(r *row, at time.Duration) {
	w := r.watch
	if w == nil || at < max(w.heard, w.since, w.broke) {
		return
	}
	w.heard = max(at, 1)
	r.beatAt = max(r.beatAt, at)
	if c.doubt > 0 {
		c.show(r)
	}
	if w.says != NoRoute || w.proven {
		c.say(r, Hears)
	}
	if r.State == Suspect && c.now-r.told >= tellEvery {
		c.tell(r)
		// r cannot refute that nobody can dial it. A partner that has dialled it can.
		if r.Cause == Unreachable && w.proven && c.count(r).noRoute == 0 {
			c.vote(r, false)
		}
	}
	if c.cutOff {
		c.setCutOff(false)
		c.own.trouble = NoCause // it was Deaf
		c.tryReturn()
	}
}

// say changes what this peer says of r to e. It tells the other partners if that accuses
// r, or ends a doubt.
func (c *Core) say(r *row, e Evidence) {
	w := r.watch
	if w == nil || w.says == e || w.says == Refuses && e == Silent {
		return
	}
	old := w.says
	w.says, w.at = e, c.now
	c.ringMoved = c.ringMoved || e == Refuses || old == Refuses
	if e.accuses() {
		c.heat(r)
		if !c.cutOff {
			c.vote(r, true)
		}
	} else if old.accuses() || len(r.votes) > 0 {
		c.vote(r, false)
	}
	c.judge(r)
	c.touched = append(c.touched, r)
}

// readLinks updates the partners from the state of the watch streams.
func (c *Core) readLinks(links []Link) {
	for _, r := range c.partners {
		r.watch.out = false
	}
	for _, l := range links {
		r := c.rows[l.Peer]
		if r == nil || r.watch == nil {
			continue
		}
		w := r.watch
		w.out = l.Out
		if l.Out && l.Pending <= hopelessAfter && !c.cutOff && !c.heldUp() {
			average(&w.held, l.Pending > stalledAfter)
		}
		r.beatAt = max(r.beatAt, l.Heard) // w.heard may be later: see forgive
		if l.Heard > w.heard {
			c.heard(r, l.Heard)
		}
	}
	for _, r := range c.partners {
		average(&r.watch.late, c.now-max(r.watch.heard, r.watch.since) > BeatEvery+stalledAfter)
	}
}

// average updates s, an exponential moving average of how often something was bad, in
// 1/1024. Rounding ends its decay just below lossyTicks, which is below all limits.
func average(s *int, bad bool) {
	now := 0
	if bad {
		now = 1024
	}
	*s += (now - *s) / lossyTicks
}

// redial dials partners that are silent or whose address is unproven: at most watchWidth
// in each tick, in turn.
func (c *Core) redial() {
	dials := 0
	for i, n := 0, len(c.partners); i < n; i++ {
		r := c.partners[(c.dialTurn+i)%n]
		w := r.watch
		since := c.now - w.dialed
		if w.dialing || ((c.now-max(w.heard, w.since) <= redialAfter && (!w.succ || w.out)) || since <= redialAfter) && (w.proven || since <= proveEvery) {
			continue
		}
		if dials++; dials > watchWidth {
			c.dialTurn = (c.dialTurn + i) % n
			return
		}
		c.dial(r)
	}
}

// listen accuses the partners that are silent, and renews accusations: at most watchWidth
// in each tick, so that a peer that is short of CPU time does not take it from others.
func (c *Core) listen() {
	if c.self.State == Left {
		return
	}
	c.redial()
	c.countHeard()
	renewed := 0
	for _, r := range c.partners { // partners change at the end of a Step only
		w := r.watch
		if c.now-max(w.heard, w.since) > silentAfter {
			c.say(r, Silent)
		}
		if w.says.accuses() && !c.cutOff && c.now-w.told > renewEvery && renewed < watchWidth {
			renewed++
			c.renew(r)
		}
	}
}

// late handles a time in which this process did not run: others were not silent then, and
// it was not healthy.
func (c *Core) late(gap time.Duration) {
	c.forgive(gap)
	for _, r := range c.hot {
		for i, v := range r.votes {
			if v.says.accuses() { // patience does not keep these
				c.postpone(&r.votes[i].at, gap)
			}
		}
	}
	c.postpone(&c.own.clean, gap)
	c.postpone(&c.ticked, gap)
	c.own.patience = min(c.own.patience+gap, stallWithin)
	c.own.stalled = c.now
	c.out.Stalled = gap
}

// bePatient forgives most of the time since the last tick, while this peer has patience left.
// It gets as much as it was held up, because a busy machine may hold up others, too.
// Without this a cluster that is short of CPU time accuses healthy members, and the votes and
// the dials to new partners keep it short of CPU time.
func (c *Core) bePatient() {
	passed := min(c.now-c.ticked, c.own.patience)
	if c.ticked = c.now; passed > 0 {
		c.own.patience -= passed
		c.forgive(passed - passed/slowerBy)
	}
}

// forgive takes a time out of all waits for others.
func (c *Core) forgive(d time.Duration) {
	forgive := func(at *time.Duration) { c.postpone(at, d) }
	for _, r := range c.partners {
		forgive(&r.watch.heard)
		forgive(&r.watch.since)
		forgive(&r.watch.at)
		forgive(&r.watch.acked)
	}
	for _, r := range c.hot {
		for i, v := range r.votes {
			if !v.says.accuses() {
				forgive(&r.votes[i].at)
			}
		}
		forgive(&r.refusedAt)
		forgive(&r.accusedAt)
		forgive(&r.pendingAt)
	}
	forgive(&c.cutAt)
	forgive(&c.contacts.acked)
	forgive(&c.contacts.at) // so it also dials fewer of the lost members
}

// postpone makes a past time later by d, unless it is 0.
func (c *Core) postpone(at *time.Duration, d time.Duration) {
	if *at > 0 {
		*at = min(*at+d, c.now)
	}
}

// heldUp reports whether this process was held up within stallWithin.
func (c *Core) heldUp() bool { return c.own.stalled > 0 && c.now-c.own.stalled < stallWithin }

// renew repeats an accusation. Once a silent member is suspect, only that member needs it:
// it waits for the end of the accusations. The other partners are asked again before the
// next verdict.
func (c *Core) renew(r *row) {
	if r.State == Alive || r.watch.says != Silent {
		c.vote(r, true)
		return
	}
	c.seq++
	r.watch.told = c.now
	c.send([]ID{r.ID}, Vote{About: r.ID, From: c.self.ID, Epoch: r.Epoch, Seq: c.seq, Says: r.watch.says, Ask: true})
}
