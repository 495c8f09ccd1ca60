package backend

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// localRoundTrip is the round trip below which a call runs inline, on its caller's goroutine.
	// Handing it to another goroutine and back takes 20 to 40 µs, which is significant only next to
	// such a short round trip.
	localRoundTrip = time.Millisecond
	// A call through the user-supplied client (Config.Redis) runs inline only within
	// maxInlineSilence of a reply, when its connection is unlikely to be dead, and only if the
	// client's ReadTimeout is at most maxInlineReadTimeout, which is the default of go-redis.
	maxInlineSilence     = 100 * time.Millisecond
	maxInlineReadTimeout = 5 * time.Second
)

// mayInline reports whether a call with ctx may run on its caller's goroutine. A call that can be
// cancelled never does. The only way to interrupt a read in go-redis is to close its connection,
// and go-redis does not reveal which of the shared connections a call is using.
func (s *Server) mayInline(ctx context.Context) bool {
	if ctx.Done() != nil {
		return false
	}
	b := s.b
	if took := time.Duration(b.lastRoundTrip.Load()); took <= 0 || took >= localRoundTrip {
		return false
	}
	if b.cfg.Redis == nil {
		return true
	}
	client, ok := b.rdb.(*redis.Client)
	if !ok {
		return false
	}
	timeout := client.Options().ReadTimeout
	return timeout > 0 && timeout <= maxInlineReadTimeout && b.health.repliedWithin(maxInlineSilence)
}
