package balance

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
)

func closeBody(req *http.Request) {
	if req.Body != nil {
		req.Body.Close()
	}
}

// A rewinder provides the body of a request for each try, that is, each attempt to send the
// request to a peer.
type rewinder struct {
	req     *http.Request
	current *tryBody // the body of the last try; nil before the first, or without a body
}

// next returns the body for the next try.
func (r *rewinder) next() (io.ReadCloser, error) {
	if r.req.Body == nil || r.req.Body == http.NoBody {
		return r.req.Body, nil
	}
	body := r.req.Body
	if r.current != nil && r.req.GetBody != nil {
		var err error
		if body, err = r.req.GetBody(); err != nil {
			return nil, err
		}
	}
	r.current = &tryBody{body: body}
	return r.current, nil
}

// rewind prepares the body for another try, and reports whether that is possible: there is no
// body, GetBody returns a new one, or nothing was read from it.
func (r *rewinder) rewind() bool {
	return r.current == nil || r.current.release(r.req.GetBody != nil)
}

// failed reports whether reading the body failed.
func (r *rewinder) failed() bool { return r.current != nil && r.current.readFailed() }

// close is called after the last try. It closes the body, unless a try has closed it or will.
func (r *rewinder) close() {
	if r.current == nil {
		closeBody(r.req)
		return
	}
	r.current.markFinal()
}

// A tryBody wraps a request's body for one try. If the try has read nothing, the next try can
// reuse the same body. Therefore Close closes the body only when no other try can need it.
type tryBody struct {
	body io.ReadCloser

	mu          sync.Mutex
	readStarted bool  // Read was called, so the body cannot be reused
	err         error // the error from reading the body
	closed      bool  // the try has called Close
	reused      bool  // the body was handed to the next try
	final       bool  // no other try will need the body
}

var errBodyReused = errors.New("balance: the request is being retried on another peer")

// Read reads from the body.
func (tb *tryBody) Read(b []byte) (int, error) {
	tb.mu.Lock()
	if tb.reused || tb.closed {
		tb.mu.Unlock()
		return 0, errBodyReused
	}
	tb.readStarted = true
	tb.mu.Unlock()
	n, err := tb.body.Read(b)
	if err != nil && err != io.EOF {
		tb.mu.Lock()
		if !tb.closed { // an error after Close is caused by Close, not by the body
			tb.err = err
		}
		tb.mu.Unlock()
	}
	return n, err
}

// Close closes the body, at once or when no other try can need it.
func (tb *tryBody) Close() error {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	if tb.reused || tb.closed {
		return nil
	}
	tb.closed = true
	if tb.readStarted || tb.final {
		return tb.body.Close()
	}
	return nil
}

// release ends this try's use of the body, and reports whether the next try can have a body. If
// haveCopy is set, the next try gets a copy from GetBody. Otherwise it gets this body, provided
// that nothing was read from it.
func (tb *tryBody) release(haveCopy bool) bool {
	if haveCopy {
		tb.markFinal()
		return true
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.reused = !tb.readStarted
	return tb.reused
}

// markFinal records that no other try will need the body, and performs a postponed Close.
func (tb *tryBody) markFinal() {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.final = true
	if !tb.readStarted && (tb.closed || tb.reused) {
		tb.body.Close()
	}
}

func (tb *tryBody) readFailed() bool {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	return tb.err != nil
}

// wrapBody returns resp's body, wrapped so that onDone is called exactly once: with nil at EOF or
// Close, or with the error when reading fails.
func wrapBody(ctx context.Context, resp *http.Response, onDone func(error)) io.ReadCloser {
	b := &responseBody{ReadCloser: resp.Body, ctx: ctx, onDone: onDone}
	if resp.Body == nil || resp.Body == http.NoBody {
		b.finish(nil)
		return http.NoBody
	}
	if w, ok := resp.Body.(io.Writer); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return upgradedBody{b, w}
	}
	return b
}

// responseBody is a response body that calls onDone once, at EOF, Close or an error.
type responseBody struct {
	io.ReadCloser
	ctx    context.Context // the try's context
	closed atomic.Bool     // the caller has called Close, so a failing Read is not the peer's fault
	once   sync.Once
	onDone func(error)
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	switch {
	case err == io.EOF, b.closed.Load():
		b.finish(nil)
	case err != nil:
		err = causeOf(b.ctx, err) // names a dead host as the cause, if it was
		b.finish(err)
	}
	return n, err
}

func (b *responseBody) Close() error {
	b.closed.Store(true)
	err := b.ReadCloser.Close()
	b.finish(nil)
	return err
}

func (b *responseBody) finish(err error) { b.once.Do(func() { b.onDone(err) }) }

// upgradedBody is the writable body of a response that switches protocols.
type upgradedBody struct {
	*responseBody
	io.Writer
}
