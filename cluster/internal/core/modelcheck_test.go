package core

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// The model checker explores every order of events in a small cluster. Messages can be delivered,
// lost, duplicated or reordered. A member can crash, be falsely accused or be falsely declared
// failed, and time can pass.

// walkEvent is an input in flight to the core at index to. If in is nil, that core instead dials
// peer or exchanges tables with it.
type walkEvent struct {
	to, peer int
	in       Input
	probe    bool
	exchange bool
}

func (e walkEvent) String() string {
	switch {
	case e.exchange:
		return fmt.Sprintf("%d exchanges tables with %d", e.to, e.peer)
	case e.in == nil:
		return fmt.Sprintf("%d dials %d", e.to, e.peer)
	}
	if n, ok := e.in.(Gossip); ok {
		return fmt.Sprintf("%d receives gossip that %d is %s", e.to, index(n.Records[0].ID), formatRec(&n.Records[0]))
	}
	return fmt.Sprintf("%d receives %+v", e.to, e.in)
}

// message reports whether e is a datagram, which may be lost or duplicated.
func (e walkEvent) message() bool {
	switch e.in.(type) {
	case VoteReceived, Gossip:
		return true
	}
	return false
}

// budget counts the faults and ticks that a run may use, or has used.
type budget struct{ crashes, accusations, verdicts, losses, copies, ticks uint8 }

// modelCluster is one state of the model checker: a few cores and the events in flight.
type modelCluster struct {
	cores        []*Core // nil: crashed
	now          time.Duration
	queue        []walkEvent
	left         budget
	spent        budget
	alive        []uint64 // for each instance, a bit set of the incarnations in which it called itself alive
	incarnations []uint64 // each instance's latest incarnation
}

// newModelCluster returns n cores that know one another, with all streams open. If n is above 3,
// the last two share a name.
func newModelCluster(n int, left budget) *modelCluster {
	w := &modelCluster{now: time.Hour, left: left, alive: make([]uint64, n), incarnations: make([]uint64, n)}
	recs := tableOf(n)
	if n > 3 {
		recs[n-1].Name = recs[n-2].Name
	}
	for i := range n {
		c := New(Config{Self: recs[i], ForgetAfter: time.Hour, Seed: uint64(i)}, w.now)
		c.Step(w.now, Table{From: recs[(i+1)%n].ID, Records: recs})
		for j := range n {
			c.Step(w.now, Metadata{Peer: recs[j].ID, Version: 1})
			c.Step(w.now, StreamUp{Peer: recs[j].ID, Outbound: true})
		}
		w.cores = append(w.cores, c)
		w.alive[i] = 1 << 1
		w.incarnations[i] = 1
	}
	return w
}

func index(id ID) int { return int(id - firstID) }

// do runs f on core i and queues the resulting messages, dials and table exchanges.
func (w *modelCluster) do(i int, f func(c *Core) *Output) {
	c := w.cores[i]
	if c == nil {
		return
	}
	out := f(c)
	for _, s := range out.Sends {
		for _, to := range s.To {
			e := walkEvent{to: index(to)}
			switch m := s.Msg.(type) {
			case Vote:
				e.in = VoteReceived{m}
			case Gossip:
				e.in = m
			default:
				continue // metadata is not modelled
			}
			w.queue = append(w.queue, e)
		}
	}
	for _, d := range out.Dials {
		w.queue = append(w.queue, walkEvent{to: i, peer: index(d.Peer), probe: d.Probe})
	}
	for _, d := range out.PushPulls {
		e := walkEvent{to: i, peer: index(d.Peer), exchange: true}
		if !slices.ContainsFunc(w.queue, func(o walkEvent) bool { return o.exchange && o.to == e.to && o.peer == e.peer }) {
			w.queue = append(w.queue, e)
		}
	}
	w.incarnations[i] = c.self.Incarnation
	if c.self.State == Alive {
		w.alive[i] |= 1 << (c.self.Incarnation & 63)
	}
}

func (w *modelCluster) step(i int, in Input) {
	w.do(i, func(c *Core) *Output { return c.Step(w.now, in) })
}

