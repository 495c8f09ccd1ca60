package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Shared and exclusive requests are served in order. In each script, a lowercase letter is a shared
// request and a capital is an exclusive one. "-x" releases or cancels x, and "=" is followed by the
// expected holders.
func TestSharedAndExclusiveRequestsAreServedInOrder(t *testing.T) {
	for _, tt := range []struct {
		name  string
		slots int // 0 means no limit
		story string
	}{
		{"readers share", 0, "a=a b=ab c=abc -b=ac"},
		{"a writer waits for readers", 0, "a b W=ab -a=b -b=W"},
		{"readers behind a writer wait", 0, "a W b=a -a=W -W=b"},
		{"readers come in together", 0, "W a b c=W -W=abc"},
		{"up to the next writer", 0, "W a b X c=W -W=ab -a=b -b=X -X=c"},
		{"a writer that gives up lets them in", 0, "a W b c=a -W=abc"},
		{"writers in turn", 0, "W X Y=W -W=X -X=Y"},
		{"slots", 2, "a=a b=ab c=ab d=ab -a=bc -b=cd"},
		{"one slot", 1, "a=a b=a -a=b"},
		{"slots after a writer", 2, "W a b c=W -W=ab -a=bc"},
		{"slots given back", 3, "a b c d e=abc -a -b=cde -c=de f=def"},
		{"one in the queue gives up", 2, "a b c d=ab -c -a=bd"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inEveryEnv(t, func(t *testing.T, w locktest.Env) {
				w = w.WithLongTTL()
				clients := []*lockclient.Client{w.Client("x"), w.Client("y"), w.Client("z")}
				var mu sync.Mutex
				holds := map[byte]*lockclient.Lock{}
				cancels := map[byte]context.CancelFunc{}
				var wg sync.WaitGroup
				holders := func() string {
					mu.Lock()
					defer mu.Unlock()
					var s []byte
					for c := byte('A'); c <= 'z'; c++ {
						if holds[c] != nil {
							s = append(s, c)
						}
					}
					return string(s)
				}
				var fences []uint64
				for i, step := range strings.Fields(tt.story) {
					step, want, checked := strings.Cut(step, "=")
					who := step[len(step)-1]
					if step[0] == '-' {
						mu.Lock()
						l := holds[who]
						delete(holds, who)
						mu.Unlock()
						if l != nil {
							if err := l.Release(t.Context()); err != nil {
								t.Fatalf("Release by client %c failed: %v", who, err)
							}
						}
						cancels[who]()
					} else {
						ctx, cancel := context.WithCancel(context.Background())
						defer cancel()
						cancels[who] = cancel
						var opts []lockclient.Option
						switch {
						case who >= 'a' && tt.slots > 0:
							opts = append(opts, lockclient.Slots(tt.slots))
						case who >= 'a':
							opts = append(opts, lockclient.Shared())
						}
						in := make(chan struct{}, 100)
						opts = append(opts, lockclient.OnWait(func(lockclient.Waiting) { in <- struct{}{} }))
						wg.Go(func() {
							l, err := clients[i%3].Acquire(ctx, "demo", opts...)
							switch {
							case err == nil:
								mu.Lock()
								holds[who] = l
								fences = append(fences, l.Fence())
								mu.Unlock()
							case ctx.Err() == nil:
								t.Errorf("Acquire by %c failed: %v", who, err)
							}
							in <- struct{}{}
						})
						<-in
					}
					if !checked {
						settle(w, 100*time.Millisecond, func() bool { return false })
						continue
					}
					settle(w, w.Slack, func() bool { return holders() == want })
					if got := holders(); got != want {
						t.Fatalf("scenario %s: lock holders after step %s = %q, want %q", tt.story, step, got, want)
					}
					info := locktest.Must[lockclient.Info](t)(clients[0].Inspect(t.Context(), "demo"))
					if len(info.Holders) != len(want) || info.Shared != (want != "" && want[0] >= 'a') {
						t.Errorf("after %s Inspect has %+v, want %d holders", step, info, len(want))
					}
				}
				for _, c := range cancels {
					c()
				}
				wg.Wait()
				seen := map[uint64]bool{}
				for _, f := range fences {
					if seen[f] {
						t.Errorf("fence %d was granted twice", f)
					}
					seen[f] = true
				}
			})
		})
	}
}

// settle waits for the bubble to become idle. In real time, it waits up to d for ok to return true.
func settle(w locktest.Env, d time.Duration, ok func() bool) {
	if w.Net != nil {
		time.Sleep(20 * time.Millisecond)
		synctest.Wait()
		return
	}
	for start := time.Now(); time.Since(start) < d && !ok(); {
		time.Sleep(5 * time.Millisecond)
	}
}

