package selector

import "sync/atomic"

// sideTurns counts the picks that have exclusions, so that they use up no turn of the plain picks. Each set of exclusions
// has a rotation of its own, or else two callers that alternate could pin each other to one peer.
//
// A slot has the hash of its set in the upper half, and the set's next turn in the lower one. A set that finds another one
// in its slot starts at a random turn, so any number of sets fit, and none can pin another.
type sideTurns [64]atomic.Uint64

// take uses up and returns the next turn that accepts allows, in the rotation for these exclusions.
func (s *sideTurns) take(exclude []string, accepts func(turn uint64) bool) uint64 {
	slot, key := s.slotOf(exclude)
	for {
		old := slot.Load()
		turn := firstAccepted(old, key, accepts)
		if slot.CompareAndSwap(old, uint64(key)<<32|uint64(turn+1)) {
			return uint64(turn)
		}
	}
}

// peek returns what take would.
func (s *sideTurns) peek(exclude []string, accepts func(turn uint64) bool) uint64 {
	slot, key := s.slotOf(exclude)
	return uint64(firstAccepted(slot.Load(), key, accepts))
}

func (s *sideTurns) slotOf(exclude []string) (slot *atomic.Uint64, key uint32) {
	var sum uint64 // does not depend on the order
	for _, id := range exclude {
		sum += hash(0, id)
	}
	return &s[sum%uint64(len(s))], uint32(sum >> 32)
}

// firstAccepted continues the rotation in slot if that belongs to key. Otherwise it draws turns at random, because
// stepping on from one draw would give the peer after an excluded one twice its share.
func firstAccepted(slot uint64, key uint32, accepts func(turn uint64) bool) uint32 {
	isOwn := uint32(slot>>32) == key
	for next := slot; ; next++ {
		turn := uint32(next)
		if !isOwn {
			turn = uint32(fold(next^mulA, uint64(key)^mulB) >> 33) // far from wrapping around
		}
		if accepts(uint64(turn)) {
			return turn
		}
	}
}
