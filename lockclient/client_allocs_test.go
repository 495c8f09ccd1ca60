//go:build !race

package lockclient_test

import (
	"context"
	"testing"

	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A free lock takes few allocations. Under a context that can end, each of its two calls takes four
// more, for a goroutine and a channel. So does any call after a slow reply, which is why the best
// of many short rounds counts.
func TestAllocationsOfAPair(t *testing.T) {
	c := locktest.StartRedis(t).Client(t)
	for name, ctx := range map[string]context.Context{"no end": context.Background(), "can end": t.Context()} {
		most := 30.0
		if ctx.Done() != nil {
			most += 2 * 4
		}
		pair := func() {
			l, err := c.Acquire(ctx, "demo")
			if err == nil {
				err = l.Release(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		best := testing.AllocsPerRun(3, pair)
		for round := 0; round < 1000 && best > most; round++ {
			best = min(best, testing.AllocsPerRun(3, pair))
		}
		t.Logf("%s: %v", name, best)
		if best > most {
			t.Errorf("%s: %v allocations, want %v at most", name, best, most)
		}
	}
}
