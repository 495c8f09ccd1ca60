package core

import (
	"net/netip"
	"slices"
	"time"
)

// network carries datagrams and streams.
type network struct {
	w     *world
	loss  int // packets lost on every link, per 1000
	twice int // datagrams duplicated, per 1000
	slow  int // datagrams delayed by up to 30 ms, per 1000
}

const (
	rtoFirst      = 200 * time.Millisecond
	brokenAfter   = 2500 * time.Millisecond // TCP_USER_TIMEOUT
	synRetryAfter = time.Second
	dialLimit     = 1500 * time.Millisecond

	socketBuffer = 250 // capacity in datagrams of a few hundred bytes each
)

// passes reports whether a packet gets from a to b now.
func (n *network) passes(a, b *simHost) bool {
	if !a.on || a.noLink || b.noLink || a.cut[b.index] {
		return false
	}
	if a == b {
		return true
	}
	return !n.w.chance(n.loss) && !n.w.chance(a.lossOut) && !n.w.chance(b.lossIn)
}

func (n *network) latency() time.Duration {
	return n.w.between(150*time.Microsecond, 350*time.Microsecond)
}

// datagram sends a datagram to whichever process runs at the address when it arrives.
func (n *network) datagram(from *simHost, to netip.AddrPort, deliver func(*simProc)) {
	n.w.packets++
	h := n.w.byAddr[to]
	if h == nil || h.noRoute {
		return
	}
	times := 1
	if n.w.chance(n.twice) {
		times = 2
	}
	for range times {
		if !n.passes(from, h) {
			continue
		}
		lat := n.latency()
		if n.w.chance(n.slow) {
			lat += n.w.between(0, 30*time.Millisecond)
		}
		n.w.after(lat, func() {
			if p := h.proc; p != nil && h.on && p.backlog < socketBuffer {
				p.backlog++
				p.do(func() {
					p.backlog--
					deliver(p)
				})()
			}
		})
	}
}

// streamKind is what a stream is for.
type streamKind uint8

const (
	watchStream streamKind = iota
	probeStream
	exchangeStream
)

// simStream is a TCP connection: side 0 dialled it.
type simStream struct {
	w      *world
	kind   streamKind
	want   ID // the ID that the dialler expects
	target *simHost
	ends   [2]simEnd
	done   bool   // the dial has a result
	lost   string // the lost member being sought; if set, the dialler only fetches the table
}

// simEnd is one end of a stream, including the messages that it has sent.
type simEnd struct {
	p            *simProc
	h            *simHost
	open         bool // the kernel has the connection
	up           bool // the handshake is done
	closed       bool // the process is done with it
	vanished     bool // the host lost power
	msgs         []simMsg
	sent         []time.Duration // when each of msgs was first sent
	firstUnacked int             // the index of the first unacknowledged message
	got          int             // the number of messages received
	rto          time.Duration
	timer        int
	arrives      time.Duration // when the last packet arrives, to keep packets in order
	heard        time.Duration
	echoes       []time.Duration // send times of heartbeats that await an echo
	bye          bool            // the other end said goodbye
}

// simMsg is what a stream carries.
type simMsg struct {
	kind byte // 'h' hello, 'o' ok, 'x' another instance, 'b' beat, 'e' echo, 'g' goodbye, 'f' end, 't' table
	data any
}

func (st *simStream) side(p *simProc) int {
	if st.ends[0].p == p {
		return 0
	}
	return 1
}

func (p *simProc) dial(d Dial) {
	kind := watchStream
	if d.Probe {
		kind = probeStream
	}
	p.connect(kind, d.Peer, d.Addr)
}

func (p *simProc) exchange(addr netip.AddrPort) { p.connect(exchangeStream, 0, addr) }

func (p *simProc) contact(c PushPull) { p.connect(exchangeStream, 0, c.Addr).lost = c.LostName }

// connect starts dialling a stream.
func (p *simProc) connect(kind streamKind, want ID, addr netip.AddrPort) *simStream {
	w := p.w
	w.dials[addr]++
	st := &simStream{w: w, kind: kind, want: want, target: w.byAddr[addr]}
	st.ends[0] = simEnd{p: p, h: p.h, rto: rtoFirst}
	p.streams = append(p.streams, st)
	w.after(dialLimit, func() {
		if !st.done {
			st.shut(0, false)
			p.do(func() { st.result(TimedOut) })()
		}
	})
	if p.h.noLink { // the kernel has no route
		w.after(time.Millisecond, func() {
			st.shut(0, false)
			p.do(func() { st.result(TimedOut) })()
		})
		return st
	}
	st.syn(synRetryAfter)
	return st
}

