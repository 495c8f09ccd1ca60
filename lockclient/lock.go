package lockclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/lease"
)

// releaseGrace is how long Release continues after its context is done.
const releaseGrace = 2 * time.Second

// errAnswerLost means that a release was sent again, and did not find the lock.
var errAnswerLost = fmt.Errorf("the lock is no longer held, but the response to its release was lost: %w", io.ErrUnexpectedEOF)

var errNilLock = fmt.Errorf("%w: the *Lock is nil: check the error of the call that returned it", ErrNotHeld)

// A Lock is held until it is released or lost. Its methods are safe for concurrent use. A nil
// *Lock, as after a failed Acquire, is not held, and its methods fail with ErrNotHeld.
//
// It has no goroutine: a timer of the client renews it, and ends it at its deadline.
type Lock struct {
	client      *Client
	req         *request
	fence       uint64
	sharedValue string          // this holder's entry in Redis if the lock is shared; else empty
	valueCtx    context.Context // supplies the values of the context that Context returns
	acquiredAt  time.Time
	timer       lease.Timer[*Lock]

	mu            sync.Mutex
	leaseState    lease.Holder    // end of the lease, and schedule of renewals
	err           error           // why it is no longer held; nil while it is
	lostAt        time.Time       // zero unless it is lost
	ctx           context.Context // created by the first call of Context
	cancel        context.CancelCauseFunc
	lostCh        chan struct{} // created by the first call of Lost
	atLeast       time.Duration // duration last passed to AtLeast
	storedAtLeast time.Duration // longest atLeast that Redis has confirmed

	releaseOnce sync.Once
	releaseErr  error
}

// updateLease applies change to the lease state of l and reschedules its timer. It reports whether
// l is still held; if not, change is not called, and an expired lock is marked as lost.
func (l *Lock) updateLease(change func(*lease.Holder)) bool {
	l.mu.Lock()
	held := l.err == nil && l.leaseState.Valid(lease.Now())
	if held {
		change(&l.leaseState)
		l.client.renewer.Set(&l.timer, l.leaseState.WakeAt())
	}
	l.mu.Unlock()
	if !held {
		l.markLost(ErrExpired, true)
	}
	return held
}

// Name returns the lock's name.
func (l *Lock) Name() string {
	if l == nil {
		return ""
	}
	return l.req.name
}

// Fence returns the fencing token of this acquisition, which is greater than the token of any
// earlier acquisition of this lock. Give it to the protected resource before you read and with
// every write, so that the resource can reject requests with a smaller one.
func (l *Lock) Fence() uint64 {
	if l == nil {
		return 0
	}
	return l.fence
}

// Context returns a context that ends when the lock is lost, with a *LostError as its
// cause, or released, with ErrReleased. It has the values of the context that was given
// to Acquire, but does not end with it.
func (l *Lock) Context() context.Context {
	if l == nil {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errNilLock)
		return ctx
	}
	l.checkExpiry()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(l.valueCtx))
		if l.err != nil {
			l.cancel(l.err)
		}
	}
	return l.ctx
}

// checkExpiry marks l as lost if its lease has expired. The timer alone is not enough: after the
// process was suspended, the caller may run before the timer fires.
func (l *Lock) checkExpiry() {
	if !l.Valid() {
		l.markLost(ErrExpired, true)
	}
}

// Lost returns a channel that is closed when the lock is lost. It is not closed when the
// lock is released.
func (l *Lock) Lost() <-chan struct{} {
	if l == nil {
		return l.Context().Done()
	}
	l.checkExpiry()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lostCh == nil {
		l.lostCh = make(chan struct{})
		if !l.lostAt.IsZero() {
			close(l.lostCh)
		}
	}
	return l.lostCh
}

// Valid reports whether the lock is held. It only reads the clock, so it can be called
// before every write.
func (l *Lock) Valid() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err == nil && l.leaseState.Valid(lease.Now())
}

