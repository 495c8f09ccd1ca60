package core

import (
	"slices"
	"time"
)

const (
	// lossyTicks is 6 s in ticks: the time constant of the moving average of delayed
	// time.
	lossyTicks = 30
)

// detector turns what the watch streams show into this peer's evidence about its partners.
type detector struct {
	*env
	table      *table
	confidence *confidence
	watches    *watchSet
	view       *view
	spread     *spreader
	repair     *repairer
	search     *searcher
	own        *selfState
	voting     *voting
}

// followRing watches the partners that the ring now gives this peer, and no others.
func (dt *detector) followRing() {
	dt.table.ringFollowed()
	if dt.self.State == Left {
		return
	}
	var scratch [4 * watchWidth]*row
	after, _ := dt.watches.walk(scratch[:0], 1)
	all, usual := dt.watches.walk(after, -1)
	succs := len(after)
	for _, r := range slices.Clone(dt.watches.partners) {
		if !slices.Contains(all, r) {
			dt.watches.unwatch(r)
		}
	}
	for i, r := range all {
		// A member beyond the usual partners does not expect this peer, so this peer
		// dials it.
		succ := i >= usual || slices.Contains(all[:succs], r)
		if r.watch == nil {
			dt.watches.begin(r)
		} else if r.watch.succ && !succ {
			dt.watches.hang(r, true)
			r.watch.dialing = false // no result of the dial will come
		}
		fresh := succ && !r.watch.succ
		if r.watch.succ = succ; fresh && !r.watch.dialing {
			dt.watches.dial(r)
		}
	}
	for i := 0; i < len(dt.table.hot); i++ { // with other partners there may be a majority now
		if r := dt.table.hot[i]; r.doubtful() {
			dt.voting.judge(r)
		}
	}
}

// up handles a new stream to or from id.
func (dt *detector) up(id ID, out bool) {
	r := dt.table.other(id)
	if r == nil {
		return
	}
	if r.State.gone() { // it is alive: tell it what its record says
		dt.spread.tell(r)
		return
	}
	w := r.watch
	if w == nil {
		return
	}
	if out {
		w.proven = true
		w.dialing = false
	} else {
		dt.own.dialledByPartner()
	}
	dt.heard(r, dt.now)
	if !w.proven && !w.dialing {
		dt.watches.dial(r) // r can dial this peer; find out whether this peer can dial r
	}
}

// dialled handles the result of a dial.
func (dt *detector) dialled(id ID, result DialResult) {
	r := dt.table.other(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.dialing = false
	switch result {
	case Answered:
		w.proven = true
		dt.heard(r, dt.now)
	case Refused:
		if dt.watches.hears(r) || r.spoke > w.broke && dt.now-r.spoke <= silentAfter {
			w.proven = false
			dt.noRoute(r) // it is alive, and a firewall refuses
		} else {
			dt.say(r, Refuses)
		}
	case TimedOut:
		if dt.watches.hears(r) && !dt.confidence.heldUp() {
			dt.noRoute(r)
		}
	}
}

// noRoute handles a failed dial to r, which is heard. It counts only after the first
// second of a watch: one failure may be a lost packet.
func (dt *detector) noRoute(r *row) {
	if w := r.watch; !w.proven && dt.now-w.since > redialAfter {
		dt.say(r, NoRoute)
	}
}

// broke handles a stream of r that ended without a closing message.
func (dt *detector) broke(id ID) {
	r := dt.table.other(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.since, w.heard, w.broke = max(w.since, w.heard), 0, dt.now // the silence counts from the last byte
	if w.says == Hears {
		w.says = Nothing // so that say announces when it is heard again
	}
	dt.watches.dial(r)
}

// heard records that r was heard at a time.
func (dt *detector) heard(r *row, at time.Duration) {
	w := r.watch
	if w == nil || at < max(w.heard, w.since, w.broke) {
		return
	}
	w.heard = max(at, 1)
	r.beatAt = max(r.beatAt, at)
	if dt.confidence.doubt > 0 {
		dt.view.show(r)
	}
	if w.says != NoRoute || w.proven {
		dt.say(r, Hears)
	}
	if r.State == Suspect && dt.now-r.told >= tellEvery {
		dt.spread.tell(r)
		// r cannot refute that nobody can dial it. A partner that has dialled it can.
		if r.Cause == Unreachable && w.proven && dt.voting.count(r).noRoute == 0 {
			dt.voting.vote(r, false)
		}
	}
	if dt.confidence.cutOff {
		dt.setCutOff(false)
		dt.own.hearsAgain()
	}
}

// say changes what this peer says of r to e. It tells the other partners if that accuses
// r, or ends a doubt.
func (dt *detector) say(r *row, e Evidence) {
	w := r.watch
	if w == nil || w.says == e || w.says == Refuses && e == Silent {
		return
	}
	old := w.says
	w.says = e
	w.at = dt.now
	if e == Refuses || old == Refuses {
		dt.table.moveRing()
	}
	if e.accuses() {
		dt.table.schedule(r)
		if !dt.confidence.cutOff {
			dt.voting.vote(r, true)
		}
	} else if old.accuses() || len(r.votes) > 0 {
		dt.voting.vote(r, false)
	}
	dt.voting.judge(r)
	dt.table.touch(r)
}

// readLinks updates the partners from the state of the watch streams.
func (dt *detector) readLinks(links []Link) {
	for _, r := range dt.watches.partners {
		r.watch.out = false
	}
	for _, l := range links {
		r := dt.table.rows[l.Peer]
		if r == nil || r.watch == nil {
			continue
		}
		w := r.watch
		w.out = l.Out
		if l.Out && l.Pending <= hopelessAfter && !dt.confidence.cutOff && !dt.confidence.heldUp() {
			average(&w.held, l.Pending > stalledAfter)
		}
		r.beatAt = max(r.beatAt, l.Heard) // w.heard may be later: see forgive
		if l.Heard > w.heard {
			dt.heard(r, l.Heard)
		}
	}
	for _, r := range dt.watches.partners {
		average(&r.watch.late, dt.now-max(r.watch.heard, r.watch.since) > BeatEvery+stalledAfter)
	}
}

// listen accuses the partners that are silent, and renews accusations: at most watchWidth
// in each tick, so that a peer that is short of CPU time does not take it from others.
func (dt *detector) listen() {
	if dt.self.State == Left {
		return
	}
	dt.watches.redial()
	dt.countHeard()
	renewed := 0
	for _, r := range dt.watches.partners { // partners change at the end of a Step only
		w := r.watch
		// A member that has just returned needs a new stream: a redial and two round trips.
		opening := w.heard == 0 && r.Epoch > 1 && r.direct > w.broke && dt.now-r.direct <= 2*silentAfter
		if dt.now-max(w.heard, w.since) > silentAfter && !opening {
			dt.say(r, Silent)
		}
		if w.says.accuses() && !dt.confidence.cutOff && dt.now-w.told > renewEvery && renewed < watchWidth {
			renewed++
			dt.voting.renew(r)
		}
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
