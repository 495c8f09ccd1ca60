package dns

import (
	"math/rand/v2"
	"sync"
)

// maxRotations bounds the memory of Rounds while services come and go.
const maxRotations = 4096

// Rounds makes a rotation even for clients that use only some of its answers. glibc asks
// up to four times for one look-up, so with a plain rotation over 40 instances only 10 would
// ever be first. Here each instance is still first once in a round, but each round begins at a
// random place. The zero value is ready, and safe for concurrent use.
type Rounds struct {
	mu    sync.Mutex
	steps map[string]int // turns of the current round, by rotation
}

// Skip notes that a turn of the rotation called key has given order, for a question of that
// kind. It returns how many turns to skip before the next.
func (r *Rounds) Skip(key, kind string, order []Target) int {
	var usable []int // instances with an address of another family take no turns
	for i, t := range order {
		if ip := t.Address(); kind == "A" && ip.Is4() || kind == "AAAA" && ip.Is6() || kind != "A" && kind != "AAAA" {
			usable = append(usable, i)
		}
	}
	if len(usable) == 0 { // an alias, or no answer
		return rand.IntN(max(len(order), 1))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.steps == nil || len(r.steps) > maxRotations {
		r.steps = map[string]int{}
	}
	if r.steps[key]++; r.steps[key] < len(usable) {
		return usable[0]
	}
	delete(r.steps, key)
	return (usable[rand.IntN(len(usable))] + len(order) - 1) % len(order)
}
