package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// renewAfter delays the first renewal, so that a short hold needs only two requests on one
// connection, and no goroutine. It is a quarter of the shortest TTL.
const renewAfter = 25 * time.Millisecond

// stopMargin is how long before the deadline the function of Do is told to stop.
func (l Lease) stopMargin() time.Duration { return l.ttl() / 10 }

// A leaseKeeper renews the lease of one call of Do, and decides whether its lock was lost.
type leaseKeeper struct {
	name   string
	onLoss func(error)
	start  *time.Timer
	cancel context.CancelFunc // interrupts the renewal
	done   chan struct{}      // closed when the renewals have ended; nil if they never began

	mu       sync.Mutex
	stopBy   time.Time
	failure  string // why the last renewal failed, if it did
	lost     error
	finished bool
}

// keepLease renews l, even after ctx is done. If the lock is lost or about to expire, it calls onLoss
// at once. It also calls onLoss with ErrSuspended, but then keeps renewing. The caller must call finish,
// release the lock, and then call close.
func (c *Client) keepLease(ctx context.Context, l Lease, onLoss func(error)) *leaseKeeper {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	k := &leaseKeeper{name: l.Name, onLoss: onLoss, cancel: cancel, done: make(chan struct{}), stopBy: l.Deadline.Add(-l.stopMargin())}
	k.start = time.AfterFunc(renewAfter, func() {
		defer close(k.done)
		c.resume(ctx, l, resumeOptions{margin: l.stopMargin(), justGranted: true, onSuspended: func() { onLoss(ErrSuspended) }}, k.observe)
		k.checkDeadline()
	})
	return k
}

// observe records the result of a renewal, and reports whether to continue.
func (k *leaseKeeper) observe(e HoldEvent, err error) bool {
	if refusal, refused := errors.AsType[*renewalRefusedError](err); refused {
		k.lose(KindLockLost.Problem(refusal.detail, lostLockFix))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if e.Type == HoldHeld {
		k.stopBy = e.Deadline
		k.failure = e.Reason
	}
	return !k.finished
}

// expired reports whether the time has come at which the function must have stopped.
func (k *leaseKeeper) expired() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !time.Now().Before(k.stopBy)
}

func (k *leaseKeeper) checkDeadline() {
	if !k.expired() {
		return
	}
	k.mu.Lock()
	failure := k.failure
	k.mu.Unlock()
	k.lose(expiredProblem(k.name, failure))
}

// lose ends the renewals and calls onLoss. It returns false, and does nothing, if the lock is already
// lost or the function has finished.
func (k *leaseKeeper) lose(cause error) bool {
	k.mu.Lock()
	first := k.lost == nil && !k.finished
	if first {
		k.lost = cause
	}
	k.mu.Unlock()
	if first {
		k.cancel()
		k.onLoss(cause)
	}
	return first
}

// finish returns why the lock was lost, or nil. It leaves a healthy renewal waiting, because
// cancelling that request would close its connection, whereas the release completes it.
func (k *leaseKeeper) finish() error {
	if k.start.Stop() {
		k.done = nil
	}
	k.checkDeadline()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.finished = true
	if k.failure != "" {
		k.cancel()
	}
	return k.lost
}

// close waits a moment for the response to the last renewal, and then interrupts it.
func (k *leaseKeeper) close() {
	defer k.cancel()
	if k.done != nil {
		interrupt := time.AfterFunc(renewAfter, k.cancel)
		defer interrupt.Stop()
		<-k.done
	}
}

const lostLockFix = "another process may have held the lock meanwhile: check the fence, or raise LockOptions.TTL"

func expiredProblem(name, failure string) *Problem {
	reason := expiryReason(failure)
	switch failure {
	case "":
		reason += ": it or Redis does not respond, or this process was paused"
	case ReasonNoAgent: // unlike Hold, Do has not seen the agent end
		reason = expiryReason("the agent is down or does not respond")
	}
	return KindLockLost.Problem(fmt.Sprintf("lock %q was lost: %s", name, reason), lostLockFix)
}
