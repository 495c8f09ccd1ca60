package lockclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// Do runs f while it holds the lock name. It waits for the lock as Acquire does, calls f
// and releases the lock, also if f panics. The context of f ends with ctx, or when the
// lock is lost, with a *LostError as its cause; then f must stop its work. Do returns f's
// error joined with the error of losing the lock, so nil means that f succeeded and held
// the lock to its end. If Close has released it, the error is ErrClosed. If only the release
// fails, Do logs a warning, and the lock expires.
func (c *Client) Do(ctx context.Context, name string, f func(context.Context, *Lock) error, opts ...Option) (err error) {
	l, err := c.Acquire(ctx, name, opts...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.releaseAfterRun(ctx)) }()
	return l.run(ctx, f)
}

// Temporary reports whether an error of Acquire may go away by itself, or when an operator repairs
// Redis. Elect retries after such errors. A wrong password or a missing ACL permission is not
// temporary.
func Temporary(err error) bool {
	retryable := err != nil && !isFinal(err)
	return retryable || errors.Is(err, ErrNotReplicated)
}

// Elect runs lead on exactly one of all clients that call Elect with this name. It waits
// until it is elected, then calls lead with a context that ends with ctx, or when
// leadership is lost. In that case lead must return, and Elect competes again. If lead
// returns by itself, Elect returns its error and another client is elected. If ctx is
// done, Elect returns its cause. While Redis or its replicas cannot be reached, it tries
// again; it returns errors that waiting does not fix. If lead panics, Elect releases the lock.
//
// After `peer suspend`, lead's context ends with ErrSuspended, and the lock stays held until lead has
// returned. Elect then waits until the name is resumed.
//
// Two leaders can overlap only where two holders of a lock can, see the package documentation. The
// protected resource can reject the older leader's writes by their fencing token (Lock.Fence).
func (c *Client) Elect(ctx context.Context, name string, lead func(context.Context, *Lock) error, opts ...Option) error {
	// retryState is never sent to Redis. It keeps the caller's OnRetry and the last error across
	// attempts, so that OnRetry is called only when the reason changes.
	var retryState request
	for _, o := range opts {
		o(&retryState)
	}
	opts = append(slices.Clip(opts), OnRetry(retryState.reportRetry), func(r *request) {
		r.lastRetryErr = retryState.lastRetryErr
		r.holderMeta.Role = string(RoleFixedLeader)
	})
	for attempt := 0; ; attempt++ {
		l, err := c.acquireUnlessSuspended(ctx, name, opts)
		if err != nil {
			if ctx.Err() == nil && Temporary(err) {
				retryState.reportRetry(err)
				if c.store.waitBeforeRetry(ctx, attempt) {
					continue
				}
			}
			switch cause := context.Cause(ctx); {
			case cause == nil && c.closing.Load():
				err = ErrClosed
			case cause != nil && !errors.Is(err, cause):
				err = fmt.Errorf("%w: %w", cause, err)
			}
			return fmt.Errorf("elect for %q: %w", name, err)
		}
		attempt = 0
		interrupted, err := l.runTerm(ctx, lead)
		if !interrupted {
			return err
		}
		if errors.Is(l.Err(), ErrLost) {
			c.cfg.Logger.Warn("leadership lost; campaigning again", "lock", name, "fence", l.fence, "err", l.Err())
		}
		// Wait, because the cause of the loss may still exist.
		if !c.store.waitBeforeRetry(ctx, 0) {
			return fmt.Errorf("elect for %q: %w", name, cmp.Or(context.Cause(ctx), ErrClosed))
		}
	}
}

// runTerm runs lead, and reports whether Elect should campaign again because l was lost or suspended.
// Otherwise it returns Elect's result. It releases l, even if lead panics or ends its goroutine.
func (l *Lock) runTerm(ctx context.Context, lead func(context.Context, *Lock) error) (interrupted bool, err error) {
	term, stop := l.client.untilSuspended(ctx, l.req.name)
	defer func() {
		stop()
		lost := ctx.Err() == nil && errors.Is(l.Err(), ErrLost)
		interrupted = lost || ctx.Err() == nil && errors.Is(context.Cause(term), ErrSuspended)
		if !lost {
			err = errors.Join(cmp.Or(err, context.Cause(ctx)), l.releaseAfterRun(ctx))
		}
	}()
	return false, l.run(term, lead)
}

// run calls f with a context that is cancelled when ctx is done, or l is lost or released.
func (l *Lock) run(ctx context.Context, f func(context.Context, *Lock) error) error {
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.Context(), func() { cancel(context.Cause(l.Context())) })()
	return f(inner, l)
}

// releaseAfterRun releases l after run has returned. It returns an error only if l was lost, or if Close
// has released it first. After any other error, a caller would repeat work that is done.
func (l *Lock) releaseAfterRun(ctx context.Context) error {
	if errors.Is(l.Err(), ErrReleased) && l.client.closing.Load() {
		return ErrClosed
	}
	err := l.Release(ctx)
	if err == nil || errors.Is(err, ErrLost) {
		return err
	}
	l.client.cfg.Logger.Warn("failed to release a lock, which will expire", "lock", l.req.name, "err", err)
	return nil
}
