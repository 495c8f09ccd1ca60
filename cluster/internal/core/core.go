package core

import (
	"slices"
	"time"
)

// Config is fixed at the start of a Core.
type Config struct {
	Self        Rec // ID, Prev, Name, Addr, Version, WireMin, WireMax
	Body        []byte
	Data        any
	ForgetAfter time.Duration // how long members that failed or left are remembered
	Ephemeral   bool          // this peer's name will not return
	Answers     bool          // this peer answers calls
	Seed        uint64        // for jitter; the same seed gives the same run
}

// Core is one peer's table of instances, and what it concludes from it. It is not safe
// for concurrent use.
type Core struct {
	env
	table      table
	confidence confidence
	watches    watchSet
	view       view
	spread     spreader
	beats      heartbeats
	repair     repairer
	search     searcher
	meta       metadata
	own        selfState
	voting     voting
	merger     merger
	detector   detector
	identity   identity
}

// connect gives each part those that it calls.
func (c *Core) connect() {
	e := &c.env
	tb := &c.table
	cf := &c.confidence
	ws := &c.watches
	vw := &c.view
	sp := &c.spread
	rp := &c.repair
	sr := &c.search
	md := &c.meta
	me := &c.own
	vt := &c.voting
	hb := &c.beats
	mg := &c.merger
	dt := &c.detector
	nm := &c.identity
	tb.env = e
	tb.onMissing = c.missing
	cf.env = e
	ws.env = e
	ws.table = tb
	ws.confidence = cf
	vw.env = e
	vw.table = tb
	vw.confidence = cf
	vw.watches = ws
	sp.env = e
	sp.table = tb
	sp.confidence = cf
	sp.watches = ws
	hb.env = e
	hb.table = tb
	hb.confidence = cf
	hb.view = vw
	rp.env = e
	rp.table = tb
	rp.confidence = cf
	rp.watches = ws
	rp.view = vw
	rp.beats = hb
	sr.env = e
	sr.table = tb
	sr.confidence = cf
	sr.repair = rp
	md.env = e
	md.table = tb
	md.view = vw
	md.watches = ws
	md.spread = sp
	me.env = e
	me.table = tb
	me.confidence = cf
	me.watches = ws
	me.spread = sp
	me.meta = md
	vt.env = e
	vt.table = tb
	vt.confidence = cf
	vt.watches = ws
	vt.view = vw
	vt.spread = sp
	vt.repair = rp
	vt.meta = md
	vt.own = me
	mg.env = e
	mg.table = tb
	mg.confidence = cf
	mg.watches = ws
	mg.spread = sp
	mg.repair = rp
	mg.meta = md
	mg.own = me
	mg.voting = vt
	dt.env = e
	dt.table = tb
	dt.confidence = cf
	dt.watches = ws
	dt.view = vw
	dt.spread = sp
	dt.repair = rp
	dt.search = sr
	dt.own = me
	dt.voting = vt
	nm.env = e
	nm.table = tb
	nm.confidence = cf
	nm.watches = ws
	nm.view = vw
	nm.spread = sp
	nm.repair = rp
	nm.search = sr
	nm.own = me
}

// missing tells repair and damping that r, which was in the state from, is no longer in rotation.
func (c *Core) missing(r *row, from State) {
	if r.Cause == Crashed { // its process is gone, and its next start announces itself
		r.retry.next = c.now + c.rng.jitter(lastRetry)
	}
	if from == Alive && r != c.self {
		c.own.went(c.now, c.table.alive+1)
	}
}

// Stats are counters and the present condition of a Core.
type Stats struct {
	Suspicions uint64        // how often a member left rotation in this view
	Flaps      uint64        // how often one came back
	CutOff     bool          // no partner is heard
	Blind      bool          // partners are heard, but no ping is answered
	Trouble    Cause         // what is wrong with this peer, as it or others noticed
	Damped     time.Duration // until this peer may return to rotation, 0 if it is in
	Partners   int
	Known      int      // instances in the table
	Unseen     []Memory // peers of an earlier run, not seen since
	Joined     bool     // a table was exchanged with another peer
}

