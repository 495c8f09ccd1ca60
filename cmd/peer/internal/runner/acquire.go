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
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/internal/retry"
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
		lock, err := a.acquireWhenReachable(ctx)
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
			if isTerminating(s) {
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

// acquireOnce makes one request for the lock, and stores its minimum hold time.
func (a *Attempt) acquireOnce(ctx context.Context, o locker.Observer) (locker.Hold, error) {
	held, err := a.waitInQueue(ctx, o)
	if err != nil || a.spec.MinHold == 0 {
		return held, err
	}
	if err := a.refuseRepeat(ctx, held); err != nil {
		a.releaseUnused(held)
		return nil, err
	}
	return a.storeMinHold(ctx, held)
}

// waitInQueue waits for the lock. It leaves the queue while this process is suspended, and then joins
// it again at the end. That time counts towards --wait. If none is left, it takes only a free lock.
func (a *Attempt) waitInQueue(ctx context.Context, o locker.Observer) (locker.Hold, error) {
	request := a.request
	deadline := time.Now().Add(request.Wait)
	for first := true; ; first = false {
		wait, err := a.waits.enter(ctx)
		if err != nil {
			return nil, err
		}
		if !first {
			request.Wait = max(time.Until(deadline), 0)
		}
		held, err := a.locks.Acquire(wait, request, o)
		if !errors.Is(context.Cause(wait), errSuspending) {
			a.waits.leave(wait)
			return held, err
		}
		a.withdraw(ctx, held, err)
		a.waits.leave(wait)
	}
}

// withdraw undoes a cancelled request, whose result was held and err.
func (a *Attempt) withdraw(ctx context.Context, held locker.Hold, err error) {
	var direct interface{ AwaitWithdrawal(context.Context) } // a lock client withdraws in the background
	if err == nil {                                          // the lock was granted at the same time
		_ = a.locks.Release(held)
	} else if errors.As(err, &direct) {
		direct.AwaitWithdrawal(ctx)
	}
	a.guards.Close() // a guard that was started in advance is tied to that request
}

// storeMinHold stores the minimum hold time (--at-least) of held in Redis. If that fails, or ctx
// ends first, it releases held.
func (a *Attempt) storeMinHold(ctx context.Context, held locker.Hold) (locker.Hold, error) {
	stored := make(chan error, 1)
	go func() { stored <- held.AtLeast(a.spec.MinHold) }() // returns at the latest when the lock ends
	var err error
	select {
	case err = <-stored:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err == nil {
		return held, nil
	}
	a.releaseUnused(held)
	code := exit.Unavailable
	if u, ok := lockinfo.UnavailableOf(err); ok {
		code = exit.CodeOfRedis(u)
	}
	return nil, exit.WithCode(code, fmt.Errorf("%s: %w: %w", a.spec.Out.Name, errMinHoldNotStored, err))
}

var errMinHoldNotStored = errors.New("COMMAND was not started, because --at-least could not be stored")

// releaseUnused frees a lock under which COMMAND has not run, so that another host can run it.
func (a *Attempt) releaseUnused(held locker.Hold) {
	if a.spec.MinHold > 0 {
		retry.WaitAtMost(locker.ReleaseTimeout, func() { _ = held.AtLeast(0) })
	}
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
