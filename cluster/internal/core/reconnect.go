package core

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// reconnectBurst dials may go at once: enough to find ten members at a start without seeds.
	reconnectBurst = 16
	// Above searchAlone members in rotation that is the rate of all of them together. Whoever
	// finds a lost member tells the others, and more exchanges would only delay the healing.
	shareReconnectsAbove = 8
	// While at most one member is missing for searchFew in rotation, the rate grows with the
	// failed ones, up to searchesMost times: about what a seed that is down gets.
	minAlivePerMissing = 3
	maxReconnectRate   = 8
)

// reconnector dials the members that are lost, and the peers of an earlier run, for the whole life
// of this peer.
type reconnector struct {
	*env
	table       *table
	confidence  *confidence
	antiEntropy *antiEntropy

	remembered []rememberedPeer // peers of an earlier run, not seen since
	lastTick   time.Duration    // when tick last ran
	nextDialAt time.Duration    // when the next dial is due; in the past while there are some to spare
	nextIndex  int              // index of the next absent one to dial in turn, modulo their number
	pickLatest bool             // the last dial went to the one that was heard last
}

// rememberedPeer is a peer of an earlier run that has not been seen since.
type rememberedPeer struct {
	Memory
	retry backoff
}

// backoff schedules the dials to one lost member.
type backoff struct {
	tries int
	next  time.Duration
}

// recordAttempt schedules the next dial: the wait doubles from firstRetry up to most.
func (r *backoff) recordAttempt(e *env, maxWait time.Duration) {
	wait := min(minReconnectWait<<min(r.tries, 8), maxWait)
	r.tries++
	r.next = e.now + e.rng.jitter(wait)
}

// reconnectTarget is somebody to look for: a lost member, or a peer of an earlier run.
type reconnectTarget struct {
	id       ID
	name     string
	addr     netip.AddrPort
	lastSeen time.Duration // when it was heard last, negative if in an earlier run
	retry    *backoff
	maxWait  time.Duration // between two dials
}

// start gives a new Core a burst of dials.
func (rc *reconnector) start() {
	rc.lastTick = rc.now
	rc.nextDialAt = rc.now - reconnectBurst*reconnectEvery
	rc.nextIndex = int(rc.self.ringPos % maxLive) // or all would dial the same one at the same time
}

// extendDeadlines takes d out of the time for which the peers of an earlier run have been absent.
func (rc *reconnector) extendDeadlines(d time.Duration) { rc.postpone(&rc.lastTick, d) }

// remember adds the peers of an earlier run.
func (rc *reconnector) remember(peers []Memory) {
	for _, p := range peers {
		rc.remembered = append(rc.remembered, rememberedPeer{Memory: p})
	}
}

func (rc *reconnector) remembers(name string) bool {
	return slices.ContainsFunc(rc.remembered, func(m rememberedPeer) bool { return m.Name == name })
}

// knows reports whether the instance id is or was a member of this cluster.
func (rc *reconnector) knows(id ID) bool {
	return id != 0 && (rc.table.rows[id] != nil || slices.ContainsFunc(rc.remembered, func(m rememberedPeer) bool { return m.ID == id }))
}

// resetBackoff makes all lost members due at once.
func (rc *reconnector) resetBackoff() {
	rc.nextDialAt = min(rc.nextDialAt, rc.now)
	for _, r := range rc.table.byID {
		r.retry = backoff{}
	}
}

