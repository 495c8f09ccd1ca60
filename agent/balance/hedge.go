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
// peers are slower than usual.
const (
	hedgeShare      = 0.02
	hedgeBurst      = 5   // hedges that may be sent in a burst
	hedgeMinSamples = 100 // requests before the first hedge, to measure what is slow
)

// hedgePolicy tracks the latency of the requests to one service, and decides when one may be
// hedged.
type hedgePolicy struct {
	mu        sync.Mutex
	samples   int
	threshold float64 // estimate of the quantile 1-hedgeShare of the latency, in ns
	credit    float64 // hedges that may be sent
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

// spend takes credit for one hedge, or returns false if there is none.
func (p *hedgePolicy) spend() bool {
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
		return c.t.Hedge && len(c.tried) == 0 && c.t.attempts() > 1 && noBody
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
	l := &hedgeContext{}
	l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(parent))
	l.unlink = context.AfterFunc(parent, func() { l.cancel(context.Cause(parent)) })
	return l
}

// detach lets the try continue after the end of its request.
func (l *hedgeContext) detach() { l.detached.Store(l.unlink()) }

// end cancels the context.
func (l *hedgeContext) end(err error) {
	l.unlink()
	l.cancel(err)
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

// hedged is like try, but sends the request to a second peer too if the first is slow. It
// returns the first good answer. The other try continues for a while, so that its result
// counts for its peer.
func (c *call) hedged(turn selector.Turn[*Peer]) (*http.Response, Try) {
	began := time.Now()
	slow, known := c.w.hedging.delay()
	if !known {
		resp, try := c.try(turn)
		c.w.hedging.record(time.Since(began))
		return resp, try
	}
	ended := make(chan *hedgedTry, 2)
	start := func(turn selector.Turn[*Peer], tried ...Try) *hedgedTry {
		l := &hedgedTry{hedgeContext: newHedgeContext(c.req.Context())}
		clone := *c
		clone.hedge = l.hedgeContext
		clone.tried = tried
		go func() {
			l.resp, l.try = clone.try(turn)
			ended <- l
		}()
		return l
	}
	first := start(turn)
	timer := time.NewTimer(slow)
	defer timer.Stop()
	var second, got *hedgedTry
	select {
	case got = <-ended:
	case <-timer.C:
		if next, ok := c.pickHedge(turn.Peer); ok {
			second = start(next, Try{Peer: turn.Peer})
		}
		got = <-ended
	}
	if second != nil && !got.good() {
		c.tried = append(c.tried, got.try)
		got.discard()
		got = <-ended
		second = nil
	}
	if got.good() {
		c.w.hedging.record(time.Since(began))
	}
	if second != nil {
		other := first
		if got == first {
			other = second
		}
		other.detach()
		loserTimeout := time.AfterFunc(max(minLoserTimeout, loserTimeoutFactor*time.Since(began)), func() { other.cancel(errHedgeLost) })
		go func() {
			(<-ended).discard()
			loserTimeout.Stop()
		}()
	}
	return got.resp, got.try
}

// good reports whether l's answer may win. A fast error must not beat a slow success.
func (l *hedgedTry) good() bool {
	return l.try.Err == nil && !l.try.retryStatus && l.try.Status < 500 && l.try.Status != http.StatusTooManyRequests
}

// discard closes an answer that is not needed.
func (l *hedgedTry) discard() {
	if l.resp != nil {
		l.resp.Body.Close()
	}
}

// pickHedge picks a peer other than first for a hedge, if one may be sent.
func (c *call) pickHedge(first *Peer) (selector.Turn[*Peer], bool) {
	want := c.want()
	want.Exclude = append(want.Exclude, first.id())
	if c.req.Context().Err() != nil || c.w.peers.Strained() || !c.w.hedging.spend() {
		return selector.Turn[*Peer]{}, false
	}
	turn, err := c.w.Take(want)
	if err == nil && turn.Tier != selector.Live {
		turn.Cancel()
		return turn, false
	}
	return turn, err == nil
}
