package selector

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// roster is who the peers are: what all selectors made from one another share.
type roster[T any] struct {
	cfg     Config[T]
	seed    uint64
	start   time.Time
	version atomic.Uint64 // moves when the members do, or who of them is cooling
	latency average       // of all requests that succeeded
	usual   average       // the same over minutes
	clock   atomic.Int64  // now, as of the last report: cheap to read

	mu      sync.Mutex
	seats   map[string]*seat[T]
	members []*seat[T] // the same, by rank, as all left them
	joined  []*seat[T] // since then
	moved   bool       // some have joined or left since then
	sets    uint64     // how many there were
	numbers uint32     // of seats: all are below
	free    []uint32   // those of seats that are no more
	builds  uint64     // of rotations, to mark what belongs to one
	cooling []*seat[T]
	atHome  int           // peers known there, by SetHome
	changed chan struct{} // closed by the next Set; nil when nobody waits
	first   *Selector[T]
	derived map[string]*Selector[T] // by name
	asks    uint64                  // for one of these
}

// seat is one peer's membership, from the Set that first names it to the first
// that does not.
type seat[T any] struct {
	id  string
	key uint64 // the same on every client: where its keys are

	met  experience // needs no lock, nor does busy
	busy busyness

	number uint32 // no other seat has it now

	// The rest is guarded by roster.mu.
	peer    T
	rank    uint64 // orders the members, differently on each client
	weight  int
	standby bool
	rtt     time.Duration
	zone    string
	set     uint64        // the last that named it
	left    bool          // it is no member any more
	joined  time.Duration // by roster.now; below 0 when not slowed
	until   time.Duration // cooling
	rests   int           // how often it cooled down since its last success
	first   *place[T]     // in the rotation of the first selector
	here    *place[T]     // of the rotation being built
	build   uint64        // the one that here belongs to
}

func newRoster[T any](cfg Config[T]) *roster[T] {
	seed := rand.Uint64()
	if cfg.Seed != "" {
		seed = hash(0, cfg.Seed)
	}
	return &roster[T]{
		cfg:     cfg,
		seed:    seed,
		start:   time.Now(),
		seats:   make(map[string]*seat[T]),
		derived: make(map[string]*Selector[T]),
	}
}

// now counts from the start and does not step when the wall clock is set.
func (x *roster[T]) now() time.Duration { return time.Since(x.start) }

// selector makes one over x. An unnamed one is the first, which Set keeps up to
// date; the others are made anew by the first pick after a change.
func (x *roster[T]) selector(name string, p Policy, match func(T) bool) *Selector[T] {
	s := &Selector[T]{roster: x, name: name, policy: p}
	s.builder = builder[T]{roster: x, root: name == "", policy: p, match: match, rand: rand.New(rand.NewPCG(x.seed, hash(x.seed, name)))}
	s.ring.Store(new(ring[T]))
	if name == "" {
		x.first = s
	}
	return s
}

// Set replaces the peers, for s and for all selectors that share them. Peers that stay
// keep their places, and new ones are inserted at random places. The order of peers does
// not matter. If several have the same ID, the last one counts. When Set has returned,
// removed peers are not picked any more.
func (s *Selector[T]) Set(peers []T) {
	x := s.roster
	x.mu.Lock()
	defer x.mu.Unlock()
	x.seat(peers)
	x.version.Add(1)
	x.first.rebuild()
	x.wake()
}

// SetHome sets the number of all peers in the zone Home, including those that have failed
// or are draining and are therefore missing in Set. It is used for the default of
// Config.HomeEnough: otherwise a zone that has lost most of its peers looks like a small
// one, and its last peer gets every turn. It has an effect from the next Set or Change
// on. Default: the number of peers in Set.
func (s *Selector[T]) SetHome(known int) {
	s.roster.mu.Lock()
	defer s.roster.mu.Unlock()
	s.roster.atHome = known
}

// wake tells those that wait for a change. The caller holds x.mu.
func (x *roster[T]) wake() {
	if x.changed != nil {
		close(x.changed)
		x.changed = nil
	}
}

// seat finds or makes the seat of every peer, and unseats the others. The
// caller holds x.mu.
func (x *roster[T]) seat(peers []T) {
	x.sets++
	now := x.now()
	slow := len(x.seats) > 0
	for _, p := range peers {
		id := x.cfg.ID(p)
		c := x.seats[id]
		if c == nil {
			c = x.join(id, slow, now)
		}
		c.set = x.sets
		x.read(c, p)
	}
	for _, c := range x.all() {
		if c.set != x.sets {
			x.leave(c)
		}
	}
	x.cooling = slices.DeleteFunc(x.cooling, hasLeft)
}

// all returns the members by rank. The caller holds x.mu.
func (x *roster[T]) all() []*seat[T] {
	if x.moved {
		slices.SortFunc(x.joined, byRank)
		x.members = slices.DeleteFunc(merge(x.members, x.joined, byRank), hasLeft)
		x.joined = nil
		x.moved = false
	}
	return x.members
}

// join makes the seat of a new peer, which starts slowly if slow.
func (x *roster[T]) join(id string, slow bool, now time.Duration) *seat[T] {
	c := &seat[T]{id: id, key: hash(0, id), rank: hash(x.seed, id), joined: -1}
	if slow && x.cfg.SlowStart > 0 {
		c.joined = now
	}
	if n := len(x.free); n > 0 {
		c.number = x.free[n-1]
		x.free = x.free[:n-1]
	} else {
		c.number = x.numbers
		x.numbers++
	}
	x.seats[id] = c
	x.joined = append(x.joined, c)
	x.moved = true
	return c
}

func (x *roster[T]) leave(c *seat[T]) {
	delete(x.seats, c.id)
	x.free = append(x.free, c.number)
	c.left = true
	x.moved = true
}

func hasLeft[T any](c *seat[T]) bool { return c.left }

func byRank[T any](a, b *seat[T]) int {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.id, b.id))
}

// merge returns the elements of two sorted slices, sorted.
func merge[E any](a, b []E, order func(E, E) int) []E {
	if len(b) == 0 {
		return a
	}
	out := make([]E, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if order(b[0], a[0]) < 0 {
			out = append(out, b[0])
			b = b[1:]
		} else {
			out = append(out, a[0])
			a = a[1:]
		}
	}
	return append(append(out, a...), b...)
}

// read takes what the rotation needs to know of a peer.
func (x *roster[T]) read(c *seat[T], p T) {
	c.peer = p
	c.weight = 1
	if x.cfg.Weight != nil {
		c.weight = x.cfg.Weight(p)
	}
	c.standby = c.weight < 1 || x.cfg.Standby != nil && x.cfg.Standby(p)
	c.weight = max(c.weight, 1)
	if x.cfg.RTT != nil {
		c.rtt = x.cfg.RTT(p)
	}
	if x.cfg.Zone != nil {
		c.zone = x.cfg.Zone(p)
	}
}
