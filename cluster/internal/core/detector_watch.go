package core

import (
	"slices"
	"time"
)

const (
	// watchWidth is how many members a peer watches on either side of it on the ring. Six
	// partners still have a majority if two of them are dead.
	watchWidth = 3

	// maxSuspectDials is up to how many suspects each is dialled as soon as it is due. (sim)
	maxSuspectDials = 4

	// walkLimit bounds how far a walk on the ring goes past suspects.
	walkLimit = 64
)

// watch is this peer's view of one of its partners.
type watch struct {
	isDialer       bool          // this peer dials it, and keeps the stream open
	outboundOpen   bool          // that stream is open, according to the present tick
	startedAt      time.Duration // when the watch began, or the epoch was raised
	lastHeard      time.Duration // when its last byte arrived, 0 if none has
	brokenAt       time.Duration // when a stream last broke: what was heard before proves nothing
	evidence       Evidence      // what this peer says of it
	evidenceSince  time.Duration // since when it has said so
	lastVoteAt     time.Duration // when the others were last told
	dialing        bool
	lastDialAt     time.Duration // when the last dial began
	addrVerified   bool          // a dial to its address succeeded
	lastAckAt      time.Duration // when it last answered a ping
	sendDelayShare int           // share of time in which heartbeats to it were delayed, in 1/1024
	recvDelayShare int           // share of time in which its heartbeats were late, in 1/1024
}

// watchSet is the members with which this peer shares watch streams, and their order on the ring.
type watchSet struct {
	*env
	table      *table
	confidence *confidence

	partners   []*row
	nextRedial int // index in partners of the next one to redial
}

// nearestHeard returns the nearest partner in one direction that is heard, nil if there is none.
func (ws *watchSet) nearestHeard(step int) *row {
	ring := ws.table.ring
	at, _ := slices.BinarySearchFunc(ring, ws.self, compareRing)
	for i, n := 1, len(ring); i < n && i <= walkLimit; i++ {
		if o := ring[((at+i*step)%n+n)%n]; ws.hears(o) {
			return o
		}
	}
	return nil
}

// appendRandom fills to up to n members with random ones that are in rotation, and that this peer does
// not accuse. It may find fewer if they are rare.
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

// confirmedAlive reports whether this peer is sure that r is alive: it does not doubt its view,
// or it has had a sign of life of r since it began to.
func (ws *watchSet) confirmedAlive(r *row) bool {
	return ws.confidence.doubtSince == 0 || ws.hears(r) || r.lastSeen > ws.confidence.doubtSince && (r.watch == nil || r.watch.evidence != Silent)
}

// lossy reports whether most links of this peer lose packets: both the streams that it
// dialled and, by their late heartbeats, those of its other partners. If only the dialled
// ones were slow, the fault might be its neighbours'.
func (ws *watchSet) lossy(limit int) bool {
	var scratch [2][4 * watchWidth]int
	sendDelays := scratch[0][:0]
	recvDelays := scratch[1][:0]
	for _, r := range ws.partners {
		if r.watch.isDialer {
			sendDelays = append(sendDelays, r.watch.sendDelayShare)
		}
		recvDelays = append(recvDelays, r.watch.recvDelayShare)
	}
	return len(sendDelays) >= 3 && median(sendDelays) > limit && median(recvDelays) > limit/recvLimitDivisor
}

// countHeard counts the partners that this peer hears.
func (ws *watchSet) countHeard() (n int) {
	for _, r := range ws.partners {
		if ws.hears(r) {
			n++
		}
	}
	return n
}

// startWatch makes r a partner.
func (ws *watchSet) startWatch(r *row) {
	r.watch = &watch{startedAt: ws.now}
	ws.partners = append(ws.partners, r)
}

// unwatch stops watching r, and closes its streams.
func (ws *watchSet) unwatch(r *row) {
	ws.partners = deleteRow(ws.partners, r)
	r.watch = nil
	r.refusedAt, r.accusedAt = 0, 0 // only a partner keeps them up to date
	ws.closeStreams(r, false)
	ws.table.markDirty(r)
}

// closeStreams closes the streams of r. One that this Step asked for is not dialled.
func (ws *watchSet) closeStreams(r *row, onlyOut bool) {
	ws.out.Dials = slices.DeleteFunc(ws.out.Dials, func(d Dial) bool { return d.Peer == r.ID })
	ws.out.Closes = append(ws.out.Closes, Close{Peer: r.ID, OnlyOut: onlyOut})
}

// dial asks for a stream to r, or only for a probe if r is to dial this peer.
func (ws *watchSet) dial(r *row) {
	w := r.watch
	w.dialing = true
	w.lastDialAt = ws.now
	ws.out.Dials = append(ws.out.Dials, Dial{Peer: r.ID, Addr: r.Addr, Probe: !w.isDialer})
}

// hears reports whether r is a partner that was heard within silentAfter.
func (ws *watchSet) hears(r *row) bool {
	w := r.watch
	return w != nil && w.lastHeard > 0 && ws.now-w.lastHeard <= silentAfter
}

