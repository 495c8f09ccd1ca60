package lockclient

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/peerhq/peer/lockclient/internal/conn"
)

// detach returns the result of f, or ctx's cause if ctx is done first. In that case f
// continues on its own goroutine, and ended is closed when it has returned; otherwise
// ended is nil. f must end by itself.
func detach[T any](c *Client, ctx context.Context, f func(context.Context) (T, error)) (got T, ended <-chan struct{}, err error) {
	if ctx.Done() == nil {
		got, err = f(ctx)
		return got, nil, err
	}
	if ctx.Err() != nil {
		return got, nil, context.Cause(ctx)
	}
	var late T
	var failed error
	done := make(chan struct{})
	if !c.background(func() {
		defer close(done)
		late, failed = f(context.WithoutCancel(ctx))
	}) {
		return got, nil, ErrClosed
	}
	select {
	case <-done:
		return late, nil, failed
	case <-ctx.Done():
		return got, done, context.Cause(ctx)
	}
}

// broken reports whether err is that of an existing connection that broke, so that a new
// one may work.
func broken(err error) bool {
	var dial *net.OpError
	if errors.As(err, &dial) && dial.Op == "dial" {
		return false
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.Is(err, net.ErrClosed) || // closed by us, because its server is no longer the primary
		errors.Is(err, conn.ErrDemoted)
}