// tick dials the absent ones that are due, as far as the rate allows.
func (rc *reconnector) tick() {
	passed := rc.now - rc.lastTick
	if rc.lastTick = rc.now; rc.self.State == Left {
		return
	}
	rc.pruneRemembered(passed)
	pause := func() time.Duration { return reconnectEvery }
	maxPause := reconnectEvery
	shared := rc.table.numAlive > shareReconnectsAbove && !rc.confidence.cutOff
	rate := 1
	if shared {
		rate = rc.clusterDialRate()
		maxPause = 2 * reconnectEvery * time.Duration(rc.table.numAlive) / time.Duration(rate)
		pause = func() time.Duration { return time.Duration(rc.rng.next() % uint64(maxPause)) }
	}
	if rc.nextDialAt > rc.now+maxPause {
		rc.nextDialAt = rc.now + pause() // drawn anew, or all members would dial at the same time
	}
	if oldest := rc.now - reconnectBurst*reconnectEvery; rc.nextDialAt < oldest {
		rc.nextDialAt = oldest + pause() // an unused dial expires, or all members would have one at hand
	}
	for ; rc.nextDialAt <= rc.now; rc.nextDialAt += pause() {
		if shared && len(rc.table.missing)+len(rc.remembered) > 1 {
			// Each member dials rarely. In one order all would dial the same one for minutes.
			draw := rc.rng.next()
			rc.pickLatest = draw%2 == 0 || rate > 1 // true makes the next dial one in turn
			rc.nextIndex = int(draw >> 34)
		}
		a, ok := rc.nextTarget()
		if !ok {
			return
		}
		a.retry.recordAttempt(rc.env, a.maxWait)
		rc.out.Contacts = append(rc.out.Contacts, Contact{Peer: a.id, Addr: a.addr, Lost: a.name})
	}
}

// clusterDialRate returns how many dials all members together make in searchEvery: one for each failed
// member, up to searchesMost. If many are missing it is one. They may be behind a partition, and
// each further dial would be one more exchange when that heals.
func (rc *reconnector) clusterDialRate() (n int) {
	if len(rc.table.missing)*minAlivePerMissing > rc.table.numAlive {
		return 1
	}
	for _, r := range rc.table.missing {
		if r.State == Failed {
			n++
		}
	}
	return min(max(n, 1), maxReconnectRate)
}

// lost reports whether this peer must look for r.
func (rc *reconnector) lost(r *row) bool {
	switch {
	case r.State == Left || r.State == Replaced:
		return false
	case r.State == Failed || r.State == Forgotten || rc.confidence.cutOff:
		return !rc.addrInUse(r.Addr)
	}
	return r.swimDead && r.State == Suspect
}

// addrInUse reports whether this peer or a member in rotation has this address.
func (rc *reconnector) addrInUse(addr netip.AddrPort) bool {
	for r := rc.table.byAddr[addr]; r != nil; r = r.nextByAddr {
		if r == rc.self || r.State == Alive && !rc.confidence.cutOff {
			return true
		}
	}
	return false
}

// nextTarget returns whom to dial next; ok is false if nobody is due. Half of the dials go
// to all in turn. The other half go to the one that was heard last, because it is the
// likeliest to be back: when a partition heals beside 150 dead members, that is one of the
// other side.
func (rc *reconnector) nextTarget() (next reconnectTarget, ok bool) {
	rc.pickLatest = !rc.pickLatest
	rows := rc.table.missing
	if rc.confidence.cutOff {
		rows = rc.table.byID
	}
	for i, n := 0, len(rows)+len(rc.remembered); i < n; i++ {
		at := (rc.nextIndex + i) % n
		switch a, due := rc.targetAt(rows, at); {
		case !due:
		case !rc.pickLatest:
			rc.nextIndex = (rc.nextIndex + i + 1) % (1 << 30)
			return a, true
		case !ok || a.lastSeen > next.lastSeen:
			next = a
			ok = true
		}
	}
	return next, ok
}

// targetAt returns the one with this index among rows and then the peers of an earlier run,
// and whether it is to be dialled now.
func (rc *reconnector) targetAt(rows []*row, at int) (a reconnectTarget, due bool) {
	if at >= len(rows) {
		m := &rc.remembered[at-len(rows)]
		return reconnectTarget{m.ID, m.Name, m.Addr, -m.Absent, &m.retry, maxReconnectWait}, rc.now >= m.retry.next
	}
	r := rows[at]
	a = reconnectTarget{r.ID, r.Name, r.Addr, r.lastSeen, &r.retry, maxReconnectWait}
	if r.State == Forgotten {
		a.maxWait = forgottenReconnectWait
	}
	return a, rc.now >= r.retry.next && rc.lost(r)
}

