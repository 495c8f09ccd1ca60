package lockclient

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/peerhq/peer/lockclient/internal/lease"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// Resumable lets any client that knows secret take over the hold with Resume. A hold is one
// holder's possession of a lock, from the grant until the release or expiry. The option is for a
// process that holds a lock on behalf of another process, and may be restarted meanwhile. Use a new
// random secret for each call. Redis stores only its hash.
//
// Only Release and ForceRelease free such a lock before it expires. Neither Client.Close nor a
// client that fails to renew it releases it, because another client may have resumed it.
func Resumable(secret string) Option {
	sum := sha256.Sum256([]byte(secret))
	return func(r *request) { r.resumeTag = "." + hex.EncodeToString(sum[:16]) }
}

// Resume continues the hold of the lock name that was acquired with Resumable(secret), and renews
// it. Its fencing token, time to live and mode (exclusive or shared) stay the same. Call
// Lock.AtLeast again if it was called before: otherwise Release frees the lock at once.
//
// Resume never takes a lock. If the hold has ended, or has another secret, the error wraps
// ErrNotHeld. After any other error the hold lasts at least as long as before.
func (c *Client) Resume(ctx context.Context, name, secret string) (*Lock, error) {
	if err := checkName(name); err != nil {
		return nil, fmt.Errorf("resume lock: %w", err)
	}
	l, err := c.resume(ctx, name, secret)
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
	r := &request{began: time.Now(), name: name}
	r.Keys = script.KeysOf(c.cfg.Prefix, name)
	Resumable(secret)(r)
	grant, err := c.findHold(ctx, r)
	if err != nil {
		return nil, err
	}
	if earlier := c.requests.lockOf(r.ID); earlier != nil {
		earlier.Abandon()
	}
	c.requests.add(r)
	c.store.Subscribe(r.channel)
	l, err := c.renewResumedHold(ctx, r, grant)
	if err != nil {
		c.requests.remove(r)
	}
	return l, err
}

// findHold looks in Redis for the hold whose ID ends in r.resumeTag, and fills in r from it.
func (c *Client) findHold(ctx context.Context, r *request) (lease.Grant, error) {
	reply := c.store.run(ctx, r.Keys.Inspect(), 0)
	if reply.Err != nil {
		return lease.Grant{}, reply.Err
	}
	hold, err := r.Adopt(reply.Value, r.resumeTag)
	if errors.Is(err, script.ErrNoHold) {
		return lease.Grant{}, ErrNotHeld
	}
	if err != nil {
		return lease.Grant{}, err
	}
	return lease.Grant{Fence: hold.Fence, Since: hold.Since.UnixMilli()}, checkTTL(r.TTL)
}

// renewResumedHold renews the hold that findHold has found, and returns its Lock. Only a renewal
// proves that the hold lasts: a replica may have answered findHold.
func (c *Client) renewResumedHold(ctx context.Context, r *request, g lease.Grant) (*Lock, error) {
	sent := lease.Now()
	reply := c.store.run(ctx, r.Renew(r.Value(g.Fence, g.Since)), 0)
	err := outcomeErr(reply)
	if isNotHeld(err) {
		return nil, ErrNotHeld
	}
	if err != nil {
		return nil, err
	}
	return c.acceptGrant(ctx, r, g, sent.Add(reply.Delay), r.TTL)
}

// resumable reports whether another client may continue the hold of r.
func (r *request) resumable() bool { return r.resumeTag != "" }

// clientOf returns the ID of the client that made the request id. The scripts report the loss of a
// hold on that client's channel.
func clientOf(id string) string { return id[:max(strings.LastIndexByte(id, '/'), 0)] }

// TTL returns the time to live of l.
func (l *Lock) TTL() time.Duration {
	if l == nil {
		return 0
	}
	return l.req.TTL
}
