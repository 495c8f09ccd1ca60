package lockclient

import (
	"context"
	"fmt"
	"time"
)

// MaxAtLeast is the longest duration for Lock.AtLeast.
const MaxAtLeast = 7 * 24 * time.Hour

// AtLeast keeps l locked until d after its grant, also if it is released earlier. So a
// short job that many hosts start by slightly different clocks runs only once. Redis
// keeps the lock; this process may end. A lock that is lost, or whose host dies, is not
// kept. AtLeast returns ErrBadTTL if d is greater than MaxAtLeast or l is shared.
func (l *Lock) AtLeast(d time.Duration) error {
	if d < 0 || d > MaxAtLeast || l.r.limit != limitAlone {
		return fmt.Errorf("keep lock %q for %v: %w: a lock that is held alone is kept for 0 to %v", l.r.name, d, ErrBadTTL, MaxAtLeast)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.atLeast = d
	return nil
}

// Abandon ends l here as if this process had died: l is lost, with ErrClosed as the reason,
// but Redis keeps it until it expires, or as long as AtLeast says. It is for a process that
// holds l for another one, which may still work. It waits for Redis at most two seconds. If
// AtLeast outlasts the lease, l counts as released instead.
func (l *Lock) Abandon() {
	l.mu.Lock()
	longer := l.begun.Add(l.atLeast).After(l.until.t)
	l.mu.Unlock()
	if longer {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = l.Release(ctx) // Redis keeps it, and for longer
		return
	}
	l.lose(ErrClosed, false)
}
