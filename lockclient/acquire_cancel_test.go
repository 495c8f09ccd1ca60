package lockclient_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

var errEnough = errors.New("had enough")

// wantCancelled calls f with a context that ends after a while, and checks when and how it
// returns.
func wantCancelled(t *testing.T, w locktest.Env, after, grace time.Duration, f func(context.Context) error) {
	t.Helper()
	start := time.Now()
	ctx, cancel := context.WithTimeoutCause(t.Context(), after, errEnough)
	defer cancel()
	if err := f(ctx); !errors.Is(err, errEnough) {
		t.Errorf("error of the cancelled call = %v, want the cause of the context", err)
	}
	if d := time.Since(start); d < after+grace || d > after+grace+w.CancelLatency() {
		t.Errorf("the cancelled call returned after %v, want %v", d, after+grace)
	}
}

// wantFree checks that these locks can soon be acquired.
func wantFree(t *testing.T, w locktest.Env, names ...string) {
	t.Helper()
	c := w.Client("free", locktest.WithMinuteTTL)
	for _, name := range names {
		ctx, cancel := context.WithTimeout(t.Context(), w.TTL/2+w.CancelLatency())
		l, err := c.Acquire(ctx, name)
		cancel()
		if err != nil {
			t.Fatalf("acquiring %s failed: %v, want the lock to be free", name, err)
		}
		if err := l.Release(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// While Redis is stalled, a cancelled call returns on time wherever it was blocked, and leaves no
// lock behind.
func TestAcquireCancelledWhileRedisHangsReturnsAndLeavesNoLock(t *testing.T) {
	acquire := func(c *lockclient.Client) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := c.Acquire(ctx, "demo")
			return err
		}
	}
	t.Run("connected", func(t *testing.T) {
		locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
			c := w.Client("a", locktest.WithMinuteTTL)
			locktest.Must[struct{}](t)(struct{}{}, locktest.Hold(t, c, "warm").Release(t.Context()))
			w.Redis.Stall()
			wantCancelled(t, w, w.TTL/10, 0, acquire(c))
			w.Redis.Heal()
			wantFree(t, w, "demo")
		})
	})
	t.Run("not connected", func(t *testing.T) {
		locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
			w.Redis.Stall()
			c := w.Client("a", locktest.WithMinuteTTL)
			wantCancelled(t, w, w.TTL/10, 0, acquire(c))
			w.Redis.Heal()
			wantFree(t, w, "demo")
		})
	})
	t.Run("release", func(t *testing.T) {
		locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
			l := locktest.Must[*lockclient.Lock](t)(w.Client("a", locktest.WithMinuteTTL).Acquire(t.Context(), "demo"))
			w.Redis.Stall()
			wantCancelled(t, w, w.TTL/10, 2*time.Second, l.Release)
			w.Redis.Heal()
			wantFree(t, w, "demo")
		})
	})
}

// When some callers in a batch cancel, the others still get their locks.
func TestCancelInABatchDoesNotAffectOtherCallers(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a", locktest.WithMinuteTTL)
		locktest.Must[struct{}](t)(struct{}{}, locktest.Hold(t, c, "warm").Release(t.Context()))
		w.Redis.Pause()
		const n = 40
		var names []string
		var wg, leavers sync.WaitGroup
		for i := range n {
			name := fmt.Sprint("demo", i)
			names = append(names, name)
			// The earliest callers cancel, including the one that sends the batch.
			if i < 4 || i%2 == 0 {
				leavers.Go(func() {
					wantCancelled(t, w, w.TTL/10+time.Duration(i)*time.Millisecond, 0, func(ctx context.Context) error {
						_, err := c.Acquire(ctx, name)
						return err
					})
				})
				if i == 3 {
					time.Sleep(5 * time.Millisecond)
				}
				continue
			}
			wg.Go(func() {
				l, err := c.Acquire(t.Context(), name)
				if err != nil {
					t.Errorf("Acquire(%s), which was not cancelled, failed: %v", name, err)
					return
				}
				if err := l.Release(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(w.TTL / 2)
		leavers.Wait()
		w.Redis.Resume()
		wg.Wait()
		wantFree(t, w, names...)
		if s := c.Stats(); s.Held != 0 || s.Waiting != 0 {
			t.Errorf("Stats: Held = %d, Waiting = %d, want none", s.Held, s.Waiting)
		}
	})
}

// A waiter cancels just as it sends its second request. Close must still remove it from the queue,
// and return quickly.
func TestCloseDequeuesWaiterCancelledMidRequest(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		locktest.Hold(t, w.Client("a"), "demo")
		ctx, cancel := context.WithCancelCause(t.Context())
		var asked atomic.Int32
		b := w.Client("b", func(cfg *lockclient.Config) {
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := w.Host("b").DialContext(ctx, network, addr)
				return &watchedWriter{Conn: conn, before: func() {
					if asked.Add(1) == 2 { // the first request joined the queue
						cancel(errEnough)
					}
				}}, err
			}
		})
		if _, err := b.Acquire(ctx, "demo"); !errors.Is(err, errEnough) {
			t.Fatalf("Acquire = %v, want the cause of the context", err)
		}
		start := time.Now()
		b.Close()
		if d := time.Since(start); d > 100*time.Millisecond {
			t.Errorf("Close took %v, want at most 100ms", d)
		}
		if n := len(locktest.Must[lockclient.Info](t)(w.Client("c").Inspect(t.Context(), "demo")).Waiters); n > 0 {
			t.Errorf("the queue has %d waiters, want none", n)
		}
	})
}

