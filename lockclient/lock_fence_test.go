package lockclient_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

const floorKey = "peer:term:fence"

// wantFenceLife checks that the counter of demo expires in about want.
func wantFenceLife(t *testing.T, w locktest.Env, when string, want time.Duration) {
	t.Helper()
	got := locktest.Must[time.Duration](t)(w.Admin().PTTL(t.Context(), locktest.DemoFence).Result())
	if (got - want).Abs() > want/100 {
		t.Errorf("%s the fencing token's Redis key expires in %v, want about %v", when, got, want)
	}
}

func TestCounterLastsAMinuteOnlyAboveAFloor(t *testing.T) {
	for _, mode := range locktest.LockModes {
		check := func(t *testing.T, w locktest.Env, want time.Duration) {
			c := w.Client("a", locktest.AllowTwoHolders)                                            // the scripts use a floor whatever their client's settings
			locktest.Must[string](t)(w.Admin().Set(t.Context(), locktest.DemoFence, 7, 0).Result()) // as v0.3.0 leaves it
			l := locktest.Hold(t, c, "demo", mode.Options...)
			wantFenceLife(t, w, "after a grant", want)
			next := locktest.AcquireInBackground(t, c, "demo")
			time.Sleep(30 * time.Second)
			l.Release(t.Context())
			locktest.ReceiveWithin(t, w.TTL, "the waiting Acquire to return", next)
			wantFenceLife(t, w, "after a hand-over", want)
		}
		t.Run(mode.Name+"/with a term", func(t *testing.T) {
			withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) { check(t, w, time.Minute) })
		})
		t.Run(mode.Name+"/without a term", func(t *testing.T) {
			withNewServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) { check(t, w, locktest.FenceLife) })
		})
	}
}

func TestHoldThatOutlastsItsCounterShowsItsToken(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		c := w.Client("a")
		for _, mode := range locktest.LockModes {
			l := locktest.Hold(t, c, mode.Name, mode.Options...)
			time.Sleep(61 * time.Second)
			if info, err := c.Inspect(t.Context(), mode.Name); err != nil || info.Fence != l.Fence() {
				t.Errorf("%s: Inspect has the fence %d and the error %v, want %d", mode.Name, info.Fence, err, l.Fence())
			}
			l.Release(t.Context())
		}
	})
}

// A floor that is ahead of the clock is what a failover to a slow clock leaves.
func TestTokensOfAllNamesExceedTheFloor(t *testing.T) {
	for ahead, wantLife := range map[time.Duration]time.Duration{2 * time.Hour: 2*time.Hour + time.Minute, 100 * time.Hour: locktest.FenceLife} {
		withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
			last := uint64(time.Now().Add(ahead).UnixMicro())
			locktest.Must[string](t)(w.Admin().Set(t.Context(), floorKey, last, 0).Result())
			c := w.Client("a")
			for _, name := range []string{"demo", "other", "demo"} {
				l := locktest.Hold(t, c, name)
				if l.Fence() <= last {
					t.Errorf("%s has the fence %d, want more than %d", name, l.Fence(), last)
				}
				last = l.Fence()
				l.Release(t.Context())
			}
			wantFenceLife(t, w, fmt.Sprint("with a floor ", ahead, " ahead,"), wantLife)
		})
	}
}

func TestTenThousandReleasedLocksLeaveNoLastingKey(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	w := locktest.Env{T: t, Redis: testredis.Start(t), TTL: time.Minute}
	c, admin := w.Client("a"), w.Admin()
	testenv.Eventually(t, "the floor exists", func() bool { return admin.Exists(t.Context(), floorKey).Val() == 1 })
	// A new client takes this test lock, perhaps before the floor exists. The next grant shortens its counter's life.
	if err := lockOnce(t.Context(), c, "peer doctor"); err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	for caller := range 50 {
		callers.Go(func() {
			for i := range 200 {
				if err := lockOnce(t.Context(), c, fmt.Sprint("order/", caller, "-", i)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
	const countLasting = `local n = 0
		for _, key in ipairs(redis.call('KEYS', '*')) do
			local left = redis.call('PTTL', key)
			if (left == -1 or left > 120000) and not string.find(key, '^peer:term') then n = n + 1 end
		end
		return n`
	if n, err := admin.Eval(t.Context(), countLasting, nil).Int(); err != nil || n != 0 {
		t.Errorf("%d keys outlast two minutes (error: %v), want only those of the term", n, err)
	}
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
