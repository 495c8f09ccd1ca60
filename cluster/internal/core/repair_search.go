package core

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// searchBurst dials may go at once: enough to find ten members at a start without seeds.
	searchBurst = 16
	// Above searchAlone members in rotation that is the rate of all of them together. Whoever
	// finds a lost member tells the others, and more exchanges would only delay the healing.
	searchAlone = 8
	// While at most one member is missing for searchFew in rotation, the rate grows with the
	// failed ones, up to searchesMost times: about what a seed that is down gets.
	searchFew    = 3
	searchesMost = 8
)

// searcher dials the members that are lost, and the peers of an earlier run, for the whole life
// of this peer.
type searcher struct {
	*env
	table      *table
	confidence *confidence
	repair     *repairer

	memory []memory      // peers of an earlier run, not seen since
	at     time.Duration // when tick last ran
	next   time.Duration // when the next dial is due; in the past while there are some to spare
	turn   int           // index of the next absent one to dial in turn, modulo their number
	latest bool          // the last dial went to the one that was heard last
}

// memory is a peer of an earlier run that has not been seen since.
type memory struct {
	Memory
	retry retry
}

// retry schedules the dials to one lost member.
type retry struct {
	tries int
	next  time.Duration
}

// tried schedules the next dial: the wait doubles from firstRetry up to most.
func (r *retry) tried(e *env, most time.Duration) {
	wait := min(firstRetry<<min(r.tries, 8), most)
	r.tries++
	r.next = e.now + e.rng.jitter(wait)
}

// absent is somebody to look for: a lost member, or a peer of an earlier run.
type absent struct {
	id    ID
	name  string
	addr  netip.AddrPort
	heard time.Duration // when it was heard last, negative if in an earlier run
	retry *retry
	most  time.Duration // between two dials
}

// start gives a new Core a burst of dials.
func (sr *searcher) start() {
	sr.at = sr.now
	sr.next = sr.now - searchBurst*searchEvery
	sr.turn = int(sr.self.place % maxLive) // or all would dial the same one at the same time
}

// extendDeadlines takes d out of the time for which the peers of an earlier run have been absent.
func (sr *searcher) extendDeadlines(d time.Duration) { sr.postpone(&sr.at, d) }

// remember adds the peers of an earlier run.
func (sr *searcher) remember(peers []Memory) {
	for _, p := range peers {
		sr.memory = append(sr.memory, memory{Memory: p})
	}
}

func (sr *searcher) remembers(name string) bool {
	return slices.ContainsFunc(sr.memory, func(m memory) bool { return m.Name == name })
}

// knows reports whether the instance id is or was a member of this cluster.
func (sr *searcher) knows(id ID) bool {
	return id != 0 && (sr.table.rows[id] != nil || slices.ContainsFunc(sr.memory, func(m memory) bool { return m.ID == id }))
}

// restart makes all lost members due at once.
func (sr *searcher) restart() {
	sr.next = min(sr.next, sr.now)
	for _, r := range sr.table.byID {
		r.retry = retry{}
	}
}

// tick dials the absent ones that are due, as far as the rate allows.
func (sr *searcher) tick() {
	passed := sr.now - sr.at
	if sr.at = sr.now; sr.self.State == Left {
		return
	}
	sr.recollect(passed)
	pause := func() time.Duration { return searchEvery }
	longest := searchEvery
	shared := sr.table.alive > searchAlone && !sr.confidence.cutOff
	searches := 1
	if shared {
		searches = sr.searches()
		longest = 2 * searchEvery * time.Duration(sr.table.alive) / time.Duration(searches)
		pause = func() time.Duration { return time.Duration(sr.rng.next() % uint64(longest)) }
	}
	if sr.next > sr.now+longest {
		sr.next = sr.now + pause() // drawn anew, or all members would dial at the same time
	}
	if oldest := sr.now - searchBurst*searchEvery; sr.next < oldest {
		sr.next = oldest + pause() // an unused dial expires, or all members would have one at hand
	}
	for ; sr.next <= sr.now; sr.next += pause() {
		if shared && len(sr.table.missing)+len(sr.memory) > 1 {
			// Each member dials rarely. In one order all would dial the same one for minutes.
			draw := sr.rng.next()
			sr.latest = draw%2 == 0 || searches > 1 // true makes the next dial one in turn
			sr.turn = int(draw >> 34)
		}
		a, ok := sr.nextAbsent()
		if !ok {
			return
		}
		a.retry.tried(sr.env, a.most)
		sr.out.Contacts = append(sr.out.Contacts, Contact{Peer: a.id, Addr: a.addr, Lost: a.name})
	}
}

// searches returns how many dials all members together make in searchEvery: one for each failed
// member, up to searchesMost. If many are missing it is one. They may be behind a partition, and
// each further dial would be one more exchange when that heals.
func (sr *searcher) searches() (n int) {
	if len(sr.table.missing)*searchFew > sr.table.alive {
		return 1
	}
	for _, r := range sr.table.missing {
		if r.State == Failed {
			n++
		}
	}
	return min(max(n, 1), searchesMost)
}

// lost reports whether this peer must look for r.
func (sr *searcher) lost(r *row) bool {
	switch {
	case r.State == Left || r.State == Replaced:
		return false
	case r.State == Failed || r.State == Forgotten || sr.confidence.cutOff:
		return !sr.taken(r.Addr)
	}
	return r.swimDead && r.State == Suspect
}

