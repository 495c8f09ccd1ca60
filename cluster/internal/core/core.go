package core

import (
	"net/netip"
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
	Seed        uint64        // for jitter; the same seed gives the same run
}

// Core is one peer's table of instances, and what it concludes from it. It is not safe
// for concurrent use.
type Core struct {
	cfg     Config
	started time.Duration // when New was called
	now     time.Duration
	ticked  time.Duration // when the last Tick was, plus the gaps of Late since
	self    *row
	own     owner
	rng     rng
	out     Output

	rows    map[ID]*row
	byID    []*row                  // sorted by ID
	ring    []*row                  // those that may be alive, sorted by hash
	missing []*row                  // suspect, failed or forgotten, sorted by ID
	names   map[string]*row         // in lower case, the first of a chain
	addrs   map[netip.AddrPort]*row // the first of a chain
	heirs   map[ID][]*row           // by the ID of their predecessor
	alive   int                     // rows in state Alive
	gone    int                     // rows that are out of the ring
	expires time.Duration           // when the first of them is dropped
	hash    uint64                  // of the table

	partners   []*row // that share watch streams with this peer
	ringMoved  bool
	hot        []*row        // rows on which time alone may decide, checked in each tick
	fetches    int           // records requested in this tick
	beatTurn   int           // index in byID of the heartbeat that Digest forwards next
	seq        uint64        // of this peer's votes
	cutOff     bool          // no partner is heard
	cutAt      time.Duration // when cutOff became true
	cutLong    bool          // that was buryAfter ago: all others are shown as failed
	dialTurn   int           // index in partners of the next one to redial
	silent     int           // partners that do not answer
	few        int           // ticks in a row in which few partners were heard, at most 2
	doubt      time.Duration // since when this peer has doubted its view, 0 if it does not
	firstTable bool          // the input is this peer's first table: its records are new only to this peer
	retellings []retelling   // verdicts of the last massWithin
	touched    []*row        // rows that settle looks at after the input

	contacts contacts
	stats    Stats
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
	c := &Core{
		cfg: cfg, started: now, now: now, ticked: now, rng: rng(cfg.Seed | 1),
		rows: map[ID]*row{}, names: map[string]*row{}, addrs: map[netip.AddrPort]*row{}, heirs: map[ID][]*row{}, expires: never,
	}
	rec := cfg.Self
	rec.Epoch, rec.State, rec.Number = max(rec.Epoch, 1), Alive, max(rec.Number, 1)
	rec.Version = rec.Version[:min(len(rec.Version), MaxVersion)] // others refuse a longer one
	if cfg.Ephemeral {
		rec.Ext = []byte{flagEphemeral}
	}
	r := c.insert(rec)
	r.body, r.data, r.number = cfg.Body, cfg.Data, rec.Number
	c.self = r
	c.contacts.start(now)
	c.contacts.turn = int(r.place % maxLive) // or all would dial the same one at the same time
	c.show(r)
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
		c.late(in.Gap)
	case Up:
		c.up(in.Peer, in.Out)
	case Heard:
		if r := c.other(in.Peer); r != nil {
			c.heard(r, c.now)
		}
	case SaidLeave:
		if r := c.other(in.Peer); r != nil && r.State < Left {
			c.edit(r, func() { r.State, r.Cause = Left, NoCause })
		}
	case Broke:
		c.broke(in.Peer)
	case Dialled:
		c.dialled(in.Peer, in.Result)
	case Swim:
		c.swim(in)
	case Ack:
		c.ack(in)
	case Beats:
		c.takeBeats(in.Beats)
	case VoteIn:
		c.takeVote(in.Vote)
	case News:
		c.takeNews(in)
	case Table:
		c.takeTable(in)
	case Record:
		c.takeRecord(in)
	case Number:
		if r := c.other(in.Peer); r != nil {
			c.announced(r, in.Number)
		}
	case SetRecord:
		c.setRecord(in)
	case Move:
		c.move(in)
	case Leave:
		c.leave()
	case Forget:
		c.forget(in.Name)
	case Remembered:
		c.contacts.remember(in.Peers)
	}
	for c.settle(); c.ringMoved; c.settle() {
		c.followRing() // a member that is no longer watched may be shown differently
	}
	c.firstTable = false
	return &c.out
}

// First returns the Output of New: this peer joined.
func (c *Core) First() *Output { return &c.out }

func (o *Output) reset() {
	o.Changes, o.Sends, o.Dials, o.Closes = o.Changes[:0], o.Sends[:0], o.Dials[:0], o.Closes[:0]
	o.Contacts, o.Heard, o.Logs, o.Stalled = o.Contacts[:0], o.Heard[:0], o.Logs[:0], 0
	o.Forgotten = o.Forgotten[:0]
}

func (c *Core) tick(links []Link) {
	c.bePatient()
	c.readLinks(links)
	c.retell()
	c.listen()
	c.fetches = 0
	for i := 0; i < len(c.hot); i++ { // judge may append rows, but removes none
		r := c.hot[i]
		c.fetchDue(r)
		if r.doubtful() {
			c.judge(r)
			c.insist(r)
		}
	}
	c.hot = slices.DeleteFunc(c.hot, func(r *row) bool { r.hot = r.open(); return !r.hot })
	c.lookAtSelf()
	c.contactDue()
	if c.now >= c.expires || c.gone > maxGone {
		c.sweep()
	}
}

// Open reports whether a decision or a request will be due soon. Then a Tick is due every
// TickEvery.
func (c *Core) Open() bool { return slices.ContainsFunc(c.hot, (*row).open) }

// Stats returns the present figures.
func (c *Core) Stats() Stats {
	s := c.stats
	s.CutOff, s.Blind, s.Trouble, s.Damped = c.cutOff, c.blind(), c.self.Cause, c.own.damped(c.now)
	s.Partners, s.Known = len(c.partners), len(c.byID)
	s.Joined = c.contacts.joined
	s.Unseen = slices.DeleteFunc(c.unseen(), func(m Memory) bool { return m.Name == c.self.Name }) // nobody misses a duplicate
	return s
}

// other returns the row of another instance, nil if there is none.
func (c *Core) other(id ID) *row {
	if r := c.rows[id]; r != c.self {
		return r
	}
	return nil
}

func (c *Core) log(level LogLevel, text string, args ...any) {
	c.out.Logs = append(c.out.Logs, Log{level, text, args})
}

// rng is a splitmix64 generator, seeded so that a run can be replayed.
type rng uint64

func (r *rng) next() uint64 {
	*r += 0x9e3779b97f4a7c15
	z := uint64(*r)
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// jitter returns a random duration between 3/4 and 5/4 of d.
func (r *rng) jitter(d time.Duration) time.Duration {
	return d*3/4 + time.Duration(r.next()%uint64(d/2+1))
}
