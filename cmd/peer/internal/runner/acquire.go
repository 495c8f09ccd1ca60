//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// LeaveQueueTimeout bounds the removal of this process from the lock's queue after a signal. Giving
// up is safe, because a dead waiter does not block the waiters behind it.
var LeaveQueueTimeout = exit.MaxDelay(500 * time.Millisecond)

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
			return o.lock, a.spec.AcquireError(a.request.Name, o.err)
		case <-ctx.Done():
			interrupted = a.spec.AcquireError(a.request.Name, context.Cause(ctx))
		case s := <-sigs:
			if HandleIdleSignal(s) {
				interrupted = exit.BySignal(s)
			}
		}
	}
	cancel(errors.New("interrupted"))
	leftQueue := make(chan struct{})
	go func() {
		defer close(leftQueue)
		if o := <-done; o.lock != nil { // the lock was granted at the same time
			a.releaseUnused(o.lock, nil)
		}
	}()
	select {
	case <-leftQueue:
	case <-sigs:
	case <-time.After(LeaveQueueTimeout):
	}
	return nil, interrupted
}

// requestUntilSettled is the one loop that repeats a request for the lock. lockWait has its rules.
func (a *Attempt) requestUntilSettled(ctx context.Context) (locker.Hold, error) {
	w := a.newLockWait()
	defer w.stop()
	for {
		held, err := a.requestOnce(ctx, w)
		if err == nil {
			return held, nil
		}
		pause, err := w.pauseAfter(err)
		refusal, isHeld := errors.AsType[*lockclient.HeldError](err)
		if isHeld && w.wasInterrupted() && a.isOwnAbandonedGrant(ctx, refusal.Holder) {
			err = errAbandonedGrant
		}
		if err != nil {
			return nil, err
		}
		if !retry.Sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}
	}
}

// requestOnce makes one request for the lock, within the Attempt's Steps.
func (a *Attempt) requestOnce(ctx context.Context, w *lockWait) (held locker.Hold, err error) {
	if a.locks == nil {
		if a.locks, err = a.openLocks(); err != nil {
			return nil, err
		}
	}
	err = a.steps.Request(ctx, a.locks, func() (_ locker.Hold, err error) {
		held, err = a.acquireAndKeep(ctx, w)
		return held, err
	})
	if err != nil && held != nil {
		a.releaseUnused(held, nil)
		return nil, err
	}
	return held, err
}

// acquireAndKeep asks for the lock, and stores its minimum hold time.
func (a *Attempt) acquireAndKeep(ctx context.Context, w *lockWait) (locker.Hold, error) {
	held, err := a.locks.Acquire(ctx, w.nextRequest(), w)
	if err != nil {
		return nil, err
	}
	if a.spec.MinHold == 0 || a.spec.StartErr != nil {
		return held, nil
	}
	if err := a.refuseRepeat(ctx, held); err != nil {
		return nil, a.releaseLate(held, err)
	}
	if err := locker.KeepAtLeast(ctx, held, a.spec.MinHold); err != nil {
		locker.Withdraw(a.locks, held)
		return nil, a.spec.NotStoredError(err)
	}
	return held, nil
}

// NotStoredError returns the error for a failure to store what keeps COMMAND from running again. Acquire retries it.
func (s *Spec) NotStoredError(err error) error {
	code := exit.Unavailable
	if u, ok := lockinfo.UnavailableOf(err); ok {
		code = exit.CodeOfRedis(u)
	}
	return exit.WithCode(code, fmt.Errorf("%s: %w: %w", s.Out.Name, ErrNotStored, err))
}

// ErrNotStored is in the errors of NotStoredError. Redis may have stored that time all the same.
var ErrNotStored = errors.New("COMMAND was not started, because the time for which it must not run again could not be stored")

// releaseUnused frees a lock under which COMMAND has not run, so that another host can run it. report is as in
// Steps.Unused.
func (a *Attempt) releaseUnused(held locker.Hold, report *api.RunReport) {
	a.steps.Unused(report)
	if a.spec.MinHold > 0 {
		locker.Withdraw(a.locks, held)
	} else {
		_ = a.locks.Release(held)
	}
}
