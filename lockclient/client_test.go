package lockclient_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// inEveryEnv runs f in a bubble, against a real Redis, and against the embedded Redis over
// loopback.
func inEveryEnv(t *testing.T, f func(t *testing.T, w locktest.Env)) {
	locktest.InBubbleAndRealRedis(t, f)
	t.Run("embedded", func(t *testing.T) {
		slow.Test(t)
		t.Parallel()
		m := miniredis.RunT(t)
		m.ClockTTL(true)
		f(t, locktest.Env{T: t, Redis: embedded{nil, m.Addr()}, TTL: 1500 * time.Millisecond, Slack: 300 * time.Millisecond})
	})
}

// embedded is a Redis that does not support fault injection.
type embedded struct {
	testredis.Redis
	addr string
}

func (e embedded) Addr() string { return e.addr }

func TestAcquiredLockExcludesOtherClientsUntilReleased(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		ctx := t.Context()
		a := w.Client("a")
		b := w.Client("b")
		l := locktest.Must[*lockclient.Lock](t)(a.Acquire(ctx, "demo"))
		if l.Fence() == 0 || !l.Valid() || l.Name() != "demo" {
			t.Errorf(`acquired lock: Fence() = %d, Valid() = %v, Name() = %q; want a valid lock named "demo" with a nonzero fence`, l.Fence(), l.Valid(), l.Name())
		}
		_, err := b.TryAcquire(ctx, "demo")
		var held *lockclient.HeldError
		if !errors.As(err, &held) || !errors.Is(err, lockclient.ErrHeld) {
			t.Fatalf("acquiring a held lock = %v, want a HeldError", err)
		}
		if h := held.Holder; h.Node != "a" || h.PID != 7 || h.Command != "test" || h.Since.IsZero() {
			t.Errorf(`HeldError.Holder = %+v, want node "a", PID 7, command "test" and a start time`, h)
		}
		if err := l.Release(ctx); err != nil {
			t.Fatal(err)
		}
		if err := l.Release(ctx); err != nil {
			t.Errorf("the second Release = %v, want nil", err)
		}
		if l.Valid() || !errors.Is(context.Cause(l.Context()), lockclient.ErrReleased) {
			t.Errorf("after Release: Valid() = %v, context cause = %v; want false and ErrReleased", l.Valid(), context.Cause(l.Context()))
		}
		m := locktest.Must[*lockclient.Lock](t)(b.TryAcquire(ctx, "demo"))
		if m.Fence() <= l.Fence() {
			t.Errorf("fence = %d, want it above the previous fence %d", m.Fence(), l.Fence())
		}
	})
}

func TestWaitersAcquireInOrder(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		ctx := t.Context()
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		l := locktest.Must[*lockclient.Lock](t)(a.Acquire(ctx, "demo"))
		got := make(chan string, 4)
		locks := make(chan *lockclient.Lock, 4)
		for i, who := range []struct {
			name string
			c    *lockclient.Client
		}{{"b1", b}, {"c1", c}, {"b2", b}, {"a1", a}} {
			waiting := make(chan int, 10)
			go func() {
				l, err := who.c.Acquire(ctx, "demo", lockclient.OnWait(func(w lockclient.Waiting) {
					select {
					case waiting <- w.Position:
					default:
					}
				}))
				if err != nil {
					t.Error(err)
				}
				got <- who.name
				locks <- l
			}()
			if p := <-waiting; p != i+1 {
				t.Errorf("queue position of waiter %s = %d, want %d", who.name, p, i+1)
			}
		}
		info := locktest.Must[lockclient.Info](t)(a.Inspect(ctx, "demo"))
		if info.Holder == nil || info.Holder.Node != "a" || len(info.Waiters) != 4 || info.Waiters[1].Node != "c" {
			t.Errorf(`Inspect = %+v, want holder "a" and the waiters [b c b a]`, info)
		}
		if _, err := c.TryAcquire(ctx, "demo"); !errors.Is(err, lockclient.ErrHeld) {
			t.Errorf("TryAcquire while others wait = %v, want ErrHeld", err)
		}
		fence := l.Fence()
		for _, want := range []string{"b1", "c1", "b2", "a1"} {
			if err := l.Release(ctx); err != nil {
				t.Fatal(err)
			}
			if g := <-got; g != want {
				t.Errorf("next holder = %s, want %s", g, want)
			}
			l = <-locks
			if l.Fence() <= fence {
				t.Errorf("fence = %d, want it above the previous fence %d", l.Fence(), fence)
			}
			fence = l.Fence()
		}
	})
}

func TestLockIsRenewedBeyondItsTTL(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithSafeTTL()
		ctx := t.Context()
		a := w.Client("a")
		l := locktest.Must[*lockclient.Lock](t)(a.Acquire(ctx, "demo"))
		select {
		case <-l.Lost():
			t.Fatalf("the lock was lost: %v, want it still held", l.Err())
		case <-time.After(w.TTL * 5 / 2):
		}
		if !l.Valid() {
			t.Error("the lock is invalid after 2.5 TTLs, want it renewed")
		}
		if err := l.Release(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestDoFailsIfTheClientCloses(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		err := c.Do(t.Context(), "demo", func(context.Context, *lockclient.Lock) error {
			c.Close() // as if another goroutine closed the client
			return nil
		})
		if err == nil {
			t.Error("Do = nil although the client was closed during the callback, want an error")
		}
	})
}

func TestElectReturnsTheContextsCancellationCause(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := w.Client("a").Elect(ctx, "boss", func(ctx context.Context, _ *lockclient.Lock) error {
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Elect = %v, want ctx's cause", err)
		}
		c := w.Client("b")
		w.Redis.Kill()
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(10*time.Second, cancel)
		if err := c.Elect(ctx, "boss", nil); !errors.Is(err, context.Canceled) {
			t.Errorf("during an outage: Elect = %v, want ctx's cause", err)
		}
	})
}

func TestPageWithZeroLimitDoesNotPanic(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		locktest.Hold(t, c, "demo")
		defer func() {
			if p := recover(); p != nil {
				t.Errorf("Page with limit 0 panics: %v", p)
			}
		}()
		_, _, _ = c.Page(t.Context(), "", 0)
	})
}