// pruneRemembered drops remembered peers that are in the table by now, that an operator forgot,
// or that were absent for longer than ForgetAfter. The others were absent for the time that
// passed.
func (rc *reconnector) pruneRemembered(passed time.Duration) {
	rc.remembered = slices.DeleteFunc(rc.remembered, func(m rememberedPeer) bool {
		switch seen, forgotten := rc.findRemembered(m.Memory); {
		case seen, m.Left && rc.antiEntropy.joined:
			return true
		case forgotten, m.Absent > rc.cfg.ForgetAfter:
			rc.out.Forgotten = append(rc.out.Forgotten, m.Memory)
			return true
		}
		return false
	})
	for i := range rc.remembered {
		rc.remembered[i].Absent += passed
	}
}

// findRemembered reports whether a peer of an earlier run is in the table by now, as the same or
// a later start of its name or at its address, and whether an operator forgot its name.
func (rc *reconnector) findRemembered(m Memory) (seen, forgotten bool) {
	for r := rc.table.byName[strings.ToLower(m.Name)]; r != nil; r = r.nextByName {
		switch {
		case r.Name != m.Name || r == rc.self:
		case r.State == Forgotten:
			forgotten = true
		case r.ID >= m.ID || r.State == Alive:
			seen = true
		}
	}
	for r := rc.table.byAddr[m.Addr]; r != nil; r = r.nextByAddr {
		seen = seen || r.ID > m.ID || r.State == Alive
	}
	return seen, forgotten
}

// unseen returns the peers of an earlier run that have not been seen since.
func (rc *reconnector) unseen() []Memory {
	out := make([]Memory, 0, len(rc.remembered))
	for _, m := range rc.remembered {
		if seen, forgotten := rc.findRemembered(m.Memory); !seen && !forgotten {
			out = append(out, m.Memory)
		}
	}
	return out
}

// Related reports whether recs, the table of the peer that answered a dial to the lost member
// with this name, are those of this cluster. Another cluster may have got its address. They are
// if they have an instance that is known here, or are that member alone, or are nothing but
// members that have restarted without their data. One name proves nothing beside others: hosts
// may be named after their address.
func (c *Core) Related(lost string, recs []Rec) bool {
	if len(recs) == 1 && recs[0].Name == lost || c.reconnector.knowsAny(recs) {
		return true
	}
	settled := slices.ContainsFunc(recs, func(r Rec) bool { return r.Age >= joinGrace })
	return settled && !slices.ContainsFunc(recs, func(r Rec) bool { return !c.reconnector.restarted(r) })
}

// knowsAny reports whether one of recs, or its predecessor, is or was a member of this cluster.
func (rc *reconnector) knowsAny(recs []Rec) bool {
	return slices.ContainsFunc(recs, func(r Rec) bool { return rc.knows(r.ID) || rc.knows(r.Prev) })
}

// restarted reports whether rec may be a new start of a member that is missing here. It is not if
// its name was alive in both places at once: then two clusters use the same names.
func (rc *reconnector) restarted(rec Rec) bool {
	missing := rc.remembers(rec.Name)
	for _, r := range rc.table.rowsNamed(rec.Name) {
		if r == rc.self || r.State == Alive && !rc.confidence.cutOff {
			return false
		}
		missing = missing || rec.Age <= rc.now-r.stateSince+verdictLag
	}
	return missing
}

// Foreign reports whether news is from another cluster, and meant for a member of it that had
// this address before. Such news must not be passed to Step. A peer that joins announces itself
// only to members that have just been alive.
func (c *Core) Foreign(news News) bool {
	joins := slices.ContainsFunc(news.Recs, func(r Rec) bool { return r.ID == news.From && r.Epoch == 1 && r.State == Alive })
	return !joins && !c.reconnector.knows(news.From) && !c.reconnector.knowsAny(news.Recs)
}
