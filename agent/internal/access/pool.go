package access

import "sync"

// Anonymous is the UID of all who ask over TCP, where the kernel names no user.
const Anonymous = -1

// A User wants a place.
type User struct {
	UID      int
	Operates bool // may take the last place
}

// A Pool divides what an agent has a limited number of, such as event streams, among the users
// of a host, so that one cannot take it from all others. A user may have at most as many
// places as are free: one alone gets half of them, the next a quarter, and it takes several
// to fill it. Operators may take any free place. Its methods are safe for concurrent use.
type Pool struct {
	size    int
	mu      sync.Mutex
	taken   int
	takenBy map[int]int // by UID, without zeros and operators
}

// NewPool returns a Pool of size places.
func NewPool(size int) *Pool { return &Pool{size: size, takenBy: map[int]int{}} }

// Has reports whether u may take a place.
func (p *Pool) Has(u User) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.canTake(u)
}

func (p *Pool) canTake(u User) bool {
	free := p.size - p.taken
	return free > 0 && (u.Operates || p.takenBy[u.UID] < free)
}

// Take takes a place for u, which must give it back, or returns false if u may not.
func (p *Pool) Take(u User) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	ok := p.canTake(u)
	if ok {
		p.add(u, 1)
	}
	return ok
}

// Force takes a place for u even if there is none.
func (p *Pool) Force(u User) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(u, 1)
}

// Give gives back a place that u has taken.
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
	if p.takenBy[u.UID] += n; p.takenBy[u.UID] == 0 {
		delete(p.takenBy, u.UID)
	}
}

// Taken returns how many places are taken.
func (p *Pool) Taken() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken
}