// Err returns nil while the lock is held, and then why it no longer is: ErrReleased or a
// *LostError.
func (l *Lock) Err() error {
	if l == nil {
		return errNilLock
	}
	l.checkExpiry()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// end ends l in this process with err, which is ErrReleased or a *LostError. It sends nothing to
// Redis, and reports false if l had ended before.
func (l *Lock) end(err error) bool {
	l.mu.Lock()
	if l.err != nil {
		l.mu.Unlock()
		return false
	}
	l.err = err
	l.client.renewer.Remove(&l.timer)
	if lost, ok := errors.AsType[*LostError](err); ok {
		l.lostAt = time.Now()
		l.client.counters.countLost(lost.Reason) // before the holder can see the loss
		if errors.Is(lost.Reason, ErrExpired) {
			lost.RenewErr = l.leaseState.RenewErr
		}
	}
	if l.cancel != nil {
		l.cancel(err)
	}
	if l.lostCh != nil && !l.lostAt.IsZero() {
		close(l.lostCh)
	}
	l.mu.Unlock()
	l.client.requests.remove(l.req)
	return true
}

// markLost marks l as lost for reason, if it is still held. If releaseInRedis is true, it also
// releases the lock in the background in case Redis still has it. A Resumable lock is never
// released that way, because another client may be about to resume it.
func (l *Lock) markLost(reason error, releaseInRedis bool) {
	// The holder may close the client as soon as l has ended. Close must then wait for the rest.
	if tasks := &l.client.store.tasks; tasks.Begin() {
		defer tasks.End()
	}
	if lost := (&LostError{Name: l.req.name, Fence: l.fence, Reason: reason}); l.end(lost) {
		l.sendLossEvent(lost)
		if releaseInRedis && !l.req.resumable() {
			l.client.store.withdrawRequest(&l.req.Request, l.currentAtLeast())
		}
	}
}

// handleReportedLoss marks l as lost after a message from another client, which has called
// ForceRelease or Resume, or found the lock's key gone.
func (l *Lock) handleReportedLoss(reason error) {
	l.checkExpiry()
	l.markLost(reason, false)
}

// reportLoss counts a loss that Release has found, and sends its event.
func (l *Lock) reportLoss(lost *LostError) {
	l.client.counters.countLost(lost.Reason)
	l.sendLossEvent(lost)
}

func (l *Lock) sendLossEvent(lost *LostError) {
	e := l.event(LockLost, lost.Reason)
	if lost.RenewErr != nil {
		e.Detail = lost.RenewErr.Error()
	}
	l.client.events.send(e)
}

// Release releases the lock and hands it to the next waiter. It ends Context first. It returns a
// *LostError if the lock was no longer held, and an *UnavailableError if Redis does not answer:
// then the lock expires, or is released as soon as Redis answers again. After ctx is done, Release
// continues for up to two seconds. Later calls return the result of the first.
//
// If the connection breaks before the answer, Release tries again. If the lock is gone by then, the
// result is an *UnavailableError too: the first attempt has probably released it, but only its
// answer could have distinguished that from a loss. If the lease had expired before Release was
// called, the result is a *LostError.
func (l *Lock) Release(ctx context.Context) error { return l.release(ctx, private.LockOptions{}) }

func (l *Lock) release(ctx context.Context, o private.LockOptions) error {
	if l == nil {
		return errNilLock
	}
	l.releaseOnce.Do(func() { l.releaseErr = l.releaseNow(ctx, o) })
	return l.releaseErr
}

func (l *Lock) releaseNow(ctx context.Context, o private.LockOptions) error {
	// Close cannot find l once it has ended, so it waits for this task instead.
	if tasks := &l.client.store.tasks; tasks.Begin() {
		defer tasks.End()
	}
	l.checkExpiry()
	if !l.end(ErrReleased) {
		if l.req.resumable() && o.Undelivered { // Redis may have renewed it without our knowledge
			l.client.store.withdrawRequest(&l.req.Request, 0)
		}
		return l.Err()
	}
	atLeast := l.currentAtLeast()
	r := l.client.store.release(ctx, o.RideOut, l.req.Release(l.sharedValue, atLeast))
	if r.Err != nil && !errors.Is(r.Err, ErrClosed) {
		l.client.store.withdrawRequest(&l.req.Request, atLeast)
	}
	err := outcomeErr(r.Result)
	// If a resent release finds no lock, the first attempt may have removed it, so this is no proof
	// of a loss. This does not apply before atLeast has passed, when a release leaves the lock in
	// Redis. age is an upper bound of the time since the grant.
	age := min(time.Since(l.req.began), time.Since(l.acquiredAt)+l.req.TTL)
	mayBeReleased := r.MayHaveRun && age >= atLeast
	// After a restart, a missing lock is harmless: the job ended under a valid lease before Redis was
	// back. After a refusal it is a loss, because another primary may have been granting locks.
	harmless := r.retried && (mayBeReleased || !r.refused)
	if isNotHeld(err) && harmless {
		err = nil
	} else if isNotHeld(err) && mayBeReleased {
		err = &UnavailableError{Addr: l.client.store.Addr, Cause: CauseCut, Fix: "Redis or a proxy closed the connection", Err: errAnswerLost}
	}
	switch {
	case isNotHeld(err):
		if errors.Is(err, ErrExpired) && time.Until(l.Deadline()) > 0 {
			err = ErrDeleted
		}
		lost := &LostError{Name: l.req.name, Fence: l.fence, Reason: err}
		l.reportLoss(lost)
		return lost
	case err != nil:
		err = fmt.Errorf("release lock %q: %w", l.req.name, err)
	}
	if o.GaveUp {
		l.reportLoss(&LostError{Name: l.req.name, Fence: l.fence, Reason: ErrExpired, RenewErr: l.RenewErr()})
		return err
	}
	l.client.events.send(l.event(LockReleased, err))
	return err
}

// event returns an event about the end of l. reason may be nil.
func (l *Lock) event(t EventType, reason error) Event {
	e := Event{Type: t, Name: l.req.name, Role: Role(l.req.holderMeta.Role), Fence: l.fence, Took: time.Since(l.acquiredAt)}
	if reason != nil {
		e.Reason = reason.Error()
		e.Err = reason
	}
	return e
}
