package core

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// differsFor is how long two tables may differ before they are exchanged, because
	// recent changes are still spreading. The interval between exchanges doubles from
	// there up to exchangeMost, or perMember for each member if that is longer. So a
	// cluster in which something always changes costs the same at any size.
	differsFor   = time.Second
	exchangeMost = 5 * time.Second
	perMember    = 100 * time.Millisecond

	// blindAfter is how long no ping may be answered before tables are exchanged over TCP
	// without a sign that they differ: UDP is blocked. For the pings to one partner alone
	// it is perPing longer for each member. SWIM pings one every 2 s, each once in a round
	// but in a new order, so almost two rounds may pass between two pings to the same one.
	// blindEvery is the interval of these exchanges.
	blindAfter = 15 * time.Second
	blindEvery = 30 * time.Second
	perPing    = 4 * time.Second

	// A lost member is dialled again after firstRetry, doubling up to lastRetry. All lost
	// members together get retryRate dials a second, and retryBurst at once: enough to
	// find ten members at a start without seeds, and few enough with 150 dead ones.
	firstRetry = 250 * time.Millisecond
	lastRetry  = 2 * time.Second
	retryRate  = 2
	retryBurst = 16

	// forgottenRetry is how often a forgotten member is dialled. Both sides of a
	// partition may have forgotten each other, and nothing else would reunite them.
	forgottenRetry = time.Minute

	// unknownTries is how often an instance that only SWIM knows is contacted.
	unknownTries = 5

	// maxUnknown bounds the instances known to SWIM alone.
	maxUnknown = 1_024
)

const tokenCost = 1000 / retryRate

// repairer decides with which members to exchange tables: with the lost ones, for the
// whole life of the peer, and with members whose tables differ.
type repairer struct {
	*env
	table      *table
	watches    *watchSet
	confidence *confidence
	view       *view
	beats      *heartbeats

	joined  bool
	since   time.Duration // when joined became true
	tokens  int           // a token bucket for dials; one costs tokenCost
	at      time.Duration // when contactDue last ran
	turn    int           // index of the next absent one to dial in turn, modulo their number
	latest  bool          // the last dial went to the one that was heard last
	wanted  []ID          // members to exchange tables with in the next tick
	memory  []memory      // peers of an earlier run, not seen since
	unknown map[ID]*unknown
	order   []ID // the keys of unknown, oldest first

	differs time.Duration // since when tables of others have differed, 0 if they do not
	wait    time.Duration // between two exchanges because tables differ
	next    time.Duration // when the next such exchange may start
	acked   time.Duration // when a ping was last answered, or nobody was there to answer
	blind   time.Duration // when the next exchange without an answered ping is due
	greeted bool          // a table was exchanged since this peer has its address
	greet   retry         // of exchanges until then
}

// memory is a peer of an earlier run that has not been seen since.
type memory struct {
	Memory
	retry retry
}

// unknown is an instance that SWIM knows but no table has contained.
type unknown struct {
	addr  netip.AddrPort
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
	addr  netip.AddrPort
	heard time.Duration // when it was heard last, negative if in an earlier run
	retry *retry
	most  time.Duration // between two dials
}

func (rp *repairer) start(now time.Duration) {
	rp.tokens, rp.at, rp.acked = retryBurst*tokenCost, now, now
	rp.wait, rp.unknown = differsFor, map[ID]*unknown{}
}

// token pays for one dial, and reports whether there were enough tokens.
func (rp *repairer) token() bool {
	if rp.tokens < tokenCost {
		return false
	}
	rp.tokens -= tokenCost
	return true
}

// remember adds the peers of an earlier run.
func (rp *repairer) remember(peers []Memory) {
	for _, p := range peers {
		rp.memory = append(rp.memory, memory{Memory: p})
	}
}

func (rp *repairer) remembers(name string) bool {
	return slices.ContainsFunc(rp.memory, func(m memory) bool { return m.Name == name })
}

// met records an exchange of tables with from.
func (rp *repairer) met(from ID) {
	if !rp.joined {
		rp.joined, rp.since = true, rp.now
	}
	rp.greeted = true
	rp.drop(from)
	if r := rp.table.rows[from]; r != nil {
		r.retry = retry{}
	}
}

// heardOf records what SWIM says of an instance that no table has contained yet.
func (rp *repairer) heardOf(id ID, addr netip.AddrPort, dead bool, now time.Duration) {
	switch {
	case dead:
		rp.drop(id)
	case rp.unknown[id] == nil && len(rp.order) < maxUnknown:
		rp.unknown[id] = &unknown{addr: addr, retry: retry{next: now + differsFor}}
		rp.order = append(rp.order, id)
	}
}

