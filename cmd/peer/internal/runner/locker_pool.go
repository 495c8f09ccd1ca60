//go:build unix

package runner

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// minReopenInterval is the minimum time between two reloads of the settings. It is needed because
// Redis refuses all shards of a process at about the same time.
const minReopenInterval = 250 * time.Millisecond

// A lockerPool provides the Locker of a long-running process. When Redis or the agent refuses
// access, the pool opens a new Locker, because the settings may contain a new password. The old
// Locker is closed when its last lock is released: closing it earlier would release locks under
// which a COMMAND runs.
type lockerPool struct {
	open    func() (Locker, error)
	closing sync.WaitGroup // the goroutines that close replaced Lockers

	mu       sync.Mutex
	current  *sharedLocker
	reopened time.Time
}

// A sharedLocker is a reference-counted Locker. Each call in flight and each held lock is a user.
type sharedLocker struct {
	Locker
	users sync.WaitGroup
}

// put releases a reference obtained from lockerPool.get.
func (s *sharedLocker) put() { s.users.Done() }

func openLockerPool(ctx context.Context, host Host, j *Job) (*lockerPool, error) {
	l := &lockerPool{open: func() (Locker, error) { return j.Locker(ctx, host) }}
	first, err := l.open()
	if err != nil {
		return nil, err
	}
	l.current = &sharedLocker{Locker: first}
	return l, nil
}

// get returns the current Locker, which stays open until the caller calls its put method.
func (l *lockerPool) get() *sharedLocker {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current.users.Add(1)
	return l.current
}

// reopenIfRefused replaces the Locker used if its error err says that access was refused.
func (l *lockerPool) reopenIfRefused(err error, used *sharedLocker) {
	if code, _ := exit.CodeOf(err); code != exit.Refused || !l.mayReopen(used) {
		return
	}
	next, err := l.open()
	if err != nil {
		return // the caller reports the refusal, and the next refusal tries again
	}
	l.mu.Lock()
	old := l.current
	l.current = &sharedLocker{Locker: next}
	l.mu.Unlock()
	l.closing.Go(func() {
		old.users.Wait()
		_ = old.Close()
	})
}

// mayReopen reports whether used is still current and minReopenInterval has passed. If so, it
// starts the next interval.
func (l *lockerPool) mayReopen(used *sharedLocker) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if used != l.current || time.Since(l.reopened) < minReopenInterval {
		return false
	}
	l.reopened = time.Now()
	return true
}

// close closes all Lockers, which releases any remaining locks. No COMMAND may be running.
func (l *lockerPool) close() {
	l.mu.Lock()
	current := l.current
	l.mu.Unlock()
	_ = current.Close()
	l.closing.Wait()
}