// Each shared hold is renewed and expires independently.
func TestSharedLockHoldersRenewAndExpireIndependently(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		w = w.WithSafeTTL()
		a := w.Client("a")
		b := w.Client("b")
		two := lockclient.Slots(2)
		kept := locktest.Hold(t, a, "demo", two, lockclient.WithTTL(time.Hour))
		gone := locktest.Hold(t, b, "demo", two)
		next := locktest.AcquireInBackground(t, a, "demo", two)
		time.Sleep(2 * w.TTL)
		if !kept.Valid() || !gone.Valid() {
			t.Fatalf("Err() of the two shared locks after 2 TTLs = %v and %v, want both locks still valid", kept.Err(), gone.Err())
		}
		over := time.Now()
		if w.Net == nil {
			gone.Release(t.Context())
		} else {
			w.Host("b").Crash()
			over = over.Add(locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")).ExpiresIn)
		}
		won := locktest.ReceiveWithin(t, 2*w.TTL, "the waiting Acquire to return", next)
		if won.Err != nil || won.Lock.Fence() <= gone.Fence() {
			t.Fatalf("the waiter's Acquire = %v, %v, want a lock with a higher fence", won.Lock, won.Err)
		}
		if d := won.At.Sub(over); w.Net != nil && d.Abs() > 10*time.Millisecond {
			t.Errorf("the waiter got the lock %v after the other hold expired, want within 10ms", d)
		}
		if info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")); len(info.Holders) != 2 {
			t.Errorf("holders = %+v, want 2: the renewed holder and the former waiter", info.Holders)
		}
		if left := w.Admin().PTTL(t.Context(), "peer:{demo}:h").Val(); left <= 0 || left > time.Hour {
			t.Errorf("Redis keeps the holds for %v, want an hour at most", left)
		}
	})
}

func TestDoReleasesLockAndPropagatesErrorPanicOrLockLoss(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		c := w.Client("a")
		broken := errors.New("broken")
		if err := c.Do(t.Context(), "demo", func(context.Context, *lockclient.Lock) error { return broken }); !errors.Is(err, broken) {
			t.Errorf("Do = %v, want what the function returned", err)
		}
		func() {
			defer func() {
				if recover() == nil {
					t.Error("Do swallowed the callback's panic, want it propagated")
				}
			}()
			c.Do(t.Context(), "demo", func(context.Context, *lockclient.Lock) error { panic("now") })
		}()
		ctx, cancel := context.WithCancel(t.Context())
		err := c.Do(ctx, "demo", func(inner context.Context, l *lockclient.Lock) error {
			cancel()
			<-inner.Done()
			if !l.Valid() {
				t.Error("cancelling the caller's context invalidated the lock, want it still held")
			}
			return inner.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("Do = %v, want Canceled", err)
		}
		err = c.Do(t.Context(), "demo", func(inner context.Context, l *lockclient.Lock) error {
			time.Sleep(150 * time.Millisecond)
			if _, err := c.ForceRelease(context.Background(), "demo"); err != nil {
				t.Error(err)
			}
			<-inner.Done()
			if cause := context.Cause(inner); !errors.Is(cause, lockclient.ErrLost) {
				t.Errorf("context cause in Do's callback after ForceRelease = %v, want ErrLost", cause)
			}
			return nil
		})
		if !errors.Is(err, lockclient.ErrLost) {
			t.Errorf("Do = %v, want ErrLost", err)
		}
		if info := locktest.Must[lockclient.Info](t)(c.Inspect(t.Context(), "demo")); info.Holder != nil {
			t.Errorf("Inspect after Do = %+v, want no holder", info)
		}
	})
}

// A waiter that gives up at any moment leaves nothing behind.
func TestCancelWhileWaitingLeavesTheQueue(t *testing.T) {
	for _, after := range []time.Duration{0, 100 * time.Microsecond, 300 * time.Microsecond, time.Millisecond, 3 * time.Millisecond, time.Second, 4 * time.Second} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				a := w.Client("a")
				b := w.Client("b")
				l := locktest.Hold(t, a, "demo")
				ctx, cancel := context.WithTimeoutCause(t.Context(), after, errors.New("had enough"))
				defer cancel()
				start := time.Now()
				_, err := b.Acquire(ctx, "demo")
				if err == nil || !strings.Contains(err.Error(), "had enough") {
					t.Errorf("Acquire = %v, want the cause of the context", err)
				}
				if d := time.Since(start); d > after+time.Millisecond {
					t.Errorf("Acquire returned %v after its context ended, want at most 1ms", d-after)
				}
				time.Sleep(time.Second)
				if info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")); len(info.Waiters) != 0 {
					t.Errorf("waiters = %+v, want none", info.Waiters)
				}
				l.Release(t.Context())
				if s := b.Stats(); s.Waiting != 0 || s.Held != 0 {
					t.Errorf("Stats: Waiting = %d, Held = %d, want none", s.Waiting, s.Held)
				}
			})
		})
	}
}