// deliver applies e to the cores that it involves.
func (w *modelCluster) deliver(e walkEvent) {
	id := func(i int) ID { return firstID + ID(i) }
	c := w.cores[e.to]
	other := (*Core)(nil)
	if c == nil {
		return
	}
	if e.in == nil {
		other = w.cores[e.peer]
	}
	switch {
	case e.in != nil:
		w.step(e.to, e.in)
	case e.exchange:
		if other != nil {
			mine := c.Table(nil)
			its := other.Table(nil)
			w.step(e.to, Table{From: id(e.peer), Records: its})
			w.step(e.peer, Table{From: id(e.to), Records: mine})
		}
	case other == nil:
		w.step(e.to, DialDone{Peer: id(e.peer), Result: Refused})
	case e.probe:
		w.step(e.to, DialDone{Peer: id(e.peer), Result: Answered})
	default:
		w.step(e.to, StreamUp{Peer: id(e.peer), Outbound: true})
		w.step(e.peer, StreamUp{Peer: id(e.to)})
	}
}

func (w *modelCluster) tick() {
	w.now += TickEvery
	for i, c := range w.cores {
		if c == nil {
			continue
		}
		var links []Link
		for _, p := range c.watches.partners {
			if w.cores[index(p.ID)] != nil {
				links = append(links, Link{Peer: p.ID, LastHeard: w.now, Outbound: true})
			}
		}
		w.step(i, Tick{Links: links})
	}
}

func (w *modelCluster) crash(i int) {
	w.cores[i] = nil
	for j, c := range w.cores {
		if c != nil {
			w.queue = append(w.queue, walkEvent{to: j, in: StreamBroken{Peer: (firstID + ID(i))}})
		}
	}
}

// injectFalseAlarm runs f on core i's row for member j, to simulate a false accusation or verdict.
func (w *modelCluster) injectFalseAlarm(i, j int, f func(c *Core, r *memberRow)) {
	w.do(i, func(c *Core) *Output {
		c.now = w.now
		c.out.reset()
		if r := c.table.rows[(firstID + ID(j))]; r.watch != nil {
			f(c, r)
		}
		c.identity.resolve()
		return &c.out
	})
}

// actions calls f with each possible next event and a copy of the cluster after that event, until f
// returns false.
func (w *modelCluster) actions(f func(what func() string, next *modelCluster) bool) {
	try := func(what func() string, can uint8, pay func(b *budget) *uint8, act func(n *modelCluster)) bool {
		if can == 0 {
			return true
		}
		n := w.clone()
		if pay != nil {
			*pay(&n.left)--
			*pay(&n.spent)++
		}
		act(n)
		return f(what, n)
	}
	say := func(s string) func() string { return func() string { return s } }
	for k, e := range w.queue {
		take := func(n *modelCluster) { n.queue = slices.Delete(n.queue, k, k+1) }
		if e.in == nil && slices.ContainsFunc(w.queue[:k], func(o walkEvent) bool {
			return o.in == nil && o.to == e.to && o.peer == e.peer && o.exchange == e.exchange
		}) {
			continue
		}
		lossy := uint8(0)
		if e.message() {
			lossy = 1
		}
		if !try(e.String, 1, nil, func(n *modelCluster) { take(n); n.deliver(e) }) ||
			!try(func() string { return "lost: " + e.String() }, lossy*w.left.losses, func(b *budget) *uint8 { return &b.losses }, take) ||
			!try(func() string { return "once more: " + e.String() }, lossy*w.left.copies, func(b *budget) *uint8 { return &b.copies }, func(n *modelCluster) { n.deliver(e) }) {
			return
		}
	}
	_ = try(say("tick"), w.left.ticks, func(b *budget) *uint8 { return &b.ticks }, (*modelCluster).tick) &&
		try(say("0 crashes"), w.left.crashes, func(b *budget) *uint8 { return &b.crashes }, func(n *modelCluster) { n.crash(0) }) &&
		try(say("1 does not hear 2"), w.left.accusations, func(b *budget) *uint8 { return &b.accusations }, func(n *modelCluster) {
			n.injectFalseAlarm(1, 2, func(c *Core, r *memberRow) { c.detector.setEvidence(r, Silent) })
		}) &&
		try(say("1 declares 2 failed"), w.left.verdicts, func(b *budget) *uint8 { return &b.verdicts }, func(n *modelCluster) {
			n.injectFalseAlarm(1, 2, func(c *Core, r *memberRow) { c.voting.declare(r, Failed, Crashed) })
		})
}

