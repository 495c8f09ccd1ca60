package dns

import (
	"math/rand/v2"
	"sync"
)

// maxRotations limits the memory of a RoundRandomizer while services come and go: with more entries
// than this, all counters are reset.
const maxRotations = 4096

// RoundRandomizer randomizes where each round of a round-robin rotation starts. A rotation is the order of a
// service's instances, which advances by one position with each answer. Randomizing keeps the load
// even for clients that use only some of the answers. glibc sends up to four queries for one
// lookup, so with plain round robin over 40 instances only 10 would ever come first. With
// randomized starts each instance still comes first once in each round, but each round starts at a
// random position. The zero value is ready to use, and safe for concurrent use.
type RoundRandomizer struct {
	mu       sync.Mutex
	answered map[string]int // answers given in the current round, by rotation key
}

// ExtraSteps records one answer from the rotation identified by key. kind is the record type of the query
// ("A", "AAAA", "SRV", or "" for any other), and order lists the instances as the answer had them.
// It returns how many extra positions the caller must advance the rotation before the next query.
func (r *RoundRandomizer) ExtraSteps(key, kind string, order []Target) int {
	var usable []int // positions in order of the instances that can appear in the answer
	for i, t := range order {
		if t.MatchesKind(kind) {
			usable = append(usable, i)
		}
	}
	if len(usable) == 0 { // the answer is a CNAME, or empty
		return rand.IntN(max(len(order), 1))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answered == nil || len(r.answered) > maxRotations {
		r.answered = map[string]int{}
	}
	r.answered[key]++
	if r.answered[key] < len(usable) {
		return usable[0] // skip the unusable instances before the one that came first
	}
	// The round is complete. Start the next one at a random usable instance.
	delete(r.answered, key)
	start := usable[rand.IntN(len(usable))]
	// The rotation has already advanced by one position for this answer.
	return (start + len(order) - 1) % len(order)
}

// MatchesKind reports whether t can appear in the answer to a query of that kind. A and AAAA
// queries need an address of their own family.
func (t Target) MatchesKind(kind string) bool {
	switch kind {
	case "A":
		return t.ServiceIP().Is4()
	case "AAAA":
		return t.ServiceIP().Is6()
	}
	return true
}
