package lockclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// Elect runs lead on exactly one of all clients that call Elect with this name. It waits
// until it is elected, then calls lead with a context that ends with ctx, or when
// leadership is lost. In that case lead must return, and Elect competes again. If lead
// returns by itself, Elect returns its error and another client is elected. If ctx is
// done, Elect returns its cause. While Redis or its replicas cannot be reached, it tries
// again; it returns errors that waiting does not fix.
//
// Two leaders can overlap only where two holders of a lock can, see the package
// documentation. Fence distinguishes what they write.
func (c *Client) Elect(ctx context.Context, name string, lead func(context.Context, *Lock) error, opts ...Option) error {
	for attempt := 0; ; attempt++ {
		l, err := c.Acquire(ctx, name, opts...)
		if err != nil {
			var u *UnavailableError
			mends := errors.As(err, &u) && !u.permanent() || errors.Is(err, ErrNotReplicated)
			if ctx.Err() == nil && mends && c.pause(ctx, attempt) {
				continue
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
		err = l.run(ctx, lead)
		if ctx.Err() != nil || l.Err() == nil || !errors.Is(l.Err(), ErrLost) {
			return errors.Join(cmp.Or(err, context.Cause(ctx)), l.finish(ctx))
		}
		c.cfg.Logger.Warn("office lost", "lock", name, "fence", l.fence, "err", l.Err())
		// Wait, because the cause of the loss may still exist.
		if !c.pause(ctx, 0) {
			return fmt.Errorf("elect for %q: %w", name, cmp.Or(context.Cause(ctx), ErrClosed))
		}
	}
}

// run calls f with a context that ends with ctx and with l.
func (l *Lock) run(ctx context.Context, f func(context.Context, *Lock) error) error {
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.Context(), func() { cancel(context.Cause(l.Context())) })()
	return f(inner, l)
}
