package balance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/selector"
)

// A call is one request with all its tries.
type call struct {
	t    *Transport
	w    *Watch
	req  *http.Request
	base http.RoundTripper
	body *rewinder

	tried           []Try
	budgetExhausted bool          // a retry was skipped for lack of budget
	hedge           *hedgeContext // set only in the copy of the call that runs a hedged try
}

// do sends the request to one peer after another until it gets an answer or may not retry.
func (c *call) do() (*http.Response, error) {
	turn, err := c.pickFirst()
	if err != nil {
		return nil, err
	}
	for {
		send := c.try
		if c.canHedge() {
			send = c.hedged
		}
		resp, try := send(turn)
		c.tried = append(c.tried, try)
		if try.Err == nil && !try.retryStatus {
			return resp, nil
		}
		next, ok := c.pickRetry(try)
		if !ok {
			if resp != nil {
				return resp, nil
			}
			return nil, &TriedError{Service: c.w.cfg.Service, Tries: c.tried, NoBudget: c.budgetExhausted}
		}
		if resp != nil {
			resp.Body.Close() // do not drain it, which may never end
		}
		turn = next
	}
}

// idempotent reports whether req may be sent twice: by the rule of net/http, or because
// it is a PUT or DELETE.
func idempotent(req *http.Request) bool {
	switch req.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	_, key := req.Header["Idempotency-Key"]
	_, xkey := req.Header["X-Idempotency-Key"]
	return key || xkey
}

// isDialError reports whether err comes from dialing, in which case nothing was sent.
func isDialError(err error) bool {
	var oe *net.OpError
	return errors.As(err, &oe) && oe.Op == "dial"
}

// firstViewWait is how long a request waits for the agent's first answer.
const firstViewWait = 5 * time.Second

// errWaitTimeout ends a request's wait for a peer.
var errWaitTimeout = errors.New("no peer became available in time")

// pickFirst picks the first peer. If there is none, it waits as Transport.Wait says.
func (c *call) pickFirst() (selector.Turn[*Peer], error) {
	ctx := c.req.Context()
	if ctx.Err() != nil {
		return selector.Turn[*Peer]{}, context.Cause(ctx)
	}
	want := c.want()
	for began := time.Now(); ; {
		// Read these before the pick, since a view may arrive meanwhile.
		updated := *c.w.updated.Load()
		wait := c.t.Wait
		if c.w.view.Load().Changed.IsZero() {
			wait = max(wait, firstViewWait)
		}
		turn, err := c.w.Take(want)
		if err == nil || wait <= 0 || errors.Is(err, errNoKey) {
			return turn, err
		}
		var cause error
		select {
		case <-updated:
			continue
		case <-time.After(wait - time.Since(began)):
			cause = errWaitTimeout
		case <-ctx.Done():
			cause = context.Cause(ctx)
		case <-c.w.ctx.Done():
			cause = ErrClosed
		}
		none, _ := errors.AsType[*NoPeersError](err)
		return turn, c.w.noPeersError(fmt.Errorf("%w: %w", none.Err, cause))
	}
}

// want returns the restrictions for the next pick: the request's key, and the peers already
// tried.
func (c *call) want() selector.Want {
	var w selector.Want
	if c.t.Key != nil {
		w.Key = c.t.Key(c.req)
	}
	for _, t := range c.tried {
		w.Exclude = append(w.Exclude, t.Peer.id())
	}
	return w
}

// pickRetry picks another peer, if the request may be sent again after try.
func (c *call) pickRetry(try Try) (selector.Turn[*Peer], bool) {
	var none selector.Turn[*Peer]
	switch {
	case len(c.tried) >= c.t.attempts(), c.req.Context().Err() != nil, try.callerFault:
		return none, false
	case !try.unsent && !idempotent(c.req):
		return none, false
	}
	turn, err := c.w.Take(c.want())
	if err != nil {
		return none, false
	}
	if !c.body.rewind() {
		turn.Cancel()
		return none, false
	}
	freeRetry := isDialError(try.Err) || isUnreachable(try.Err)
	if !freeRetry && !c.t.budget().withdraw() {
		c.budgetExhausted = true
		turn.Cancel()
		return none, false
	}
	return turn, true
}

