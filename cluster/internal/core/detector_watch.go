package core

import (
	"slices"
	"time"
)

const (
	// watchWidth is how many members are watched on either side of the local member on the ring.
	// These are its partners: it monitors their heartbeats, and votes on whether they are alive.
	// Six partners still have a majority if two of them are dead.
	watchWidth = 3

	// maxSuspectDials is the number of suspects up to which every due redial is made. With more
	// suspects, redials are sampled. It was chosen in the simulator.
	maxSuspectDials = 4

	// maxRingWalk is the most ring positions that a search for partners visits in one direction.
	maxRingWalk = 64
)

// watch is the local member's monitoring state for one partner. Partners exchange heartbeats over
// a TCP connection, the watch stream. A partner is heard while its heartbeats arrive.
type watch struct {
	isDialer     bool          // the local member dials the stream and keeps it open
	outboundOpen bool          // the dialled stream was open at the last tick
	dialing      bool          // a dial is in progress
	lastDialAt   time.Duration // when the last dial began
	addrVerified bool          // a dial to the partner's address has succeeded

	startedAt time.Duration // when the watch began or restarted; silence counts from here
	lastHeard time.Duration // when the partner's last byte arrived, 0 if none has
	brokenAt  time.Duration // when a stream last broke; earlier heartbeats prove nothing
	lastAckAt time.Duration // when the partner last answered a ping

	evidence      Evidence      // the local member's observation of the partner
	evidenceSince time.Duration // when evidence last changed
	lastVoteAt    time.Duration // when evidence was last sent as a vote

	sendDelayShare int // share of time in which heartbeats to the partner were delayed, in 1/1024
	recvDelayShare int // share of time in which heartbeats from the partner were late, in 1/1024
}

// watchSet chooses and tracks the partners of the local member. The ring that it chooses from
// contains all alive and suspect members, ordered by a hash of their ID.
type watchSet struct {
	*env
	table      *table
	confidence *confidence

	partners   []*memberRow // in the order in which their watches began
	nextRedial int          // index in partners of the next one to redial

	echoedUntil time.Duration // some partner has echoed the heartbeats that were sent before this; 0 if unknown
}

// recordEcho records that a partner has echoed all heartbeats but those of the last wait.
func (ws *watchSet) recordEcho(wait time.Duration) { ws.echoedUntil = max(ws.echoedUntil, ws.now-wait) }

// ringAt returns the member that is offset positions from index at, wrapping around the ring.
// offset may be negative.
func ringAt(ring []*memberRow, at, offset int) *memberRow {
	n := len(ring)
	return ring[((at+offset)%n+n)%n]
}

// nearestHeard returns the nearest partner that is heard, or nil if there is none. step is the
// direction on the ring: 1 or -1.
func (ws *watchSet) nearestHeard(step int) *memberRow {
	ring := ws.table.ring
	at, _ := slices.BinarySearchFunc(ring, ws.self, compareRing)
	for i := 1; i < len(ring) && i <= maxRingWalk; i++ {
		if o := ringAt(ring, at, i*step); ws.hears(o) {
			return o
		}
	}
	return nil
}

// appendRandom appends random alive members to the list until it has n entries, skipping members
// that the local member accuses. It may find fewer if suitable members are rare.
func (ws *watchSet) appendRandom(to []ID, n int) []ID {
	ring := ws.table.ring
	for try := 0; try < 16*n && len(to) < n && len(ring) > 0; try++ {
		o := ring[ws.rng.next()%uint64(len(ring))]
		if o != ws.self && o.State == Alive && !ws.ownVote(o).accuses() && !slices.Contains(to, o.ID) {
			to = append(to, o.ID)
		}
	}
	return to
}

// confirmedAlive reports whether the local member is sure that r is alive: either it hears enough
// partners to trust its table, or it has had a sign of life from r since it lost that trust
// (confidence.doubtSince).
func (ws *watchSet) confirmedAlive(r *memberRow) bool {
	if ws.confidence.doubtSince == 0 || ws.hears(r) {
		return true
	}
	silent := r.watch != nil && r.watch.evidence == Silent
	return r.lastSeen > ws.confidence.doubtSince && !silent
}