func (st *simStream) syn(again time.Duration) {
	w := st.w
	a := &st.ends[0]
	h := st.target
	if a.closed || a.open || a.vanished {
		return
	}
	if h != nil && !h.noRoute {
		refused := a.h.on && a.h.refuse[h.index]
		if w.net.passes(a.h, h) || refused {
			w.after(w.net.latency(), func() { st.synArrives() })
		}
	}
	w.after(again, func() { st.syn(2 * again) })
}

func (st *simStream) synArrives() {
	w := st.w
	a := &st.ends[0]
	b := &st.ends[1]
	h := st.target
	switch {
	case !h.on:
		return
	case h.proc == nil || h.wall || a.h.refuse[h.index]:
		if w.net.passes(h, a.h) || a.h.refuse[h.index] {
			w.after(w.net.latency(), func() {
				if !st.done && !a.open {
					st.shut(0, false)
					a.p.do(func() { st.result(Refused) })()
				}
			})
		}
		return
	case b.p == nil:
		*b = simEnd{p: h.proc, h: h, rto: rtoFirst, open: true}
		h.proc.streams = append(h.proc.streams, st)
	}
	if w.net.passes(h, a.h) {
		w.after(w.net.latency(), func() {
			if !a.open && !a.closed && !a.vanished {
				a.open = true
				a.p.do(func() {
					if st.kind == exchangeStream {
						st.write(0, simMsg{'t', a.p.tables()})
					} else {
						st.write(0, simMsg{'h', a.p.id})
					}
				})()
			}
		})
	}
}

// result hands the dialer the result of its dial, once.
func (st *simStream) result(res DialResult) {
	if st.done {
		return
	}
	st.done = true
	p := st.ends[0].p
	if p.gone || st.kind == exchangeStream {
		return
	}
	if res == Answered && st.kind == watchStream {
		return // StreamUp reports the success
	}
	p.step(DialDone{Peer: st.want, Result: res})
}

// write sends one message from a side.
func (st *simStream) write(i int, m simMsg) {
	e := &st.ends[i]
	if e.closed || !e.open || e.vanished {
		return
	}
	st.push(i, m)
}

func (st *simStream) push(i int, m simMsg) {
	e := &st.ends[i]
	e.msgs = append(e.msgs, m)
	e.sent = append(e.sent, st.w.now)
	st.transmit(i, len(e.msgs)-1)
	if e.firstUnacked == len(e.msgs)-1 {
		e.rto = rtoFirst
		st.arm(i)
	}
}

// transmit sends side i's messages, starting at index from, in one packet.
func (st *simStream) transmit(i, from int) {
	w := st.w
	e := &st.ends[i]
	o := &st.ends[1-i]
	if e.vanished || o.h == nil || !w.net.passes(e.h, o.h) {
		return
	}
	to := len(e.msgs)
	o.arrives = max(o.arrives+1, w.now+w.net.latency())
	w.at(o.arrives, func() { st.arrive(1-i, from, to) })
}

// arm starts the retransmission timer.
func (st *simStream) arm(i int) {
	e := &st.ends[i]
	e.timer++
	timer := e.timer
	st.w.after(e.rto, func() {
		if e.timer != timer || e.vanished || e.firstUnacked >= len(e.msgs) {
			return
		}
		left := brokenAfter - (st.w.now - e.sent[e.firstUnacked])
		if left <= 0 {
			e.firstUnacked = len(e.msgs)
			st.breaks(i)
			return
		}
		st.transmit(i, e.firstUnacked)
		e.rto = max(min(2*e.rto, left), time.Millisecond)
		st.arm(i)
	})
}

