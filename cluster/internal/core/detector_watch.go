package core

import (
	"slices"
	"time"
)

const (
	// watchWidth is how many members a peer watches on either side of it on the ring. Six
	// partners still have a majority if two of them are dead.
	watchWidth = 3

	// fewSuspects is up to how many suspects each is dialled as soon as it is due. (sim)
	fewSuspects = 4

	// walkLimit bounds how far a walk on the ring goes past suspects.
	walkLimit = 64
)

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

// watchSet is the members with which this peer shares watch streams, and their order on the ring.
type watchSet struct {
	*env
	table      *table
	confidence *confidence

	partners []*row
	dialTurn int // index in partners of the next one to redial
}

// nearest returns the nearest partner in one direction that is heard, nil if there is none.
func (ws *watchSet) nearest(step int) *row {
	ring := ws.table.ring
	at, _ := slices.BinarySearchFunc(ring, ws.self, compareRing)
	for i, n := 1, len(ring); i < n && i <= walkLimit; i++ {
		if o := ring[((at+i*step)%n+n)%n]; ws.hears(o) {
			return o
		}
	}
	return nil
}

// sample fills to up to n members with random ones that are in rotation, and that this peer does
// not accuse. It may find fewer if they are rare.
func (ws *watchSet) sample(to []ID, n int) []ID {
	ring := ws.table.ring
	for try := 0; try < 16*n && len(to) < n && len(ring) > 0; try++ {
		o := ring[ws.rng.next()%uint64(len(ring))]
		if o != ws.self && o.State == Alive && !ws.ownVote(o).accuses() && !slices.Contains(to, o.ID) {
			to = append(to, o.ID)
		}
	}
	return to
}

// vouched reports whether this peer is sure that r is alive: it does not doubt its view,
// or it has had a sign of life of r since it began to.
func (ws *watchSet) vouched(r *row) bool {
	return ws.confidence.doubt == 0 || ws.hears(r) || r.beatAt > ws.confidence.doubt && (r.watch == nil || r.watch.says != Silent)
}

// lossy reports whether most links of this peer lose packets: both the streams that it
// dialled and, by their late heartbeats, those of its other partners. If only the dialled
// ones were slow, the fault might be its neighbours'.
func (ws *watchSet) lossy(limit int) bool {
	var links [2][4 * watchWidth]int
	held := links[0][:0]
	late := links[1][:0]
	for _, r := range ws.partners {
		if r.watch.succ {
			held = append(held, r.watch.held)
		}
		late = append(late, r.watch.late)
	}
	return len(held) >= 3 && median(held) > limit && median(late) > limit/lateShare
}

// heardPartners counts the partners that this peer hears.
func (ws *watchSet) heardPartners() (n int) {
	for _, r := range ws.partners {
		if ws.hears(r) {
			n++
		}
	}
	return n
}

// begin makes r a partner.
func (ws *watchSet) begin(r *row) {
	r.watch = &watch{since: ws.now}
	ws.partners = append(ws.partners, r)
}

// unwatch stops watching r, and closes its streams.
func (ws *watchSet) unwatch(r *row) {
	ws.partners = without(ws.partners, r)
	r.watch = nil
	r.refusedAt, r.accusedAt = 0, 0 // only a partner keeps them up to date
	ws.hang(r, false)
	ws.table.touch(r)
}

// hang closes the streams of r. One that this Step asked for is not dialled.
func (ws *watchSet) hang(r *row, onlyOut bool) {
	ws.out.Dials = slices.DeleteFunc(ws.out.Dials, func(d Dial) bool { return d.Peer == r.ID })
	ws.out.Closes = append(ws.out.Closes, Close{Peer: r.ID, OnlyOut: onlyOut})
}

// dial asks for a stream to r, or only for a probe if r is to dial this peer.
func (ws *watchSet) dial(r *row) {
	w := r.watch
	w.dialing = true
	w.dialed = ws.now
	ws.out.Dials = append(ws.out.Dials, Dial{Peer: r.ID, Addr: r.Addr, Probe: !w.succ})
}

