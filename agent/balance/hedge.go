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
	hedgeShare = 0.02
	hedgeSaved = 5   // hedges that may be sent in a burst
	hedgeAfter = 100 // requests before the first hedge, to measure what is slow
)

// pace measures how long the requests to one service take.
type pace struct {
	mu     sync.Mutex
	seen   int
	slow   float64 // estimate of the quantile 1-hedgeShare of the latency, in ns
	credit float64 // hedges that may be sent
}

// note records the latency of a request, or a lower bound of it.
func (p *pace) note(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen++
	p.credit = min(p.credit+hedgeShare, hedgeSaved)
	if p.slow == 0 {
		p.slow = float64(took)
	}
	// Stochastic approximation of a quantile: slow rises for each slower request and
	// falls for each faster one. The two balance when hedgeShare of the requests are
	// slower. The steps are large at first.
	step := min(1, 0.1+10/float64(p.seen))
	if float64(took) >= p.slow {
		p.slow *= math.Exp(step * (1 - hedgeShare))
	} else {
		p.slow *= math.Exp(-step * hedgeShare)
	}
}

// slowAfter returns the latency above which a request is hedged, or false if it is not
// known yet.
func (p *pace) slowAfter() (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Duration(p.slow), p.seen >= hedgeAfter
}

// spend takes credit for one hedge, or returns false if there is none.
func (p *pace) spend() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.credit < 1 {
		return false
	}
	p.credit--
	return true
}

// hedges reports whether the request may be sent to two peers at the same time. Writes
// may not: the slower peer could apply them after a later write.
func (c *call) hedges() bool {
	switch c.req.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions:
		return c.t.Hedge && len(c.tried) == 0 && c.t.attempts() > 1 && (c.req.Body == nil || c.req.Body == http.NoBody)
	}
	return false
}

// A leash is the context of a hedged try. It ends with the request's context, unless it
// was loosened.
type leash struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	untie  func() bool
	loose  atomic.Bool
}

func newLeash(to context.Context) *leash {
	l := &leash{}
	l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(to))
	l.untie = context.AfterFunc(to, func() { l.cancel(context.Cause(to)) })
	return l
}

// loosen lets the try continue after the end of its request.
func (l *leash) loosen() { l.loose.Store(l.untie()) }

// end cancels the context.
func (l *leash) end(err error) {
	l.untie()
	l.cancel(err)
}

// leg is one of the two tries of a hedged request.
type leg struct {
	*leash
	resp *http.Response
	try  Try
}

// After one peer has answered, the other one may take this long before it counts as hung.
const (
	outrunTimes   = 10
	outrunAtLeast = time.Second
)

// hedged is like try, but sends the request to a second peer too if the first is slow. It
// returns the first good answer. The other try continues for a while, so that its result
// counts for its peer.
func (c *call) hedged(turn selector.Turn[*Peer]) (*http.Response, Try) {
	began := time.Now()
	slow, known := c.w.pace.slowAfter()
	if !known {
		resp, try := c.try(turn)
		c.w.pace.note(time.Since(began))
		return resp, try
	}
	ended := make(chan *leg, 2)
	start := func(turn selector.Turn[*Peer], tried ...Try) *leg {
		l := &leg{leash: newLeash(c.req.Context())}
		own := *c
		own.leash = l.leash
		own.tried = tried
		go func() {
			l.resp, l.try = own.try(turn)
			ended <- l
		}()
		return l
	}
	first := start(turn)
	timer := time.NewTimer(slow)
	defer timer.Stop()
	var second, got *leg
	select {
	case got = <-ended:
	case <-timer.C:
		if next, ok := c.second(turn.Peer); ok {
			second = start(next, Try{Peer: turn.Peer})
		}
		got = <-ended
	}
	if second != nil && !got.good() {
		c.tried = append(c.tried, got.try)
		got.drop()
		got = <-ended
		second = nil
	}
	if got.good() {
		c.w.pace.note(time.Since(began))
	}
	if second != nil {
		other := first
		if got == first {
			other = second
		}
		other.loosen()
		hangs := time.AfterFunc(max(outrunAtLeast, outrunTimes*time.Since(began)), func() { other.cancel(errOutrun) })
		go func() {
			(<-ended).drop()
			hangs.Stop()
		}()
	}
	return got.resp, got.try
}

// good reports whether l's answer may win. A fast error must not beat a slow success.
func (l *leg) good() bool {
	return l.try.Err == nil && !l.try.failed && l.try.Status < 500 && l.try.Status != http.StatusTooManyRequests
}

// drop closes an answer that is not needed.
func (l *leg) drop() {
	if l.resp != nil {
		l.resp.Body.Close()
	}
}

// second picks a peer other than first for a hedge, if one may be sent.
func (c *call) second(first *Peer) (selector.Turn[*Peer], bool) {
	want := c.want()
	want.Exclude = append(want.Exclude, first.id())
	if c.req.Context().Err() != nil || c.w.peers.Strained() || !c.w.pace.spend() {
		return selector.Turn[*Peer]{}, false
	}
	turn, err := c.w.Take(want)
	if err == nil && turn.Tier != selector.Live {
		turn.Cancel()
		return turn, false
	}
	return turn, err == nil
}
