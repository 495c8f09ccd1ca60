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

// A call is one HTTP request to a service, with all its tries. A try is one attempt to send the
// request to one peer. A selector.Turn is the pick of that peer, and must be ended with Done,
// which reports the result, or with Cancel.
type call struct {
	transport *Transport
	watch     *Watch
	req       *http.Request
	base      http.RoundTripper
	body      *rewinder

	tried           []Try
	budgetExhausted bool          // a retry was skipped because the retry budget was spent
	hedge           *hedgeContext // non-nil only for a try that races with another try (hedging)
}

// do sends the request to one peer after another until it gets an answer or may not retry.
func (c *call) do() (*http.Response, error) {
	turn, err := c.pickFirst()
	if err != nil {
		return nil, err
	}
	for {
		sendFunc := c.send
		if c.canHedge() {
			sendFunc = c.sendHedged
		}
		resp, try := sendFunc(turn)
		c.tried = append(c.tried, try)
		if try.Err == nil && !try.retryStatus {
			return resp, nil
		}
		next, ok := c.pickRetry(try)
		if !ok {
			if resp != nil {
				return resp, nil
			}
			return nil, &TriedError{Service: c.watch.cfg.Service, Tries: c.tried, NoBudget: c.budgetExhausted}
		}
		if resp != nil {
			resp.Body.Close() // do not drain it, which may never end
		}
		turn = next
	}
}

// idempotent reports whether req may be sent twice. It extends the rule of net/http by PUT
// and DELETE.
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

// firstViewWait is how long a request waits for the first list of peers (view) from the agent.
const firstViewWait = 5 * time.Second

// errWaitTimeout ends a request's wait for a peer.
var errWaitTimeout = errors.New("no peer became available in time")

// pickFirst picks the first peer. If there is none, it waits for up to Transport.Wait.
func (c *call) pickFirst() (selector.Turn[*Peer], error) {
	ctx := c.req.Context()
	if ctx.Err() != nil {
		return selector.Turn[*Peer]{}, context.Cause(ctx)
	}
	want := c.pickOptions()
	for began := time.Now(); ; {
		// Read the Watch's state before the pick, so that a view that arrives in between is not
		// missed.
		updated := *c.watch.updated.Load()
		wait := c.transport.Wait
		if c.watch.view.Load().Changed.IsZero() { // no view yet
			wait = max(wait, firstViewWait)
		}
		turn, err := c.watch.Take(want)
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
		case <-c.watch.ctx.Done():
			cause = ErrClosed
		}
		noPeers, _ := errors.AsType[*NoPeersError](err)
		return turn, c.watch.noPeersError(fmt.Errorf("%w: %w", noPeers.Err, cause))
	}
}

// pickOptions returns the options for the next pick: the request's key, and the peers already
// tried.
func (c *call) pickOptions() selector.Want {
	var w selector.Want
	if c.transport.Key != nil {
		w.Key = c.transport.Key(c.req)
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
	case len(c.tried) >= c.transport.attempts(), c.req.Context().Err() != nil, try.callerFault:
		return none, false
	case !try.unsent && !idempotent(c.req):
		return none, false
	}
	turn, err := c.watch.Take(c.pickOptions())
	if err != nil {
		return none, false
	}
	if !c.body.rewind() {
		turn.Cancel()
		return none, false
	}
	// A retry after a failed connection or a dead host costs no budget.
	freeRetry := isDialError(try.Err) || isUnreachable(try.Err)
	if !freeRetry && !c.transport.budget().withdraw() {
		c.budgetExhausted = true
		turn.Cancel()
		return none, false
	}
	return turn, true
}

// send sends the request to one peer and reports the result to the selector. It returns any
// response, even one whose status is a failure of the peer.
func (c *call) send(turn selector.Turn[*Peer]) (*http.Response, Try) {
	try := Try{Peer: turn.Peer}
	body, err := c.body.next()
	if err != nil {
		turn.Cancel()
		try.Err = fmt.Errorf("rewind the request's body: %w", err)
		try.callerFault = true
		return nil, try
	}
	ctx, cancel := c.context()
	untrack := c.watch.inFlight.add(ctx, &activeTry{peer: turn.Peer, base: c.base, url: c.req.URL, cancel: cancel})
	var progress connProgress
	outReq := c.req.Clone(httptrace.WithClientTrace(ctx, progress.trace()))
	outReq.URL.Host = turn.Peer.HostPort()
	if outReq.Host == "" {
		outReq.Host = c.req.URL.Host
	}
	outReq.Body = body
	stopTimer := func() bool { return true }
	if d := c.transport.TryTimeout; d > 0 {
		stopTimer = time.AfterFunc(d, func() { cancel(errTryTimeout) }).Stop
	}
	began := time.Now()
	resp, err := c.base.RoundTrip(outReq)
	try.Took = time.Since(began)
	timerFired := !stopTimer()
	if timerFired && context.Cause(ctx) == errTryTimeout {
		if err == nil {
			resp.Body.Close()
		}
		resp = nil
		err = errTryTimeout
	}
	if err != nil {
		try.Err = causeOf(ctx, err)
		untrack()
		// An http.Transport that never asked for a connection has rejected the request itself.
		_, isStdTransport := c.base.(*http.Transport)
		invalidRequest := isStdTransport && !progress.requested.Load()
		try.callerFault = c.body.failed() || invalidRequest
		neverConnected := progress.requested.Load() && !progress.obtained.Load()
		try.unsent = isDialError(err) || neverConnected
		c.finishFailed(turn, try)
		return nil, try
	}
	try.Status = resp.StatusCode
	try.retryStatus = c.transport.isRetryStatus(resp.StatusCode)
	if try.retryStatus || c.statusIsFailure(try.Status) {
		turn.Done(fmt.Errorf("%s responded with %s", turn.Peer.HostPort(), resp.Status), 0)
		resp.Body = wrapBody(ctx, resp, func(error) { untrack() })
	} else {
		resp.Body = wrapBody(ctx, resp, func(err error) {
			c.finish(turn, err, try)
			untrack()
		})
	}
	// A relative Location in the answer refers to the caller's URL.
	resp.Request = c.req
	return resp, try
}

// statusIsFailure reports whether a status that is not retried is a failure of the peer. Under
// the policies that route by key it is not. Otherwise one URL that returns 500 would put the peer
// in cool-down, and send all its keys to peers that lack their data.
func (c *call) statusIsFailure(status int) bool {
	keyed := c.watch.cfg.Policy == selector.ByKey || c.watch.cfg.Policy == Owner
	return status >= 500 && c.transport.RetryStatus == nil && !keyed
}

// context returns the context of a try.
func (c *call) context() (context.Context, context.CancelCauseFunc) {
	if c.hedge != nil {
		return c.hedge.ctx, c.hedge.end
	}
	return context.WithCancelCause(c.req.Context())
}

// callerErr returns the error of the caller's context, or nil for the losing try of a hedged
// request, which runs on independently of that context.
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
	// An exceeded deadline is the peer's failure only on the first try. A later try had only a
	// part of the time.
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

func (p *connProgress) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		GetConn: func(string) { p.requested.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { p.obtained.Store(true) },
	}
}
