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

// A rewinder provides the body of a request for each try.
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

// done is called after the last try. It closes the body, unless a try has closed it or will.
func (r *rewinder) done() {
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

	mu     sync.Mutex
	read   bool  // something may have been read
	err    error // the error from reading the body
	closed bool  // the try has called Close
	reused bool  // the next try has the body
	final  bool  // no other try will need the body
}

var errBodyReused = errors.New("balance: the request goes to another peer")

// Read reads from the body.
func (l *tryBody) Read(b []byte) (int, error) {
	l.mu.Lock()
	if l.reused || l.closed {
		l.mu.Unlock()
		return 0, errBodyReused
	}
	l.read = true
	l.mu.Unlock()
	n, err := l.body.Read(b)
	if err != nil && err != io.EOF {
		l.mu.Lock()
		if !l.closed { // an error after Close does not count
			l.err = err
		}
		l.mu.Unlock()
	}
	return n, err
}

// Close closes the body, at once or when no other try can need it.
func (l *tryBody) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reused || l.closed {
		return nil
	}
	l.closed = true
	if l.read || l.final {
		return l.body.Close()
	}
	return nil
}

// release reports whether the next try can have a body: a copy from GetBody if haveCopy is set,
// or this one if nothing was read from it.
func (l *tryBody) release(haveCopy bool) bool {
	if haveCopy {
		l.markFinal()
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reused = !l.read
	return l.reused
}

// markFinal records that no other try will need the body, and performs a postponed Close.
func (l *tryBody) markFinal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.final = true
	if !l.read && (l.closed || l.reused) {
		l.body.Close()
	}
}

func (l *tryBody) readFailed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err != nil
}

// wrapBody returns resp's body, and calls end once when it has been read to its end or
// closed, or with the error when reading fails.
func wrapBody(ctx context.Context, resp *http.Response, end func(error)) io.ReadCloser {
	b := &responseBody{ReadCloser: resp.Body, ctx: ctx, end: end}
	if resp.Body == nil || resp.Body == http.NoBody {
		b.finish(nil)
		return http.NoBody
	}
	if w, ok := resp.Body.(io.Writer); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return upgradedBody{b, w}
	}
	return b
}

// responseBody is a response body that calls end once, when it ends.
type responseBody struct {
	io.ReadCloser
	ctx    context.Context // the try's context
	closed atomic.Bool     // the caller has called Close, so a failing Read is not the peer's fault
	once   sync.Once
	end    func(error)
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	switch {
	case err == io.EOF, b.closed.Load():
		b.finish(nil)
	case err != nil:
		err = causeOf(b.ctx, err)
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

func (b *responseBody) finish(err error) { b.once.Do(func() { b.end(err) }) }

// upgradedBody is the writable body of a response that switches protocols.
type upgradedBody struct {
	*responseBody
	io.Writer
}
