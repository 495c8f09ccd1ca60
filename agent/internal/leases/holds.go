package leases

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

// waitingEventInterval is how often a waiting client gets an event, even if nothing has
// changed. The write also detects clients that are gone.
const waitingEventInterval = 15 * time.Second

// hold acquires the lock called name for an HTTP client and holds it until ctx, the
// context of the client's connection, is done. It calls send when the queue position
// changes, when the lock is offered or acquired, after every renewal with the new deadline, when
// the wait or a renewal fails for a new reason, and when the lock is lost.
//
// Calls of send do not overlap. send may block, and returns an error if the client does not
// receive the event. syscall.EAGAIN means that nothing was sent because earlier events are still
// buffered. hold then gives up the lock at the last deadline that was sent, unless the client
// reads the buffered events before that.
//
// hold returns an error only if it did not get the lock.
func (t *Table) hold(ctx context.Context, name string, q lockRequest, send func(api.HoldEvent) error) error {
	began := time.Now()
	q.streamed = true
	hasWaited := false
	emit := func(e api.HoldEvent) error {
		hasWaited = hasWaited || e.Type == api.HoldWaiting
		e.ElapsedMS = time.Since(began).Milliseconds()
		return send(e)
	}
	u := t.userOf(ctx)
	if err := t.beginRequest(u); err != nil {
		return err
	}
	defer t.inFlight.Done()
	g, err := t.waitForGrant(ctx, u, name, q, emit)
	needsClaim := hasWaited || time.Since(began) > slowGrant
	if err == nil && q.claim && needsClaim {
		err = t.offer(ctx, g, emit)
	}
	if err != nil {
		return err
	}
	lease := g.lease
	l := lease.Lock
	defer func() {
		if l.Err() == nil { // send has panicked, or ended its goroutine
			t.releaseQuietly(lease)
		}
	}()
	sentDeadline := l.Deadline()
	sentReason := ""
	err = context.Cause(ctx)
	if err == nil {
		err = emit(api.HoldEvent{
			Type: api.HoldAcquired, Fence: l.Fence(), Lease: g.id, TTLMS: q.ttl.Milliseconds(), ExpiresInMS: millisUntil(sentDeadline), Resumable: q.resumable,
		})
	}
	if err != nil {
		_ = l.AtLeast(0) // the client never learned of the lock, so drop the minimum hold time
	}
	for err == nil {
		next := time.NewTimer(t.renewalCheckDelay(sentDeadline, q.ttl))
		select {
		case <-next.C:
			deadline := l.Deadline()
			reason := ""
			if !deadline.After(sentDeadline) { // not renewed: the client must learn why before its deadline
				reason = text.OneLine(l.RenewErr())
			}
			newFailure := reason != "" && reason != sentReason
			if deadline.After(sentDeadline) || newFailure {
				err = emit(api.HoldEvent{Type: api.HoldHeld, ExpiresInMS: millisUntil(deadline), Reason: reason})
				if err == nil {
					sentDeadline = deadline
					sentReason = reason
				} else if errors.Is(err, syscall.EAGAIN) && time.Now().Before(sentDeadline) {
					err = nil
				}
			}
		case <-l.Context().Done():
			_ = emit(finalEvent(l, q.resumable))
			return nil
		case <-t.stopped.Done():
			if q.resumable && ctx.Err() == nil {
				_ = emit(detach(l))
				return nil
			}
			err = emit(api.HoldEvent{Type: api.HoldLost, Reason: errStopping.Error()})
			if err == nil {
				err = errStopping
				sleep(ctx, stopGrace) // the client closes its connection when its work has stopped
			}
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		next.Stop()
	}
	unresponsive := errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.EAGAIN)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// The client has stopped reading, but may still be working: it assumes that it
		// holds the lock until sentDeadline.
		t.waitUntil(l, sentDeadline)
	}
	if unresponsive {
		t.logger.Warn("a lock holder has stopped responding; ending its hold", "lock", name, "fence", l.Fence())
	}
	clientMayWork := unresponsive || ctx.Err() == nil
	if t.stopped.Err() != nil && clientMayWork && time.Now().Before(sentDeadline) {
		l.Abandon() // let the lock expire instead of releasing it: the client may still work
	}
	t.releaseQuietly(lease)
	return nil
}

// stopGrace is how long a client has to stop its work when the agent stops. `peer lock` ends its
// command within half a second of losing its lock. The remaining time is a margin for a busy host.
const stopGrace = 1800 * time.Millisecond

// renewalCheckDelay returns how long to wait before checking whether a lock was renewed. until is the
// lock's current expiry time.
func (t *Table) renewalCheckDelay(until time.Time, ttl time.Duration) time.Duration {
	untilDue := max(time.Until(until)-private.LeftAtRenewal(ttl), 0)
	margin := max(ttl/50, 5*time.Millisecond)
	return untilDue + margin
}

// waitWithEvents acquires the lock like getLock. While it waits, it emits the queue
// position and the last Redis error: whenever they change, and every
// waitingEventInterval.
func (t *Table) waitWithEvents(
	ctx context.Context, u access.User, name string, q lockRequest, emit func(api.HoldEvent) error, opts []lockclient.Option,
) (*lockclient.Lock, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var mu sync.Mutex
	var status api.HoldEvent // the last queue event; Type is empty outside the wait
	var repeat *time.Timer
	emitStatus := func() { // the caller holds mu
		if status.Type == "" {
			return
		}
		if err := emit(status); err != nil {
			cancel(err)
		}
		repeat.Reset(waitingEventInterval)
	}
	mu.Lock()
	repeat = time.AfterFunc(waitingEventInterval, func() {
		mu.Lock()
		defer mu.Unlock()
		emitStatus()
	})
	mu.Unlock()
	opts = append(opts, lockclient.OnWait(func(w lockclient.Waiting) {
		mu.Lock()
		defer mu.Unlock()
		status.Type = api.HoldWaiting
		status.Position = w.Position
		status.Holder = lockinfo.APIHolder(w.Holder)
		emitStatus()
	}), lockclient.OnRetry(func(err error) {
		mu.Lock()
		defer mu.Unlock()
		status.Type = api.HoldWaiting
		status.Reason, status.Problem = delayOf(err)
		emitStatus()
	}))
	defer repeat.Stop()
	l, err := t.getLock(ctx, u, name, q, opts...)
	mu.Lock()
	defer mu.Unlock()
	status.Type = ""
	if err == nil && ctx.Err() != nil {
		t.releaseQuietly(l) // the client had gone before it got the lock
		err = context.Cause(ctx)
	}
	return l, err
}

// sleep returns after d, or when ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// waitUntil blocks until the time at, until l is lost or until the agent stops.
func (t *Table) waitUntil(l *lockclient.Lock, at time.Time) {
	ctx, cancel := context.WithDeadline(t.stopped, at)
	defer cancel()
	select {
	case <-ctx.Done():
	case <-l.Lost():
	}
}

// millisUntil returns the time until t in milliseconds, at least 0.
func millisUntil(t time.Time) int64 { return max(time.Until(t), 0).Milliseconds() }
