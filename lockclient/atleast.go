package lockclient

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/lockclient/internal/script"
)

// MaxAtLeast is the longest duration for Lock.AtLeast.
const MaxAtLeast = 7 * 24 * time.Hour

// AtLeast keeps l locked until d after its grant. This makes a short job run only once when many
// hosts start it at slightly different times. Call it before the work: when it has returned nil,
// Redis has stored d, and keeps the lock for that long even if the holder releases it, loses it or
// dies. If the work does not begin after all, call AtLeast(0) before Release.
//
// AtLeast retries until Redis confirms d. If l is lost first, it returns the error of the loss. It
// returns ErrBadTTL if d is greater than MaxAtLeast or l is shared.
func (l *Lock) AtLeast(d time.Duration) error {
	if err := l.setAtLeast(d); err != nil {
		return err
	}
	return l.storeAtLeast(d)
}

// setAtLeast makes the release of l obey d. It does not call Redis.
func (l *Lock) setAtLeast(d time.Duration) error {
	if l == nil {
		return errNilLock
	}
	if d < 0 || d > MaxAtLeast || l.req.Limit != script.Exclusive {
		return fmt.Errorf("keep lock %q for %v: %w: the lock must be exclusive, and the duration must be between 0 and %v",
			l.req.name, d, ErrBadTTL, MaxAtLeast)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.atLeast = d
	return nil
}

// storeAtLeast makes Redis keep l for d even if no release arrives.
func (l *Lock) storeAtLeast(d time.Duration) error {
	l.mu.Lock()
	// Redis need not be asked if it has stored d already, or if the lease lasts longer anyway.
	stored := d <= l.storedAtLeast || !l.outlastsLease(d)
	l.mu.Unlock()
	for failures := 0; !stored; failures++ {
		err := l.client.renewer.renewNow(context.Background(), l, l.req.Keep(d))
		stored = err == nil
		if !stored && (isFinal(err) || !l.client.store.waitBeforeRetry(l.Context(), failures)) {
			return fmt.Errorf("keep lock %q for %v: %w", l.req.name, d, cmp.Or(l.Err(), err))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storedAtLeast = max(l.storedAtLeast, d)
	return nil
}

// outlastsLease reports whether the time d after the grant lies beyond the end of the current
// lease. The caller holds l.mu.
func (l *Lock) outlastsLease(d time.Duration) bool {
	return l.acquiredAt.Add(d).After(l.leaseState.ValidUntil.Time)
}

// currentAtLeast returns the duration that was last passed to AtLeast.
func (l *Lock) currentAtLeast() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.atLeast
}

// Abandon ends l in this process as if this process had died: l is lost, with ErrClosed as the
// reason, but Redis keeps it until it expires, or as long as AtLeast says. Use it when l is held on
// behalf of another process that may still be working. It waits for Redis at most two seconds. If
// the duration given to AtLeast ends after the current lease, and l is not Resumable, Abandon calls
// Release instead, and Err returns ErrReleased.
func (l *Lock) Abandon() {
	if l == nil {
		return
	}
	l.mu.Lock()
	outlastsLease := l.outlastsLease(l.atLeast)
	l.mu.Unlock()
	if outlastsLease && !l.req.resumable() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = l.Release(ctx) // the release makes Redis keep the lock until AtLeast has passed
		return
	}
	l.markLost(ErrClosed, false)
}