// When a cancellation races with a grant, the lock is not left held.
func TestCancelRacingWithGrantLeavesTheLockFree(t *testing.T) {
	for i := range 24 {
		after := time.Duration(i/2) * 50 * time.Microsecond
		var opts []lockclient.Option
		if i%2 == 1 {
			opts = append(opts, lockclient.Shared())
		}
		t.Run(fmt.Sprintf("%v shared=%v", after, opts != nil), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				a := w.Client("a")
				b := w.Client("b")
				l := locktest.Hold(t, a, "demo")
				ctx, cancel := context.WithCancel(t.Context())
				got := make(chan locktest.AcquireResult, 1)
				go func() {
					l, err := b.Acquire(ctx, "demo", opts...)
					got <- locktest.AcquireResult{Lock: l, Err: err, At: time.Now()}
				}()
				time.Sleep(10 * time.Millisecond)
				go l.Release(context.Background())
				time.Sleep(after)
				cancel()
				if won := <-got; won.Err == nil {
					won.Lock.Release(t.Context())
				}
				start := time.Now()
				locktest.Hold(t, a, "demo")
				if d := time.Since(start); d > 50*time.Millisecond {
					t.Errorf("the lock stayed held for %v after the cancellation, want at most 50ms", d)
				}
			})
		})
	}
}

// Close releases all locks and ends all waits. It returns promptly even if Redis hangs.
func TestCloseReleasesLocksAndEndsWaits(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		a := w.Client("a")
		b := w.Client("b")
		l := locktest.Hold(t, a, "demo")
		s := locktest.Hold(t, a, "shared", lockclient.Shared())
		theirs := locktest.Hold(t, b, "theirs")
		waiting := locktest.AcquireInBackground(t, a, "theirs")
		next := locktest.AcquireInBackground(t, b, "demo")
		if s := a.Stats(); s.Held != 2 || s.Waiting != 1 {
			t.Errorf("Stats: Held = %d, Waiting = %d, want 2, 1", s.Held, s.Waiting)
		}
		start := time.Now()
		a.Close()
		a.Close()
		if d := time.Since(start); d > min(100*time.Millisecond+w.Slack, 1900*time.Millisecond) { // Close times out after two seconds
			t.Errorf("Close took %v, want it to return promptly", d)
		}
		for _, l := range []*lockclient.Lock{l, s} {
			if l.Valid() || !errors.Is(context.Cause(l.Context()), lockclient.ErrReleased) {
				t.Errorf("lock %s after Close: Valid() = %v, context cause = %v; want false and ErrReleased", l.Name(), l.Valid(), context.Cause(l.Context()))
			}
			if err := l.Release(t.Context()); err != nil {
				t.Errorf("Release of the lock %s after Close = %v, want nil", l.Name(), err)
			}
		}
		if won := locktest.ReceiveWithin(t, time.Second+w.Slack, "the waiter of the closed client", waiting); !errors.Is(won.Err, lockclient.ErrClosed) {
			t.Errorf("the closed client's pending Acquire = %v, want ErrClosed", won.Err)
		}
		if won := locktest.ReceiveWithin(t, time.Second+w.Slack, "the waiting Acquire to return", next); won.Err != nil {
			t.Error(won.Err)
		}
		info := locktest.Must[lockclient.Info](t)(b.Inspect(t.Context(), "theirs"))
		if len(info.Waiters) != 0 {
			t.Errorf("waiters = %+v, want none", info.Waiters)
		}
		if _, err := a.Acquire(t.Context(), "demo"); !errors.Is(err, lockclient.ErrClosed) {
			t.Errorf("Acquire = %v, want ErrClosed", err)
		}
		if _, err := a.Inspect(t.Context(), "demo"); !errors.Is(err, lockclient.ErrClosed) {
			t.Errorf("Inspect after Close = %v, want ErrClosed", err)
		}
		theirs.Release(t.Context())

		locktest.Hold(t, b, "more")
		w.Redis.Pause()
		start = time.Now()
		b.Close()
		if d := time.Since(start); d > 2500*time.Millisecond+w.Slack {
			t.Errorf("Close took %v while Redis did not answer, want about 2s", d)
		}
		w.Redis.Resume()
	})
}

