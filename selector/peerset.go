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
type peerSet[T any] struct {
	cfg      Config[T]
	seed     uint64
	start    time.Time
	version  atomic.Uint64 // moves when the members do, or who of them is cooling
	latency  movingAverage // of all requests that succeeded
	baseline movingAverage // the same over minutes
	clock    atomic.Int64  // now, as of the last report: cheap to read

	mu          sync.Mutex
	byID        map[string]*peerState[T]
	sorted      []*peerState[T] // the same, by rank, as all left them
	joined      []*peerState[T] // since then
	dirty       bool            // some have joined or left since then
	setCalls    uint64          // how many there were
	nextNumber  uint32          // of seats: all are below
	freeNumbers []uint32        // those of seats that are no more
	builds      uint64          // of rotations, to mark what belongs to one
	cooling     []*peerState[T]
	knownAtHome int           // peers known there, by SetHome
	changed     chan struct{} // closed by the next Set; nil when nobody waits
	root        *Selector[T]
	derived     map[string]*Selector[T] // by name
	asks        uint64                  // for one of these
}

// seat is one peer's membership, from the Set that first names it to the first
// that does not.
type peerState[T any] struct {
	id     string
	idHash uint64 // the same on every client: where its keys are

	stats    peerStats // needs no lock, nor does busy
	reported reportedLoad

	number uint32 // no other seat has it now

	// The rest is guarded by peerSet.mu.
	peer       T
	rank       uint64 // orders the members, differently on each client
	weight     int
	standby    bool
	rtt        time.Duration
	zone       string
	lastSet    uint64        // the last that named it
	left       bool          // it is no member any more
	joinedAt   time.Duration // by peerSet.now; below 0 when not slowed
	coolUntil  time.Duration // cooling
	cooldowns  int           // how often it cooled down since its last success
	rootPlace  *place[T]     // in the rotation of the first selector
	buildPlace *place[T]     // of the rotation being built
	build      uint64        // the one that here belongs to
}

func newRoster[T any](cfg Config[T]) *peerSet[T] {
	seed := rand.Uint64()
	if cfg.Seed != "" {
		seed = hash(0, cfg.Seed)
	}
	return &peerSet[T]{
		cfg:     cfg,
		seed:    seed,
		start:   time.Now(),
		byID:    make(map[string]*peerState[T]),
		derived: make(map[string]*Selector[T]),
	}
}

// now counts from the start and does not step when the wall clock is set.
func (ps *peerSet[T]) now() time.Duration { return time.Since(ps.start) }

// selector makes one over x. An unnamed one is the first, which Set keeps up to
// date; the others are made anew by the first pick after a change.
func (ps *peerSet[T]) selector(name string, p Policy, match func(T) bool) *Selector[T] {
	s := &Selector[T]{roster: ps, name: name, policy: p}
	s.builder = builder[T]{roster: ps, root: name == "", policy: p, match: match, rand: rand.New(rand.NewPCG(ps.seed, hash(ps.seed, name)))}
	s.ring.Store(new(ring[T]))
	if name == "" {
		ps.root = s
	}
	return s
}

// Set replaces the peers, for s and for all selectors that share them. Peers that stay
// keep their places, and new ones are inserted at random places. The order of peers does
// not matter. If several have the same ID, the last one counts. When Set has returned,
// removed peers are not picked any more.
func (s *Selector[T]) Set(peers []T) {
	ps := s.roster
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.replace(peers)
	ps.version.Add(1)
	ps.root.rebuild()
	ps.notifyWaiters()
}

// SetHome sets the number of all peers in the zone Home, including those that have failed
// or are draining and are therefore missing in Set. It is used for the default of
// Config.HomeEnough: otherwise a zone that has lost most of its peers looks like a small
// one, and its last peer gets every turn. It has an effect from the next Set or Change
// on. Default: the number of peers in Set.
func (s *Selector[T]) SetHome(known int) {
	s.roster.mu.Lock()
	defer s.roster.mu.Unlock()
	s.roster.knownAtHome = known
}

// notifyWaiters tells those that wait for a change. The caller holds ps.mu.
func (ps *peerSet[T]) notifyWaiters() {
	if ps.changed != nil {
		close(ps.changed)
		ps.changed = nil
	}
}

// replace finds or makes the seat of every peer, and unseats the others. The
// caller holds ps.mu.
func (ps *peerSet[T]) replace(peers []T) {
	ps.setCalls++
	now := ps.now()
	slowStart := len(ps.byID) > 0
	for _, p := range peers {
		id := ps.cfg.ID(p)
		state := ps.byID[id]
		if state == nil {
			state = ps.join(id, slowStart, now)
		}
		state.lastSet = ps.setCalls
		ps.update(state, p)
	}
	for _, state := range ps.all() {
		if state.lastSet != ps.setCalls {
			ps.leave(state)
		}
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, hasLeft)
}

// all returns the members by rank. The caller holds ps.mu.
func (ps *peerSet[T]) all() []*peerState[T] {
	if ps.dirty {
		slices.SortFunc(ps.joined, byRank)
		ps.sorted = slices.DeleteFunc(merge(ps.sorted, ps.joined, byRank), hasLeft)
		ps.joined = nil
		ps.dirty = false
	}
	return ps.sorted
}

// join makes the seat of a new peer, which starts slowly if slow.
func (ps *peerSet[T]) join(id string, slowStart bool, now time.Duration) *peerState[T] {
	state := &peerState[T]{id: id, idHash: hash(0, id), rank: hash(ps.seed, id), joinedAt: -1}
	if slowStart && ps.cfg.SlowStart > 0 {
		state.joinedAt = now
	}
	if n := len(ps.freeNumbers); n > 0 {
		state.number = ps.freeNumbers[n-1]
		ps.freeNumbers = ps.freeNumbers[:n-1]
	} else {
		state.number = ps.nextNumber
		ps.nextNumber++
	}
	ps.byID[id] = state
	ps.joined = append(ps.joined, state)
	ps.dirty = true
	return state
}

func (ps *peerSet[T]) leave(state *peerState[T]) {
	delete(ps.byID, state.id)
	ps.freeNumbers = append(ps.freeNumbers, state.number)
	state.left = true
	ps.dirty = true
}

func hasLeft[T any](state *peerState[T]) bool { return state.left }

func byRank[T any](a, b *peerState[T]) int {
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

// update takes what the rotation needs to know of a peer.
func (ps *peerSet[T]) update(state *peerState[T], p T) {
	state.peer = p
	state.weight = 1
	if ps.cfg.Weight != nil {
		state.weight = ps.cfg.Weight(p)
	}
	state.standby = state.weight < 1 || ps.cfg.Standby != nil && ps.cfg.Standby(p)
	state.weight = max(state.weight, 1)
	if ps.cfg.RTT != nil {
		state.rtt = ps.cfg.RTT(p)
	}
	if ps.cfg.Zone != nil {
		state.zone = ps.cfg.Zone(p)
	}
}

// ring.go and selector.go refer to three types by these other names.
type (
	roster[T any] = peerSet[T]
	seat[T any]   = peerState[T]
	circle        = hashRing
)
