//go:build unix

package locker

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/elector"
)

// minReopenInterval is the minimum time between two replacements of the Locker. After a password
// change, the requests for all shards of an election fail at about the same time, and one
// replacement is enough.
const minReopenInterval = 250 * time.Millisecond

// A Pool provides the Locker of a long-running process. When Redis or the agent refuses
// access, the pool opens a new Locker, which reads the configuration again and may find a new
// password. The old Locker is closed when its last lock is released: closing it earlier would
// release locks under which work runs.
type Pool struct {
	open    func() (Locker, error)
	closing sync.WaitGroup // the goroutines that close replaced Lockers

	mu         sync.Mutex
	current    *Shared
	reopenedAt time.Time
}

// A Shared is a reference-counted Locker. Each call in flight and each held lock is a user.
type Shared struct {
	Locker
	users    sync.WaitGroup
	releases sync.WaitGroup // the releases of entries that run in the background
}

// Unref releases a reference obtained from Pool.Get.
func (s *Shared) Unref() { s.users.Done() }

// OpenPool returns a Pool that gets its Lockers from open.
func OpenPool(open func() (Locker, error)) (*Pool, error) {
	p := &Pool{open: open}
	first, err := p.open()
	if err != nil {
		return nil, err
	}
	p.current = &Shared{Locker: first}
	return p, nil
}

// Get returns the current Locker, which stays open until the caller calls its Unref method.
func (p *Pool) Get() *Shared {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current.users.Add(1)
	return p.current
}

// ReopenIfRefused replaces the current Locker if err says that access was refused. used is the
// Locker that returned err.
func (p *Pool) ReopenIfRefused(err error, used *Shared) {
	if code, _ := exit.CodeOf(err); code != exit.Refused || !p.mayReopen(used) {
		return
	}
	next, err := p.open()
	if err != nil {
		return // the caller reports the refusal, and the next refusal tries again
	}
	p.mu.Lock()
	old := p.current
	p.current = &Shared{Locker: next}
	p.mu.Unlock()
	p.closing.Go(func() {
		old.users.Wait()
		_ = old.Close()
	})
}

// mayReopen reports whether used is still current and minReopenInterval has passed. If so, it
// starts the next interval.
func (p *Pool) mayReopen(used *Shared) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if used != p.current || time.Since(p.reopenedAt) < minReopenInterval {
		return false
	}
	p.reopenedAt = time.Now()
	return true
}

// Close closes all Lockers, which releases any remaining locks. No work may run under them.
func (p *Pool) Close() {
	p.mu.Lock()
	current := p.current
	p.mu.Unlock()
	current.releases.Wait()
	_ = current.Close()
	p.closing.Wait()
}

// KeepFor returns entry, which s has published, as a Lock whose release also ends the caller's
// reference to s.
func (s *Shared) KeepFor(entry elector.Lock) elector.Lock { return &entryLock{entry, s} }

// An entryLock is the shared lock that a candidate holds to publish an entry, a short text for the
// other candidates. It keeps its Locker open until the lock is released.
type entryLock struct {
	elector.Lock
	locker *Shared
}

// Release removes the entry. On a direct connection to Redis it does not wait for the answer:
// Pool.Close does that, within its own timeout. Waiting here too would delay the exit by one
// more timeout if Redis is unresponsive.
func (l *entryLock) Release(ctx context.Context) error {
	if _, direct := l.locker.Locker.(redisLocker); direct {
		l.locker.releases.Go(func() {
			defer l.locker.Unref()
			_ = l.Lock.Release(context.WithoutCancel(ctx))
		})
		return nil
	}
	defer l.locker.Unref()
	return l.Lock.Release(ctx)
}