// taken reports whether this peer or a member in rotation has this address.
func (sr *searcher) taken(addr netip.AddrPort) bool {
	for r := sr.table.addrs[addr]; r != nil; r = r.nextAddr {
		if r == sr.self || r.State == Alive && !sr.confidence.cutOff {
			return true
		}
	}
	return false
}

// nextAbsent returns whom to dial next; ok is false if nobody is due. Half of the dials go
// to all in turn. The other half go to the one that was heard last, because it is the
// likeliest to be back: when a partition heals beside 150 dead members, that is one of the
// other side.
func (sr *searcher) nextAbsent() (next absent, ok bool) {
	sr.latest = !sr.latest
	rows := sr.table.missing
	if sr.confidence.cutOff {
		rows = sr.table.byID
	}
	for i, n := 0, len(rows)+len(sr.memory); i < n; i++ {
		at := (sr.turn + i) % n
		switch a, due := sr.absentAt(rows, at); {
		case !due:
		case !sr.latest:
			sr.turn = (sr.turn + i + 1) % (1 << 30)
			return a, true
		case !ok || a.heard > next.heard:
			next = a
			ok = true
		}
	}
	return next, ok
}

// absentAt returns the one with this index among rows and then the peers of an earlier run,
// and whether it is to be dialled now.
func (sr *searcher) absentAt(rows []*row, at int) (a absent, due bool) {
	if at >= len(rows) {
		m := &sr.memory[at-len(rows)]
		return absent{m.ID, m.Name, m.Addr, -m.Absent, &m.retry, lastRetry}, sr.now >= m.retry.next
	}
	r := rows[at]
	a = absent{r.ID, r.Name, r.Addr, r.beatAt, &r.retry, lastRetry}
	if r.State == Forgotten {
		a.most = forgottenRetry
	}
	return a, sr.now >= r.retry.next && sr.lost(r)
}

// recollect drops remembered peers that are in the table by now, that an operator forgot,
// or that were absent for longer than ForgetAfter. The others were absent for the time that
// passed.
func (sr *searcher) recollect(passed time.Duration) {
	sr.memory = slices.DeleteFunc(sr.memory, func(m memory) bool {
		switch seen, forgotten := sr.recalls(m.Memory); {
		case seen, m.Left && sr.repair.joined:
			return true
		case forgotten, m.Absent > sr.cfg.ForgetAfter:
			sr.out.Forgotten = append(sr.out.Forgotten, m.Memory)
			return true
		}
		return false
	})
	for i := range sr.memory {
		sr.memory[i].Absent += passed
	}
}

// recalls reports whether a peer of an earlier run is in the table by now, as the same or
// a later start of its name or at its address, and whether an operator forgot its name.
func (sr *searcher) recalls(m Memory) (seen, forgotten bool) {
	for r := sr.table.names[strings.ToLower(m.Name)]; r != nil; r = r.nextName {
		switch {
		case r.Name != m.Name || r == sr.self:
		case r.State == Forgotten:
			forgotten = true
		case r.ID >= m.ID || r.State == Alive:
			seen = true
		}
	}
	for r := sr.table.addrs[m.Addr]; r != nil; r = r.nextAddr {
		seen = seen || r.ID > m.ID || r.State == Alive
	}
	return seen, forgotten
}

// unseen returns the peers of an earlier run that have not been seen since.
func (sr *searcher) unseen() []Memory {
	out := make([]Memory, 0, len(sr.memory))
	for _, m := range sr.memory {
		if seen, forgotten := sr.recalls(m.Memory); !seen && !forgotten {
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
	if len(recs) == 1 && recs[0].Name == lost || c.search.knowsAny(recs) {
		return true
	}
	settled := slices.ContainsFunc(recs, func(r Rec) bool { return r.Age >= joinsWithin })
	return settled && !slices.ContainsFunc(recs, func(r Rec) bool { return !c.search.restarted(r) })
}

// knowsAny reports whether one of recs, or its predecessor, is or was a member of this cluster.
func (sr *searcher) knowsAny(recs []Rec) bool {
	return slices.ContainsFunc(recs, func(r Rec) bool { return sr.knows(r.ID) || sr.knows(r.Prev) })
}

// restarted reports whether rec may be a new start of a member that is missing here. It is not if
// its name was alive in both places at once: then two clusters use the same names.
func (sr *searcher) restarted(rec Rec) bool {
	missing := sr.remembers(rec.Name)
	for _, r := range sr.table.named(rec.Name) {
		if r == sr.self || r.State == Alive && !sr.confidence.cutOff {
			return false
		}
		missing = missing || rec.Age <= sr.now-r.since+verdictLag
	}
	return missing
}

// Foreign reports whether news is from another cluster, and meant for a member of it that had
// this address before. Such news must not be passed to Step. A peer that joins announces itself
// only to members that have just been alive.
func (c *Core) Foreign(news News) bool {
	joins := slices.ContainsFunc(news.Recs, func(r Rec) bool { return r.ID == news.From && r.Epoch == 1 && r.State == Alive })
	return !joins && !c.search.knows(news.From) && !c.search.knowsAny(news.Recs)
}
