package selector

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// peerSet holds the peers and their statistics. The selector that New returns (the root) shares
// it with all selectors that Where and With derive from it. A cool-down is the time for which a peer
// is avoided after failed requests.
type peerSet[T any] struct {
	cfg      Config[T]
	seed     uint64
	start    time.Time
	version  atomic.Uint64 // incremented when the peers change, or a cool-down begins or is cut short
	latency  movingAverage // latency of all successful requests, in ns
	baseline movingAverage // long-term latency in ns; overload is measured against it
	clock    atomic.Int64  // now() at the last reported result; cheaper to read than the time

	mu           sync.Mutex
	byID         map[string]*peerState[T]
	sorted       []*peerState[T]         // the peers in rank order, as of the last sortedPeers call
	added        []*peerState[T]         // peers added since the last sortedPeers call
	dirty        bool                    // peers were added or removed since the last sortedPeers call
	setCalls     uint64                  // number of calls of Set
	nextSerial   uint32                  // the lowest peerState.serial that was never used
	freeSerials  []uint32                // serials of removed peers, for reuse
	builds       uint64                  // number of ring builds; also the ID of the current build
	cooling      []*peerState[T]         // peers in cool-down; may include expired ones
	homeZoneSize int                     // peers in the client's zone, including failed ones
	changed      chan struct{}           // closed by the next Set or Change; nil without waiters
	root         *Selector[T]            // the selector that New returned
	derived      map[string]*Selector[T] // selectors from Where and With, by name

	// lookups counts the lookups in derived. Each stores the count in Selector.lastLookup, so the
	// selector with the lowest value is the least recently used one.
	lookups uint64
}

// peerState is the state of one peer, from the Set or Change that adds it to the one that
// removes it. A peer that is added again gets a new peerState.
type peerState[T any] struct {
	id     string
	idHash uint64 // the same on every client; determines the peer's points on the hash ring

	// These two fields are atomic and need no lock.
	stats    peerStats
	reported reportedLoad

	serial uint32 // a small integer ID, unique among the current peers; reused after removal

	// The rest is guarded by peerSet.mu.
	peer      T
	rank      uint64 // sort key: a hash of id and the client's seed
	weight    int
	standby   bool // picked only as a last resort
	rtt       time.Duration
	zone      string
	lastSet   uint64 // peerSet.setCalls when the peer was last added or updated
	removed   bool
	joinedAt  time.Duration // peerSet.now when the peer was added; negative if slow start does not apply
	coolUntil time.Duration // end of the cool-down, by peerSet.now
	cooldowns int           // number of cool-downs since the last success
	// cooldownFailures counts the failure that started the latest cool-down, and those during it.
	cooldownFailures int64
	buildEntry       *entry[T] // the peer's entry in the ring being built
	build            uint64    // value of peerSet.builds for which buildEntry is valid
}