// arrive simulates the kernel receiving a packet at side j.
func (st *simStream) arrive(j, from, to int) {
	w := st.w
	e := &st.ends[j]
	o := &st.ends[1-j]
	if !e.h.on {
		return
	}
	dataAfterClose := e.closed && !o.msgsEnd(to)
	if e.vanished || dataAfterClose { // the receiving socket is gone
		if w.net.passes(e.h, o.h) {
			w.after(w.net.latency(), func() {
				if !o.vanished && !o.closed {
					o.firstUnacked = len(o.msgs)
					st.breaks(1 - j)
				}
			})
		}
		return
	}
	if from <= e.got && to > e.got {
		for _, m := range o.msgs[e.got:to] {
			if !e.closed {
				e.p.do(func() { st.read(j, m) })()
			}
		}
		e.got = to
	}
	got := e.got
	if w.net.passes(e.h, o.h) {
		w.after(w.net.latency(), func() { st.acked(1-j, got) })
	}
}

// msgsEnd reports whether msgs[to-1] closes the stream. Such a message is acknowledged even by a
// host that has closed its own end.
func (e *simEnd) msgsEnd(to int) bool { return to > 0 && e.msgs[to-1].kind == 'f' }

func (st *simStream) acked(i, got int) {
	e := &st.ends[i]
	if got <= e.firstUnacked || e.vanished {
		return
	}
	e.firstUnacked = got
	e.rto = rtoFirst
	if e.firstUnacked < len(e.msgs) {
		if st.w.now-e.sent[e.firstUnacked] > rtoFirst {
			st.transmit(i, e.firstUnacked)
		}
		st.arm(i)
	}
}

// breaks closes side i because the other end is gone.
func (st *simStream) breaks(i int) {
	e := &st.ends[i]
	if e.closed {
		return
	}
	e.closed = true
	e.p.do(func() { st.ended(i) })()
}

// shut closes side i. If bye is set it sends a goodbye first; otherwise it acts like the kernel
// closing a dead process's socket.
func (st *simStream) shut(i int, bye bool) {
	e := &st.ends[i]
	if e.closed {
		return
	}
	if e.open {
		if bye {
			st.push(i, simMsg{'g', nil})
		}
		st.push(i, simMsg{'f', nil})
	}
	e.closed = true
	e.p.streams = withoutStream(e.p.streams, st)
}

func withoutStream(all []*simStream, st *simStream) []*simStream {
	if at := slices.Index(all, st); at >= 0 {
		return slices.Delete(all, at, at+1)
	}
	return all
}

// ended notifies the process on side i that the stream has closed.
func (st *simStream) ended(i int) {
	e := &st.ends[i]
	o := &st.ends[1-i]
	p := e.p
	p.streams = withoutStream(p.streams, st)
	if i == 0 && !st.done {
		if st.target != nil && st.target.proc == nil { // a dial that is reset is tried again at once
			st.result(Refused)
		} else {
			st.result(TimedOut)
		}
		return
	}
	if st.kind != watchStream || !e.up || e.bye {
		return
	}
	if peer := o.p.id; p.streamTo(peer) == nil {
		p.step(StreamBroken{Peer: peer})
	}
}

// streamTo returns an open watch stream between p and peer, in either direction, or nil.
func (p *simProc) streamTo(peer ID) *simStream {
	for _, st := range p.streams {
		if i := st.side(p); st.kind == watchStream && st.ends[i].up && st.ends[1-i].p.id == peer {
			return st
		}
	}
	return nil
}

// read simulates the process reading a message at side j.
func (st *simStream) read(j int, m simMsg) {
	e := &st.ends[j]
	p := e.p
	if e.closed && m.kind != 'f' {
		return
	}
	switch m.kind {
	case 'h':
		if st.want != p.id {
			st.write(j, simMsg{'x', nil})
			st.shut(j, true)
			return
		}
		st.write(j, simMsg{'o', nil})
		if st.kind == watchStream {
			e.up = true
			e.heard = p.w.now
			st.supersede(j)
			p.step(StreamUp{Peer: m.data.(ID)})
		}
	case 'o':
		e.up = true
		e.heard = p.w.now
		if st.kind == probeStream {
			st.result(Answered)
			st.shut(j, true)
			return
		}
		st.result(Answered)
		st.supersede(j)
		p.step(StreamUp{Peer: st.want, Outbound: true})
	case 'x':
		st.shut(j, true)
		st.result(Refused)
	case 'b':
		st.hear(j)
		st.write(j, simMsg{'e', nil})
	case 'e':
		if len(e.echoes) > 0 {
			e.echoes = e.echoes[1:]
		}
		st.hear(j)
	case 'g':
		e.bye = true
	case 'f':
		if !e.closed {
			e.closed = true
			st.push(j, simMsg{'f', nil})
			st.ended(j)
		}
	case 't':
		if j == 1 {
			st.write(j, simMsg{'t', p.tables()})
		}
		if st.lost == "" {
			p.takeTables(m.data.(tables))
		} else if in, _ := ParseTable(m.data.(tables).frame[1:]); j == 0 && p.core.IsSameCluster(st.lost, in.Records) {
			p.exchange(st.target.addr)
		}
		if j == 0 {
			st.done = true
			st.shut(j, true)
		}
	}
}

