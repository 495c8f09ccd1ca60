package lockclient

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// errResumed is the reason for the loss of a hold that Resume has taken over.
var errResumed = fmt.Errorf("%w, who resumed it with its secret", ErrStolen)

// Resumable lets any client that knows secret take over the hold with Resume. A hold is one
// holder's possession of a lock, from the grant until the release or expiry. The option is for a
// process that holds a lock on behalf of another process, and may be restarted meanwhile. Use a new
// random secret for each call. Redis stores only its hash.
//
// Only Release and ForceRelease free such a lock before it expires. Neither Client.Close nor a
// client that fails to renew it releases it, because another client may be about to resume it.
func Resumable(secret string) Option {
	sum := sha256.Sum256([]byte(secret))
	return func(r *request) { r.resumeTag = "." + hex.EncodeToString(sum[:16]) }
}

// Resume takes over the hold of the lock name that was acquired with Resumable(secret), and renews
// it. Its fencing token, time to live and mode (exclusive or shared) stay the same. Call
// Lock.AtLeast again if it was called before: otherwise Release frees the lock at once. A hold
// that was taken with Via shows the Config.Node of c from then on.
//
// If the former holder still runs, it loses the lock, and can neither renew nor release it. It is
// told as soon as after a ForceRelease. Both have the same fencing token, so stop the former
// holder's work first if the two must never overlap. Of several calls at once the last keeps the
// lock, and each other one may return a Lock that is lost already.
//
// Resume never takes a free lock. If the hold has ended, or has another secret, the error wraps
// ErrNotHeld. After any other error the hold lasts at least as long as before, but its former
// holder may have lost it: call Resume again.
//
// Resume is exempt from the pause after a restart or failover, like a renewal. So forget the secret before
// Release: a replica that missed the release and the next grant would give the hold back.
func (c *Client) Resume(ctx context.Context, name, secret string) (*Lock, error) {
	return c.resumeAcrossRestart(ctx, name, secret, private.RideOut{})
}

func (c *Client) resumeAcrossRestart(ctx context.Context, name, secret string, rideOut private.RideOut) (*Lock, error) {
	if err := checkName(name); err != nil {
		return nil, fmt.Errorf("resume lock: %w", err)
	}
	l, err := c.resume(ctx, name, secret)
	for c.store.rideOutRestart(ctx, rideOut, err) {
		l, err = c.resume(ctx, name, secret)
	}
	if err != nil {
		return nil, fmt.Errorf("resume lock %q: %w", name, err)
	}
	return l, nil
}

func (c *Client) resume(ctx context.Context, name, secret string) (*Lock, error) {
	if c.closing.Load() || !c.store.tasks.Begin() {
		return nil, ErrClosed
	}
	defer c.store.tasks.End()
	r := &request{began: time.Now(), name: name, wake: make(chan struct{}, 1)}
	r.Keys = script.KeysOf(c.cfg.Prefix, name)
	r.Follow(c.rules())
	Resumable(secret)(r)
	r.ID = c.newRequestID(r.resumeTag)
	c.requests.add(r)
	c.store.Subscribe(r.channel)
	l, err := c.takeOver(ctx, r)
	if err != nil {
		c.requests.remove(r)
	}
	return l, err
}

// takeOver finds the hold whose ID ends in r.resumeTag, and gives it to r. It searches again if the
// hold has changed hands in between, as by a delayed call of an earlier Resume.
func (c *Client) takeOver(ctx context.Context, r *request) (*Lock, error) {
	for tried := ""; ; {
		hold, err := c.findHold(ctx, r)
		if err != nil {
			return nil, err
		}
		if hold.ID == tried { // a replica still shows a hold that has ended
			return nil, ErrNotHeld
		}
		if tried == "" {
			r.awaitSubscription(ctx, min(maxSubscriptionWait, hold.ExpiresIn/3))
		}
		tried = hold.ID
		sent := lease.Now()
		reply := c.runConfirmed(ctx, r.Resume(hold, c.cfg.Node, c.store.IsCluster()), c.servers.within(r.TTL/grantConfirmDivisor))
		err = c.confirmedOutcome(reply)
		if isNotHeld(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if former := c.requests.lockOf(hold.ID); former != nil {
			former.handleReportedLoss(errResumed) // before its message arrives
		}
		grant := lease.Grant{Fence: hold.Fence, Since: hold.Since.UnixMilli()}
		return c.acceptGrant(ctx, r, grant, sent.Add(reply.Delay), r.TTL)
	}
}

// findHold looks in Redis for the hold whose ID ends in r.resumeTag, and fills in r from it.
func (c *Client) findHold(ctx context.Context, r *request) (script.Hold, error) {
	reply, err := c.resumable.take(ctx, &c.store, r)
	if err != nil {
		return script.Hold{}, err
	}
	hold, err := r.Adopt(reply, r.resumeTag)
	if err != nil { // it was released, and only its minimum duration keeps it
		return hold, ErrNotHeld
	}
	r.holderMeta.Role = hold.Role
	return hold, checkTTL(r.TTL)
}

// maxSubscriptionWait leaves room for a TLS connection to another continent.
const maxSubscriptionWait = time.Second

// awaitSubscription waits until r would hear that a later Resume takes its hold. After limit it gives
// up, because the hold must not expire meanwhile; the renewal that follows the subscription then
// notices such a loss.
func (r *request) awaitSubscription(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !r.channel.Answered() && ctx.Err() == nil {
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
	}
}

// resumable reports whether another client may continue the hold of r.
func (r *request) resumable() bool { return r.resumeTag != "" }

// TTL returns the time to live of l.
func (l *Lock) TTL() time.Duration {
	if l == nil {
		return 0
	}
	return l.req.TTL
}
