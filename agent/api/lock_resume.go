package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
)

// ClientUnix is HoldEvent.Client for a connection to the unix socket.
const ClientUnix = "unix"

// ReasonNoAgent is the Reason of a HoldHeld while a resumable hold waits for the agent
// to restart.
const ReasonNoAgent = "the agent has ended, and is not back"

// maxResumePause is the longest pause between two attempts to reach a restarting agent.
const maxResumePause = 250 * time.Millisecond

// isDirectConn reports whether conn leads straight to the agent that sent the event acquired,
// without a proxy. Only then does a broken connection prove that the agent has died. With a
// proxy, the agent may still run, and has then released the lock.
func isDirectConn(conn net.Conn, acquired HoldEvent) bool {
	if conn == nil {
		return false
	}
	if _, unix := conn.RemoteAddr().(*net.UnixAddr); unix {
		return acquired.Client == ClientUnix
	}
	return acquired.Client == conn.LocalAddr().String()
}

type resumeOptions struct {
	margin      time.Duration // every deadline counts as this much earlier
	justGranted bool          // the first renewal is not due yet
	onSuspended func()        // may be nil; see Lease.Suspended
}

// resume keeps a lease of Do, or of a hold whose agent has stopped: it renews l across
// restarts, and yields the events of Hold, until the lock is lost or the caller stops.
func (c *Client) resume(ctx context.Context, l Lease, o resumeOptions, yield func(HoldEvent, error) bool) {
	l.Deadline = l.Deadline.Add(-o.margin)
	backoff := retry.Backoff{First: 10 * time.Millisecond, Max: min(maxResumePause, l.ttl()/10)}
	failures := 0
	reason := ""
	wait := o.justGranted // let the agent delay the next renewal until it is due; only after a success
	for time.Now().Before(l.Deadline) {
		renewed, err := c.renewResumed(ctx, l, wait)
		wait = err == nil
		switch {
		case ctx.Err() != nil:
			yield(HoldEvent{}, context.Cause(ctx))
			return
		case leaseEnded(err):
			yield(HoldEvent{}, &renewalRefusedError{renewalFailure(err)})
			return
		case !time.Now().Before(l.Deadline): // a late answer does not revive the hold
		case err == nil:
			l.Deadline = renewed.Deadline.Add(-o.margin)
			failures = 0
			reason = ""
			if renewed.Suspended && o.onSuspended != nil {
				o.onSuspended()
			}
			if !yield(heldUntil(l.Deadline, ""), nil) {
				return
			}
		default:
			changed := renewalFailure(err) != reason
			reason = renewalFailure(err)
			if changed && !yield(heldUntil(l.Deadline, reason), nil) {
				return
			}
			retry.Sleep(ctx, min(backoff.Jittered(failures), time.Until(l.Deadline)))
			failures++
		}
	}
	yield(HoldEvent{Type: HoldLost, Reason: expiryReason(reason)}, nil)
}

// A renewalRefusedError means that the agent has declared a lease ended.
type renewalRefusedError struct{ detail string }

func (e *renewalRefusedError) Error() string { return fmt.Sprintf("%v (%s)", ErrHoldEnded, e.detail) }
func (e *renewalRefusedError) Unwrap() error { return ErrHoldEnded }

// renewResumed renews l, but gives up at its deadline. See LeaseRequest.Wait.
func (c *Client) renewResumed(ctx context.Context, l Lease, wait bool) (Lease, error) {
	ctx, cancel := context.WithDeadline(ctx, l.Deadline)
	defer cancel()
	r := l.request()
	r.Wait = wait
	var extraTimeout time.Duration
	if wait {
		extraTimeout = time.Until(l.Deadline)
	}
	return c.lease(ctx, lockPath(l.Name)+"/renew", r, extraTimeout)
}

// leaseEnded reports whether err says that no renewal can succeed any more.
func leaseEnded(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && (p.Kind() == KindLockLost || p.Kind() == KindNoLease)
}

// renewalFailure returns why a renewal has failed. All errors of a restarting agent map
// to ReasonNoAgent, so that a restart yields only one event.
func renewalFailure(err error) string {
	if p, ok := errors.AsType[*Problem](err); ok && p.Kind() != KindStopping {
		return p.Detail
	}
	return ReasonNoAgent
}

func heldUntil(deadline time.Time, reason string) HoldEvent {
	return HoldEvent{Type: HoldHeld, ExpiresInMS: max(time.Until(deadline), 0).Milliseconds(), Reason: reason, Deadline: deadline}
}

// expiryReason returns why a hold is lost at its deadline. failure is the reason why
// its last renewal failed, or "".
func expiryReason(failure string) string {
	if failure == "" {
		return errNotConfirmed.Error()
	}
	return "it was not renewed in time: " + failure
}
