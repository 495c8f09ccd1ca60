//go:build unix

package runner

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// minReopenInterval is the minimum time between two replacements of the Locker. After a password
// change, the requests for all shards of an election fail at about the same time, and one
// replacement is enough.
const minReopenInterval = 250 * time.Millisecond

// A lockerPool provides the Locker of a long-running process. When Redis or the agent refuses
// access, the pool opens a new Locker, which reads the configuration again and may find a new
// password. The old Locker is closed when its last lock is released: closing it earlier would
// release locks under which a COMMAND runs.
type lockerPool struct {
	open    func() (Locker, error)
	closing sync.WaitGroup // the goroutines that close replaced Lockers

	mu         sync.Mutex
	current    *sharedLocker
	reopenedAt time.Time
}

// A sharedLocker is a reference-counted Locker. Each call in flight and each held lock is a user.
type sharedLocker struct {
	Locker
	users    sync.WaitGroup
	releases sync.WaitGroup // the releases of entries that run in the background
}

// unref releases a reference obtained from lockerPool.get.
func (s *sharedLocker) unref() { s.users.Done() }

func openLockerPool(ctx context.Context, connector Connector, j *Job) (*lockerPool, error) {
	p := &lockerPool{open: func() (Locker, error) { return j.OpenLocker(ctx, connector) }}
	first, err := p.open()
	if err != nil {
		return nil, err
	}
	p.current = &sharedLocker{Locker: first}
	return p, nil
}

// get returns the current Locker, which stays open until the caller calls its unref method.
func (p *lockerPool) get() *sharedLocker {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current.users.Add(1)
	return p.current
}

// reopenIfRefused replaces the current Locker if err says that access was refused. used is the
// Locker that returned err.
func (p *lockerPool) reopenIfRefused(err error, used *sharedLocker) {
	if code, _ := exit.CodeOf(err); code != exit.Refused || !p.mayReopen(used) {
		return
	}
	next, err := p.open()
	if err != nil {
		return // the caller reports the refusal, and the next refusal tries again
	}
	p.mu.Lock()
	old := p.current
	p.current = &sharedLocker{Locker: next}
	p.mu.Unlock()
	p.closing.Go(func() {
		old.users.Wait()
		_ = old.Close()
	})
}

// mayReopen reports whether used is still current and minReopenInterval has passed. If so, it
// starts the next interval.
func (p *lockerPool) mayReopen(used *sharedLocker) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if used != p.current || time.Since(p.reopenedAt) < minReopenInterval {
		return false
	}
	p.reopenedAt = time.Now()
	return true
}

// close closes all Lockers, which releases any remaining locks. No COMMAND may be running.
func (p *lockerPool) close() {
	p.mu.Lock()
	current := p.current
	p.mu.Unlock()
	current.releases.Wait() // Close would cut off a release that has begun, and the lock would stay
	_ = current.Close()
	p.closing.Wait()
}
