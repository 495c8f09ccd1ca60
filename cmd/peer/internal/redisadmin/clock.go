package redisadmin

import (
	"context"
	"math"
	"time"

	"github.com/redis/go-redis/v9"
)

// A clockOffset bounds how far a server's clock is ahead of this process's monotonic clock, apart from a
// constant. Only the differences between offsets mean something.
type clockOffset struct{ atLeast, atMost time.Duration }

// clockSamples makes it likely that one round trip is not delayed, even on a busy host.
const clockSamples = 10

// readClock sets the clock of n. All offsets that are compared must have the same origin.
func readClock(ctx context.Context, rdb *redis.Client, n *node, origin time.Time) error {
	n.clock = clockOffset{atLeast: math.MinInt64, atMost: math.MaxInt64}
	for range clockSamples {
		sent := time.Since(origin)
		serverTime, err := rdb.Time(ctx).Result()
		received := time.Since(origin)
		if err != nil {
			return err
		}
		elapsed := serverTime.Sub(origin)
		n.clock.atLeast = max(n.clock.atLeast, elapsed-received)
		n.clock.atMost = min(n.clock.atMost, elapsed-sent)
	}
	return nil
}
