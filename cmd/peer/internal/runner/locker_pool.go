//go:build unix

package runner

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

// minReopenInterval is the least time between two readings of the settings. All shards of a process are
// refused at about the same time.
const minReopenInterval = 250 * time.Millisecond

// lockerPool has the Locker of a process that runs for long. After a refusal it opens a new one,
// because the settings may have a new password. The old one is closed when its last lock is
// released: closing it earlier would release locks under which a COMMAND runs.
type lockerPool struct {
	open    func() (Locker, error)
	closing sync.WaitGroup

	mu       sync.Mutex
	current  *sharedLocker
	reopened time.Time
}

// A sharedLocker is a Locker with the calls and locks that use it.
type sharedLocker struct {
	Locker
	users sync.WaitGroup
}

// put ends one use.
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

// get returns the present Locker, which stays open until its method done is called.
func (l *lockerPool) get() *sharedLocker {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current.users.Add(1)
	return l.current
}

// reopenIfRefused replaces used if err, an error of it, is a refusal.
func (l *lockerPool) reopenIfRefused(err error, used *sharedLocker) {
	if code, _ := exit.CodeOf(err); code != exit.Refused || !l.mayReopen(used) {
		return
	}
	next, err := l.open()
	if err != nil {
		return // the refusal is told, and the next one tries again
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

func (l *lockerPool) mayReopen(used *sharedLocker) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if used != l.current || time.Since(l.reopened) < minReopenInterval {
		return false
	}
	l.reopened = time.Now()
	return true
}

// close releases what is still held. No COMMAND may run any more.
func (l *lockerPool) close() {
	l.mu.Lock()
	current := l.current
	l.mu.Unlock()
	_ = current.Close()
	l.closing.Wait()
}