// A watchedWriter calls its before function each time it is about to send a script.
type watchedWriter struct {
	net.Conn
	before func()
}

func (c *watchedWriter) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("evalsha")) {
		c.before()
	}
	return c.Conn.Write(b)
}

// With a cancelled context, Acquire and TryAcquire send nothing and start no goroutines. Release
// still works.
func TestAcquireWithCancelledContextSendsNothing(t *testing.T) {
	s := locktest.StartRedis(t)
	c := s.Client(t, locktest.WithMinuteTTL)
	l := locktest.Hold(t, c, "warm")
	ctx, cancel := context.WithCancelCause(t.Context())
	why := errors.New("changed my mind")
	cancel(why)
	before := commands(t, s)
	running := runtime.NumGoroutine()
	const n = 5000
	for i := range n {
		take := c.Acquire
		if i%2 == 0 {
			take = c.TryAcquire
		}
		if l, err := take(ctx, "demo"); l != nil || !errors.Is(err, why) {
			t.Fatalf("acquiring with a cancelled context = %v, %v, want no lock and the context's cause", l, err)
		}
	}
	if more := runtime.NumGoroutine() - running; more > 50 {
		t.Errorf("the cancelled calls left %d more goroutines, want at most 50", more)
	}
	if sent := commands(t, s) - before; sent > n/100 { // "warm" is renewed
		t.Errorf("Redis ran %d scripts for %d cancelled calls, want almost none", sent, n)
	}
	if err := l.Release(ctx); err != nil {
		t.Errorf("Release failed: %v", err)
	}
}

// One caller's expired deadline must not fail other calls in its batch, or mark Redis as down.
func TestExpiredDeadlineFailsNoOtherCall(t *testing.T) {
	s := locktest.StartRedis(t)
	var down atomic.Int32
	c := s.Client(t, locktest.WithMinuteTTL, func(cfg *lockclient.Config) {
		cfg.OnEvent = func(e lockclient.Event) {
			if e.Type == lockclient.RedisDown {
				down.Add(1)
			}
		}
	})
	locktest.Hold(t, c, "held")
	end := time.Now().Add(time.Second)
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for time.Now().Before(end) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
				if _, err := c.Acquire(ctx, "held"); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("Acquire with a deadline = %v, want DeadlineExceeded", err)
				}
				cancel()
			}
		})
	}
	for i := range 20 {
		wg.Go(func() {
			ctx := t.Context()
			if i%2 == 0 {
				ctx = context.WithoutCancel(ctx)
			}
			for time.Now().Before(end) {
				l, err := c.Acquire(ctx, fmt.Sprint("own", i))
				if err == nil {
					err = l.Release(ctx)
				}
				if err != nil {
					t.Errorf("a call without a deadline failed: %v", err)
				}
			}
		})
	}
	wg.Wait()
	if n := down.Load(); n > 0 {
		t.Errorf("Redis was reported down %d times, want 0", n)
	}
}

// Redis pauses, and a caller gives up at a random time while others release their locks. That
// caller returns during the pause, and every release succeeds.
func TestCancellationFailsNoOtherCall(t *testing.T) {
	t.Run("brief", func(t *testing.T) { cancelAmongReleases(t, 10) })
	t.Run("stress", func(t *testing.T) {
		slow.Full(t)
		cancelAmongReleases(t, 500)
	})
}

func cancelAmongReleases(t *testing.T, rounds int) {
	const holders = 40 // enough for several batches in flight
	s := locktest.StartRedis(t)
	c := s.Client(t, locktest.WithMinuteTTL)
	random := rand.New(rand.NewPCG(1, 2))
	var failed atomic.Int32
	for round := range rounds {
		var locks []*lockclient.Lock
		for i := range holders {
			locks = append(locks, locktest.Must[*lockclient.Lock](t)(c.Acquire(t.Context(), fmt.Sprint("order-", i))))
		}
		s.Pause()
		var releases sync.WaitGroup
		for _, l := range locks {
			delay := time.Duration(random.Int64N(int64(5 * time.Millisecond)))
			releases.Go(func() {
				time.Sleep(time.Millisecond + delay)
				if err := l.Release(t.Context()); err != nil {
					failed.Add(1)
					t.Log(err)
				}
			})
		}
		patience := time.Duration(random.Int64N(int64(20 * time.Millisecond)))
		ctx, cancel := context.WithTimeoutCause(t.Context(), patience, errEnough)
		_, err := c.Acquire(ctx, fmt.Sprint("impatient-", round))
		cancel()
		s.Resume()
		releases.Wait()
		if err != nil && !errors.Is(err, errEnough) { // Redis may respond before the signal stops it
			t.Errorf("error of the cancelled call = %v, want nil or the context's cancellation cause", err)
		}
	}
	if n := failed.Load(); n > 0 {
		t.Errorf("%d of %d releases failed", n, rounds*holders)
	}
}
