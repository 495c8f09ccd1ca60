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
		lock, err := a.acquireOrSkip(ctx)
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

// acquireOnce makes one request for the lock, and stores its minimum hold time and a job's record.
func (a *Attempt) acquireOnce(ctx context.Context, o locker.Observer) (locker.Hold, error) {
	if due, ok := a.spec.dueTime(); ok {
		return a.acquireFor(ctx, due, o)
	}
	held, err := a.waitInQueue(ctx, o)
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

// waitInQueue waits for the lock. If this process was stopped when --wait ended, its timers all fire at once
// when it continues, and the error says nothing about the present. It then takes the lock if that is free.
func (a *Attempt) waitInQueue(ctx context.Context, o locker.Observer) (locker.Hold, error) {
	request := a.request
	request.SilentAgentLimit = a.spec.ConnectWait
	if request.Wait == 0 {
		return a.locks.Acquire(ctx, request, o)
	}
	wasStopped := watchForStopAt(time.Now().Add(request.Wait))
	held, err := a.locks.Acquire(ctx, request, o)
	// The sleep lets the failed request be withdrawn, so that it is not taken for a holder.
	if wasStopped() && err != nil && retry.Sleep(ctx, connectBackoff.First) {
		request.Wait = 0
		return a.locks.Acquire(ctx, request, o)
	}
	return held, err
}

// maxTimerDelay is the delay of a timer beyond which this process must have been stopped, or starved of CPU time.
const maxTimerDelay = 100 * time.Millisecond

// watchForStopAt returns a function that reports whether this process was stopped at the time t. It must be
// called exactly once.
func watchForStopAt(t time.Time) (wasStopped func() bool) {
	delay := make(chan time.Duration, 1)
	timer := time.AfterFunc(time.Until(t), func() { delay <- time.Since(t) })
	return func() bool {
		if timer.Stop() {
			return time.Since(t) > maxTimerDelay
		}
		return <-delay > maxTimerDelay
	}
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

// waitObserver shows the wait for a lock, and has the guard started in advance.
type waitObserver struct {
	progress
	attempt *Attempt
}

func (o waitObserver) NearFront(tie locker.Tie) { o.attempt.prepareGuard(tie) }

// TieBroken ends the prepared guard, which has inherited the dead connection.
func (o waitObserver) TieBroken() { o.attempt.guards.Close() }