// check returns an error if the step from before to w broke an invariant.
func (w *modelCluster) check(before *modelCluster) error {
	for i, c := range w.cores {
		if c == nil {
			continue
		}
		eligible := map[string]int{}
		for _, r := range c.table.byID {
			j := index(r.ID)
			switch old := before.cores[i].table.rows[r.ID]; {
			case old.supersedes(&r.Record):
				return fmt.Errorf("core %d regressed from %s to %s for member %d", i, formatRec(&old.Record), formatRec(&r.Record), j)
			case r.Incarnation > w.incarnations[j]:
				return fmt.Errorf("core %d has the record %s for member %d, whose own incarnation is only %d", i, formatRec(&r.Record), j, w.incarnations[j])
			case r.State == Alive && w.alive[j]>>(r.Incarnation&63)&1 == 0:
				return fmt.Errorf("core %d has member %d alive in incarnation %d, which that member never announced", i, j, r.Incarnation)
			case r.State != Alive && w.cores[j] != nil && w.spent.verdicts == 0 && w.spent.crashes == 0:
				return fmt.Errorf("core %d took member %d out of rotation on a single accusation", i, j)
			}
			if r.visible && r.shownState == Alive && !r.shadowed {
				eligible[r.Name]++
				if eligible[r.Name] > 1 {
					return fmt.Errorf("%d has two eligible members of the name %s", i, r.Name)
				}
			}
		}
		// After a Step, all name and address conflicts are resolved and the hash is up to date.
		var sum uint64
		for _, r := range c.table.byID {
			sum += r.checksum()
		}
		if sum != c.table.hash || len(c.table.dirty) != 0 {
			return fmt.Errorf("the hash of core %d does not match its rows", i)
		}
	}
	return nil
}

// converge delivers all events and exchanges tables. It returns an error unless all views are then
// identical and correct.
func (w *modelCluster) converge() error {
	drain := func() error {
		for n := 0; len(w.queue) > 0; n++ {
			if n == 3_000 {
				return fmt.Errorf("the event queue never drains; next event: %v", w.queue[0])
			}
			e := w.queue[0]
			w.queue = slices.Delete(w.queue, 0, 1)
			w.deliver(e)
		}
		return nil
	}
	for round := range 3 {
		if err := drain(); err != nil {
			return err
		}
		for range int(verdictConfirmWait/TickEvery) + 1 {
			w.tick()
			if err := drain(); err != nil {
				return err
			}
		}
		for i := range w.cores {
			for j := range i {
				if round < 2 && w.cores[i] != nil && w.cores[j] != nil {
					w.deliver(walkEvent{to: i, peer: j, exchange: true})
				}
			}
		}
	}
	var first *Core
	for i, c := range w.cores {
		if c == nil {
			continue
		}
		if first == nil {
			first = c
		}
		for j := range w.cores {
			id := (firstID + ID(j))
			a, _ := first.Shown(id)
			b, _ := c.Shown(id)
			if a.ShownState != b.ShownState || a.ShownCause != b.ShownCause || a.Incarnation != b.Incarnation || a.Shadowed != b.Shadowed {
				return fmt.Errorf("views of member %d never converge: %s in the first core, %s in core %d", j, formatRec(&a.Record), formatRec(&b.Record), i)
			}
			switch own := w.cores[j]; {
			case own == nil && b.ShownState != Failed:
				return fmt.Errorf("core %d shows the dead member %d as %s, want failed", i, j, formatRec(&b.Record))
			case own != nil && own.self.State != Alive && own.selfState.requiredHealthy > 0 && w.spent.verdicts+w.spent.accusations > 1:
				// After two false alarms, damping delays the member's return.
			case own != nil && b.ShownState != Alive:
				return fmt.Errorf("core %d shows the healthy member %d as %s, want alive", i, j, formatRec(&b.Record))
			case own != nil && own.self.supersedes(&b.Record):
				return fmt.Errorf("core %d has the stale record %s for member %d, want %s", i, formatRec(&b.Record), j, formatRec(&own.self.Record))
			}
		}
	}
	return nil
}

// walker visits every state within a number of steps, and stops at the first violation.
type walker struct {
	seen      map[uint64]uint8 // the depth explored from each state, by hash
	seed      maphash.Seed
	buf       []byte
	steps     int
	path      []func() string
	violation error
}

