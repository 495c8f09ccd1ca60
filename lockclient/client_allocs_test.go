//go:build !race

package lockclient_test

import (
	"context"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// An uncontended Acquire and Release stay within an allocation limit, of which the pipeline with the
// two INFO commands takes 15. A cancellable context adds
// two allocations per call, for a channel. A slow reply adds them too, so the test
// uses the best of many short rounds.
func TestAcquireReleaseAllocationsAreBounded(t *testing.T) {
	c := locktest.StartRedis(t).Client(t)
	testenv.Eventually(t, "the client has checked the term", func() bool { return !c.Stats().Term.Began.IsZero() })
	for name, ctx := range map[string]context.Context{"no end": context.Background(), "can end": t.Context()} {
		most := 44.0
		if ctx.Done() != nil {
			most += 2 * 2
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
			t.Errorf("%s: acquiring and releasing a lock made %v allocations, want at most %v", name, best, most)
		}
	}
}
