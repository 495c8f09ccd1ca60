package core

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// world is a single-threaded discrete-event simulation of many cores. Events are ordered by time
// and then by sequence number. It has its own random generator and never iterates over a map, so a
// seed always produces the same run and the same trace.
type world struct {
	now    time.Duration
	number uint64
	queue  []event
	rng    rng
	net    network
	hosts  []*simHost
	byAddr map[netip.AddrPort]*simHost
	procs  []*simProc // every process started so far
	byID   map[ID]*simProc

	trace      uint64 // a hash of all that happened
	steps      uint64
	second     time.Duration          // the second that stormAt applies to
	stormAt    uint64                 // the step count at which that second becomes a message storm
	version    uint64                 // incremented whenever a view changes
	sends      uint64                 // core messages
	packets    uint64                 // datagrams, including SWIM's
	dials      map[netip.AddrPort]int // number of dials to each address
	starts     uint64
	moves      int // the number of address changes
	history    []shownChange
	faulty     bool          // the network has a fault, or a process is paused
	faults     time.Duration // the time of the last fault, start or stop
	healed     time.Duration // when the last network fault ended
	cpu        time.Duration // the time each event takes on the shared CPU, or 0
	free       time.Duration // when that CPU is free
	violations []string      // invariants that did not hold
	verbose    func(format string, args ...any)
}

// event is a function that is scheduled to run at a simulated time.
type event struct {
	at     time.Duration
	number uint64
	do     func()
}

// shownChange is a change in one peer's view of another.
type shownChange struct {
	at       time.Duration
	viewer   *simProc
	about    ID
	kind     ChangeKind
	from, to State
	cause    Cause
}

// stormSteps is the number of inputs per second that counts as a message storm in a small cluster.
const stormSteps = 5_000

func newWorld(seed uint64) *world {
	w := &world{rng: rng(seed*0x9e3779b97f4a7c15 + 1), byAddr: map[netip.AddrPort]*simHost{}, byID: map[ID]*simProc{}, dials: map[netip.AddrPort]int{}, trace: seed}
	w.net.w = w
	return w
}

func (e event) before(o event) bool {
	if e.at != o.at {
		return e.at < o.at
	}
	return e.number < o.number
}

// at schedules f for the time t.
func (w *world) at(t time.Duration, f func()) {
	w.number++
	w.queue = append(w.queue, event{max(t, w.now), w.number, f})
	q := w.queue
	for i := len(q) - 1; i > 0; {
		up := (i - 1) / 2
		if !q[i].before(q[up]) {
			break
		}
		q[i], q[up] = q[up], q[i]
		i = up
	}
}

// after schedules f to run after d.
func (w *world) after(d time.Duration, f func()) { w.at(w.now+d, f) }

// next carries out the next event that is due by end.
func (w *world) next(end time.Duration) bool {
	if len(w.queue) == 0 || w.queue[0].at > end {
		w.now = end
		return false
	}
	q := w.queue
	e := q[0]
	last := len(q) - 1
	q[0] = q[last]
	q[last] = event{}
	q = q[:last]
	w.queue = q
	for i := 0; ; {
		down := 2*i + 1
		if down >= len(q) {
			break
		}
		if down+1 < len(q) && q[down+1].before(q[down]) {
			down++
		}
		if !q[down].before(q[i]) {
			break
		}
		q[i], q[down] = q[down], q[i]
		i = down
	}
	w.now = e.at
	e.do()
	return true
}

// run advances the simulation by d.
func (w *world) run(d time.Duration) {
	for end := w.now + d; w.next(end); {
	}
}

// until runs the simulation until ok returns true or d has passed, and returns the elapsed time. It
// checks ok whenever a view changes, and about every 100 ms.
func (w *world) until(d time.Duration, ok func() bool) (time.Duration, bool) {
	begin := w.now
	end := w.now + d
	if ok() {
		return 0, true
	}
	seen := w.version
	look := w.now
	for w.next(end) {
		if w.version != seen || w.now-look > 100*time.Millisecond {
			seen = w.version
			look = w.now
			if ok() {
				return w.now - begin, true
			}
		}
	}
	return d, ok()
}

func (w *world) addToTrace(xs ...uint64) {
	t := w.trace ^ uint64(w.now)
	for _, x := range xs {
		t = mix(t*31 + x)
	}
	w.trace = t
}

// below returns a number in [0, n).
func (r *rng) below(n int) int { return int(r.next() % uint64(n)) }

// chance returns true with a probability of n/1000.
func (w *world) chance(n int) bool { return n > 0 && w.rng.below(1000) < n }