// try sends the request to one peer and reports the result to the selector. An answer
// that counts as a failure is returned too.
func (c *call) try(turn selector.Turn[*Peer]) (*http.Response, Try) {
	try := Try{Peer: turn.Peer}
	body, err := c.body.next()
	if err != nil {
		turn.Cancel()
		try.Err = fmt.Errorf("rewind the request's body: %w", err)
		try.callerFault = true
		return nil, try
	}
	ctx, cancel := c.context()
	end := c.w.inFlight.add(ctx, &activeTry{peer: turn.Peer, base: c.base, url: c.req.URL, cancel: cancel})
	var progress connProgress
	out := c.req.Clone(httptrace.WithClientTrace(ctx, progress.trace()))
	out.URL.Host = turn.Peer.HostPort()
	if out.Host == "" {
		out.Host = c.req.URL.Host
	}
	out.Body = body
	stop := func() bool { return true }
	if d := c.t.TryTimeout; d > 0 {
		stop = time.AfterFunc(d, func() { cancel(errTryTimeout) }).Stop
	}
	began := time.Now()
	resp, err := c.base.RoundTrip(out)
	try.Took = time.Since(began)
	timerFired := !stop()
	if timerFired && context.Cause(ctx) == errTryTimeout {
		if err == nil {
			resp.Body.Close()
		}
		resp = nil
		err = errTryTimeout
	}
	if err != nil {
		try.Err = causeOf(ctx, err)
		end()
		// An http.Transport that never asked for a connection has rejected the request itself.
		_, standard := c.base.(*http.Transport)
		invalidRequest := standard && !progress.requested.Load()
		try.callerFault = c.body.failed() || invalidRequest
		neverConnected := progress.requested.Load() && !progress.obtained.Load()
		try.unsent = isDialError(err) || neverConnected
		c.finishFailed(turn, try)
		return nil, try
	}
	try.Status = resp.StatusCode
	try.retryStatus = c.t.isRetryStatus(resp.StatusCode)
	if try.retryStatus || c.statusIsFailure(try.Status) {
		turn.Done(fmt.Errorf("%s answers %s", turn.Peer.HostPort(), resp.Status), 0)
		resp.Body = wrapBody(ctx, resp, func(error) { end() })
	} else {
		resp.Body = wrapBody(ctx, resp, func(err error) {
			c.finish(turn, err, try)
			end()
		})
	}
	// A relative Location in the answer refers to the caller's URL.
	resp.Request = c.req
	return resp, try
}

// statusIsFailure reports whether a status that is not retried is a failure of the peer. Under
// a policy with keys it is not: one broken page would move all keys of the peer away from their
// data.
func (c *call) statusIsFailure(status int) bool {
	keyed := c.w.cfg.Policy == selector.ByKey || c.w.cfg.Policy == Owner
	return status >= 500 && c.t.RetryStatus == nil && !keyed
}

// context returns the context of a try.
func (c *call) context() (context.Context, context.CancelCauseFunc) {
	if c.hedge != nil {
		return c.hedge.ctx, c.hedge.end
	}
	return context.WithCancelCause(c.req.Context())
}

// callerErr returns the error of the caller's context, or nil if the try may outlive it.
func (c *call) callerErr() error {
	if c.hedge != nil && c.hedge.detached.Load() {
		return nil
	}
	return c.req.Context().Err()
}

// finish reports the result of a try whose response body has ended. err is the error from
// reading the body, if any.
func (c *call) finish(turn selector.Turn[*Peer], err error, try Try) {
	switch {
	case err != nil && c.callerErr() != nil:
		turn.Cancel()
	case err == nil && try.Status >= 400:
		turn.Done(selector.ErrRejected, try.Took)
	default:
		turn.Done(err, try.Took)
	}
}

// finishFailed reports the result of a try that got no response. It counts as a failure of the
// peer, unless the request or the caller was the cause.
func (c *call) finishFailed(turn selector.Turn[*Peer], try Try) {
	callerErr := c.callerErr()
	// The caller's deadline counts against a peer only if that peer had all of the time.
	firstTryTimedOut := errors.Is(callerErr, context.DeadlineExceeded) && len(c.tried) == 0
	callerGaveUp := callerErr != nil && !firstTryTimedOut
	if try.callerFault || callerGaveUp {
		turn.Cancel()
		return
	}
	turn.Done(try.Err, 0)
}

// connProgress records whether an http.Transport has requested and obtained a connection.
type connProgress struct{ requested, obtained atomic.Bool }

func (w *connProgress) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		GetConn: func(string) { w.requested.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { w.obtained.Store(true) },
	}
}