// walk visits all states within depth steps of w.
func (k *walker) walk(w *modelCluster, depth uint8) {
	h := k.hash(w)
	if d, ok := k.seen[h]; ok && d >= depth+1 {
		return
	}
	k.seen[h] = depth + 1
	if depth == 0 {
		if err := w.clone().converge(); err != nil {
			k.fail(err)
		}
		return
	}
	w.actions(func(what func() string, next *modelCluster) bool {
		k.steps++
		k.path = append(k.path, what)
		if err := next.check(w); err != nil {
			k.fail(err)
		} else {
			k.walk(next, depth-1)
		}
		k.path = k.path[:len(k.path)-1]
		return k.violation == nil
	})
}

func (k *walker) fail(err error) {
	var path strings.Builder
	for _, what := range k.path {
		path.WriteString("\n\t" + what())
	}
	k.violation = fmt.Errorf("%w, after:%s", err, path.String())
}

func TestInvariantsHoldInEveryEventOrder(t *testing.T) {
	for n, limit := range walkDepths(t) {
		t.Run(fmt.Sprintf("%d cores", n), func(t *testing.T) {
			k := &walker{seed: maphash.MakeSeed()}
			start := newModelCluster(n, budget{crashes: 1, accusations: 1, verdicts: 1, losses: 1, copies: 1, ticks: 2})
			for depth := range limit { // deepen gradually, to find the shortest failing path
				k.seen = map[uint64]uint8{}
				if k.walk(start, depth+1); k.violation != nil {
					t.Fatal(k.violation)
				}
			}
			t.Logf("complete to depth %d, %d worlds; %d steps in all", limit, len(k.seen), k.steps)
		})
	}
}

// A cluster and its clone produce the same outputs from the same inputs. The model checker relies
// on this.
func TestSameInputsProduceSameOutputs(t *testing.T) {
	k := &walker{seed: maphash.MakeSeed()}
	for seed := range uint64(10) {
		g := rng(seed)
		a := newModelCluster(4, budget{1, 1, 1, 3, 3, 20})
		for range 60 {
			var next []*modelCluster
			pick := func(w *modelCluster) (out []*modelCluster) {
				w.actions(func(_ func() string, n *modelCluster) bool { out = append(out, n); return true })
				return out
			}
			next = pick(a)
			if len(next) == 0 {
				break
			}
			i := int(g.next() % uint64(len(next)))
			b := pick(a.clone())[i]
			a = next[i]
			if k.hash(a) != k.hash(b) || !reflect.DeepEqual(a.queue, b.queue) {
				t.Fatalf("seed %d: two runs of the same inputs differ", seed)
			}
		}
	}
}

// hash covers all state that affects w's future behaviour, except jitter. Times are relative to
// now.
func (k *walker) hash(w *modelCluster) uint64 {
	b := k.buf[:0]
	num := func(n ...uint64) {
		for _, x := range n {
			b = binary.AppendUvarint(b, x)
		}
	}
	when := func(at ...time.Duration) {
		for _, x := range at {
			if x != 0 {
				x = w.now - x + 1
			}
			b = binary.AppendVarint(b, int64(x))
		}
	}
	flag := func(fs ...bool) {
		for _, f := range fs {
			x := byte(0)
			if f {
				x = 1
			}
			b = append(b, x)
		}
	}
	votes := func(vs []vote) {
		num(uint64(len(vs)))
		for _, v := range vs {
			num(uint64(v.from), uint64(v.evidence), v.incarnation, v.seq)
			when(v.at)
		}
	}
	rec := func(r *Record) {
		num(uint64(r.ID), r.Incarnation, uint64(r.State), uint64(r.Cause), uint64(r.DampingLevel))
	}
	b = append(b, w.left.crashes, w.left.accusations, w.left.verdicts, w.left.losses, w.left.copies, w.left.ticks)
	for _, c := range w.cores {
		flag(c == nil)
		if c == nil {
			continue
		}
		num(c.voting.seq, c.table.hash)
		flag(c.confidence.cutOff)
		o := &c.selfState
		num(uint64(o.dampingLevel), uint64(o.fault), uint64(o.healthyTicks))
		when(o.returnedAt, o.healthySince, o.accusedSince, o.refutedGoneAt)
		b = binary.AppendVarint(b, int64(o.requiredHealthy))
		flag(o.inOutage, o.penalized)
		votes(o.votes)
		for _, r := range c.table.byID {
			rec(&r.Record)
			flag(r.scheduled, r.visible, r.swimDead, r.hidden, r.conflict, r.shadowed, r.pendingVerdictAt > 0, r.watch != nil)
			num(uint64(r.shownState), uint64(r.shownCause))
			when(r.stateSince, r.dialRefusedSince, r.accusedSince, r.pendingVerdictAt, r.refutePromptedAt, r.hearsVoteSentAt)
			if r.pendingVerdictAt > 0 {
				rec(r.pendingVerdict)
			}
			votes(r.votes)
			if m := r.watch; m != nil {
				num(uint64(m.evidence))
				flag(m.isDialer, m.outboundOpen, m.dialing, m.addrVerified)
				when(m.startedAt, m.lastHeard, m.brokenAt, m.evidenceSince, m.lastVoteAt, m.lastDialAt)
			}
		}
	}
	var sum uint64 // order-independent hash of the events in flight
	from := len(b)
	for _, e := range w.queue {
		b = b[:from]
		num(uint64(e.to), uint64(e.peer))
		flag(e.probe, e.exchange)
		switch in := e.in.(type) {
		case VoteReceived:
			num(1, uint64(in.Vote.About), uint64(in.Vote.From), in.Vote.Incarnation, in.Vote.Seq, uint64(in.Vote.Evidence))
			flag(in.Vote.WantsReply)
		case Gossip:
			num(2, uint64(in.From))
			for i := range in.Records {
				rec(&in.Records[i])
			}
		case StreamBroken:
			num(3, uint64(in.Peer))
		}
		sum += maphash.Bytes(k.seed, b[from:])
	}
	b = binary.BigEndian.AppendUint64(b[:from], sum)
	k.buf = b
	return maphash.Bytes(k.seed, b)
}

