package lockclient

import (
	"context"
	"errors"
)

// Do runs f while it holds the lock name. It waits for the lock as Acquire does, calls f
// and releases the lock, also if f panics. The context of f ends with ctx, or when the
// lock is lost, with a *LostError as its cause; then f must stop its work. Do returns f's
// error joined with the error of losing or releasing the lock, so nil means that f
// succeeded and held the lock to its end. If Close has released it, the error is ErrClosed.
func (c *Client) Do(ctx context.Context, name string, f func(context.Context, *Lock) error, opts ...Option) (err error) {
	l, err := c.Acquire(ctx, name, opts...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.finish(ctx)) }()
	return l.run(ctx, f)
}

// finish releases l after run.
func (l *Lock) finish(ctx context.Context) error {
	if errors.Is(l.Err(), ErrReleased) && l.c.closing.Load() {
		return ErrClosed
	}
	return l.Release(ctx)
}
