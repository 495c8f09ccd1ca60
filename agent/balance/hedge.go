package balance

import (
	"context"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/selector"
)

// A hedged request is sent to a second peer while the first one still works on it (Dean
// and Barroso, The Tail at Scale, 2013). This lowers the tail latency but adds load. So
// only the slowest requests are hedged, at most hedgeShare of all, and none while the
// peers are slower than usual. A try is one attempt to send the request to one peer.
const (
	hedgeShare      = 0.02 // fraction of the requests that may be hedged
	hedgeBurst      = 5    // hedges that may be sent in a burst
	hedgeMinSamples = 100  // requests before the first hedge, to measure what is slow
)

// hedgePolicy tracks the latency of the requests to one service, and decides when one may be
// hedged.
type hedgePolicy struct {
	mu        sync.Mutex
	samples   int
	threshold float64 // estimate of the quantile 1-hedgeShare of the latency, in ns
	credit    float64 // token bucket: the number of hedges that may be sent now
}

// record records the latency of a request, or a lower bound of it.
func (p *hedgePolicy) record(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.samples++
	p.credit = min(p.credit+hedgeShare, hedgeBurst)
	if p.threshold == 0 {
		p.threshold = float64(took)
	}
	// This is a stochastic approximation of a quantile: threshold rises for each slower request
	// and falls for each faster one. The two balance when hedgeShare of the requests are
	// slower. The steps are large at first.
	step := min(1, 0.1+10/float64(p.samples))
	if float64(took) >= p.threshold {
		p.threshold *= math.Exp(step * (1 - hedgeShare))
	} else {
		p.threshold *= math.Exp(-step * hedgeShare)
	}
}

// delay returns the latency above which a request is hedged, or false if it is not
// known yet.
func (p *hedgePolicy) delay() (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Duration(p.threshold), p.samples >= hedgeMinSamples
}

// takeCredit takes credit for one hedge, or returns false if there is none.
func (p *hedgePolicy) takeCredit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.credit < 1 {
		return false
	}
	p.credit--
	return true
}

// canHedge reports whether the request may be sent to two peers at the same time. Writes
// may not: the slower peer could apply them after a later write.
func (c *call) canHedge() bool {
	switch c.req.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions:
		noBody := c.req.Body == nil || c.req.Body == http.NoBody
		return c.transport.Hedge && len(c.tried) == 0 && c.transport.attempts() > 1 && noBody
	}
	return false
}

// A hedgeContext is the context of a hedged try. It is canceled with the request's context,
// unless it was detached.
type hedgeContext struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	unlink   func() bool // stops following the request's context
	detached atomic.Bool
}

func newHedgeContext(parent context.Context) *hedgeContext {
	hc := &hedgeContext{}
	hc.ctx, hc.cancel = context.WithCancelCause(context.WithoutCancel(parent))
	hc.unlink = context.AfterFunc(parent, func() { hc.cancel(context.Cause(parent)) })
	return hc
}

// detach lets the try continue after the request's context is canceled.
func (hc *hedgeContext) detach() { hc.detached.Store(hc.unlink()) }

// end cancels the try's context, and stops following the request's context.
func (hc *hedgeContext) end(err error) {
	hc.unlink()
	hc.cancel(err)
}

// hedgedTry is one of the two tries of a hedged request.
type hedgedTry struct {
	*hedgeContext
	resp *http.Response
	try  Try
}

// After one peer has answered, the other try is canceled as hung after loserTimeoutFactor times
// the winner's latency, but no sooner than minLoserTimeout.
const (
	loserTimeoutFactor = 10
	minLoserTimeout    = time.Second
)

// sendHedged is like call.send, but sends the request to a second peer too if the first is slow.
// It returns the first acceptable response. The losing try continues for a while, so that its
// latency or error is recorded in the statistics of its peer.
func (c *call) sendHedged(turn selector.Turn[*Peer]) (*http.Response, Try) {
	began := time.Now()
	delay, known := c.watch.hedging.delay()
	if !known {
		resp, try := c.send(turn)
		c.watch.hedging.record(time.Since(began))
		return resp, try
	}
	finished := make(chan *hedgedTry, 2)
	start := func(turn selector.Turn[*Peer], tried ...Try) *hedgedTry {
		ht := &hedgedTry{hedgeContext: newHedgeContext(c.req.Context())}
		clone := *c
		clone.hedge = ht.hedgeContext
		clone.tried = tried
		go func() {
			ht.resp, ht.try = clone.send(turn)
			finished <- ht
		}()
		return ht
	}
	first := start(turn)
	timer := time.NewTimer(delay)
	defer timer.Stop()
	var second, winner *hedgedTry
	select {
	case winner = <-finished:
	case <-timer.C:
		if next, ok := c.pickHedge(turn.Peer); ok {
			second = start(next, Try{Peer: turn.Peer})
		}
		winner = <-finished
	}
	if second != nil && !winner.acceptable() {
		c.tried = append(c.tried, winner.try)
		winner.discard()
		winner = <-finished
		second = nil
	}
	if winner.acceptable() {
		c.watch.hedging.record(time.Since(began))
	}
	if second != nil {
		loser := first
		if winner == first {
			loser = second
		}
		loser.detach()
		loserTimeout := time.AfterFunc(max(minLoserTimeout, loserTimeoutFactor*time.Since(began)), func() { loser.cancel(errHedgeLost) })
		go func() {
			(<-finished).discard()
			loserTimeout.Stop()
		}()
	}
	return winner.resp, winner.try
}

// acceptable reports whether the response of ht may be returned without waiting for the other
// try. A fast error must not beat a slow success.
func (ht *hedgedTry) acceptable() bool {
	return ht.try.Err == nil && !ht.try.retryStatus && ht.try.Status < 500 && ht.try.Status != http.StatusTooManyRequests
}

// discard closes an answer that is not needed.
func (ht *hedgedTry) discard() {
	if ht.resp != nil {
		ht.resp.Body.Close()
	}
}

// pickHedge picks a peer other than first for a hedge, if a hedge may be sent: the peers
// must not be overloaded (Strained), and there must be credit and another live peer.
func (c *call) pickHedge(first *Peer) (selector.Turn[*Peer], bool) {
	want := c.pickOptions()
	want.Exclude = append(want.Exclude, first.id())
	if c.req.Context().Err() != nil || c.watch.peers.Strained() || !c.watch.hedging.takeCredit() {
		return selector.Turn[*Peer]{}, false
	}
	turn, err := c.watch.Take(want)
	if err == nil && turn.Tier != selector.Live {
		turn.Cancel()
		return turn, false
	}
	return turn, err == nil
}
