//go:build unix

package watch

import (
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// A watchLock is the lock of `peer watch --lock`. It outlasts a failed run for an event, so that a bad
// release stops at the first host.
type watchLock struct {
	locks *locker.Shared // nil without --lock
	held  locker.Hold    // nil until it is acquired
}

// holdsOthersBack reports whether the lock stays held after a run that has ended with err. With status 75,
// COMMAND says that it has changed nothing, and that other hosts may go first.
func (w *watcher) holdsOthersBack(err error) bool {
	code, _ := exit.CodeOf(err)
	return len(w.Events) > 0 && !hasSucceeded(err) && code != exit.Timeout
}

// takeLock returns the lock that the last run has kept, or one that has yet to be acquired. The caller
// must pass it to keepIfHeld.
func (w *watcher) takeLock() *watchLock {
	if w.kept != nil && w.kept.held.Err() != nil {
		w.spec.Out.Note("%s was lost between two attempts, so other hosts may have proceeded: %v", output.Cell(w.spec.Name), w.kept.held.Err())
		w.releaseKept()
	}
	lock := w.kept
	w.kept = nil
	switch {
	case lock != nil:
		return lock
	case w.lockers != nil:
		return &watchLock{locks: w.lockers.Get()}
	}
	return &watchLock{}
}

// keepIfHeld keeps lock for the next attempt, unless it was released, lost or never acquired.
func (w *watcher) keepIfHeld(lock *watchLock) {
	switch {
	case lock.held != nil && lock.held.Err() == nil:
		w.kept = lock
	case lock.locks != nil:
		lock.locks.Unref()
	}
}

func (w *watcher) releaseKept() {
	if w.kept == nil {
		return
	}
	_ = w.kept.locks.Release(w.kept.held) // if that fails, the lock expires
	w.kept.locks.Unref()
	w.kept = nil
}
