package selector

import (
	"iter"
	"log"
	"sync/atomic"
)

// Selector is a load balancer over a set of peers. Create one with New. It is safe for concurrent use.
//
// Selectors made by Where and With share the peers and the reports about them. Each has
// its own filter, policy, rotation and load.
type Selector[T any] struct {
	ring     atomic.Pointer[ring[T]]
	inFlight atomic.Int64 // calls of Take without Done or Cancel

	peerSet *peerSet[T]
	name    string // the key in peerSet.derived; "" for the root selector
	policy  Policy

	sideTurns sideTurns

	builder    builder[T]
	lastLookup uint64 // peerSet.lookups when Where or With last returned it; guarded by peerSet.mu
}

// New returns a selector without peers. It panics if cfg.ID is nil. If a field of cfg lacks another
// that it needs, New writes a warning to the standard logger.
func New[T any](cfg Config[T]) *Selector[T] {
	if cfg.ID == nil {
		panic("selector: Config.ID is nil: set it to a function that returns a peer's ID")
	}
	cfg.warnIgnored()
	return newPeerSet(cfg.withDefaults()).selector("", cfg.Policy, nil)
}

// warnIgnored logs the fields that lack another. Those that only Policy ignores are not among
// them, because Selector.With may choose another policy.
func (c Config[T]) warnIgnored() {
	if c.Zone == nil && c.Home != "" {
		log.Print("selector: Config.Home has no effect without Config.Zone")
	}
	if c.Zone == nil && c.HomeEnough != 0 {
		log.Print("selector: Config.HomeEnough has no effect without Config.Zone")
	}
	if c.Zone != nil && c.Home == "" {
		log.Print("selector: without Config.Home, Config.Zone prefers only peers that have no zone")
	}
	if c.SelfRule != SelfIncluded && c.Self == "" {
		log.Print("selector: Config.SelfRule has no effect without Config.Self")
	}
}

// Next returns the next peer. The error is ErrNoPeers if there are no peers, or a
// *NoMatchError if there are, but none for this selector. Next does not allocate, except
// when it rebuilds the rotation, as at the end of a cool-down.
func (s *Selector[T]) Next() (T, error) {
	// The two loops inline takeTurn: first for equal weights, and then for a weighted ring.
	r := s.ring.Load()
	for peers := r.fastPeers; len(peers) != 0; peers = r.fastPeers {
		t := r.turn.Add(1) - 1
		if int64(t) >= 0 { // t < closedBit
			return peers[t%uint64(len(peers))], nil
		}
		r = s.successorOf(r)
	}
	for r.inOrder {
		t := r.turn.Add(1) - 1
		if int64(t) >= 0 {
			return r.peers[r.peerAt(int(t%uint64(r.size)))], nil
		}
		r = s.successorOf(r)
	}
	return s.nextSlow()
}

// nextSlow is the slow path of Next: for a random policy, or a ring that is empty or may be outdated.
func (s *Selector[T]) nextSlow() (T, error) {
	r, at, _ := s.choose(s.currentRing(), nil)
	if at < 0 {
		var zero T
		return zero, r.noPeerError()
	}
	return r.peers[r.peerAt(at)], nil
}

// All yields the next peer, and then every other peer once, to be tried if the first does
// not answer. Cooling peers come after the live ones, and last resorts at the end. Each
// range over All counts as one pick, and does not see later changes of the peers.
func (s *Selector[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		r, at, t := s.choose(s.currentRing(), nil)
		for i := range r.failoverOrder(at, t, nil) {
			if !yield(r.peers[i]) {
				return
			}
		}
	}
}

// Len returns the number of peers that this selector may pick, in all tiers.
func (s *Selector[T]) Len() int { return len(s.currentRing().peers) }

// currentRing returns an up-to-date ring. It rebuilds the ring if the peers have changed, or if a
// cool-down or a slow start has ended.
func (s *Selector[T]) currentRing() *ring[T] {
	if r := s.ring.Load(); r.stable {
		return r
	}
	return s.refresh()
}

// refresh is the slow path of currentRing.
func (s *Selector[T]) refresh() *ring[T] {
	r, ps := s.ring.Load(), s.peerSet
	if s.name != "" && r.version != ps.version.Load() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		if r = s.ring.Load(); r.version != ps.version.Load() {
			r = s.rebuild()
		}
		return r
	}
	// An expired ring is still usable, so a pick does not wait for the lock.
	if r.expires != 0 && ps.now() >= r.expires && ps.mu.TryLock() {
		defer ps.mu.Unlock()
		if r = s.ring.Load(); r.expires != 0 && ps.now() >= r.expires {
			r = s.rebuild()
		}
	}
	return r
}
