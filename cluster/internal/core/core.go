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
	table       table
	confidence  confidence
	watches     watchSet
	view        view
	broadcaster broadcaster
	beats       heartbeats
	antiEntropy antiEntropy
	reconnector reconnector
	meta        metadataSync
	selfState   selfState
	voting      voting
	merger      merger
	detector    detector
	identity    identityResolver
}

// wireParts gives each part those that it calls.
func (c *Core) wireParts() {
	e := &c.env
	tb := &c.table
	cf := &c.confidence
	ws := &c.watches
	vw := &c.view
	sp := &c.broadcaster
	rp := &c.antiEntropy
	sr := &c.reconnector
	md := &c.meta
	me := &c.selfState
	vt := &c.voting
	hb := &c.beats
	mg := &c.merger
	dt := &c.detector
	nm := &c.identity
	tb.env = e
	tb.onMissing = c.onMemberMissing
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
	sr.antiEntropy = rp
	md.env = e
	md.table = tb
	md.view = vw
	md.watches = ws
	md.broadcaster = sp
	me.env = e
	me.table = tb
	me.confidence = cf
	me.watches = ws
	me.broadcaster = sp
	me.meta = md
	vt.env = e
	vt.table = tb
	vt.confidence = cf
	vt.watches = ws
	vt.view = vw
	vt.broadcaster = sp
	vt.antiEntropy = rp
	vt.meta = md
	vt.selfState = me
	mg.env = e
	mg.table = tb
	mg.confidence = cf
	mg.watches = ws
	mg.broadcaster = sp
	mg.antiEntropy = rp
	mg.meta = md
	mg.selfState = me
	mg.voting = vt
	dt.env = e
	dt.table = tb
	dt.confidence = cf
	dt.watches = ws
	dt.view = vw
	dt.broadcaster = sp
	dt.antiEntropy = rp
	dt.reconnector = sr
	dt.selfState = me
	dt.voting = vt
	nm.env = e
	nm.table = tb
	nm.confidence = cf
	nm.watches = ws
	nm.view = vw
	nm.broadcaster = sp
	nm.antiEntropy = rp
	nm.reconnector = sr
	nm.selfState = me
}

// onMemberMissing tells repair and damping that r, which was in the state from, is no longer in rotation.
func (c *Core) onMemberMissing(r *row, from State) {
	if r.Cause == Crashed { // its process is gone, and its next start announces itself
		r.retry.next = c.now + c.rng.jitter(maxReconnectWait)
	}
	if from == Alive && r != c.self {
		c.selfState.recordMemberDown(c.now, c.table.numAlive+1)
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
	c := &Core{env: env{cfg: cfg, startedAt: now, now: now, rng: rng(cfg.Seed | 1)}, table: newTable(), confidence: confidence{lastTick: now}}
	c.wireParts()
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
	r.bodyNumber = rec.Number
	c.self = r
	c.antiEntropy.start()
	c.reconnector.start()
	c.view.refresh(r)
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
		c.detector.handleStall(in.Gap)
	case Up:
		c.detector.handleStreamUp(in.Peer, in.Out)
	case Heard:
		if r := c.table.remote(in.Peer); r != nil {
			c.detector.markHeard(r, c.now)
		}
	case SaidLeave:
		if r := c.table.remote(in.Peer); r != nil && r.State < Left {
			c.table.edit(r, func() {
				r.State = Left
				r.Cause = NoCause
			})
		}
	case Broke:
		c.detector.handleStreamBroken(in.Peer)
	case Dialled:
		c.detector.handleDialResult(in.Peer, in.Result)
	case Swim:
		c.voting.handleSwim(in)
	case Ack:
		c.antiEntropy.handleAck(in)
	case Beats:
		c.beats.handleBeats(in.Beats)
	case VoteIn:
		c.broadcaster.notifyIfFailed(in.Vote.From)
		c.voting.handleVote(in.Vote)
	case News:
		c.confidence.recordNewsFrom(in.From)
		c.merger.handleNews(in)
		c.broadcaster.notifyIfFailed(in.From)
	case Table:
		c.merger.handleTable(in)
	case Record:
		c.meta.handleRecord(in)
	case Number:
		if r := c.table.remote(in.Peer); r != nil {
			c.meta.noteNumber(r, in.Number)
			c.meta.fetchFromSender(r.ID, r, in.Number)
		}
	case SetRecord:
		c.meta.setLocal(in)
	case Move:
		c.identity.move(in)
	case Leave:
		c.selfState.leave()
	case Forget:
		c.identity.forget(in.Name)
	case Remembered:
		c.reconnector.remember(in.Peers)
	}
	for c.identity.resolve(); c.table.ringChanged; c.identity.resolve() {
		c.detector.updatePartners() // a member that is no longer watched may be shown differently
	}
	c.broadcaster.flush()
	c.firstTable = false
	return &c.out
}

// First returns the Output of New: this peer joined.
func (c *Core) First() *Output { return &c.out }

func (c *Core) tick(links []Link) {
	c.detector.applyLocalHealth()
	c.detector.readLinks(links)
	c.broadcaster.replay()
	c.detector.accuseSilent()
	c.meta.beginTick()
	for i := 0; i < len(c.table.scheduled); i++ { // judge may append rows, but removes none
		r := c.table.scheduled[i]
		c.meta.fetchIfDue(r)
		if r.awaitsVerdict() {
			c.voting.judge(r)
			c.voting.askAgainIfUndecided(r)
		}
	}
	c.table.unscheduleIdle()
	c.selfState.tick()
	c.antiEntropy.tick()
	c.reconnector.tick()
	if c.now >= c.table.nextExpiry || c.table.numGone > maxGone {
		c.identity.sweep()
	}
}

// Open reports whether a decision or a request will be due soon. Then a Tick is due every
// TickEvery.
func (c *Core) Open() bool {
	return len(c.broadcaster.queue) > 0 || slices.ContainsFunc(c.table.scheduled, (*row).needsTick)
}

// Stats returns the present figures.
func (c *Core) Stats() Stats {
	s := c.view.stats
	s.CutOff, s.Blind, s.Trouble, s.Damped = c.confidence.cutOff, c.antiEntropy.udpBlocked(), c.self.Cause, c.selfState.dampingRemaining(c.now)
	s.Partners = len(c.watches.partners)
	s.Known = len(c.table.byID)
	s.Joined = c.antiEntropy.joined
	s.Unseen = slices.DeleteFunc(c.reconnector.unseen(), func(m Memory) bool { return m.Name == c.self.Name }) // nobody misses a duplicate
	return s
}