// hears reports whether r is a partner that was heard within silentAfter.
func (ws *watchSet) hears(r *row) bool {
	w := r.watch
	return w != nil && w.heard > 0 && ws.now-w.heard <= silentAfter
}

// redial dials partners that are silent or whose address is unproven: at most watchWidth
// in each tick, in turn.
func (ws *watchSet) redial() {
	dials := 0
	for i, n := 0, len(ws.partners); i < n; i++ {
		r := ws.partners[(ws.dialTurn+i)%n]
		w := r.watch
		since := ws.now - w.dialed
		if w.dialing || ((ws.now-max(w.heard, w.since) <= redialAfter && (!w.succ || w.out)) || since <= redialAfter) && (w.proven || since <= proveEvery) {
			continue
		}
		if ws.spares(r) {
			continue
		}
		if dials++; dials > watchWidth {
			ws.dialTurn = (ws.dialTurn + i) % n
			return
		}
		ws.dial(r)
	}
}

// spares reports whether to put off a dial to r for a tick, because r is one of many silent
// suspects. The first dial that gets through ends a partition for all, so all suspects together
// need no more dials than fewSuspects do. A member that returns alone dials its partners itself.
func (ws *watchSet) spares(r *row) bool {
	suspects := uint64(len(ws.table.ring) - ws.table.alive)
	return suspects > fewSuspects && r.overdue() && !ws.hears(r) && !ws.confidence.cutOff && ws.rng.next()%suspects >= fewSuspects
}

// walk appends to dst the members that this peer watches in one direction, and returns
// the index in dst after the last usual partner. Usual partners are the next watchWidth
// members that have a vote, and members without a vote among them. Members with equal
// tables agree on them. For each that does not answer the walk goes on, among the dead
// twice as far each time, until it finds members that are alive. They see the same dead
// from the other side.
func (ws *watchSet) walk(dst []*row, step int) (all []*row, usual int) {
	at, found := slices.BinarySearchFunc(ws.table.ring, ws.self, compareRing)
	if !found {
		return dst, len(dst)
	}
	n := len(ws.table.ring)
	for i, answer, silent := 1, 0, 0; i < n && i <= walkLimit && answer < max(watchWidth, silent); i++ {
		o := ws.table.ring[((at+i*step)%n+n)%n]
		dst = append(dst, o)
		if ws.hasVote(o) {
			if ws.answers(o) {
				answer++
			} else {
				silent++
			}
			if answer+silent == watchWidth {
				usual = len(dst)
			}
		}
	}
	if usual == 0 {
		usual = len(dst)
	}
	return dst, usual
}

// answers reports whether o may be alive: it is heard, or a new watch has not had time
// for an answer.
func (ws *watchSet) answers(o *row) bool {
	w := o.watch
	return w == nil || ws.hears(o) || ws.now-max(w.heard, w.since) <= silentAfter-redialAfter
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
		for i, voters, answer := 1, 0, 0; i < n && i <= walkLimit && answer < watchWidth; i++ {
			o := ws.table.ring[((at+i*step)%n+n)%n]
			if o != ws.self && !ws.hasVote(o) {
				continue
			}
			answers := ws.answers(o)
			if answers {
				answer++
			}
			if voters++; (answers || voters <= watchWidth) && !slices.Contains(dst[first:], o) {
				dst = append(dst, o)
			}
		}
	}
	return dst
}

// hasVote reports whether o has a vote: it is in rotation, and its address does not refuse
// this peer.
func (ws *watchSet) hasVote(o *row) bool {
	return o.State == Alive && (o.watch == nil || o.watch.says != Refuses)
}

// ownVote returns this peer's own vote on r. A peer that is held up is slow to accuse, but it
// does not contradict others with an old sign of life.
func (ws *watchSet) ownVote(r *row) Evidence {
	switch w := r.watch; {
	case w == nil:
		return Nothing
	case w.says == Hears && (!ws.hears(r) || ws.now-r.beatAt > silentAfter+stallWithin):
		return Nothing
	default:
		return w.says
	}
}

// median sorts of and returns its middle value, the lower one of two.
func median(of []int) int {
	slices.Sort(of)
	return of[(len(of)-1)/2]
}
