package cluster

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/datadir"
	"github.com/peerhq/peer/cluster/internal/keys"
	"github.com/peerhq/peer/cluster/internal/port"
	"github.com/peerhq/peer/cluster/internal/watch"
)

var (
	// ErrUnknown is returned for a name that no member has.
	ErrUnknown = errors.New("no such member")
	// ErrLiving is returned by Forget for a member that is alive or suspect.
	ErrLiving = errors.New("member is not gone")
	// ErrClosed is returned after Close, and by Join after Leave.
	ErrClosed = errors.New("this peer is leaving")
)

// Cluster is the running membership of this peer, made by Start. All methods are safe for
// concurrent use.
//
// Its goroutines: the owner of the core, one each for events, datagrams, seeds, the data
// directory and the host's address, one for each table exchange and each record that is
// sent, and those of the port, the keyring, the watch streams and the log. Close ends
// them and waits. memberlist's own probes may outlive it by seconds; they no longer have
// an effect.
type Cluster struct {
	cfg     Config
	logger  hclog.Logger
	lines   *logQueue
	started time.Time
	session atomic.Pointer[session]

	port       *port.Port
	keys       *keys.Keyring
	dir        *datadir.Dir
	broadcasts *memberlist.TransmitLimitedQueue
	out        *outbox
	fallback   fallback
	seeds      *seedList
	chooser    chooser
	nodes      nodes
	reaches    reaches
	loads      loads

	inputs     chan input
	view       atomic.Pointer[View]
	ack        atomic.Pointer[ack]
	joined     atomic.Bool // see Stats.Joined
	misfit     atomic.Pointer[refusedHere]
	closing    chan struct{} // closed by Close
	ownerEnded chan struct{} // closed when the owner of the core has ended
	leaving    chan struct{} // closed by Leave
	answers    chan struct{} // semaphore for records and replies being sent
	unsaved    chan struct{} // signals that the data directory is out of date
	saved      chan struct{} // closed when runSaver has ended; nil if it has not started
	unawaited  atomic.Bool   // Close has given up on runSaver: the directory may be another peer's by now
	junior     chan struct{} // signals that a peer that started earlier is to have this peer's name

	finalContents atomic.Pointer[datadir.Contents] // saved to the data directory by Close

	stalls, stalledFor, lastStall atomic.Int64 // see stalled

	// Used only by the goroutine that owns the core.
	core      *core.Core
	pace      pace
	table     map[Instance]Member
	pulses    map[core.ID]*pulse
	index     uint64
	pending   []Event
	shown     []Member         // the members of the last View; immutable
	changed   []key            // the members that have changed since the last View
	silent    bool             // a change since the last event has no event of its own
	calls     uint64           // how many calls this peer has made
	callsEnd  time.Duration    // when the oldest one in its record is removed, 0 if there is none
	fetched   time.Duration    // when others have had the time to fetch the newest one
	keysDue   time.Duration    // when the keys of the watch streams are checked next
	published time.Duration    // when the last View was
	publishAt <-chan time.Time // nil unless a View is due later
	beatsDue  time.Duration    // when heartbeats are next sent over TCP
	udpWorked time.Duration    // when UDP was last not blocked
	asksTCP   bool             // its record says so
	linksRead []watch.Link
	links     []core.Link

	wg            sync.WaitGroup
	exchanges     atomic.Int32  // in progress
	dropped       atomic.Uint64 // messages for which a queue had no room
	eventsDropped atomic.Uint64

	moving sync.Mutex // held while the session changes or ends

	mu         sync.Mutex
	news       chan struct{} // closed, and replaced, when a View is published
	queue      []Event
	warnings   []Warning
	refusals   map[string]string // by name, the last warning about an unusable address
	contacting map[netip.AddrPort]struct{}
	saveErr    error // of the last write to the data directory
	closed     bool
	left       bool
}

