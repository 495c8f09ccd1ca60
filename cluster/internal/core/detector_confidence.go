package core

import (
	"slices"
	"time"
)

const (
	// stallWithin is how soon after this process did not run an accusation is attributed
	// to that: the silence until it was noticed, a vote and its answer. For at most as long
	// it is patient with others.
	stallWithin = 3 * time.Second

	// slowerBy is how much slower time counts for a peer that is patient: as much as the
	// local health multiplier of Lifeguard stretches the timeouts of SWIM.
	slowerBy = 8
)

// confidence is how far this peer can trust its own observations.
type confidence struct {
	*env

	cutOff   bool          // no partner is heard
	cutAt    time.Duration // when cutOff became true
	cutLong  bool          // that was buryAfter ago: all others are shown as failed
	silent   int           // partners that do not answer
	few      int           // ticks in a row in which few partners were heard, at most 2
	doubt    time.Duration // since when this peer has doubted its view, 0 if it does not
	stalled  time.Duration // when this process last did not run for a while
	patience time.Duration // for how long its waits still pass slower, at most stallWithin
	ticked   time.Duration // when the last Tick was, plus the gaps of Late since
}

// heldUp reports whether this process was held up within stallWithin.
func (cf *confidence) heldUp() bool { return cf.stalled > 0 && cf.now-cf.stalled < stallWithin }

// A peer that hears few of its partners, or none, cannot tell which members are alive: they
// may be gone, or it may be cut off. What it shows then is for its own view alone.

// countHeard counts the partners that are heard, and updates cutOff and doubt.
func (dt *detector) countHeard() {
	silent, heard, all := 0, 0, 0
	anybody := false
	for _, r := range dt.watches.partners { // followRing changes partners, but only at the end of a Step
		w := r.watch
		quiet := dt.now - max(w.heard, w.since)
		hears := dt.watches.hears(r)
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
	if all-heard != dt.confidence.silent { // the ring walk goes on for as many more members
		dt.confidence.silent, dt.table.ringMoved = all-heard, true
	}
	if !anybody { // nobody could answer a ping, so silence does not mean that UDP is blocked
		dt.repair.acked = dt.now
	}
	dt.updateDoubt(all > 2 && 3*heard <= min(all, 3*watchWidth))
	switch { // being cut off ends in heard, or here when all others are known to be gone
	case !anybody && silent > 1:
		dt.setCutOff(true)
	case len(dt.watches.partners) == 0:
		dt.setCutOff(false)
	}
	if dt.confidence.cutOff && !dt.confidence.cutLong && dt.now-dt.confidence.cutAt >= buryAfter {
		dt.confidence.cutLong = true
		dt.view.showAll()
	}
}

// updateDoubt updates whether this peer doubts its view. It begins to when few partners
// are heard in two ticks in a row, even if an earlier doubt has not ended. From then on it
// shows as alive only members with a sign of life since.
func (dt *detector) updateDoubt(few bool) {
	switch {
	case !few:
		dt.confidence.few = 0
	case dt.confidence.few < 2:
		if dt.confidence.few++; dt.confidence.few == 2 {
			dt.setDoubt(dt.now)
		}
	}
	if dt.confidence.few == 0 && dt.confidence.doubt > 0 && !dt.confidence.cutOff && !slices.ContainsFunc(dt.watches.partners, func(r *row) bool { return r.State == Alive && !dt.watches.hears(r) }) {
		dt.setDoubt(0)
	}
}

func (dt *detector) setDoubt(since time.Duration) {
	dt.confidence.doubt = since
	dt.view.showAll()
}

// setCutOff records whether no partner at all is heard. Then this peer is cut off, or the
// last one alive, and it accuses nobody.
func (dt *detector) setCutOff(cut bool) {
	if cut == dt.confidence.cutOff {
		return
	}
	dt.confidence.cutOff, dt.confidence.cutLong = cut, false
	if cut {
		dt.confidence.cutAt, dt.confidence.doubt = dt.now, dt.now
		dt.log(LogWarn, "no partner answers: this peer is cut off, or the last one", "fix", "check this host's network")
	} else {
		dt.log(LogInfo, "partners answer again")
	}
	dt.view.showAll()
	if !cut {
		dt.repair.retryAll()
		for _, r := range dt.watches.partners {
			if !dt.watches.hears(r) && !r.watch.dialing {
				dt.watches.dial(r)
			}
		}
	}
}

// late handles a time in which this process did not run: others were not silent then, and
// it was not healthy.
func (dt *detector) late(gap time.Duration) {
	dt.extendDeadlines(gap)
	for _, r := range dt.table.hot {
		for i, v := range r.votes {
			if v.says.accuses() { // patience does not keep these
				dt.postpone(&r.votes[i].at, gap)
			}
		}
	}
	dt.postpone(&dt.own.clean, gap)
	dt.postpone(&dt.confidence.ticked, gap)
	dt.confidence.patience = min(dt.confidence.patience+gap, stallWithin)
	dt.confidence.stalled = dt.now
	dt.out.Stalled = gap
}

// applyLocalHealth forgives most of the time since the last tick, while this peer has patience left.
// It gets as much as it was held up, because a busy machine may hold up others, too.
// Without this a cluster that is short of CPU time accuses healthy members, and the votes and
// the dials to new partners keep it short of CPU time.
func (dt *detector) applyLocalHealth() {
	passed := min(dt.now-dt.confidence.ticked, dt.confidence.patience)
	if dt.confidence.ticked = dt.now; passed > 0 {
		dt.confidence.patience -= passed
		dt.extendDeadlines(passed - passed/slowerBy)
	}
}

// extendDeadlines takes a time out of all waits for others.
func (dt *detector) extendDeadlines(d time.Duration) {
	forgive := func(at *time.Duration) { dt.postpone(at, d) }
	for _, r := range dt.watches.partners {
		forgive(&r.watch.heard)
		forgive(&r.watch.since)
		forgive(&r.watch.at)
		forgive(&r.watch.acked)
	}
	for _, r := range dt.table.hot {
		for i, v := range r.votes {
			if !v.says.accuses() {
				forgive(&r.votes[i].at)
			}
		}
		forgive(&r.refusedAt)
		forgive(&r.accusedAt)
		forgive(&r.pendingAt)
	}
	forgive(&dt.confidence.cutAt)
	forgive(&dt.repair.acked)
	forgive(&dt.repair.at) // so it also dials fewer of the lost members
}
