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
	table       *table
	confidence  *confidence
	watches     *watchSet
	view        *view
	broadcaster *broadcaster
	antiEntropy *antiEntropy
	reconnector *reconnector
	selfState   *selfState
	voting      *voting
}

// updatePartners watches the partners that the ring now gives this peer, and no others.
func (dt *detector) updatePartners() {
	dt.table.clearRingChanged()
	if dt.self.State == Left {
		return
	}
	var scratch [4 * watchWidth]*row
	clockwise, _ := dt.watches.walk(scratch[:0], 1)
	wanted, usualEnd := dt.watches.walk(clockwise, -1)
	numClockwise := len(clockwise)
	for _, r := range slices.Clone(dt.watches.partners) {
		if !slices.Contains(wanted, r) {
			dt.watches.unwatch(r)
		}
	}
	for i, r := range wanted {
		// A member beyond the usual partners does not expect this peer, so this peer
		// dials it.
		isDialer := i >= usualEnd || slices.Contains(wanted[:numClockwise], r)
		if r.watch == nil {
			dt.watches.startWatch(r)
		} else if r.watch.isDialer && !isDialer {
			dt.watches.closeStreams(r, true)
			r.watch.dialing = false // no result of the dial will come
		}
		becameDialer := isDialer && !r.watch.isDialer
		if r.watch.isDialer = isDialer; becameDialer && !r.watch.dialing {
			dt.watches.dial(r)
		}
	}
	for i := 0; i < len(dt.table.scheduled); i++ { // with other partners there may be a majority now
		if r := dt.table.scheduled[i]; r.awaitsVerdict() {
			dt.voting.judge(r)
		}
	}
}

// handleStreamUp handles a new stream to or from id.
func (dt *detector) handleStreamUp(id ID, out bool) {
	r := dt.table.remote(id)
	if r == nil {
		return
	}
	if r.State.gone() { // it is alive: tell it what its record says
		dt.broadcaster.notify(r)
		return
	}
	w := r.watch
	if w == nil {
		return
	}
	if out {
		w.addrVerified = true
		w.dialing = false
	} else {
		dt.selfState.dialledByPartner()
	}
	dt.markHeard(r, dt.now)
	if !w.addrVerified && !w.dialing {
		dt.watches.dial(r) // r can dial this peer; find out whether this peer can dial r
	}
}

