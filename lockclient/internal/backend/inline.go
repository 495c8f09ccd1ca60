package backend

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// localRoundTrip is the round trip below which a call runs inline, on its caller's goroutine.
	// Handing it to another goroutine and back takes 20 to 40 µs, which is significant only next to
	// such a short round trip.
	localRoundTrip = time.Millisecond
	// watchAfter is how long an inline call runs before its context is watched for cancellation.
	// Watching takes six allocations, and nearly all calls have returned by then.
	watchAfter = 3 * time.Millisecond
	// A call through the user-supplied client (Config.Redis) runs inline only within
	// maxInlineSilence of a reply, when its connection is unlikely to be dead, and only if the
	// client's ReadTimeout is at most maxInlineReadTimeout, which is the default of go-redis.
	maxInlineSilence     = 100 * time.Millisecond
	maxInlineReadTimeout = 5 * time.Second
)

// mayInline reports whether a call with ctx may run on its caller's goroutine. The connections of a
// user-supplied client cannot be closed to interrupt a read, so with such a client ctx must not be
// cancellable.
func (s *Server) mayInline(ctx context.Context) bool {
	b := s.b
	if took := time.Duration(b.lastRoundTrip.Load()); took <= 0 || took >= localRoundTrip {
		return false
	}
	if b.cfg.Redis == nil {
		return true
	}
	client, ok := b.rdb.(*redis.Client)
	if !ok || ctx.Done() != nil {
		return false
	}
	timeout := client.Options().ReadTimeout
	return timeout > 0 && timeout <= maxInlineReadTimeout && b.health.repliedWithin(maxInlineSilence)
}

// runInline runs bt, which has one call, on the goroutine of its caller.
func (s *Server) runInline(bt *batch, grace time.Duration) {
	c := bt.calls[0]
	if c.callerCtx.Done() == nil {
		s.startBatch(s.runBatch(bt.ctx, bt))
		return
	}
	if ctx := s.inline.enter(c, grace); ctx != nil {
		defer s.inline.exit()
		bt = s.runBatch(ctx, bt)
	}
	s.startBatch(bt)
}

// An inlineWatch interrupts an inline call when its context ends. go-redis does not abort a read
// when a context is cancelled. So if the reply is still missing at that time, the connections to
// the server are closed. Inline calls go only to a nearby server, so dialling again is cheap.
type inlineWatch struct {
	mu           sync.Mutex
	call         *call           // call that is running inline, or nil
	grace        time.Duration   // how long the call goes on after its context is done
	ctx          context.Context // passed to go-redis; reused until a call is watched
	cancel       context.CancelFunc
	stopWatching func() bool // ends the watching of call; nil unless it is watched
	timer        *time.Timer // calls watch; left running by exit, as restarting it wakes a thread
	armed        bool        // timer is running
}

// enter registers c as the running inline call. It returns the context with which to send c, or nil
// if another inline call is still running.
func (w *inlineWatch) enter(c *call, grace time.Duration) context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.call != nil {
		return nil
	}
	w.call = c
	w.grace = grace
	if w.ctx == nil {
		w.ctx, w.cancel = context.WithCancel(c.server.b.lifetime)
	}
	if w.timer == nil {
		w.timer = time.AfterFunc(watchAfter, w.watch)
	} else if !w.armed {
		w.timer.Reset(watchAfter)
	}
	w.armed = true
	return w.ctx
}

// exit undoes enter.
func (w *inlineWatch) exit() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.call = nil
	if w.stopWatching != nil {
		w.stopWatching()
		w.cancel()
		w.stopWatching = nil
		w.ctx = nil
	}
}

// watch begins to watch the context of the call that runs now.
func (w *inlineWatch) watch() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.armed = false
	c := w.call
	if c == nil || w.stopWatching != nil {
		return
	}
	ctx := w.ctx
	cancel := w.cancel
	delay := w.grace + localRoundTrip
	w.stopWatching = context.AfterFunc(c.callerCtx, func() {
		if s := c.server; sleep(ctx, delay, nil) {
			s.abandon(c, context.Cause(c.callerCtx))
			cancel()
			s.b.dialer.drop(func(c *socket) bool { return c.server == s.addr && !c.pubSub })
		}
	})
}
