package core

import (
	"slices"
	"time"
)

const (
	// delayAverageTicks is the time constant, in ticks (6 s), of the moving averages of heartbeat
	// delay.
	delayAverageTicks = 30
)

// detector is the local failure detector. It monitors the partners, the ring neighbours with which
// the local member exchanges heartbeats over TCP connections (watch streams). It turns heartbeats,
// broken streams and dial results into Evidence, on which voting decides. A partner is heard while
// its heartbeats arrive. To accuse it is to vote that it is silent or cannot be dialled. A watch is
// the monitoring state for one partner.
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

// updatePartners starts and stops watches so that they match the current ring. The local member
// dials the partners that follow it on the ring (clockwise), and is dialled by those that precede
// it.
func (dt *detector) updatePartners() {
	dt.table.clearRingChanged()
	if dt.self.State == Left {
		return
	}
	var scratch [4 * watchWidth]*memberRow
	clockwise, _ := dt.watches.appendToWatch(scratch[:0], 1)
	wanted, usualEnd := dt.watches.appendToWatch(clockwise, -1)
	numClockwise := len(clockwise)
	for _, r := range slices.Clone(dt.watches.partners) {
		if !slices.Contains(wanted, r) {
			dt.watches.unwatch(r)
		}
	}
	for i, r := range wanted {
		// The members from index usualEnd on are extra partners, watched in place of silent ones.
		// They do not expect that, so the local member must dial them.
		isDialer := i >= usualEnd || slices.Contains(wanted[:numClockwise], r)
		if r.watch == nil {
			dt.watches.startWatch(r)
		} else if r.watch.isDialer && !isDialer {
			dt.watches.closeStreams(r, true)
			r.watch.dialing = false // no result of the dial will come
		}
		becameDialer := isDialer && !r.watch.isDialer
		r.watch.isDialer = isDialer
		if becameDialer && !r.watch.dialing {
			dt.watches.dial(r)
		}
	}
	// With a different set of partners the existing votes may now be a majority.
	for i := 0; i < len(dt.table.scheduled); i++ {
		if r := dt.table.scheduled[i]; r.awaitsVerdict() {
			dt.voting.judge(r)
		}
	}
}

// handleStreamUp handles a new stream to or from id. outbound is true if the local member dialled
// it.
func (dt *detector) handleStreamUp(id ID, outbound bool) {
	r := dt.table.remote(id)
	if r == nil {
		return
	}
	if r.State.gone() { // r is alive after all: send it its record to refute
		dt.broadcaster.promptRefutation(r)
		return
	}
	w := r.watch
	if w == nil {
		return
	}
	if outbound {
		w.addrVerified = true
		w.dialing = false
	} else {
		dt.selfState.dialledByPartner()
	}
	dt.markHeard(r, dt.now)
	if !w.addrVerified && !w.dialing {
		dt.watches.dial(r) // r can dial the local member; check the opposite direction
	}
}

// handleDialResult updates the evidence on id with the result of a dial.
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
		recentlyAnnounced := r.announcedAt > w.brokenAt && dt.now-r.announcedAt <= silentAfter
		if dt.watches.hears(r) || recentlyAnnounced {
			w.addrVerified = false
			dt.reportNoRoute(r) // r is alive, so a firewall refused the dial
		} else {
			dt.setEvidence(r, Refuses)
		}
	case TimedOut:
		if dt.watches.hears(r) && !dt.confidence.recentlyStalled() {
			dt.reportNoRoute(r)
		}
	}
}

// reportNoRoute sets the evidence NoRoute after a failed dial to a partner that is heard. It
// ignores failures in the first second of a watch, which may be a single lost packet.
func (dt *detector) reportNoRoute(r *memberRow) {
	if w := r.watch; !w.addrVerified && dt.now-w.startedAt > redialAfter {
		dt.setEvidence(r, NoRoute)
	}
}

// handleStreamBroken handles a stream of id that ended without a closing message, and redials.
func (dt *detector) handleStreamBroken(id ID) {
	r := dt.table.remote(id)
	if r == nil || r.watch == nil {
		return
	}
	w := r.watch
	w.startedAt = max(w.startedAt, w.lastHeard) // the silence counts from the last byte
	w.lastHeard = 0
	w.brokenAt = dt.now
	if w.evidence == Hears {
		w.evidence = NoEvidence // so that setEvidence sees a change when r is heard again
	}
	dt.watches.dial(r)
}

// markHeard records that the partner r was heard at the given time, and withdraws accusations that
// this disproves.
func (dt *detector) markHeard(r *memberRow, at time.Duration) {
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
	if r.State == Suspect && dt.now-r.refutePromptedAt >= refutePromptEvery {
		dt.broadcaster.promptRefutation(r)
		// r cannot test whether its own address can be dialled. The local member has dialled it, so
		// it sends a vote that lets r end the suspicion.
		if r.Cause == Unreachable && w.addrVerified && dt.voting.countVotes(r).noRoute == 0 {
			dt.voting.castVote(r, false)
		}
	}
	if dt.confidence.cutOff {
		dt.setCutOff(false)
		dt.selfState.onReconnected()
	}
}

// setEvidence sets the local evidence on r to e. It sends a vote to r's other partners if e accuses
// r, withdraws an accusation, or answers their votes.
func (dt *detector) setEvidence(r *memberRow, e Evidence) {
	w := r.watch
	if w == nil || w.evidence == e {
		return
	}
	if w.evidence == Refuses && e == Silent { // a refusal is the stronger evidence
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
		w.outboundOpen = l.Outbound
		if l.Outbound {
			dt.watches.recordEcho(l.EchoWait)
		}
		if l.Outbound && l.EchoWait <= streamBrokenAfter && !dt.confidence.cutOff && !dt.confidence.recentlyStalled() {
			updateAverage(&w.sendDelayShare, l.EchoWait > echoDelayedAfter)
		}
		r.lastSeen = max(r.lastSeen, l.LastHeard) // not w.lastHeard, which local stalls move forward
		if l.LastHeard > w.lastHeard {
			dt.markHeard(r, l.LastHeard)
		}
	}
	for _, r := range dt.watches.partners {
		updateAverage(&r.watch.recvDelayShare, dt.now-max(r.watch.lastHeard, r.watch.startedAt) > BeatEvery+echoDelayedAfter)
	}
}

// accuseSilent accuses the partners that are silent, and renews earlier accusations. It renews at
// most watchWidth per tick, so that an overloaded local member, to which all partners seem silent,
// does not flood others with votes.
func (dt *detector) accuseSilent() {
	if dt.self.State == Left {
		return
	}
	dt.watches.redial()
	dt.updateConfidence()
	renewed := 0
	for _, r := range dt.watches.partners { // partners change at the end of a Step only
		w := r.watch
		if dt.now-max(w.lastHeard, w.startedAt) > silentAfter {
			dt.setEvidence(r, Silent)
		}
		if w.evidence.accuses() && !dt.confidence.cutOff && dt.now-w.lastVoteAt > renewAccusationEvery && renewed < watchWidth {
			renewed++
			dt.voting.renewAccusation(r)
		}
	}
}

// updateAverage adds a sample to avg, an exponential moving average of the share of bad samples, in
// 1/1024. Because of integer division, avg stops falling once it is below delayAverageTicks. That is
// harmless: the thresholds for packet loss are all higher.
func updateAverage(avg *int, bad bool) {
	sample := 0
	if bad {
		sample = 1024
	}
	*avg += (sample - *avg) / delayAverageTicks
}