// redial dials partners that are silent or whose address is unproven: at most watchWidth
// in each tick, in turn.
func (ws *watchSet) redial() {
	dials := 0
	for i, n := 0, len(ws.partners); i < n; i++ {
		r := ws.partners[(ws.nextRedial+i)%n]
		w := r.watch
		since := ws.now - w.lastDialAt
		if w.dialing || ((ws.now-max(w.lastHeard, w.startedAt) <= redialAfter && (!w.isDialer || w.outboundOpen)) || since <= redialAfter) && (w.addrVerified || since <= verifyAddrEvery) {
			continue
		}
		if ws.skipsRedial(r) {
			continue
		}
		if dials++; dials > watchWidth {
			ws.nextRedial = (ws.nextRedial + i) % n
			return
		}
		ws.dial(r)
	}
}

// skipsRedial reports whether to put off a dial to r for a tick, because r is one of many silent
// suspects. The first dial that gets through ends a partition for all, so all suspects together
// need no more dials than fewSuspects do. A member that returns alone dials its partners itself.
func (ws *watchSet) skipsRedial(r *row) bool {
	suspects := uint64(len(ws.table.ring) - ws.table.numAlive)
	return suspects > maxSuspectDials && r.overdue() && !ws.hears(r) && !ws.confidence.cutOff && ws.rng.next()%suspects >= maxSuspectDials
}

// walk appends to dst the members that this peer watches in one direction, and returns
// the index in dst after the last usual partner. Usual partners are the next watchWidth
// members that have a vote, and members without a vote among them. Members with equal
// tables agree on them. For each that does not answer the walk goes on, among the dead
// twice as far each time, until it finds members that are alive. They see the same dead
// from the other side.
func (ws *watchSet) walk(dst []*row, step int) (all []*row, usualEnd int) {
	at, found := slices.BinarySearchFunc(ws.table.ring, ws.self, compareRing)
	if !found {
		return dst, len(dst)
	}
	n := len(ws.table.ring)
	for i, responsive, silent := 1, 0, 0; i < n && i <= walkLimit && responsive < max(watchWidth, silent); i++ {
		o := ws.table.ring[((at+i*step)%n+n)%n]
		dst = append(dst, o)
		if ws.hasVote(o) {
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

// responsive reports whether o may be alive: it is heard, or a new watch has not had time
// for an answer.
func (ws *watchSet) responsive(o *row) bool {
	w := o.watch
	return w == nil || ws.hears(o) || ws.now-max(w.lastHeard, w.startedAt) <= silentAfter-redialAfter
}

// voters appends to dst the members whose votes on r are waited for, each once: of the
// watchWidth members on either side of r those that have a vote.
func (ws *watchSet) voters(dst []*row, r *row) []*row {
	at, found := slices.BinarySearchFunc(ws.table.ring, r, compareRing)
	if !found {
		return dst
	}
	n := len(ws.table.ring)
	first := len(dst)
	for i := 1; i <= watchWidth && i < n; i++ {
		for _, o := range []*row{ws.table.ring[(at+i)%n], ws.table.ring[(at-i+n)%n]} {
			if (o == ws.self || ws.hasVote(o)) && !slices.Contains(dst[first:], o) {
				dst = append(dst, o)
			}
		}
	}
	return dst
}

// partnersOf appends to dst the members to tell and ask about r, each once: the next
// watchWidth members on either side of r that have a vote, and one more for each of them
// that does not answer this peer.
func (ws *watchSet) partnersOf(dst []*row, r *row) []*row {
	at, found := slices.BinarySearchFunc(ws.table.ring, r, compareRing)
	if !found {
		return dst
	}
	n := len(ws.table.ring)
	first := len(dst)
	for _, step := range []int{1, -1} {
		for i, voters, numResponsive := 1, 0, 0; i < n && i <= walkLimit && numResponsive < watchWidth; i++ {
			o := ws.table.ring[((at+i*step)%n+n)%n]
			if o != ws.self && !ws.hasVote(o) {
				continue
			}
			responsive := ws.responsive(o)
			if responsive {
				numResponsive++
			}
			if voters++; (responsive || voters <= watchWidth) && !slices.Contains(dst[first:], o) {
				dst = append(dst, o)
			}
		}
	}
	return dst
}

// hasVote reports whether o has a vote: it is in rotation, and its address does not refuse
// this peer.
func (ws *watchSet) hasVote(o *row) bool {
	return o.State == Alive && (o.watch == nil || o.watch.evidence != Refuses)
}

// ownVote returns this peer's own vote on r. A peer that is held up is slow to accuse, but it
// does not contradict others with an old sign of life.
func (ws *watchSet) ownVote(r *row) Evidence {
	switch w := r.watch; {
	case w == nil:
		return Nothing
	case w.evidence == Hears && (!ws.hears(r) || ws.now-r.lastSeen > silentAfter+stallWindow):
		return Nothing
	default:
		return w.evidence
	}
}

// median sorts of and returns its middle value, the lower one of two.
func median(values []int) int {
	slices.Sort(values)
	return values[(len(values)-1)/2]
}