func (w *world) between(a, b time.Duration) time.Duration {
	return a + time.Duration(w.rng.next()%uint64(b-a+1))
}

func (w *world) recordViolation(format string, args ...any) {
	text := fmt.Sprintf("%v: ", w.now) + fmt.Sprintf(format, args...)
	if len(w.violations) < 20 {
		w.violations = append(w.violations, text)
	}
	if w.verbose != nil {
		w.verbose("BREACH %s", text)
	}
}

// simHost is a machine that has one address and runs one process at a time.
type simHost struct {
	w       *world
	index   int
	label   string
	addr    netip.AddrPort
	on      bool
	noRoute bool // the address is unreachable, but outbound dials work
	noLink  bool // the network interface is down
	wall    bool // a firewall refuses inbound streams
	lossIn  int  // inbound packets lost, per 1000
	lossOut int
	cut     []bool // by host index: packets to that host are dropped
	refuse  []bool // by host index: a firewall refuses dials to that host
	proc    *simProc
	last    *simProc // the most recently started process
	disk    disk
}

// disk is the state that survives a restart.
type disk struct {
	name  string
	last  ID
	peers []RememberedMember
	seeds []netip.AddrPort
}

func (w *world) host(label string) *simHost {
	for _, h := range w.hosts {
		if h.label == label {
			return h
		}
	}
	h := &simHost{w: w, index: len(w.hosts), label: label, on: true}
	h.addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(h.index / 250), byte(h.index%250 + 1)}), 7946)
	w.hosts = append(w.hosts, h)
	for _, o := range w.hosts {
		for len(o.cut) < len(w.hosts) {
			o.cut = append(o.cut, false)
			o.refuse = append(o.refuse, false)
		}
	}
	w.byAddr[h.addr] = h
	return h
}

// simProc is one simulated process: a core with its SWIM node and streams.
type simProc struct {
	w       *world
	h       *simHost
	name    string
	id      ID
	core    *Core
	swim    *swimNode
	streams []*simStream
	born    time.Duration
	died    time.Duration
	gone    bool
	leaving bool
	paused  bool
	inbox   []func()
	due     time.Duration // when the next tick is due
	backlog int           // datagrams that it has not read yet
	sends   uint64
}

// startOptions configures a new process.
type startOptions struct {
	name  string
	seeds []netip.AddrPort
	fresh bool          // the data directory is lost
	back  time.Duration // the wall clock went back
	keep  time.Duration // ForgetAfter, 72h unless given

	ephemeral bool

	copied *simHost // the host whose data directory is copied
}

const (
	simStallAfter = 300 * time.Millisecond // a tick later than this counts as a stall
	simForget     = 72 * time.Hour
	simWire       = 1
)

func (w *world) start(h *simHost, o startOptions) *simProc {
	if h.proc != nil {
		w.kill(h)
	}
	h.on = true
	w.starts++
	id := ID(1_700_000_000_000_000_000+int64(w.now-o.back)+1000*int64(w.rng.below(1000))) + ID(w.starts)
	if o.fresh {
		h.disk = disk{name: h.disk.name}
	}
	name := cmp.Or(o.name, h.disk.name, h.label)
	if o.copied != nil {
		h.disk = o.copied.disk
		h.disk.name = name
		h.disk.peers = slices.Clone(h.disk.peers)
	}
	if len(o.seeds) == 0 {
		o.seeds = h.disk.seeds
	}
	prev := ID(0)
	if h.disk.name == name {
		prev = h.disk.last
		if id <= prev {
			id = prev + ID(w.starts)
		}
	}
	p := &simProc{w: w, h: h, name: name, id: id, born: w.now}
	w.add(p)
	h.proc = p
	h.last = p
	w.markDisturbed()
	h.disk.name = name
	h.disk.last = id
	h.disk.seeds = o.seeds
	p.core = New(Config{
		Self:        Record{ID: id, Prev: prev, Name: name, Addr: h.addr, Version: "1", WireMin: simWire, WireMax: simWire},
		ForgetAfter: cmp.Or(o.keep, simForget), Ephemeral: o.ephemeral, Seed: w.rng.next(),
	}, w.now)
	w.addToTrace(1, uint64(id))
	p.applyOutput(p.core.InitialOutput())
	if len(h.disk.peers) > 0 {
		p.step(Remembered{Peers: slices.Clone(h.disk.peers)})
	}
	p.swim = newSwim(p)
	p.join(o.seeds)
	p.due = w.now + w.between(0, TickEvery)
	w.at(p.due, p.do(p.tick))
	w.after(w.between(0, BeatEvery), p.do(p.beat))
	w.version++
	return p
}

