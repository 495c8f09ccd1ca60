//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// leaveQueueTimeout bounds the removal of this process from the lock's queue after a signal. Giving
// up is safe, because a dead waiter does not block the waiters behind it.
var leaveQueueTimeout = exit.MaxDelay(500 * time.Millisecond)

// Acquire waits until it gets the lock, a signal asks this process to exit, or --wait has elapsed.
// On success, Redis has already stored the minimum hold time (--at-least), before which the lock is
// not freed. sigs may be nil.
func (a *Attempt) Acquire(ctx context.Context, sigs <-chan os.Signal) (locker.Hold, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	type outcome struct {
		lock locker.Hold
		err  error
	}
	done := make(chan outcome, 1)
	go func() {
		lock, err := a.requestUntilSettled(ctx)
		done <- outcome{lock, err}
	}()
	var interrupted error
	for interrupted == nil {
		select {
		case o := <-done:
			return o.lock, a.spec.acquireError(a.request.Name, o.err)
		case <-ctx.Done():
			interrupted = a.spec.acquireError(a.request.Name, context.Cause(ctx))
		case s := <-sigs:
			if handleIdleSignal(s) {
				interrupted = exit.BySignal(s)
			}
		}
	}
	cancel(errors.New("interrupted"))
	leftQueue := make(chan struct{})
	go func() {
		defer close(leftQueue)
		if o := <-done; o.lock != nil { // the lock was granted at the same time
			a.releaseUnused(o.lock)
		}
	}()
	select {
	case <-leftQueue:
	case <-sigs:
	case <-time.After(leaveQueueTimeout):
	}
	return nil, interrupted
}

// requestUntilSettled is the one loop that repeats a request for the lock. lockWait has its rules.
func (a *Attempt) requestUntilSettled(ctx context.Context) (locker.Hold, error) {
	w := a.newLockWait()
	defer w.stop()
	for refusals := 0; ; {
		held, err := a.requestOnce(ctx, w)
		if err == nil {
			return held, nil
		}
		pause, err := w.pauseAfter(err)
		if refusal, isHeld := errors.AsType[*lockclient.HeldError](err); isHeld {
			refusals++
			err = a.judgeRefusal(ctx, refusal, w.wasInterrupted(), refusals)
			w.startOver()
		}
		if errors.Is(err, errOutcomeUnknown) {
			pause, err = w.pauseInOutage(err)
		}
		if err != nil {
			return nil, err
		}
		if !retry.Sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}
	}
}

// requestOnce makes one request for the lock, and stores its minimum hold time and a job's record.
func (a *Attempt) requestOnce(ctx context.Context, w *lockWait) (held locker.Hold, err error) {
	if a.locks == nil {
		if a.locks, err = a.openLocks(); err != nil {
			return nil, err
		}
	}
	if due, ok := a.spec.dueTime(); ok {
		return a.acquireFor(ctx, due, w)
	}
	held, err = a.locks.Acquire(ctx, w.nextRequest(), w)
	if err != nil || a.spec.MinHold == 0 {
		return held, err
	}
	if err := a.refuseRepeat(ctx, held); err != nil {
		return nil, a.releaseLate(held, err)
	}
	if err := keepAtLeast(ctx, held, a.spec.MinHold); err != nil {
		a.releaseUnused(held)
		return nil, a.spec.notStoredError(err)
	}
	if a.spec.IsJob {
		a.recordStart(ctx, held)
	}
	return held, nil
}

// keepAtLeast stores the minimum hold time d of held in Redis, unless ctx ends first.
func keepAtLeast(ctx context.Context, held locker.Hold, d time.Duration) error {
	stored := make(chan error, 1)
	go func() { stored <- held.AtLeast(d) }() // returns at the latest when the lock ends
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// notStoredError returns the error for a failure of keepAtLeast.
func (s *Spec) notStoredError(err error) error {
	code := exit.Unavailable
	if u, ok := lockinfo.UnavailableOf(err); ok {
		code = exit.CodeOfRedis(u)
	}
	return exit.WithCode(code, fmt.Errorf("%s: %w: %w", s.Out.Name, errMinHoldNotStored, err))
}

var errMinHoldNotStored = errors.New("COMMAND was not started, because the time for which it must not run again could not be stored")

// releaseUnused frees a lock under which COMMAND has not run, so that another host can run it.
func (a *Attempt) releaseUnused(held locker.Hold) {
	if a.record != nil {
		a.withdraw(a.record.hold)
		a.record = nil
	}
	if a.spec.MinHold > 0 {
		a.withdraw(held)
	} else {
		_ = a.locks.Release(held)
	}
}

// withdraw releases held in spite of its minimum hold time.
func (a *Attempt) withdraw(held locker.Hold) {
	retry.WaitAtMost(locker.ReleaseTimeout, func() { _ = held.AtLeast(0) })
	_ = a.locks.Release(held)
}