func (w *modelCluster) clone() *modelCluster {
	n := *w
	n.queue = slices.Clone(w.queue)
	n.alive = slices.Clone(w.alive)
	n.incarnations = slices.Clone(w.incarnations)
	n.cores = make([]*Core, len(w.cores))
	for i, c := range w.cores {
		if c != nil {
			n.cores[i] = c.clone()
		}
	}
	return &n
}

// clone returns a copy of c that shares no mutable state.
func (c *Core) clone() *Core {
	n := *c
	n.connectComponents()
	n.out = Output{}
	rows := make([]memberRow, len(c.table.byID))
	n.table.byID = make([]*memberRow, len(c.table.byID))
	n.table.rows = make(map[ID]*memberRow, len(c.table.byID))
	to := func(r *memberRow) *memberRow {
		if r == nil {
			return nil
		}
		at, _ := slices.BinarySearchFunc(c.table.byID, r.ID, compareID)
		return &rows[at]
	}
	all := func(rs []*memberRow) []*memberRow {
		out := make([]*memberRow, 0, len(rs)+1)
		for _, r := range rs {
			out = append(out, to(r))
		}
		return out
	}
	for i, r := range c.table.byID {
		m := &rows[i]
		*m = *r
		m.votes = slices.Clone(r.votes)
		m.nextByName = to(r.nextByName)
		m.nextByAddr = to(r.nextByAddr)
		if r.watch != nil {
			watch := *r.watch
			m.watch = &watch
		}
		n.table.byID[i] = m
		n.table.rows[m.ID] = m
	}
	n.self = to(c.self)
	n.table.ring = all(c.table.ring)
	n.table.missing = all(c.table.missing)
	n.watches.partners = all(c.watches.partners)
	n.table.scheduled = all(c.table.scheduled)
	n.table.dirty = all(c.table.dirty)
	n.table.byName = cloneMap(c.table.byName, to)
	n.table.byAddr = cloneMap(c.table.byAddr, to)
	n.table.successors = cloneMap(c.table.successors, all)
	n.selfState.votes = slices.Clone(c.selfState.votes)
	n.broadcaster.queue = all(c.broadcaster.queue)
	n.broadcaster.neighbours = [2]*memberRow{to(c.broadcaster.neighbours[0]), to(c.broadcaster.neighbours[1])}
	n.reconnector.remembered = slices.Clone(c.reconnector.remembered)
	return &n
}

func cloneMap[K comparable, V any](m map[K]V, f func(V) V) map[K]V {
	n := make(map[K]V, len(m))
	for k, v := range m {
		n[k] = f(v)
	}
	return n
}