// join contacts the seeds every second until p has joined, and every 30 seconds after that.
func (p *simProc) join(seeds []netip.AddrPort) {
	for _, a := range seeds {
		if a != p.h.addr {
			p.exchange(a)
		}
	}
	if len(seeds) == 0 {
		return
	}
	wait := time.Second
	if p.core.Stats().Joined {
		wait = 30 * time.Second
	}
	p.w.after(p.w.between(wait*9/10, wait), p.do(func() { p.join(seeds) }))
}

// do wraps f to run inside p. The call is dropped if p has exited, and deferred while p is paused.
func (p *simProc) do(f func()) func() {
	return func() {
		switch {
		case p.gone:
		case p.paused:
			p.inbox = append(p.inbox, f)
		default:
			p.compute(f)
		}
	}
}

// compute runs f as soon as the shared CPU is free.
func (p *simProc) compute(f func()) {
	w := p.w
	from := max(w.now, w.free)
	w.free = from + w.cpu
	if from == w.now {
		f()
		return
	}
	w.at(from, func() {
		switch {
		case p.gone:
		case p.paused:
			p.inbox = append(p.inbox, f)
		default:
			f()
		}
	})
}

func (p *simProc) tick() {
	p.step(Tick{Links: p.links()})
	p.due = p.w.now + TickEvery
	p.w.at(p.due, p.do(p.tick))
}

// step passes an input to the core, after reporting any stall.
func (p *simProc) step(in Input) {
	if gap := p.w.now - p.due; p.due > 0 && gap > simStallAfter {
		p.due = p.w.now
		p.feed(Stall{Gap: gap})
	}
	p.feed(in)
}

func (p *simProc) feed(in Input) {
	w := p.w
	w.steps++
	if w.now >= w.second {
		w.second = w.now + time.Second
		w.stormAt = w.steps + stormSteps + stormSteps*uint64(len(w.hosts)*len(w.hosts))/10
	}
	if w.steps == w.stormAt {
		panic(fmt.Sprintf("a storm of messages at %v: %s gets %+v", w.now, p.h.label, in))
	}
	w.addToTrace(2, uint64(p.id), inputKind(in))
	p.applyOutput(p.core.Step(w.now, in))
}

func inputKind(in Input) uint64 {
	switch in := in.(type) {
	case Tick:
		return 1 + uint64(len(in.Links))<<8
	case HeardAgain:
		return 2 + uint64(in.Peer)<<8
	case StreamUp:
		return 3 + uint64(in.Peer)<<8
	case StreamBroken:
		return 4 + uint64(in.Peer)<<8
	case DialDone:
		return 5 + uint64(in.Result)<<8 + uint64(in.Peer)<<16
	case SwimStatus:
		return 6 + uint64(in.Peer)<<8
	case Ack:
		return 7 + in.Hash<<8
	case VoteReceived:
		return 8 + in.Vote.Seq<<8 + uint64(in.Vote.Evidence)<<40
	case Gossip:
		return 9 + uint64(len(in.Records))<<8
	case Table:
		return 10 + uint64(len(in.Records))<<8
	}
	return 11
}

func (p *simProc) applyOutput(out *Output) {
	w := p.w
	for _, ch := range out.Changes {
		p.changed(ch)
	}
	for _, s := range out.Sends {
		p.send(s)
	}
	for _, cl := range out.Closes {
		p.closePeer(cl)
	}
	for _, d := range out.Dials {
		p.dial(d)
	}
	for _, ct := range out.PushPulls {
		p.contact(ct)
	}
	w.addToTrace(3, uint64(len(out.Changes)), uint64(len(out.Sends)), uint64(len(out.Dials)), p.core.table.hash)
	if w.verbose != nil {
		for _, l := range out.Logs {
			w.verbose("%12v %-4s %v %s %v", w.now, p.h.label, l.Level, l.Text, l.Args)
		}
	}
}

// changed records a change in p's view.
func (p *simProc) changed(ch Change) {
	w := p.w
	w.version++
	sc := shownChange{at: w.now, viewer: p, about: ch.Peer, kind: ch.Kind, from: ch.From}
	if i, ok := p.core.Shown(ch.Peer); ok {
		sc.to = i.ShownState
		sc.cause = i.ShownCause
	}
	if o := w.proc(ch.Peer); o != nil {
		w.checkChange(p, o, sc)
	}
	w.history = append(w.history, sc)
	if w.verbose != nil {
		w.verbose("%12v %-4s shows %s %v→%v %v (%v)", w.now, p.h.label, w.label(ch.Peer), ch.From, sc.to, sc.cause, ch.Kind)
	}
}

