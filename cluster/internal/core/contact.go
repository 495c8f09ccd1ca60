package core

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// contacts decides with which members to exchange tables: with the lost ones, for the
// whole life of the peer, and with members whose tables differ.
type contacts struct {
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
func (r *retry) tried(c *Core, most time.Duration) {
	wait := min(firstRetry<<min(r.tries, 8), most)
	r.tries++
	r.next = c.now + c.rng.jitter(wait)
}

const tokenCost = 1000 / retryRate

func (t *contacts) start(now time.Duration) {
	t.tokens, t.at, t.acked = retryBurst*tokenCost, now, now
	t.wait, t.unknown = differsFor, map[ID]*unknown{}
}

// token pays for one dial, and reports whether there were enough tokens.
func (t *contacts) token() bool {
	if t.tokens < tokenCost {
		return false
	}
	t.tokens -= tokenCost
	return true
}

// remember adds the peers of an earlier run.
func (t *contacts) remember(peers []Memory) {
	for _, p := range peers {
		t.memory = append(t.memory, memory{Memory: p})
	}
}

func (t *contacts) remembers(name string) bool {
	return slices.ContainsFunc(t.memory, func(m memory) bool { return m.Name == name })
}

// met records an exchange of tables with from.
func (t *contacts) met(c *Core, from ID) {
	if !t.joined {
		t.joined, t.since = true, c.now
	}
	t.greeted = true
	t.drop(from)
	if r := c.rows[from]; r != nil {
		r.retry = retry{}
	}
}

// heardOf records what SWIM says of an instance that no table has contained yet.
func (t *contacts) heardOf(id ID, addr netip.AddrPort, dead bool, now time.Duration) {
	switch {
	case dead:
		t.drop(id)
	case t.unknown[id] == nil && len(t.order) < maxUnknown:
		t.unknown[id] = &unknown{addr: addr, retry: retry{next: now + differsFor}}
		t.order = append(t.order, id)
	}
}

func (t *contacts) drop(id ID) {
	if t.unknown[id] != nil {
		delete(t.unknown, id)
		t.order = slices.DeleteFunc(t.order, func(o ID) bool { return o == id })
	}
}

// want asks for an exchange of tables with r in the next tick.
func (t *contacts) want(r *row) { t.wanted = append(t.wanted, r.ID) }

// retryAll makes all lost members due at once.
func (t *contacts) retryAll(c *Core) {
	for _, r := range c.byID {
		r.retry = retry{}
	}
}

// ack handles the answer to a ping. It carries heartbeats, and a hash that tells whether
// the tables differ.
func (c *Core) ack(in Ack) {
	t := &c.contacts
	t.acked = c.now
	c.takeBeats(in.Beats)
	r := c.other(in.Peer)
	if r == nil {
		return
	}
	r.beatAt = c.now
	if c.doubt > 0 {
		c.show(r)
	}
	if r.watch != nil {
		r.watch.acked = c.now
	}
	c.out.Heard = append(c.out.Heard, Beat{Peer: r.ID, Count: r.beat, Age: c.now})
	if in.Hash == c.hash {
		t.differs, t.wait, t.next = 0, differsFor, min(t.next, c.now+differsFor)
		return
	}
	if t.differs == 0 {
		t.differs = c.now
	}
	if c.now-t.differs >= differsFor && c.now >= t.next {
		c.exchange(r)
	}
}

// exchange asks for an exchange of tables with r, and schedules the earliest next one.
func (c *Core) exchange(r *row) {
	t := &c.contacts
	t.next = c.now + c.rng.jitter(t.wait)
	t.wait = min(2*t.wait, max(exchangeMost, time.Duration(len(c.byID))*perMember))
	c.out.Contacts = append(c.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
}

// lost reports whether this peer must look for r.
func (c *Core) lost(r *row) bool {
	switch {
	case r.State == Left || r.State == Replaced:
		return false
	case r.State == Failed || r.State == Forgotten || c.cutOff:
		return !c.taken(r.Addr)
	}
	return r.swimDead && r.State == Suspect
}

// taken reports whether this peer or a member in rotation has this address.
func (c *Core) taken(addr netip.AddrPort) bool {
	for r := c.addrs[addr]; r != nil; r = r.nextAddr {
		if r == c.self || r.State == Alive && !c.cutOff {
			return true
		}
	}
	return false
}

// contactDue dials the lost members that are due, as far as the tokens go.
func (c *Core) contactDue() {
	t := &c.contacts
	passed := c.now - t.at
	t.tokens = min(t.tokens+int(passed/time.Millisecond), retryBurst*tokenCost)
	t.at = c.now
	if c.self.State == Left {
		return
	}
	for _, id := range t.wanted {
		if r := c.rows[id]; r != nil && t.token() {
			c.out.Contacts = append(c.out.Contacts, Contact{Peer: id, Addr: r.Addr})
		}
	}
	t.wanted = t.wanted[:0]
	// Tables are compared by the answers to pings. There are none while UDP is blocked, and
	// before SWIM has met anybody at this address.
	if r := c.toMeet(); r != nil {
		t.blind = c.now + c.rng.jitter(blindEvery)
		t.greet.tried(c, lastRetry)
		c.out.Contacts = append(c.out.Contacts, Contact{Peer: r.ID, Addr: r.Addr})
	}
	c.contactUnknown()
	c.recollect(passed)
	for t.tokens >= 2*tokenCost { // one is left for a member that is wanted
		a, ok := c.nextAbsent()
		if !ok {
			return
		}
		t.token()
		a.retry.tried(c, a.most)
		c.out.Contacts = append(c.out.Contacts, Contact{Peer: a.id, Addr: a.addr})
	}
}

// toMeet returns a partner that this peer must meet, nil if there is none. They take turns,
// because this peer may be unable to dial some.
func (c *Core) toMeet() *row {
	for i := range c.partners {
		if r := c.partners[(c.contacts.greet.tries+i)%len(c.partners)]; c.mustMeet(r) {
			return r
		}
	}
	return nil
}

// mustMeet reports whether to exchange tables with the partner r although no answer to a
// ping says that they differ. If only some members answer, the others may be unable to
// reach this peer, and it would not learn that they show it as unreachable.
func (c *Core) mustMeet(r *row) bool {
	t, w := &c.contacts, r.watch
	greet := !t.greeted && c.now >= t.greet.next
	rounds := time.Duration(len(c.ring)) * perPing
	unanswered := c.now-t.acked > blindAfter || c.now-max(w.acked, w.since) > blindAfter+rounds
	return c.hears(r) && (greet || unanswered && c.now >= t.blind)
}

// absent is somebody to look for: a lost member, or a peer of an earlier run.
type absent struct {
	id    ID
	addr  netip.AddrPort
	heard time.Duration // when it was heard last, negative if in an earlier run
	retry *retry
	most  time.Duration // between two dials
}

// nextAbsent returns whom to dial next; ok is false if nobody is due. Half of the dials go
// to all in turn. The other half go to the one that was heard last, because it is the
// likeliest to be back: when a partition heals beside 150 dead members, that is one of the
// other side.
func (c *Core) nextAbsent() (next absent, ok bool) {
	t := &c.contacts
	t.latest = !t.latest
	rows := c.missing
	if c.cutOff {
		rows = c.byID
	}
	for i, n := 0, len(rows)+len(t.memory); i < n; i++ {
		at := (t.turn + i) % n
		switch a, due := c.absentAt(rows, at); {
		case !due:
		case !t.latest:
			t.turn = (t.turn + i + 1) % (1 << 30)
			return a, true
		case !ok || a.heard > next.heard:
			next, ok = a, true
		}
	}
	return next, ok
}

// absentAt returns the one with this index among rows and then the peers of an earlier run,
// and whether it is to be dialled now.
func (c *Core) absentAt(rows []*row, at int) (a absent, due bool) {
	if at >= len(rows) {
		m := &c.contacts.memory[at-len(rows)]
		return absent{m.ID, m.Addr, -m.Absent, &m.retry, lastRetry}, c.now >= m.retry.next
	}
	r := rows[at]
	a = absent{r.ID, r.Addr, r.beatAt, &r.retry, lastRetry}
	if r.State == Forgotten {
		a.most = forgottenRetry
	}
	return a, c.now >= r.retry.next && c.lost(r)
}

func (c *Core) contactUnknown() {
	t := &c.contacts
	for _, id := range slices.Clone(t.order) {
		u := t.unknown[id]
		if u.retry.tries >= unknownTries {
			t.drop(id)
			continue
		}
		if c.now >= u.retry.next && t.token() {
			u.retry.tried(c, lastRetry)
			c.out.Contacts = append(c.out.Contacts, Contact{Peer: id, Addr: u.addr})
		}
	}
}

// recollect drops remembered peers that are in the table by now, that an operator forgot,
// or that were absent for longer than ForgetAfter. The others were absent for the time that
// passed.
func (c *Core) recollect(passed time.Duration) {
	t := &c.contacts
	t.memory = slices.DeleteFunc(t.memory, func(m memory) bool {
		switch seen, forgotten := c.recalls(m.Memory); {
		case seen, m.Left && t.joined:
			return true
		case forgotten, m.Absent > c.cfg.ForgetAfter:
			c.out.Forgotten = append(c.out.Forgotten, m.Memory)
			return true
		}
		return false
	})
	for i := range t.memory {
		t.memory[i].Absent += passed
	}
}

// recalls reports whether a peer of an earlier run is in the table by now, as the same or
// a later start of its name or at its address, and whether an operator forgot its name.
func (c *Core) recalls(m Memory) (seen, forgotten bool) {
	for r := c.names[strings.ToLower(m.Name)]; r != nil; r = r.nextName {
		switch {
		case r.Name != m.Name || r == c.self:
		case r.State == Forgotten:
			forgotten = true
		case r.ID >= m.ID || r.State == Alive:
			seen = true
		}
	}
	for r := c.addrs[m.Addr]; r != nil; r = r.nextAddr {
		seen = seen || r.ID > m.ID || r.State == Alive
	}
	return seen, forgotten
}

// everybody returns the members to which this peer announces itself, at most selfSends:
// the nearest on the ring, and then the failed ones, because they may just have come back.
func (c *Core) everybody() []ID {
	to := make([]ID, 0, min(len(c.byID), selfSends))
	at, _ := slices.BinarySearchFunc(c.ring, c.self, compareRing)
	if len(c.ring) > selfSends { // half of them on either side
		at += len(c.ring) - selfSends/2
	}
	for i := range c.ring {
		if r := c.ring[(at+i)%len(c.ring)]; r != c.self && len(to) < selfSends {
			to = append(to, r.ID)
		}
	}
	for _, r := range c.missing {
		if r.State == Failed && len(to) < selfSends {
			to = append(to, r.ID)
		}
	}
	return to
}