// Release reports whether the lock was deleted or taken by another client.
func TestReleaseReportsDeletedAndStolenLocks(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		a := w.Client("a")
		admin := w.Admin()
		ctx := t.Context()
		l := locktest.Hold(t, a, "gone")
		admin.Del(ctx, "peer:{gone}")
		err := l.Release(ctx)
		if !errors.Is(err, lockclient.ErrLost) || !errors.Is(err, lockclient.ErrDeleted) || errors.Is(err, lockclient.ErrStolen) {
			t.Errorf("Release of a deleted lock = %v, want ErrDeleted", err)
		}
		if again := l.Release(ctx); !errors.Is(again, lockclient.ErrDeleted) {
			t.Errorf("second Release = %v, want ErrDeleted", again)
		}
		l = locktest.Hold(t, a, "stolen")
		admin.Set(ctx, "peer:{stolen}", "somebody/else/1|99|1|{}", 0)
		err = l.Release(ctx)
		if !errors.Is(err, lockclient.ErrLost) || !errors.Is(err, lockclient.ErrStolen) || errors.Is(err, lockclient.ErrExpired) {
			t.Errorf("Release of a lock that another client holds = %v, want ErrStolen", err)
		}
		if v := admin.Get(ctx, "peer:{stolen}").Val(); v == "" {
			t.Error("Release deleted another client's lock")
		}
		// Release works with a cancelled context.
		l = locktest.Hold(t, a, "late")
		over, cancel := context.WithCancel(ctx)
		cancel()
		if err := l.Release(over); err != nil {
			t.Errorf("Release with a cancelled context = %v, want nil", err)
		}
		if n := admin.Exists(ctx, "peer:{late}").Val(); n != 0 {
			t.Error("the key still exists after Release with a cancelled context")
		}
	})
}

// Events are delivered in order from one goroutine, and match the counters in Stats.
func TestEventsArriveInOrderAndMatchStats(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var got []string
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.OnEvent = func(e lockclient.Event) {
				incompleteLockEvent := e.Name != "" && (e.Fence == 0 || e.Took <= 0)
				if e.At.IsZero() || incompleteLockEvent {
					t.Errorf("event %+v lacks its time, fence or duration", e)
				}
				got = append(got, strings.TrimSpace(string(e.Type)+" "+e.Name))
			}
		})
		time.Sleep(time.Second)
		a := locktest.Hold(t, c, "a")
		b := locktest.Hold(t, c, "b")
		time.Sleep(time.Second)
		a.Release(t.Context())
		w.Redis.Stall()
		<-b.Lost()
		time.Sleep(time.Minute)
		w.Redis.Heal()
		time.Sleep(10 * time.Second)
		locktest.Hold(t, c, "c")
		s := c.Stats()
		if s.Held != 1 || s.Acquired != 3 || s.Lost != 1 || s.Expired != 1 {
			t.Errorf("Stats = %+v, want 1 held, 3 acquired, 1 lost", s)
		}
		c.Close()
		want := "redis_up, lock_acquired a, lock_acquired b, lock_released a, redis_down, lock_lost b, redis_up, lock_acquired c, lock_released c"
		if g := strings.Join(got, ", "); g != want {
			t.Errorf("events:\ngot  %s\nwant %s", g, want)
		}
	})
}

// Only one candidate leads at a time, and another takes over when the leader is cut off.
func TestElectHasOneLeaderAndFailsOver(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		ctx, cancel := context.WithCancel(t.Context())
		terms := make(chan string, 100)
		var wg sync.WaitGroup
		var mu sync.Mutex
		leading := 0
		for _, name := range []string{"a", "b", "c"} {
			c := w.Client(name)
			wg.Go(func() {
				err := c.Elect(ctx, "boss", func(ctx context.Context, l *lockclient.Lock) error {
					mu.Lock()
					leading++
					if leading > 1 {
						t.Errorf("%d candidates lead at once, want 1", leading)
					}
					mu.Unlock()
					terms <- name
					<-ctx.Done()
					mu.Lock()
					leading--
					mu.Unlock()
					return nil
				})
				if ctx.Err() == nil {
					t.Errorf("candidate %s: Elect returned %v before its context ended, want it to keep running", name, err)
				}
			})
			time.Sleep(time.Second)
		}
		for _, want := range []string{"a", "b", "c", "a"} {
			if got := locktest.ReceiveWithin(t, 2*w.TTL, "a leader", terms); got != want {
				t.Errorf("elected leader = %s, want %s", got, want)
			}
			time.Sleep(time.Second)
			w.Net.Heal()
			time.Sleep(w.TTL)
			w.Net.Isolate(w.Host(want))
		}
		w.Net.Heal()
		cancel()
		wg.Wait()

		c := w.Client("d")
		broken := errors.New("broken")
		if err := c.Elect(t.Context(), "boss", func(context.Context, *lockclient.Lock) error { return broken }); !errors.Is(err, broken) {
			t.Errorf("Elect = %v, want what the leader returned", err)
		}
		if info := locktest.Must[lockclient.Info](t)(c.Inspect(t.Context(), "boss")); info.Holder != nil {
			t.Errorf("holder after Elect returned = %+v, want none", info.Holder)
		}
	})
}