// checkChange checks the invariants that apply to every change in a view.
func (w *world) checkChange(p, o *simProc, sc shownChange) {
	quiet := w.now - w.faults
	if w.faulty {
		quiet = 0
	}
	switch {
	case !o.gone && !o.paused && !o.leaving && sc.kind == StateChanged && sc.to > Alive && sc.from == Alive && quiet > 15*time.Second:
		w.recordViolation("%s shows the healthy %s as %v (%v) %v after the last fault, want alive", p.h.label, o.h.label, sc.to, sc.cause, quiet)
	case o.gone && w.now-o.died > 3*time.Second && sc.to == Alive && sc.from > Alive && quiet > 10*time.Second:
		w.recordViolation("%s shows %s as alive, although that member died %v ago", p.h.label, o.h.label, w.now-o.died)
	case o.gone && w.now-o.died > 10*time.Second && sc.kind == Joined && sc.to == Alive && !w.faulty && w.now-w.healed > 10*time.Second:
		w.recordViolation("newcomer %s shows %s as alive, although that member died %v ago", p.h.label, o.h.label, w.now-o.died)
	}
}

func (w *world) proc(id ID) *simProc { return w.byID[id] }

func (w *world) add(p *simProc) {
	w.procs = append(w.procs, p)
	if w.byID[p.id] == nil {
		w.byID[p.id] = p
	}
}

func (w *world) label(id ID) string {
	p := w.proc(id)
	if p == nil {
		return fmt.Sprint("#", uint64(id))
	}
	if p.name != p.h.label {
		return p.h.label + "=" + p.name
	}
	return p.h.label
}

// running returns the processes that have not exited.
func (w *world) running() []*simProc {
	var out []*simProc
	for _, h := range w.hosts {
		if h.proc != nil {
			out = append(out, h.proc)
		}
	}
	return out
}

// end marks p as exited without closing its streams.
func (p *simProc) end() {
	p.gone = true
	p.died = p.w.now
	p.w.markDisturbed()
	p.inbox = nil
	p.h.disk.peers = p.core.MembersToRemember()
	p.h.proc = nil
	p.w.version++
}

// kill ends the process on h; its kernel closes its streams.
func (w *world) kill(h *simHost) {
	p := h.proc
	if p == nil {
		return
	}
	w.addToTrace(4, uint64(p.id))
	p.end()
	for _, st := range slices.Clone(p.streams) {
		st.shut(st.side(p), false)
	}
	p.streams = nil
}

// powerOff stops h abruptly, without closing its streams.
func (w *world) powerOff(h *simHost) {
	h.on = false
	if p := h.proc; p != nil {
		w.addToTrace(5, uint64(p.id))
		p.end()
		for _, st := range p.streams {
			st.ends[st.side(p)].vanished = true
		}
		p.streams = nil
	}
}

// pause suspends the process on h for d. The kernel keeps running.
func (w *world) pause(h *simHost, d time.Duration) {
	p := h.proc
	if p == nil || p.paused {
		return
	}
	p.paused = true
	w.markDisturbed()
	w.addToTrace(6, uint64(p.id))
	w.after(d, func() {
		if p.gone {
			return
		}
		w.addToTrace(7, uint64(p.id))
		p.paused = false
		w.markDisturbed()
		w.version++
		for i, f := range p.inbox {
			w.after(time.Duration(i)*20*time.Microsecond, p.do(f))
		}
		p.inbox = nil
	})
}

// unlink takes h's interface down: its streams end, and its dials fail at once.
func (w *world) unlink(h *simHost) {
	w.reset(h)
	h.noLink = true
}

// reset breaks all of h's streams. The remote ends notice only if the network delivers the reset.
func (w *world) reset(h *simHost) {
	if h.proc == nil {
		return
	}
	for _, st := range slices.Clone(h.proc.streams) {
		i := st.side(h.proc)
		if other := st.ends[1-i].h; other != nil && !h.noLink && w.net.passes(h, other) {
			w.after(w.net.latency(), func() { st.breaks(1 - i) })
		}
		st.breaks(i)
	}
}