// newPeerSet returns an empty peerSet.
func newPeerSet[T any](cfg Config[T]) *peerSet[T] {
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

// now returns the monotonic time since ps was created.
func (ps *peerSet[T]) now() time.Duration { return time.Since(ps.start) }

// selector returns a new selector over ps. The empty name creates the root selector, whose ring
// Set rebuilds at once. A derived selector rebuilds its ring on the first pick after a change.
func (ps *peerSet[T]) selector(name string, p Policy, match func(T) bool) *Selector[T] {
	s := &Selector[T]{peerSet: ps, name: name, policy: p}
	s.builder = builder[T]{
		peerSet: ps, isRoot: name == "", policy: p, match: match,
		rand: rand.New(rand.NewPCG(ps.seed, hash(ps.seed, name))),
	}
	s.ring.Store(new(ring[T]))
	if name == "" {
		ps.root = s
	}
	return s
}

// Set replaces the peers, for s and for all selectors that share them. Peers that stay
// keep their positions in the rotation, and new ones are inserted at random. The order of
// peers does not matter. If several have the same ID, the last one is used. When Set has
// returned, removed peers are not picked any more.
func (s *Selector[T]) Set(peers []T) {
	ps := s.peerSet
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.replace(peers)
	ps.version.Add(1)
	ps.root.rebuild()
	ps.notifyWaiters()
}

// Change adds or replaces the peers in upserts, and removes the peers whose IDs are in
// removeIDs. The result is the same as that of [Selector.Set] with the full list.
func (s *Selector[T]) Change(upserts []T, removeIDs []string) {
	ps := s.peerSet
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, id := range removeIDs {
		if state := ps.byID[id]; state != nil {
			ps.remove(state)
		}
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, isRemoved)
	ps.upsert(upserts)
	ps.version.Add(1)
	ps.root.rebuild()
	ps.notifyWaiters()
}

// SetHome sets the full size of the client's own zone, Config.Home. The size includes failed
// and draining peers, which the caller does not pass to Set. The default is the number of that
// zone's peers in Set. A new value takes effect with the next Set or Change.
//
// Unless Config.HomeEnough is set, requests spill over to other zones when fewer than 70 % of
// the zone's peers are live. Without SetHome, a zone that has lost most of its peers looks like
// a small healthy zone, and its last peer gets every request.
func (s *Selector[T]) SetHome(size int) {
	s.peerSet.mu.Lock()
	defer s.peerSet.mu.Unlock()
	s.peerSet.homeZoneSize = size
}

// notifyWaiters wakes the callers of NextWait. The caller holds ps.mu.
func (ps *peerSet[T]) notifyWaiters() {
	if ps.changed != nil {
		close(ps.changed)
		ps.changed = nil
	}
}

// replace adds or updates each of peers, and removes all other peers. The caller holds ps.mu.
func (ps *peerSet[T]) replace(peers []T) {
	ps.setCalls++
	ps.upsert(peers)
	for _, state := range ps.sortedPeers() {
		if state.lastSet != ps.setCalls {
			ps.remove(state)
		}
	}
	ps.cooling = slices.DeleteFunc(ps.cooling, isRemoved)
}

// upsert adds or updates each of peers. The caller holds ps.mu.
func (ps *peerSet[T]) upsert(peers []T) {
	now := ps.now()
	slowStart := len(ps.byID) > 0 // slow start does not apply to the first peers
	for _, p := range peers {
		id := ps.cfg.ID(p)
		state := ps.byID[id]
		if state == nil {
			state = ps.add(id, slowStart, now)
		}
		state.lastSet = ps.setCalls
		ps.update(state, p)
	}
}

// sortedPeers returns the current peers, sorted by rank. The caller holds ps.mu.
func (ps *peerSet[T]) sortedPeers() []*peerState[T] {
	if ps.dirty {
		slices.SortFunc(ps.added, byRank)
		ps.sorted = slices.DeleteFunc(merge(ps.sorted, ps.added, byRank), isRemoved)
		ps.added = nil
		ps.dirty = false
	}
	return ps.sorted
}

// add adds a peer. slowStart says whether Config.SlowStart applies to it.
func (ps *peerSet[T]) add(id string, slowStart bool, now time.Duration) *peerState[T] {
	state := &peerState[T]{id: id, idHash: hash(0, id), rank: hash(ps.seed, id), joinedAt: -1}
	if slowStart && ps.cfg.SlowStart > 0 {
		state.joinedAt = now
	}
	if n := len(ps.freeSerials); n > 0 {
		state.serial = ps.freeSerials[n-1]
		ps.freeSerials = ps.freeSerials[:n-1]
	} else {
		state.serial = ps.nextSerial
		ps.nextSerial++
	}
	ps.byID[id] = state
	ps.added = append(ps.added, state)
	ps.dirty = true
	return state
}

// remove removes a peer. It stays in ps.sorted until the next sortedPeers call.
func (ps *peerSet[T]) remove(state *peerState[T]) {
	delete(ps.byID, state.id)
	ps.freeSerials = append(ps.freeSerials, state.serial)
	state.removed = true
	ps.dirty = true
}

func isRemoved[T any](state *peerState[T]) bool { return state.removed }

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

// update stores p in state, with the attributes that the functions of Config return for it.
func (ps *peerSet[T]) update(state *peerState[T], p T) {
	state.peer = p
	state.weight = 1
	if ps.cfg.Weight != nil {
		state.weight = ps.cfg.Weight(p)
	}
	state.standby = state.weight < 1
	if !state.standby && ps.cfg.Standby != nil {
		state.standby = ps.cfg.Standby(p)
	}
	state.weight = max(state.weight, 1)
	if ps.cfg.RTT != nil {
		state.rtt = ps.cfg.RTT(p)
	}
	if ps.cfg.Zone != nil {
		state.zone = ps.cfg.Zone(p)
	}
}