func (rp *repairer) drop(id ID) {
	if rp.unknown[id] != nil {
		delete(rp.unknown, id)
		rp.order = slices.DeleteFunc(rp.order, func(o ID) bool { return o == id })
	}
}

// want asks for an exchange of tables with r in the next tick.
func (rp *repairer) want(r *row) { rp.wanted = append(rp.wanted, r.ID) }

// retryAll makes all lost members due at once.
func (rp *repairer) retryAll() {
	for _, r := range rp.table.byID {
		r.retry = retry{}
	}
}

// ack handles the answer to a ping. It carries heartbeats, and a hash that tells whether
// the tables differ.
func (rp *repairer) ack(in Ack) {
	rp.acked = rp.now
	rp.beats.take(in.Beats)
	r := rp.table.other(in.Peer)
	if r == nil {
		return
	}
	r.beatAt = rp.now
	if rp.confidence.doubt > 0 {
		rp.view.show(r)
	}
	if r.watch != nil {
		r.watch.acked = rp.now
	}
	rp.out.Heard = append(rp.out.Heard, Beat{Peer: r.ID, Count: r.beat, Age: rp.now})
	if in.Hash == rp.table.hash {
		rp.differs, rp.wait, rp.next = 0, differsFor, min(rp.next, rp.now+differsFor)
		return
	}
	if rp.differs == 0 {
		rp.differs = rp.now
	}
	if rp.now-rp.differs >= differsFor && rp.now >= rp.next {
		rp.exchange(r)
	}
}

// exchange asks for an exchange of tables with r, and schedules the earliest next one.
func (rp *repairer) exchange(r *row) {
	rp.next = rp.now + rp.rng.jitter(rp.wait)
	rp.wait = min(2*rp.wait, max(exchangeMost, time.Duration(len(rp.table.byID))*perMember))
	rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
}

// lost reports whether this peer must look for r.
func (rp *repairer) lost(r *row) bool {
	switch {
	case r.State == Left || r.State == Replaced:
		return false
	case r.State == Failed || r.State == Forgotten || rp.confidence.cutOff:
		return !rp.taken(r.Addr)
	}
	return r.swimDead && r.State == Suspect
}

// taken reports whether this peer or a member in rotation has this address.
func (rp *repairer) taken(addr netip.AddrPort) bool {
	for r := rp.table.addrs[addr]; r != nil; r = r.nextAddr {
		if r == rp.self || r.State == Alive && !rp.confidence.cutOff {
			return true
		}
	}
	return false
}

// contactDue dials the lost members that are due, as far as the tokens go.
func (rp *repairer) contactDue() {
	passed := rp.now - rp.at
	rp.tokens = min(rp.tokens+int(passed/time.Millisecond), retryBurst*tokenCost)
	rp.at = rp.now
	if rp.self.State == Left {
		return
	}
	for _, id := range rp.wanted {
		if r := rp.table.rows[id]; r != nil && rp.token() {
			rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: id, Addr: r.Addr})
		}
	}
	rp.wanted = rp.wanted[:0]
	// Tables are compared by the answers to pings. There are none while UDP is blocked, and
	// before SWIM has met anybody at this address.
	if r := rp.toMeet(); r != nil {
		rp.blind = rp.now + rp.rng.jitter(blindEvery)
		rp.greet.tried(rp.env, lastRetry)
		rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
	}
	rp.contactUnknown()
	rp.recollect(passed)
	for rp.tokens >= 2*tokenCost { // one is left for a member that is wanted
		a, ok := rp.nextAbsent()
		if !ok {
			return
		}
		rp.token()
		a.retry.tried(rp.env, a.most)
		rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: a.id, Addr: a.addr})
	}
}

// toMeet returns a partner that this peer must meet, nil if there is none. They take turns,
// because this peer may be unable to dial some.
func (rp *repairer) toMeet() *row {
	for i := range rp.watches.partners {
		if r := rp.watches.partners[(rp.greet.tries+i)%len(rp.watches.partners)]; rp.mustMeet(r) {
			return r
		}
	}
	return nil
}

