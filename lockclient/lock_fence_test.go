package lockclient_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// wantFenceLife checks that the fence of demo expires in about want.
func wantFenceLife(t *testing.T, w locktest.Env, when string, want time.Duration) {
	t.Helper()
	got := locktest.Must[time.Duration](t)(w.Admin().PTTL(t.Context(), locktest.DemoFence).Result())
	if (got - want).Abs() > 10*time.Minute {
		t.Errorf("%s the fencing token's Redis key expires in %v, want about %v", when, got, want)
	}
}

// Every grant and renewal extends the fence key's expiry, so the key outlives the hold but is
// eventually removed.
func TestFenceKeyExpiresLaterThanTheLock(t *testing.T) {
	for name, opts := range map[string][]lockclient.Option{
		"exclusive": nil,
		"shared":    {lockclient.Shared()},
		"slots":     {lockclient.Slots(2)},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
				w = w.WithSafeTTL()
				age := func() { locktest.Must[bool](t)(w.Admin().PExpire(t.Context(), locktest.DemoFence, time.Hour).Result()) }
				locktest.Must[string](t)(w.Admin().Set(t.Context(), locktest.DemoFence, 7, 0).Result()) // as v0.3.0 leaves it
				l := locktest.Hold(t, w.Client("a"), "demo", opts...)
				wantFenceLife(t, w, "after a grant", locktest.FenceLife)

				age()
				if err := l.Renew(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantFenceLife(t, w, "after a renewal", locktest.FenceLife)

				next := locktest.AcquireInBackground(t, w.Client("b"), "demo")
				age()
				l.Release(t.Context())
				won := locktest.ReceiveWithin(t, w.TTL, "the waiting Acquire to return", next)
				if won.Err != nil {
					t.Fatal(won.Err)
				}
				wantFenceLife(t, w, "after a handover", locktest.FenceLife)
			})
		})
	}
}

func TestFenceKeyExpiresLaterThanTheMinimumHoldTime(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		l := locktest.Hold(t, w.WithSafeTTL().Client("a"), "demo")
		if err := l.AtLeast(lockclient.MaxAtLeast); err != nil {
			t.Fatal(err)
		}
		wantFenceLife(t, w, "after AtLeast", lockclient.MaxAtLeast+locktest.FenceLife)
		locktest.Must[bool](t)(w.Admin().PExpire(t.Context(), locktest.DemoFence, time.Hour).Result())
		l.Release(t.Context())
		wantFenceLife(t, w, "after the release", lockclient.MaxAtLeast+locktest.FenceLife)
	})
}

// If a fence is ahead of the clock, its key does not expire before the clock catches up.
func TestFencingTokenAheadOfTheClockDoesNotExpireEarly(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		const ahead = 100 * time.Hour
		locktest.Must[string](t)(w.Admin().Set(t.Context(), locktest.DemoFence, time.Now().Add(ahead).UnixMicro(), 0).Result())
		l := locktest.Hold(t, w.WithSafeTTL().Client("a"), "demo")
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantFenceLife(t, w, "after a renewal", ahead+locktest.FenceLife)
	})
}

func TestIdleLocksLeaveNoKeys(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		var last uint64
		for i := range 50 {
			l := locktest.Hold(t, c, fmt.Sprint("order/", i))
			last = l.Fence()
			if i%2 == 0 {
				l.Release(t.Context())
			} else {
				l.Abandon()
			}
		}
		c.Close()
		time.Sleep(locktest.FenceLife + time.Minute)
		if keys := locktest.Must[[]string](t)(w.Admin().Keys(t.Context(), "*").Result()); len(keys) > 0 {
			t.Errorf("keys in Redis = %v, want none", keys)
		}
		if fence := locktest.Hold(t, w.Client("b"), "order/49").Fence(); fence <= last {
			t.Errorf("fence = %d, want it above the previous fence %d", fence, last)
		}
	})
}