// hear records that data arrived, and notifies the core if that ends over a second of silence.
func (st *simStream) hear(j int) {
	e := &st.ends[j]
	p := e.p
	peer := st.ends[1-j].p.id
	last := p.lastHeard(peer)
	e.heard = p.w.now
	if p.w.now-last > time.Second {
		p.step(HeardAgain{Peer: peer})
	}
}

func (p *simProc) lastHeard(peer ID) time.Duration {
	last := time.Duration(0)
	for _, st := range p.streams {
		if i := st.side(p); st.kind == watchStream && st.ends[i].up && st.ends[1-i].p.id == peer {
			last = max(last, st.ends[i].heard)
		}
	}
	return last
}

// supersede closes older streams in the same direction between the same two processes.
func (st *simStream) supersede(j int) {
	p := st.ends[j].p
	peer := st.ends[1-j].p
	for _, o := range slices.Clone(p.streams) {
		if o != st && o.kind == watchStream && o.side(p) == j && o.ends[1-j].p == peer && o.ends[j].up {
			o.shut(j, true)
		}
	}
}

func (p *simProc) closePeer(cl Close) {
	for _, st := range slices.Clone(p.streams) {
		i := st.side(p)
		up := st.ends[i].up
		finishedProbe := st.kind == probeStream && up
		if st.kind == exchangeStream || finishedProbe {
			continue
		}
		kindMatches := !cl.OnlyOutbound || st.kind == watchStream
		keepInbound := cl.OnlyOutbound && i == 1
		switch {
		case !up && i == 0 && st.want == cl.Peer && kindMatches:
			st.done = true // the result of the dial is no longer wanted
		case !up || st.ends[1-i].p.id != cl.Peer || keepInbound:
			continue
		}
		st.shut(i, true)
	}
}

// beat sends a beat on every stream that p dialled; the other end echoes it.
func (p *simProc) beat() {
	for _, st := range slices.Clone(p.streams) {
		if e := &st.ends[0]; e.p == p && st.kind == watchStream && e.up && !e.closed && len(e.echoes) < 16 {
			e.echoes = append(e.echoes, p.w.now)
			st.write(0, simMsg{'b', nil})
		}
	}
	p.w.after(BeatEvery, p.do(p.beat))
}

// links returns the state of all streams, one for each peer.
func (p *simProc) links() []Link {
	var out []Link
	for _, st := range p.streams {
		i := st.side(p)
		e := &st.ends[i]
		if st.kind != watchStream || !e.up {
			continue
		}
		peer := st.ends[1-i].p.id
		pending := time.Duration(0)
		if len(e.echoes) > 0 {
			pending = p.w.now - e.echoes[0]
		}
		at := slices.IndexFunc(out, func(l Link) bool { return l.Peer == peer })
		if at < 0 {
			out = append(out, Link{Peer: peer, LastHeard: e.heard, EchoWait: pending, Outbound: i == 0})
			continue
		}
		l := &out[at]
		l.LastHeard = max(l.LastHeard, e.heard)
		l.EchoWait = max(l.EchoWait, pending)
		l.Outbound = l.Outbound || i == 0
	}
	return out
}

// tables is one half of a table exchange.
type tables struct {
	swim  []swimState
	beats []Beat
	frame []byte
}

func (p *simProc) tables() tables {
	return tables{swim: p.swim.states(), beats: p.core.AppendAckBeats(nil, p.w.now), frame: AppendRecords(nil, FrameTable, p.id, p.core.Table(nil))}
}

func (p *simProc) takeTables(t tables) {
	p.swim.merge(t.swim)
	p.step(Beats{Beats: slices.Clone(t.beats)})
	in, err := ParseTable(t.frame[1:])
	must(err)
	in.Records = compatibleRecs(in.Records)
	p.step(in)
}