// readdress gives h a new address. Its peer continues as a new instance with the same core, and the
// old address stops responding.
func (w *world) readdress(h *simHost) {
	old := h.proc
	if old != nil && (old.leaving || old.paused) {
		return
	}
	delete(w.byAddr, h.addr)
	w.moves++
	h.addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(w.moves / 250), byte(w.moves%250 + 1)}), 7946)
	w.byAddr[h.addr] = h
	if old == nil {
		return
	}
	for _, st := range old.streams {
		st.ends[st.side(old)].vanished = true
	}
	old.gone = true
	old.died = w.now
	old.streams = nil
	w.starts++
	p := &simProc{w: w, h: h, name: old.name, id: old.id + 1, core: old.core, born: w.now}
	for w.proc(p.id) != nil {
		p.id++
	}
	w.add(p)
	h.proc = p
	h.last = p
	h.disk.last = p.id
	w.markDisturbed()
	w.addToTrace(8, uint64(p.id))
	p.swim = newSwim(p)
	p.step(Move{ID: p.id, Addr: h.addr})
	greeted := 0
	for _, r := range p.core.table.byID {
		if r != p.core.self && r.State == Alive && greeted < 3 {
			greeted++
			p.exchange(r.Addr)
		}
	}
	p.join(h.disk.seeds)
	p.due = w.now + w.between(0, TickEvery)
	w.at(p.due, p.do(p.tick))
	w.after(w.between(0, BeatEvery), p.do(p.beat))
	w.version++
}

// leave makes the process on h leave the cluster and exit.
func (w *world) leave(h *simHost) {
	p := h.proc
	if p == nil || p.leaving {
		return
	}
	p.leaving = true
	p.step(Leave{})
	p.swim.leave()
	w.after(300*time.Millisecond, p.do(func() {
		for _, st := range slices.Clone(p.streams) {
			st.shut(st.side(p), true)
		}
		p.end()
	}))
}

// send sends the message in s to each of its recipients as a datagram.
func (p *simProc) send(s Send) {
	w := p.w
	p.sends++
	w.sends++
	deliver := p.encodeDelivery(s.Msg)
	for _, id := range s.To {
		r := p.core.table.rows[id]
		if r == nil {
			w.recordViolation("%s sends to %d, which it does not know", p.h.label, id)
			continue
		}
		w.net.datagram(p.h, r.Addr, deliver)
	}
}

// encodeDelivery returns a function that delivers m to a process. Votes and gossip pass through the
// wire encoding.
func (p *simProc) encodeDelivery(m Message) func(*simProc) {
	switch m := m.(type) {
	case Vote:
		b := m.Append(nil)
		return func(o *simProc) {
			v, err := ParseVote(b[1:])
			must(err)
			o.step(VoteReceived{v})
		}
	case Gossip:
		b := AppendRecords(nil, FrameGossip, m.From, m.Records)
		return func(o *simProc) {
			n, err := ParseGossip(b[1:])
			must(err)
			n.Records = compatibleRecs(n.Records)
			if !o.core.IsForeign(n) {
				o.step(n)
			}
		}
	case MetadataVersion:
		return func(o *simProc) { o.step(m) }
	case MetadataRequest:
		return func(o *simProc) { // o may not know the sender, so it replies to the source address
			if number, _ := o.core.Body(m.Owner); number >= m.MinVersion {
				o.w.net.datagram(o.h, p.h.addr, o.encodeDelivery(MetadataOf{m.Owner}))
			}
		}
	case MetadataOf:
		r := p.core.table.rows[m.Peer]
		rec := Metadata{Peer: m.Peer, Version: r.bodyVersion, Body: slices.Clone(r.body)}
		return func(o *simProc) { o.step(rec) }
	}
	panic(fmt.Sprintf("unknown message %T", m))
}

// compatibleRecs drops members with an incompatible wire version, as the cluster package does.
func compatibleRecs(recs []Record) []Record {
	return slices.DeleteFunc(recs, func(r Record) bool { return r.WireMin > simWire || r.WireMax < simWire })
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// view formats p's view for comparison.
func (p *simProc) view() string {
	var b strings.Builder
	for _, r := range p.core.table.byID {
		if i, ok := p.core.Shown(r.ID); ok {
			fmt.Fprintf(&b, "%d %v %v %v;", i.ID, i.ShownState, i.Shadowed, i.Conflict)
		}
	}
	return b.String()
}

// markDisturbed records the time of a disturbance, and whether any fault is still active.
func (w *world) markDisturbed() {
	was := w.faulty
	w.faults = w.now
	w.faulty = w.net.loss > 0 || w.cpu > 0
	for _, h := range w.hosts {
		paused := h.proc != nil && h.proc.paused
		if h.lossIn > 0 || h.lossOut > 0 || h.noRoute || h.noLink || h.wall || paused || slices.Contains(h.cut, true) {
			w.faulty = true
		}
	}
	if was && !w.faulty {
		w.healed = w.now
	}
}