// lossy reports whether most links of the local member lose packets, which shows as delayed
// heartbeats. limit is the highest acceptable median share of time with delays, in 1/1024. Both
// outgoing and incoming heartbeats must be delayed: if only the dialled streams were slow, the
// fault might be the neighbours'. Only the oldest links count: as many as width partners on either
// side have.
func (ws *watchSet) lossy(limit, width int) bool {
	var scratch [2][4 * watchWidth]int
	sendDelays := scratch[0][:0]
	recvDelays := scratch[1][:0]
	for _, r := range ws.partners {
		if r.watch.isDialer && len(sendDelays) < width {
			sendDelays = append(sendDelays, r.watch.sendDelayShare)
		}
		if len(recvDelays) < 2*width {
			recvDelays = append(recvDelays, r.watch.recvDelayShare)
		}
	}
	return len(sendDelays) >= 3 && median(sendDelays) > limit && median(recvDelays) > limit/recvLimitDivisor
}

// countHeard returns the number of partners that are heard.
func (ws *watchSet) countHeard() (n int) {
	for _, r := range ws.partners {
		if ws.hears(r) {
			n++
		}
	}
	return n
}

// startWatch makes r a partner.
func (ws *watchSet) startWatch(r *memberRow) {
	r.watch = &watch{startedAt: ws.now}
	ws.partners = append(ws.partners, r)
}

// unwatch stops watching r, and closes its streams.
func (ws *watchSet) unwatch(r *memberRow) {
	ws.partners = deleteRow(ws.partners, r)
	r.watch = nil
	// Only a partner of r keeps these times up to date.
	r.dialRefusedSince = 0
	r.accusedSince = 0
	ws.closeStreams(r, false)
	ws.table.markDirty(r)
}

// closeStreams closes the streams of r, or only the outbound one, and cancels any dial to r that
// this Step has requested.
func (ws *watchSet) closeStreams(r *memberRow, onlyOutbound bool) {
	ws.out.Dials = slices.DeleteFunc(ws.out.Dials, func(d Dial) bool { return d.Peer == r.ID })
	ws.out.Closes = append(ws.out.Closes, Close{Peer: r.ID, OnlyOutbound: onlyOutbound})
}

// dial requests a stream to r. If opening the stream is r's job, it requests only a probe: a
// connection that checks that r answers, and is then closed.
func (ws *watchSet) dial(r *memberRow) {
	w := r.watch
	w.dialing = true
	w.lastDialAt = ws.now
	ws.out.Dials = append(ws.out.Dials, Dial{Peer: r.ID, Addr: r.Addr, Probe: !w.isDialer})
}

// hears reports whether r is a partner that was heard within silentAfter.
func (ws *watchSet) hears(r *memberRow) bool {
	w := r.watch
	return w != nil && w.lastHeard > 0 && ws.now-w.lastHeard <= silentAfter
}

// redial dials the partners that are silent, lack their outbound stream or have an unverified
// address: at most watchWidth per tick, round robin.
func (ws *watchSet) redial() {
	dials := 0
	n := len(ws.partners)
	for i := range n {
		r := ws.partners[(ws.nextRedial+i)%n]
		if !r.watch.dialDue(ws.now) || ws.shouldDeferRedial(r) {
			continue
		}
		dials++
		if dials > watchWidth {
			ws.nextRedial = (ws.nextRedial + i) % n
			return
		}
		ws.dial(r)
	}
}

// dialDue reports whether the partner should be dialled now, to replace its stream or to verify
// its address.
func (w *watch) dialDue(now time.Duration) bool {
	if w.dialing {
		return false
	}
	sinceDial := now - w.lastDialAt
	silent := now-max(w.lastHeard, w.startedAt) > redialAfter
	streamMissing := w.isDialer && !w.outboundOpen
	needsStream := silent || streamMissing
	if needsStream && sinceDial > redialAfter {
		return true
	}
	return !w.addrVerified && sinceDial > verifyAddrEvery
}

// mayBeOpening reports whether the stream of the unheard partner r may still be opening. A new
// partner, or one that has just refuted a suspicion, has streamOpensWithin. Any other has until it
// counts as silent.
func (ws *watchSet) mayBeOpening(r *memberRow) bool {
	w := r.watch
	isNew := w.lastHeard == 0 && w.brokenAt < w.startedAt && ws.now-w.startedAt <= streamOpensWithin
	hasRefuted := r.Incarnation > 1 && ws.now-r.announcedAt <= streamOpensWithin
	return isNew || hasRefuted || ws.now-max(w.lastHeard, w.startedAt) <= silentAfter
}

// shouldDeferRedial randomly decides to put off a dial to r for a tick if r is one of many silent
// suspects. Many suspects indicate a partition, and one successful dial detects that it has healed.
// So all of them together are dialled only as often as maxSuspectDials suspects would be. A suspect
// that recovers on its own is not missed, because it dials its partners itself.
func (ws *watchSet) shouldDeferRedial(r *memberRow) bool {
	suspects := uint64(len(ws.table.ring) - ws.table.numAlive)
	return suspects > maxSuspectDials && r.overdue() && !ws.hears(r) && !ws.confidence.cutOff && ws.rng.next()%suspects >= maxSuspectDials
}