// mustMeet reports whether to exchange tables with the partner r although no answer to a
// ping says that they differ. If only some members answer, the others may be unable to
// reach this peer, and it would not learn that they show it as unreachable.
func (rp *repairer) mustMeet(r *row) bool {
	w := r.watch
	greet := !rp.greeted && rp.now >= rp.greet.next
	rounds := time.Duration(len(rp.table.ring)) * perPing
	unanswered := rp.now-rp.acked > blindAfter || rp.now-max(w.acked, w.since) > blindAfter+rounds
	return rp.watches.hears(r) && (greet || unanswered && rp.now >= rp.blind)
}

// nextAbsent returns whom to dial next; ok is false if nobody is due. Half of the dials go
// to all in turn. The other half go to the one that was heard last, because it is the
// likeliest to be back: when a partition heals beside 150 dead members, that is one of the
// other side.
func (rp *repairer) nextAbsent() (next absent, ok bool) {
	rp.latest = !rp.latest
	rows := rp.table.missing
	if rp.confidence.cutOff {
		rows = rp.table.byID
	}
	for i, n := 0, len(rows)+len(rp.memory); i < n; i++ {
		at := (rp.turn + i) % n
		switch a, due := rp.absentAt(rows, at); {
		case !due:
		case !rp.latest:
			rp.turn = (rp.turn + i + 1) % (1 << 30)
			return a, true
		case !ok || a.heard > next.heard:
			next, ok = a, true
		}
	}
	return next, ok
}

// absentAt returns the one with this index among rows and then the peers of an earlier run,
// and whether it is to be dialled now.
func (rp *repairer) absentAt(rows []*row, at int) (a absent, due bool) {
	if at >= len(rows) {
		m := &rp.memory[at-len(rows)]
		return absent{m.ID, m.Addr, -m.Absent, &m.retry, lastRetry}, rp.now >= m.retry.next
	}
	r := rows[at]
	a = absent{r.ID, r.Addr, r.beatAt, &r.retry, lastRetry}
	if r.State == Forgotten {
		a.most = forgottenRetry
	}
	return a, rp.now >= r.retry.next && rp.lost(r)
}

func (rp *repairer) contactUnknown() {
	for _, id := range slices.Clone(rp.order) {
		u := rp.unknown[id]
		if u.retry.tries >= unknownTries {
			rp.drop(id)
			continue
		}
		if rp.now >= u.retry.next && rp.token() {
			u.retry.tried(rp.env, lastRetry)
			rp.out.Contacts = append(rp.out.Contacts, Contact{Peer: id, Addr: u.addr})
		}
	}
}

// recollect drops remembered peers that are in the table by now, that an operator forgot,
// or that were absent for longer than ForgetAfter. The others were absent for the time that
// passed.
func (rp *repairer) recollect(passed time.Duration) {
	rp.memory = slices.DeleteFunc(rp.memory, func(m memory) bool {
		switch seen, forgotten := rp.recalls(m.Memory); {
		case seen, m.Left && rp.joined:
			return true
		case forgotten, m.Absent > rp.cfg.ForgetAfter:
			rp.out.Forgotten = append(rp.out.Forgotten, m.Memory)
			return true
		}
		return false
	})
	for i := range rp.memory {
		rp.memory[i].Absent += passed
	}
}

// recalls reports whether a peer of an earlier run is in the table by now, as the same or
// a later start of its name or at its address, and whether an operator forgot its name.
func (rp *repairer) recalls(m Memory) (seen, forgotten bool) {
	for r := rp.table.names[strings.ToLower(m.Name)]; r != nil; r = r.nextName {
		switch {
		case r.Name != m.Name || r == rp.self:
		case r.State == Forgotten:
			forgotten = true
		case r.ID >= m.ID || r.State == Alive:
			seen = true
		}
	}
	for r := rp.table.addrs[m.Addr]; r != nil; r = r.nextAddr {
		seen = seen || r.ID > m.ID || r.State == Alive
	}
	return seen, forgotten
}

// unseen returns the peers of an earlier run that have not been seen since.
func (rp *repairer) unseen() []Memory {
	out := make([]Memory, 0, len(rp.memory))
	for _, m := range rp.memory {
		if seen, forgotten := rp.recalls(m.Memory); !seen && !forgotten {
			out = append(out, m.Memory)
		}
	}
	return out
}

// udpBlocked reports whether partners are heard on their streams while no ping is answered:
// UDP is blocked.
func (rp *repairer) udpBlocked() bool {
	return rp.now-rp.acked > blindAfter && slices.ContainsFunc(rp.watches.partners, rp.watches.hears)
}