// Start makes this host a member: it binds the gossip port and runs until Close. If it
// fails, for a mistake in cfg or a port that cannot be bound, nothing is left running. A
// seed that does not answer is no failure: the peer runs alone and keeps trying.
func Start(cfg Config) (*Cluster, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	body, err := encodeRecord(cfg.record())
	if err != nil {
		return nil, err
	}
	seeds, err := parseSeeds(cfg.Seeds)
	if err != nil {
		return nil, err
	}
	dir, err := datadir.Open(cfg.FS, cfg.DataDir)
	if err != nil {
		return nil, err
	}
	remembered, warning, fix := dir.Load()
	inst, err := newInstance(cfg.Now(), Instance(remembered.Self), cfg.Rand)
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		cfg: cfg, started: time.Now(), dir: dir,
		inputs: make(chan input, inputQueue), closing: make(chan struct{}), ownerEnded: make(chan struct{}), leaving: make(chan struct{}),
		answers: make(chan struct{}, 16), unsaved: make(chan struct{}, 1), junior: make(chan struct{}, 1), seeds: newSeedList(seeds),
		nodes: nodes{in: map[Instance]struct{}{}}, table: map[Instance]Member{}, pulses: map[core.ID]*pulse{},
		refusals: map[string]string{}, contacting: map[netip.AddrPort]struct{}{}, news: make(chan struct{}),
		index: uint64(inst.Started().UnixMilli()),
	}
	c.lines = newLogQueue()
	c.logger = c.lines.logger(cfg.Logger)
	c.broadcasts = &memberlist.TransmitLimitedQueue{
		RetransmitMult: retransmitMult,
		NumNodes:       func() int { return max(len(c.View().Members), 10) }, // with few nodes memberlist's random choice misses some
	}
	c.out = newOutbox()
	c.warn("data_dir", warning, fix)
	if err := c.open(inst, remembered, body); err != nil {
		c.lines.close()
		return nil, err
	}
	return c, nil
}

// open binds the port, creates the core and starts the goroutines.
func (c *Cluster) open(inst Instance, remembered datadir.Contents, body []byte) error {
	bind, err := address.ParseBind(c.cfg.Bind)
	if err != nil {
		return err
	}
	c.keys, err = c.newKeyring()
	if err != nil {
		return err
	}
	c.port, err = port.Open(port.Config{
		Network: c.cfg.Network, Bind: bind, Label: c.cfg.Label, Keys: c.keys,
		MaxNodes: maxNodes, MaxFrame: maxRecord + 64,
		Watch:       func(conn net.Conn) { c.session.Load().watch.Accept(conn) },
		WatchPacket: func(b []byte, from netip.AddrPort) { c.session.Load().watch.Packet(b, from) },
		Urgent:      c.urgent,
		Stale:       c.staleKey, Logger: c.logger.Named("memberlist"),
	})
	if err != nil {
		return err
	}
	var members []netip.Addr
	for _, p := range remembered.Peers {
		members = append(members, p.Addr.Addr())
	}
	if err := c.chooseAddress(inst, bind.Addr(), members); err != nil {
		_ = c.port.Shutdown()
		return err
	}
	for _, w := range c.keyWarnings(c.keys.Status()) {
		c.logger.Warn(w.Text, "fix", w.Fix)
	}
	c.core = core.New(core.Config{
		Self: core.Rec{
			ID: core.ID(inst), Prev: core.ID(remembered.Self), Name: c.cfg.Name, Addr: c.advertised(), Version: c.cfg.Version,
			WireMin: wireMin, WireMax: wireMax,
		},
		Body: body, Data: c.cfg.record().clone(),
		ForgetAfter: c.cfg.ForgetAfter, Ephemeral: c.cfg.Ephemeral, Seed: uint64(inst),
	}, c.now())
	c.carryOut(c.core.First())
	c.carryOut(c.core.Step(c.now(), recall(remembered)))
	c.publish()
	if err := c.startSession(inst, c.advertised()); err != nil {
		_ = c.port.Shutdown()
		return err
	}
	c.port.Serve()
	c.keys.Start()
	c.wg.Go(c.runOwner)
	c.wg.Go(c.dispatch)
	c.wg.Go(func() { c.out.run(c.deliver) })
	c.wg.Go(c.followSeeds)
	c.saved = make(chan struct{})
	go c.runSaver()
	c.wg.Go(c.followAddress)
	return nil
}

// knows reports whether a watch stream from this instance may be kept.
func (c *Cluster) knows(id uint64) (known bool) {
	c.ask(func(k *core.Core) {
		rec, ok := k.Lookup(core.ID(id))
		known = ok && rec.State < core.Failed
	})
	return known
}

