package access

import "sync"

// Anonymous is the UID shared by all callers over TCP, for whom the kernel reports no
// user.
const Anonymous = -1

// A User is the identity to which a Pool charges a slot.
type User struct {
	UID      int
	Operates bool // an operator, who may take any free slot
}

// A Pool divides a limited resource, such as event streams, among the users of a host,
// so that one user cannot starve the others. A user may take a slot only while holding
// fewer slots than are free: the first user can get half of the pool, the next a
// quarter, and so on. Operators may take any free slot. Its methods are safe for
// concurrent use.
type Pool struct {
	size    int
	mu      sync.Mutex
	taken   int
	takenBy map[int]int // slots held, by UID; no entries for operators or for zero
}

// NewPool returns a Pool with size slots.
func NewPool(size int) *Pool { return &Pool{size: size, takenBy: map[int]int{}} }

// Has reports whether a slot is available to u.
func (p *Pool) Has(u User) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.canTake(u)
}

func (p *Pool) canTake(u User) bool {
	free := p.size - p.taken
	return free > 0 && (u.Operates || p.takenBy[u.UID] < free)
}

// Take takes a slot for u and reports whether one was available. Release the slot with
// Give.
func (p *Pool) Take(u User) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	ok := p.canTake(u)
	if ok {
		p.add(u, 1)
	}
	return ok
}

// Force takes a slot for u even if none is available.
func (p *Pool) Force(u User) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(u, 1)
}

// Give releases a slot that u has taken.
func (p *Pool) Give(u User) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(u, -1)
}

func (p *Pool) add(u User, n int) {
	p.taken += n
	if u.Operates {
		return
	}
	p.takenBy[u.UID] += n
	if p.takenBy[u.UID] == 0 {
		delete(p.takenBy, u.UID)
	}
}

// Taken returns the number of slots in use.
func (p *Pool) Taken() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken
}
