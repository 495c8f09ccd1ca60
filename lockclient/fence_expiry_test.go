package lockclient_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
)

const (
	demoFence = "peer:{demo}:f"
	fenceLife = 25 * time.Hour
)

// wantFenceLife checks that the fence of demo expires in about want.
func wantFenceLife(t *testing.T, w testEnv, when string, want time.Duration) {
	t.Helper()
	got := must[time.Duration](t)(w.admin().PTTL(t.Context(), demoFence).Result())
	if (got - want).Abs() > 10*time.Minute {
		t.Errorf("%s the fence expires in %v, want about %v", when, got, want)
	}
}

// Each grant and each renewal puts the expiry of the fence off, so it expires however the hold
// ends, and never before.
func TestFenceOutlastsItsHolds(t *testing.T) {
	for name, opts := range map[string][]lockclient.Option{
		"exclusive": nil,
		"shared":    {lockclient.Shared()},
		"slots":     {lockclient.Slots(2)},
	} {
		t.Run(name, func(t *testing.T) {
			inBubbleAndRealRedis(t, func(t *testing.T, w testEnv) {
				w = w.withSafeTTL()
				age := func() { must[bool](t)(w.admin().PExpire(t.Context(), demoFence, time.Hour).Result()) }
				must[string](t)(w.admin().Set(t.Context(), demoFence, 7, 0).Result()) // as v0.3.0 leaves it
				l := hold(t, w.client("a"), "demo", opts...)
				wantFenceLife(t, w, "after a grant", fenceLife)

				age()
				if err := l.Renew(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantFenceLife(t, w, "after a renewal", fenceLife)

				next := acquireInBackground(t, w.client("b"), "demo")
				age()
				l.Release(t.Context())
				won := receiveWithin(t, w.ttl, "the next", next)
				if won.err != nil {
					t.Fatal(won.err)
				}
				wantFenceLife(t, w, "after a handover", fenceLife)
			})
		})
	}
}

func TestFenceOutlastsAtLeast(t *testing.T) {
	inBubbleAndRealRedis(t, func(t *testing.T, w testEnv) {
		l := hold(t, w.withSafeTTL().client("a"), "demo")
		if err := l.AtLeast(lockclient.MaxAtLeast); err != nil {
			t.Fatal(err)
		}
		wantFenceLife(t, w, "after AtLeast", lockclient.MaxAtLeast+fenceLife)
		must[bool](t)(w.admin().PExpire(t.Context(), demoFence, time.Hour).Result())
		l.Release(t.Context())
		wantFenceLife(t, w, "after the release", lockclient.MaxAtLeast+fenceLife)
	})
}

// A fence that is ahead of the clock stays until the clock has passed it.
func TestFenceAheadOfTheClock(t *testing.T) {
	inBubbleAndRealRedis(t, func(t *testing.T, w testEnv) {
		const ahead = 100 * time.Hour
		must[string](t)(w.admin().Set(t.Context(), demoFence, time.Now().Add(ahead).UnixMicro(), 0).Result())
		l := hold(t, w.withSafeTTL().client("a"), "demo")
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantFenceLife(t, w, "after a renewal", ahead+fenceLife)
	})
}

func TestIdleLocksLeaveNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		c := w.client("a")
		var last uint64
		for i := range 50 {
			l := hold(t, c, fmt.Sprint("order/", i))
			last = l.Fence()
			if i%2 == 0 {
				l.Release(t.Context())
			} else {
				l.Abandon()
			}
		}
		c.Close()
		time.Sleep(fenceLife + time.Minute)
		if keys := must[[]string](t)(w.admin().Keys(t.Context(), "*").Result()); len(keys) > 0 {
			t.Errorf("left in Redis: %v", keys)
		}
		if fence := hold(t, w.client("b"), "order/49").Fence(); fence <= last {
			t.Errorf("fence %d after %d", fence, last)
		}
	})
}

// Redis 6.0 answers SET with GET as later ones answer any unknown option.
func TestFenceWithoutSetGet(t *testing.T) {
	s := newScenario(t)
	acquire := source(t, "acquire.lua", &scriptBug{"Redis 6.0", "raisefence.lua", "'90000000', 'GET')", "'90000000', 'UNKNOWN')"})
	for _, want := range []string{"3599090000", "3599090001"} { // the clock stands
		must[any](t)(s.rdb.Eval(t.Context(), acquire, scenarioKeys, "a/1", 900, "m", "x 0 0 p a").Result())
		if got, _ := s.mini.Get("f"); got != want || s.mini.TTL("f") != fenceLife {
			t.Errorf("fence %s for %v, want %s for %v", got, s.mini.TTL("f"), want, fenceLife)
		}
		s.mini.Del("lock")
	}
}