// appendToWatch appends to dst the members to watch in one ring direction, and returns the index in
// dst after the last usual partner.
//
// The usual partners are the next watchWidth members that can vote, plus any members between them
// that cannot. Members with equal tables agree on the usual partners. One extra partner is added
// for each partner that does not respond. If many adjacent members are dead, the number of partners
// therefore keeps doubling until it includes live members beyond the dead ones.
func (ws *watchSet) appendToWatch(dst []*memberRow, step int) (all []*memberRow, usualEnd int) {
	at, found := slices.BinarySearchFunc(ws.table.ring, ws.self, compareRing)
	if !found {
		return dst, len(dst)
	}
	n := len(ws.table.ring)
	responsive := 0
	silent := 0
	for i := 1; i < n && i <= maxRingWalk && responsive < max(watchWidth, silent); i++ {
		o := ringAt(ws.table.ring, at, i*step)
		dst = append(dst, o)
		if ws.canVote(o) {
			if ws.responsive(o) {
				responsive++
			} else {
				silent++
			}
			if responsive+silent == watchWidth {
				usualEnd = len(dst)
			}
		}
	}
	if usualEnd == 0 {
		usualEnd = len(dst)
	}
	return dst, usualEnd
}

// responsive reports whether o may be alive: it is heard, is not watched, or its watch is too new
// to have had an answer.
func (ws *watchSet) responsive(o *memberRow) bool {
	w := o.watch
	return w == nil || ws.hears(o) || ws.now-max(w.lastHeard, w.startedAt) <= silentAfter-redialAfter
}

// voters appends to dst the members whose votes on r are awaited, without duplicates. These are the
// members within watchWidth ring positions of r that can vote.
func (ws *watchSet) voters(dst []*memberRow, r *memberRow) []*memberRow {
	at, found := slices.BinarySearchFunc(ws.table.ring, r, compareRing)
	if !found {
		return dst
	}
	n := len(ws.table.ring)
	first := len(dst)
	for i := 1; i <= watchWidth && i < n; i++ {
		for _, o := range []*memberRow{ringAt(ws.table.ring, at, i), ringAt(ws.table.ring, at, -i)} {
			isVoter := o == ws.self || ws.canVote(o)
			if isVoter && !slices.Contains(dst[first:], o) {
				dst = append(dst, o)
			}
		}
	}
	return dst
}

// voteRecipients appends to dst the recipients of votes on r, without duplicates: the next
// watchWidth members on either side of r that can vote, and one more for each of them that does not
// respond to the local member.
func (ws *watchSet) voteRecipients(dst []*memberRow, r *memberRow) []*memberRow {
	at, found := slices.BinarySearchFunc(ws.table.ring, r, compareRing)
	if !found {
		return dst
	}
	n := len(ws.table.ring)
	first := len(dst)
	for _, step := range []int{1, -1} {
		voters := 0
		numResponsive := 0
		for i := 1; i < n && i <= maxRingWalk && numResponsive < watchWidth; i++ {
			o := ringAt(ws.table.ring, at, i*step)
			if o != ws.self && !ws.canVote(o) {
				continue
			}
			responsive := ws.responsive(o)
			if responsive {
				numResponsive++
			}
			voters++
			include := responsive || voters <= watchWidth
			if include && !slices.Contains(dst[first:], o) {
				dst = append(dst, o)
			}
		}
	}
	return dst
}

// canVote reports whether o may vote on its neighbours: it is alive, and its address does not
// refuse the local member's dials.
func (ws *watchSet) canVote(o *memberRow) bool {
	return o.State == Alive && (o.watch == nil || o.watch.evidence != Refuses)
}

// ownVote returns the local member's vote on r. A stall of this process extends its timeouts, so
// the evidence may still be Hears although r was last seen long ago. ownVote then abstains, so that
// this outdated evidence does not contradict the other partners.
func (ws *watchSet) ownVote(r *memberRow) Evidence {
	w := r.watch
	if w == nil {
		return NoEvidence
	}
	outdated := !ws.hears(r) || ws.now-r.lastSeen > silentAfter+stallWindow
	if w.evidence == Hears && outdated {
		return NoEvidence
	}
	return w.evidence
}

// median sorts values and returns the middle one, or the lower of the two middle ones.
func median(values []int) int {
	slices.Sort(values)
	return values[(len(values)-1)/2]
}