// warn replaces the warning with this code, and logs a new one. An empty text removes it.
func (c *Cluster) warn(code, text, fix string) {
	w := Warning{Code: code, Text: text, Fix: fix}
	c.mu.Lock()
	known := slices.Contains(c.warnings, w)
	c.warnings = slices.DeleteFunc(c.warnings, func(w Warning) bool { return w.Code == code })
	if text != "" {
		c.warnings = append(c.warnings, w)
	}
	c.mu.Unlock()
	if text != "" && !known {
		c.logger.Warn(text, "fix", fix)
	}
}

// Changed waits until the Index of the View is greater than index. It returns ctx's error
// or ErrClosed if that happens first.
func (c *Cluster) Changed(ctx context.Context, index uint64) error {
	for {
		c.mu.Lock()
		news := c.news
		c.mu.Unlock()
		if c.View().Index > index {
			return nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.closing:
			return ErrClosed
		}
	}
}

// Self returns this peer as others see it.
func (c *Cluster) Self() Member {
	for _, m := range c.View().Members {
		if m.Self {
			return m
		}
	}
	return Member{}
}

// SetTags replaces this peer's tags. Like SetServices, SetDraining and Call it returns
// when this peer's own View shows the change, and does not wait for other members.
// Invalid tags are an error and change nothing. After Close it returns ErrClosed.
func (c *Cluster) SetTags(tags map[string]string) error {
	return c.announce(func(r *record) { r.Tags = tags })
}

// SetServices replaces this peer's services; see SetTags. Tags and services together may
// take 64 KiB.
func (c *Cluster) SetServices(services []Service) error {
	return c.announce(func(r *record) { r.Services = services })
}

// SetDraining sets whether other members send new work to this peer and its services; see
// SetTags. The reason is shown to people and has at most 200 bytes.
func (c *Cluster) SetDraining(draining bool, reason string) error {
	return c.announce(func(r *record) { r.Draining, r.DrainReason = draining, reason })
}

// announce changes this peer's own record and sends it to everybody. It returns when the
// own View shows the change.
func (c *Cluster) announce(change func(*record)) (err error) {
	if !c.ask(func(*core.Core) { err = c.amend(change) }) {
		return ErrClosed
	}
	return err
}

// amend is announce for the goroutine that owns the core.
func (c *Cluster) amend(change func(*record)) error {
	i, _ := c.core.Shown(c.core.Self())
	r, _ := i.Data.(record)
	calls := len(r.Calls)
	change(&r)
	r = r.clone()
	if err := r.validate(); err != nil {
		return err
	}
	body, err := encodeRecord(r)
	if err != nil && len(r.Calls) <= calls {
		r.Calls = nil // all who were here have them
		body, err = encodeRecord(r)
	}
	if err != nil {
		return err
	}
	c.carryOut(c.core.Step(c.now(), core.SetRecord{Body: body, Data: r}))
	c.publishNow()
	return nil
}

// Forget removes a member that is failed or left from this peer and all others. If it is
// still alive it returns by itself. It fails with ErrUnknown, ErrLiving or ErrClosed.
func (c *Cluster) Forget(name string) (err error) {
	if !c.ask(func(k *core.Core) {
		switch known, gone := k.Departed(name); {
		case !known:
			err = ErrUnknown
		case !gone:
			err = ErrLiving
		default:
			c.carryOut(k.Step(c.now(), core.Forget{Name: name}))
			c.publishNow()
		}
	}) {
		return ErrClosed
	}
	return err
}

// Close ends everything at once. Others see this peer fail, unless Leave was called
// before. It may be called more than once, but not from OnEvent. If the disk hangs, it waits 2 s
// for DataDir, and without a limit for a write of KeyFile.
func (c *Cluster) Close() error {
	if last, ok := c.snapshot(); ok {
		c.finalContents.CompareAndSwap(nil, &last)
	}
	c.mu.Lock()
	first := !c.closed
	if first {
		c.closed = true
		close(c.closing)
	}
	c.mu.Unlock()
	var err error
	if first {
		c.keys.Close()
		c.moving.Lock()
		err = c.shutdown()
		c.moving.Unlock()
		c.out.close()
	}
	c.wg.Wait()
	c.awaitSaver()
	c.lines.close()
	return err
}

// spawn runs f on a goroutine that Close waits for. It reports false after Close.
func (c *Cluster) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.wg.Go(f)
	}
	return !c.closed
}

func (c *Cluster) isLeaving() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.left || c.closed
}