// New returns a Core that knows only itself. now is read from the clock that also times
// all later Steps; it must not run backwards.
func New(cfg Config, now time.Duration) *Core {
	cfg.ForgetAfter = min(cfg.ForgetAfter, maxAge)
	c := &Core{env: env{cfg: cfg, started: now, now: now, rng: rng(cfg.Seed | 1)}, table: newTable(), confidence: confidence{ticked: now}}
	c.connect()
	rec := cfg.Self
	rec.Epoch = max(rec.Epoch, 1)
	rec.State = Alive
	rec.Number = max(rec.Number, 1)
	rec.Version = rec.Version[:min(len(rec.Version), MaxVersion)] // others refuse a longer one
	var flags byte
	if cfg.Ephemeral {
		flags |= flagEphemeral
	}
	if cfg.Answers {
		flags |= flagAnswers
	}
	if flags != 0 {
		rec.Ext = []byte{flags}
	}
	r := c.table.insert(rec)
	r.body = cfg.Body
	r.data = cfg.Data
	r.number = rec.Number
	c.self = r
	c.repair.start()
	c.search.start()
	c.view.show(r)
	return c
}

// Step handles an input that happened at now. The Output is valid until the next Step.
func (c *Core) Step(now time.Duration, in Input) *Output {
	c.now = max(now, c.now)
	c.out.reset()
	switch in := in.(type) {
	case Tick:
		c.tick(in.Links)
	case Late:
		c.detector.late(in.Gap)
	case Up:
		c.detector.up(in.Peer, in.Out)
	case Heard:
		if r := c.table.other(in.Peer); r != nil {
			c.detector.heard(r, c.now)
		}
	case SaidLeave:
		if r := c.table.other(in.Peer); r != nil && r.State < Left {
			c.table.edit(r, func() {
				r.State = Left
				r.Cause = NoCause
			})
		}
	case Broke:
		c.detector.broke(in.Peer)
	case Dialled:
		c.detector.dialled(in.Peer, in.Result)
	case Swim:
		c.voting.swim(in)
	case Ack:
		c.repair.ack(in)
	case Beats:
		c.beats.take(in.Beats)
	case VoteIn:
		c.spread.tellFailed(in.Vote.From)
		c.voting.takeVote(in.Vote)
	case News:
		c.confidence.heardFrom(in.From)
		c.merger.takeNews(in)
		c.spread.tellFailed(in.From)
	case Table:
		c.merger.takeTable(in)
	case Record:
		c.meta.take(in)
	case Number:
		if r := c.table.other(in.Peer); r != nil {
			c.meta.announced(r, in.Number)
			c.meta.toldBy(r.ID, r, in.Number)
		}
	case SetRecord:
		c.meta.set(in)
	case Move:
		c.identity.move(in)
	case Leave:
		c.own.leave()
	case Forget:
		c.identity.forget(in.Name)
	case Remembered:
		c.search.remember(in.Peers)
	}
	for c.identity.settle(); c.table.ringMoved; c.identity.settle() {
		c.detector.followRing() // a member that is no longer watched may be shown differently
	}
	c.spread.flush()
	c.firstTable = false
	return &c.out
}

// First returns the Output of New: this peer joined.
func (c *Core) First() *Output { return &c.out }

func (c *Core) tick(links []Link) {
	c.detector.applyLocalHealth()
	c.detector.readLinks(links)
	c.spread.replay()
	c.detector.listen()
	c.meta.beginTick()
	for i := 0; i < len(c.table.hot); i++ { // judge may append rows, but removes none
		r := c.table.hot[i]
		c.meta.fetchDue(r)
		if r.doubtful() {
			c.voting.judge(r)
			c.voting.insist(r)
		}
	}
	c.table.unschedule()
	c.own.check()
	c.repair.tick()
	c.search.tick()
	if c.now >= c.table.expires || c.table.gone > maxGone {
		c.identity.sweep()
	}
}

// Open reports whether a decision or a request will be due soon. Then a Tick is due every
// TickEvery.
func (c *Core) Open() bool {
	return len(c.spread.queue) > 0 || slices.ContainsFunc(c.table.hot, (*row).open)
}

// Stats returns the present figures.
func (c *Core) Stats() Stats {
	s := c.view.stats
	s.CutOff, s.Blind, s.Trouble, s.Damped = c.confidence.cutOff, c.repair.udpBlocked(), c.self.Cause, c.own.damped(c.now)
	s.Partners = len(c.watches.partners)
	s.Known = len(c.table.byID)
	s.Joined = c.repair.joined
	s.Unseen = slices.DeleteFunc(c.search.unseen(), func(m Memory) bool { return m.Name == c.self.Name }) // nobody misses a duplicate
	return s
}
