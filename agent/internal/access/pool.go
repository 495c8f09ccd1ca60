package access

import "sync"

// AnonymousUID is the UID shared by all callers over TCP, for whom the kernel reports no
// user.
const AnonymousUID = -1

// A User is the identity to which a Pool charges a slot.
type User struct {
	UID        int
	IsOperator bool // an operator, who may take any free slot
}

// A Pool divides a limited resource, such as event streams, among the users of a host,
// so that one user cannot starve the others. A user may take a slot only while holding
// fewer slots than are free: the first user can get half of the pool, the next a
// quarter, and so on. Operators may take any free slot. Its methods are safe for
// concurrent use.
type Pool struct {
	size       int
	mu         sync.Mutex
	inUse      int
	inUseByUID map[int]int // slots held, by UID; no entries for operators or for zero
}

// NewPool returns a Pool with size slots.
func NewPool(size int) *Pool { return &Pool{size: size, inUseByUID: map[int]int{}} }

// CanAcquire reports whether a slot is available to u.
func (p *Pool) CanAcquire(u User) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.canAcquire(u)
}

func (p *Pool) canAcquire(u User) bool {
	free := p.size - p.inUse
	return free > 0 && (u.IsOperator || p.inUseByUID[u.UID] < free)
}

// TryAcquire takes a slot for u and reports whether one was available. Release the slot with
// Release.
func (p *Pool) TryAcquire(u User) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	ok := p.canAcquire(u)
	if ok {
		p.add(u, 1)
	}
	return ok
}

// ForceAcquire takes a slot for u even if none is available.
func (p *Pool) ForceAcquire(u User) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(u, 1)
}

// Release releases a slot that u has taken.
func (p *Pool) Release(u User) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(u, -1)
}

func (p *Pool) add(u User, n int) {
	p.inUse += n
	if u.IsOperator {
		return
	}
	p.inUseByUID[u.UID] += n
	if p.inUseByUID[u.UID] == 0 {
		delete(p.inUseByUID, u.UID)
	}
}

// InUse returns the number of slots in use.
func (p *Pool) InUse() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inUse
}