// handleDialResult handles the result of a dial.
func (dt *detector) handleDialResult(id ID, result DialResult) {
	r := dt.table.remote(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.dialing = false
	switch result {
	case Answered:
		w.addrVerified = true
		dt.markHeard(r, dt.now)
	case Refused:
		if dt.watches.hears(r) || r.lastNewsAt > w.brokenAt && dt.now-r.lastNewsAt <= silentAfter {
			w.addrVerified = false
			dt.reportNoRoute(r) // it is alive, and a firewall refuses
		} else {
			dt.setEvidence(r, Refuses)
		}
	case TimedOut:
		if dt.watches.hears(r) && !dt.confidence.recentlyStalled() {
			dt.reportNoRoute(r)
		}
	}
}

// reportNoRoute handles a failed dial to r, which is heard. It counts only after the first
// second of a watch: one failure may be a lost packet.
func (dt *detector) reportNoRoute(r *row) {
	if w := r.watch; !w.addrVerified && dt.now-w.startedAt > redialAfter {
		dt.setEvidence(r, NoRoute)
	}
}

// handleStreamBroken handles a stream of r that ended without a closing message.
func (dt *detector) handleStreamBroken(id ID) {
	r := dt.table.remote(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.startedAt, w.lastHeard, w.brokenAt = max(w.startedAt, w.lastHeard), 0, dt.now // the silence counts from the last byte
	if w.evidence == Hears {
		w.evidence = Nothing // so that say announces when it is heard again
	}
	dt.watches.dial(r)
}

// markHeard records that r was heard at a time.
func (dt *detector) markHeard(r *row, at time.Duration) {
	w := r.watch
	if w == nil || at < max(w.lastHeard, w.startedAt, w.brokenAt) {
		return
	}
	w.lastHeard = max(at, 1)
	r.lastSeen = max(r.lastSeen, at)
	if dt.confidence.doubtSince > 0 {
		dt.view.refresh(r)
	}
	if w.evidence != NoRoute || w.addrVerified {
		dt.setEvidence(r, Hears)
	}
	if r.State == Suspect && dt.now-r.notifiedAt >= notifyEvery {
		dt.broadcaster.notify(r)
		// r cannot refute that nobody can dial it. A partner that has dialled it can.
		if r.Cause == Unreachable && w.addrVerified && dt.voting.countVotes(r).noRoute == 0 {
			dt.voting.castVote(r, false)
		}
	}
	if dt.confidence.cutOff {
		dt.setCutOff(false)
		dt.selfState.onReconnected()
	}
}

// setEvidence changes what this peer says of r to e. It tells the other partners if that accuses
// r, or ends a doubt.
func (dt *detector) setEvidence(r *row, e Evidence) {
	w := r.watch
	if w == nil || w.evidence == e || w.evidence == Refuses && e == Silent {
		return
	}
	old := w.evidence
	w.evidence = e
	w.evidenceSince = dt.now
	if e == Refuses || old == Refuses {
		dt.table.markRingChanged()
	}
	if e.accuses() {
		dt.table.schedule(r)
		if !dt.confidence.cutOff {
			dt.voting.castVote(r, true)
		}
	} else if old.accuses() || len(r.votes) > 0 {
		dt.voting.castVote(r, false)
	}
	dt.voting.judge(r)
	dt.table.markDirty(r)
}

// readLinks updates the partners from the state of the watch streams.
func (dt *detector) readLinks(links []Link) {
	for _, r := range dt.watches.partners {
		r.watch.outboundOpen = false
	}
	for _, l := range links {
		r := dt.table.rows[l.Peer]
		if r == nil || r.watch == nil {
			continue
		}
		w := r.watch
		w.outboundOpen = l.Out
		if l.Out && l.Pending <= streamBrokenAfter && !dt.confidence.cutOff && !dt.confidence.recentlyStalled() {
			updateAverage(&w.sendDelayShare, l.Pending > echoDelayedAfter)
		}
		r.lastSeen = max(r.lastSeen, l.Heard) // w.heard may be later: see forgive
		if l.Heard > w.lastHeard {
			dt.markHeard(r, l.Heard)
		}
	}
	for _, r := range dt.watches.partners {
		updateAverage(&r.watch.recvDelayShare, dt.now-max(r.watch.lastHeard, r.watch.startedAt) > BeatEvery+echoDelayedAfter)
	}
}

// accuseSilent accuses the partners that are silent, and renews accusations: at most watchWidth
// in each tick, so that a peer that is short of CPU time does not take it from others.
func (dt *detector) accuseSilent() {
	if dt.self.State == Left {
		return
	}
	dt.watches.redial()
	dt.updateConfidence()
	renewed := 0
	for _, r := range dt.watches.partners { // partners change at the end of a Step only
		w := r.watch
		// A member that has just returned needs a new stream: a redial and two round trips.
		opening := w.lastHeard == 0 && r.Epoch > 1 && r.directNewsAt > w.brokenAt && dt.now-r.directNewsAt <= 2*silentAfter
		if dt.now-max(w.lastHeard, w.startedAt) > silentAfter && !opening {
			dt.setEvidence(r, Silent)
		}
		if w.evidence.accuses() && !dt.confidence.cutOff && dt.now-w.lastVoteAt > renewEvery && renewed < watchWidth {
			renewed++
			dt.voting.renewAccusation(r)
		}
	}
}

// updateAverage updates s, an exponential moving average of how often something was bad, in
// 1/1024. Rounding ends its decay just below lossyTicks, which is below all limits.
func updateAverage(avg *int, bad bool) {
	sample := 0
	if bad {
		sample = 1024
	}
	*avg += (sample - *avg) / lossyTicks
}
