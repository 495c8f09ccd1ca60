package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// lostAt reports when l was lost.
func lostAt(l *lockclient.Lock) <-chan time.Time {
	ch := make(chan time.Time, 1)
	lost := l.Lost()
	go func() {
		<-lost
		ch <- time.Now()
	}()
	return ch
}

// The holder is cut off at various points in its renewal cycle. Both its loss notification and its
// deadline must come before the next grant.
func TestHolderLearnsOfLossBeforeTheNextGrant(t *testing.T) {
	for i := range 12 * len(locktest.LockModes) {
		phase := i % 12
		mode := locktest.LockModes[i/12]
		t.Run(fmt.Sprintf("phase=%d,%s", phase, mode.Name), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				a := w.Client("a")
				b := w.Client("b")
				l := locktest.Hold(t, a, "demo", mode.Options...)
				next := locktest.AcquireInBackground(t, b, "demo")
				time.Sleep(w.TTL + w.TTL*time.Duration(phase)/96 + 7*time.Millisecond) // not between a renewal and its reply
				if !l.Valid() {
					t.Fatalf("the lock was lost before the network was cut: %v", l.Err())
				}
				lost := lostAt(l)
				w.Net.Isolate(w.Host("a"))
				won := locktest.ReceiveWithin(t, 3*w.TTL, "the next", next)
				at := locktest.ReceiveWithin(t, 3*w.TTL, "the loss", lost)
				if won.Err != nil {
					t.Fatal(won.Err)
				}
				if !at.Before(won.At) || !l.Deadline().Before(won.At) {
					t.Errorf("the loss (at %v) and the old deadline (%v) must both precede the next grant (at %v)", at, l.Deadline(), won.At)
				}
				if early := won.At.Sub(at); early > w.TTL/50+w.TTL/100 {
					t.Errorf("the loss was reported %v before the next grant, want at most 3%% of the TTL", early)
				}
				if won.Lock.Fence() <= l.Fence() {
					t.Errorf("fence = %d, want it above the previous fence %d", won.Lock.Fence(), l.Fence())
				}
				if cause := context.Cause(l.Context()); !errors.Is(cause, lockclient.ErrLost) || !errors.Is(cause, lockclient.ErrExpired) {
					t.Errorf("cause %v, want ErrLost and ErrExpired", cause)
				}
				w.Net.Heal()
				if err := l.Release(t.Context()); !errors.Is(err, lockclient.ErrLost) {
					t.Errorf("release after the loss: %v, want ErrLost", err)
				}
				time.Sleep(w.TTL)
				if !won.Lock.Valid() {
					t.Errorf("the new holder lost its lock: %v", won.Lock.Err())
				}
			})
		})
	}
}

// Redis stalls for twice the TTL. The holder loses the lock on time, and the waiter acquires it
// once Redis resumes.
func TestHungRedisExpiresTheLockButKeepsTheWaiterQueued(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		l := locktest.Hold(t, a, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		lost := lostAt(l)
		w.Redis.Pause()
		start := time.Now()
		at := locktest.ReceiveWithin(t, time.Minute, "the loss", lost)
		if at.Sub(start) > w.TTL {
			t.Errorf("the loss was reported %v after Redis hung, want within %v", at.Sub(start), w.TTL)
		}
		if d := l.Deadline().Sub(start); d > w.TTL {
			t.Errorf("the lock's deadline is %v after Redis hung, want within %v", d, w.TTL)
		}
		time.Sleep(2*w.TTL - time.Since(start))
		w.Redis.Resume()
		won := locktest.ReceiveWithin(t, 5*w.TTL, "the next", next)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		if won.Lock.Fence() <= l.Fence() || !l.Deadline().Before(won.At) {
			t.Errorf("fence %d after %d, granted %v after the deadline, want a higher fence and a grant after the deadline", won.Lock.Fence(), l.Fence(), won.At.Sub(l.Deadline()))
		}
	})
}

// Redis is down for a while and restarts without its data. Waiters keep their order, and fences
// keep increasing.
func TestRedisDataLossKeepsTheWaiterAndFencesIncreasing(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		l := locktest.Hold(t, a, "demo")
		first := locktest.AcquireInBackground(t, b, "demo")
		second := locktest.AcquireInBackground(t, c, "demo")
		lost := lostAt(l)
		w.Redis.Kill()
		locktest.ReceiveWithin(t, 2*w.TTL, "the loss", lost)
		if _, err := a.TryAcquire(t.Context(), "other"); !errors.Is(err, lockclient.ErrUnavailable) {
			t.Errorf("TryAcquire = %v, want ErrUnavailable", err)
		}
		time.Sleep(w.TTL)
		w.Redis.RestartEmpty()
		// b was queued before c, so it wins no matter which reconnects first.
		won := locktest.ReceiveWithin(t, 10*time.Second, "the first after Redis came back", first)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		if won.Lock.Fence() <= l.Fence() {
			t.Errorf("fence = %d, want it above the previous fence %d", won.Lock.Fence(), l.Fence())
		}
		won.Lock.Release(t.Context())
		other := locktest.ReceiveWithin(t, 5*time.Second, "the other", second)
		if other.Err != nil || other.Lock.Fence() <= won.Lock.Fence() {
			t.Errorf("the waiter's Acquire = %v, %v, want a lock with a higher fence", other.Lock, other.Err)
		}
	})
}

// Redis restarts immediately without its data. The quiet period delays the next grant until the old
// holder's lease has ended.
func TestNoLockIsGrantedAfterRedisRestartUntilTheOldLeaseExpires(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	w := locktest.Env{T: t, Redis: testredis.Start(t), TTL: 2 * time.Second}
	quiet := func(cfg *lockclient.Config) { cfg.QuietAfterStart = w.TTL }
	a := w.Client("a", quiet)
	b := w.Client("b", quiet)
	// An hour is longer than Redis can have been up, so this request is refused.
	longer := func(cfg *lockclient.Config) { cfg.QuietAfterStart = time.Hour }
	_, err := w.Client("c", longer).TryAcquire(t.Context(), "demo")
	var u *lockclient.UnavailableError
	if !errors.As(err, &u) || u.Cause != lockclient.CauseStarted {
		t.Errorf("TryAcquire within QuietAfterStart = %v, want the cause %q", err, lockclient.CauseStarted)
	}
	time.Sleep(w.TTL + 2*time.Second) // Redis counts in whole seconds
	l := locktest.Hold(t, a, "demo")
	next := locktest.AcquireInBackground(t, b, "demo")
	time.Sleep(w.TTL / 2)
	lost := lostAt(l)
	w.Redis.RestartEmpty()
	restarted := time.Now()
	won := locktest.ReceiveWithin(t, 4*w.TTL, "the next", next)
	if won.Err != nil {
		t.Fatal(won.Err)
	}
	if at := locktest.ReceiveWithin(t, time.Second, "the loss", lost); !at.Before(won.At) || !l.Deadline().Before(won.At) {
		t.Errorf("the next grant came %v after the restart, want it later than the loss (%v) and the old deadline (%v)",
			won.At.Sub(restarted), at.Sub(restarted), l.Deadline().Sub(restarted))
	}
	if won.Lock.Fence() <= l.Fence() {
		t.Errorf("fence = %d, want it above the previous fence %d", won.Lock.Fence(), l.Fence())
	}
}

// When Redis restarts without its data, the holder finds out on reconnecting rather than at its
// next renewal.
func TestHolderDetectsRedisDataLossOnReconnect(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		l := locktest.Hold(t, a, "demo")
		time.Sleep(w.TTL)
		lost := lostAt(l)
		w.Redis.RestartEmpty()
		start := time.Now()
		if at := locktest.ReceiveWithin(t, w.TTL, "the loss", lost); at.Sub(start) > time.Second {
			t.Errorf("the loss was reported %v after the restart, want at most 1s", at.Sub(start))
		}
	})
}

// When the Redis server's clock jumps, fences keep increasing and waiters still acquire the lock.
func TestFencesIncreaseAcrossRedisClockJumps(t *testing.T) {
	for _, by := range []time.Duration{-time.Hour, time.Hour} {
		t.Run(by.String(), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				mini := w.Redis.(*testredis.Simulated).Mini()
				a := w.Client("a")
				b := w.Client("b")
				l := locktest.Hold(t, a, "demo")
				fence := l.Fence()
				l.Release(t.Context())
				mini.SetTime(time.Now().Add(by))
				for range 3 {
					l = locktest.Hold(t, a, "demo")
					if l.Fence() <= fence {
						t.Errorf("fence = %d, want it above the previous fence %d", l.Fence(), fence)
					}
					fence = l.Fence()
					next := locktest.AcquireInBackground(t, b, "demo")
					l.Release(t.Context())
					won := locktest.ReceiveWithin(t, time.Second, "the next", next)
					if won.Err != nil || won.Lock.Fence() <= fence {
						t.Errorf("the waiter's error = %v, fence %d after %d, want nil and a higher fence", won.Err, won.Lock.Fence(), fence)
					}
					fence = won.Lock.Fence()
					won.Lock.Release(t.Context())
				}
				// A grant whose reply was lost is released, however old the clock jump makes it
				// look.
				mini.SetTime(time.Now())
				w.Net.CutOneWay([]*memnet.Host{w.Net.Host("10.0.0.1")}, []*memnet.Host{w.Host("a")})
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := a.Acquire(ctx, "left"); err == nil {
					t.Fatal("test setup failed: no reply was lost")
				}
				mini.SetTime(time.Now().Add(by))
				w.Net.Heal()
				time.Sleep(5 * time.Second)
				if _, err := b.TryAcquire(t.Context(), "left"); err != nil {
					t.Errorf("TryAcquire = %v, want the orphaned lock to be free", err)
				}
			})
		})
	}
}

// When connections are reset, the holder keeps its lock and the waiters keep their order.
func TestConnectionResetKeepsHolderAndWaiters(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		// The resets outlast both the holder's TTL and the waiters' claims, which are a third of
		// their own TTL.
		wait := lockclient.WithTTL(3 * w.TTL)
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		l := locktest.Hold(t, a, "demo")
		first := locktest.AcquireInBackground(t, b, "demo", wait)
		second := locktest.AcquireInBackground(t, c, "demo", wait)
		for range 8 {
			w.Redis.Reset()
			time.Sleep(w.TTL / 5)
		}
		locktest.AwaitSubscribers(t, w.Admin(), 3)
		if !l.Valid() {
			t.Fatalf("the lock was lost: %v, want it still held", l.Err())
		}
		if err := l.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		won := locktest.ReceiveWithin(t, w.TTL, "the first", first)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		select {
		case won := <-second:
			t.Fatalf("the second waiter's Acquire returned %v, %v, want it still waiting", won.Lock, won.Err)
		default:
		}
		won.Lock.Release(t.Context())
		if won := locktest.ReceiveWithin(t, w.TTL, "the second", second); won.Err != nil {
			t.Fatal(won.Err)
		}
	})
}

// A client can acquire a lock if the round trip is shorter than the TTL, and keep it if the round
// trip is under a third of the TTL.
func TestLockIsAcquiredAndKeptOnASlowLink(t *testing.T) {
	for _, tt := range []struct {
		share float64 // fraction of the time to live
		kept  bool
	}{{0.01, true}, {0.1, true}, {0.2, true}, {0.3, true}, {0.6, false}} {
		t.Run(fmt.Sprint(tt.share), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				a := w.Client("a")
				time.Sleep(time.Second) // the first check of the term decides which script is used
				warm := locktest.Hold(t, a, "warm")
				time.Sleep(time.Second)
				warm.Release(t.Context())
				w.Redis.Slow(time.Duration(float64(w.TTL) * tt.share))
				l, err := a.Acquire(t.Context(), "demo")
				if err != nil {
					t.Fatal(err)
				}
				if !l.Valid() {
					t.Fatal("Acquire returned a lock that is already invalid")
				}
				if !tt.kept {
					return
				}
				time.Sleep(10 * w.TTL)
				if !l.Valid() {
					t.Errorf("the lock was lost: %v, want it still held", l.Err())
				}
			})
		})
	}
}

// Acquiring a free lock takes one round trip on an established connection.
func TestAcquireTakesOneRoundTrip(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		locktest.Hold(t, a, "warm").Release(t.Context())
		const rtt = 120 * time.Millisecond
		w.Redis.Slow(rtt)
		for _, wait := range []bool{true, false} {
			start := time.Now()
			acquire := a.TryAcquire
			if wait {
				acquire = a.Acquire
			}
			l, err := acquire(t.Context(), "demo")
			if err != nil {
				t.Fatal(err)
			}
			if d := time.Since(start); d > rtt+5*time.Millisecond {
				t.Errorf("acquiring a free lock (wait = %v) took %v, want one round trip of %v", wait, d, rtt)
			}
			l.Release(t.Context())
		}
	})
}

// If the reply to an acquisition is lost, the client releases the orphaned lock.
func TestLostReplyLeavesNoOrphanedLock(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		locktest.Hold(t, a, "warm").Release(t.Context())
		redis := w.Net.Host("10.0.0.1")
		w.Net.CutOneWay([]*memnet.Host{redis}, []*memnet.Host{w.Host("a")})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := a.Acquire(ctx, "demo"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Acquire = %v, want the end of the context", err)
		}
		if info, _ := b.Inspect(t.Context(), "demo"); info.Fence == 0 {
			t.Fatal("test setup failed: Redis did not grant the lock")
		}
		w.Net.Heal()
		start := time.Now()
		l := locktest.Hold(t, b, "demo")
		if d := time.Since(start); d > 3*time.Second {
			t.Errorf("the orphaned lock stayed held for %v, want at most 3s", d)
		}
		l.Release(t.Context())
	})
}

// A hung Redis runs its buffered commands when it resumes. An abandoned request among them must not
// leave the lock held.
func TestHungRedisLeavesNoOrphanedLock(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		locktest.Hold(t, a, "warm").Release(t.Context())
		w.Redis.Pause()
		if _, err := a.Acquire(t.Context(), "demo"); err == nil {
			t.Fatal("a Redis that hangs granted a lock")
		}
		time.Sleep(2 * w.TTL)
		w.Redis.Resume()
		time.Sleep(w.TTL / 2)
		if _, err := b.TryAcquire(t.Context(), "demo"); err != nil {
			t.Errorf("TryAcquire failed %v after Redis was back: %v", w.TTL/2, err)
		}
	})
}

// A lock with the maximum TTL of one day is handed over and renewed normally.
func TestLockWithMaxTTLIsHandedOverAndRenewed(t *testing.T) {
	slow.Simulation(t)
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		day := lockclient.WithTTL(lockclient.MaxTTL)
		l := locktest.Hold(t, a, "demo", day)
		next := locktest.AcquireInBackground(t, b, "demo", day)
		time.Sleep(time.Hour)
		l.Release(t.Context())
		won := locktest.ReceiveWithin(t, time.Second, "the next", next)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		time.Sleep(lockclient.MaxTTL + time.Hour)
		if !won.Lock.Valid() {
			t.Errorf("the lock was lost: %v, want it still held", won.Lock.Err())
		}
	})
}

// A server that closes every connection immediately does not cause a reconnect storm.
func TestClosedConnectionsCauseNoReconnectStorm(t *testing.T) {
	slow.Test(t)
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var dials atomic.Int64
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
				dials.Add(1)
				here, there := net.Pipe()
				there.Close()
				return here, nil
			}
		})
		start := time.Now()
		for time.Since(start) < time.Minute {
			_, err := c.TryAcquire(t.Context(), "demo")
			var u *lockclient.UnavailableError
			if !errors.As(err, &u) || u.Cause != lockclient.CauseCut {
				t.Fatalf("TryAcquire while Redis closes connections = %v, want the cause %q", err, lockclient.CauseCut)
			}
			time.Sleep(400 * time.Millisecond)
		}
		if n := dials.Load(); n > 100 {
			t.Errorf("%d dials in a minute, want at most 100", n)
		}
	})
}

// A crashed waiter is skipped immediately, and a crashed holder is replaced within the TTL.
func TestCrashedWaiterAndHolderDoNotBlockTheQueue(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		d := w.Client("d")
		l := locktest.Hold(t, a, "demo")
		locktest.AcquireInBackground(t, b, "demo")
		third := locktest.AcquireInBackground(t, c, "demo")
		fourth := locktest.AcquireInBackground(t, d, "demo")
		time.Sleep(100 * time.Millisecond) // lets all clients subscribe
		w.Host("b").Crash()
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		l.Release(t.Context())
		won := locktest.ReceiveWithin(t, time.Second, "the one behind a process that is gone", third)
		if won.Err != nil || won.At.Sub(start) > 10*time.Millisecond {
			t.Errorf("Acquire returned after %v with error %v, want the lock immediately", won.At.Sub(start), won.Err)
		}
		start = time.Now()
		w.Host("c").Crash()
		won = locktest.ReceiveWithin(t, 2*w.TTL, "the one behind a holder that is gone", fourth)
		if won.Err != nil || won.At.Sub(start) > w.TTL {
			t.Errorf("Acquire returned after %v with error %v, want the lock within the TTL", won.At.Sub(start), won.Err)
		}
	})
}

// An unreachable waiter delays the queue only until its claim expires.
func TestUnreachableWaiterBlocksOnlyUntilClaimExpires(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		l := locktest.Hold(t, a, "demo")
		second := locktest.AcquireInBackground(t, b, "demo")
		third := locktest.AcquireInBackground(t, c, "demo")
		time.Sleep(100 * time.Millisecond) // lets b's pending requests finish
		w.Net.Isolate(w.Host("b"))
		start := time.Now()
		l.Release(t.Context())
		won := locktest.ReceiveWithin(t, w.TTL, "the one behind", third)
		claim := w.TTL / 3
		if won.Err != nil || won.At.Sub(start) > claim+50*time.Millisecond {
			t.Errorf("Acquire returned after %v with error %v, want the lock within the unreachable waiter's claim timeout of %v", won.At.Sub(start), won.Err, claim)
		}
		w.Net.Heal()
		won.Lock.Release(t.Context())
		if won := locktest.ReceiveWithin(t, w.TTL, "the one that was cut off", second); won.Err != nil || !won.Lock.Valid() {
			t.Errorf("the waiter's Acquire = %v, %v, want a valid lock", won.Lock, won.Err)
		}
	})
}

// An unreachable waiter whose claim has already expired does not delay the queue.
func TestWaiterWithExpiredClaimIsSkipped(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		l := locktest.Hold(t, a, "demo")
		locktest.AcquireInBackground(t, b, "demo")
		third := locktest.AcquireInBackground(t, c, "demo")
		time.Sleep(100 * time.Millisecond)
		w.Net.Isolate(w.Host("b"))
		time.Sleep(w.TTL/3 + time.Second)
		start := time.Now()
		l.Release(t.Context())
		won := locktest.ReceiveWithin(t, w.TTL, "the one behind", third)
		if won.Err != nil || won.At.Sub(start) > 10*time.Millisecond {
			t.Errorf("Acquire returned after %v with error %v, want the lock immediately", won.At.Sub(start), won.Err)
		}
	})
}

// An unreachable exclusive waiter blocks shared requests only until its claim expires.
func TestUnreachableWriterBlocksOnlyUntilClaimExpires(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		locktest.Hold(t, a, "demo", lockclient.Shared())
		locktest.AcquireInBackground(t, b, "demo")
		third := locktest.AcquireInBackground(t, c, "demo", lockclient.Shared())
		time.Sleep(100 * time.Millisecond)
		w.Net.Isolate(w.Host("b"))
		if won := locktest.ReceiveWithin(t, w.TTL, "the one behind", third); won.Err != nil {
			t.Error(won.Err)
		}
	})
}

// TryAcquire does not take a free slot ahead of a waiter.
func TestTryAcquireDoesNotOvertakeAWaiter(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		one := lockclient.Slots(1)
		locktest.Hold(t, a, "demo", one, lockclient.WithTTL(2*time.Second))
		locktest.AcquireInBackground(t, b, "demo", one)
		time.Sleep(100 * time.Millisecond)
		w.Net.Isolate(w.Host("a"))
		w.Net.Isolate(w.Host("b"))
		time.Sleep(3 * time.Second) // two seconds of b's claim are left
		if _, err := c.TryAcquire(t.Context(), "demo", one); !errors.Is(err, lockclient.ErrHeld) {
			t.Errorf("TryAcquire = %v, want ErrHeld", err)
		}
	})
}

// An abandoned queue expires, but a queue with an active waiter lasts for hours.
func TestQueueWithAnActiveWaiterDoesNotExpire(t *testing.T) {
	slow.Simulation(t)
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		long := lockclient.WithTTL(81 * time.Second) // no heartbeat coincides with the two-hour expiry
		locktest.Hold(t, a, "demo", long)
		locktest.AcquireInBackground(t, w.Client("b"), "demo", long)
		for range 130 {
			time.Sleep(time.Minute)
			if info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")); len(info.Waiters) != 1 {
				t.Fatalf("Inspect = %+v, want one waiter", info)
			}
		}
	})
}

// If Redis evicts either of a queue's two keys, the waiter rejoins the queue and gets the lock.
func TestWaiterRejoinsAnEvictedQueue(t *testing.T) {
	for _, key := range []string{"peer:{demo}:q", "peer:{demo}:w"} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			l := locktest.Hold(t, w.Client("a"), "demo")
			next := locktest.AcquireInBackground(t, w.Client("b"), "demo")
			w.Admin().Del(t.Context(), key)
			if err := l.Release(t.Context()); err != nil {
				t.Errorf("Release after the eviction of %s failed: %v", key, err)
			}
			if won := locktest.ReceiveWithin(t, w.TTL, "the next", next); won.Err != nil {
				t.Error(won.Err)
			}
		})
	}
}

// A waiter ignores a grant that was published before Redis last told it to wait.
func TestStaleGrantIsIgnored(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) { staleGrant(t, w, lockclient.Shared()) })
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) { staleGrant(t, w) })
}

func staleGrant(t *testing.T, w locktest.Env, opts ...lockclient.Option) {
	w = w.WithLongTTL()
	a := w.Client("a")
	b := w.Client("b")
	l := locktest.Hold(t, a, "demo", opts...)
	next := locktest.AcquireInBackground(t, b, "demo")
	admin := w.Admin()
	locktest.AwaitSubscribers(t, admin, 2) // the holder too
	ids := locktest.Must[[]string](t)(admin.HKeys(t.Context(), "peer:{demo}:w").Result())
	if len(ids) != 1 {
		t.Fatalf("the queue has %d waiters, want 1", len(ids))
	}
	process := ids[0][:strings.LastIndex(ids[0], "/")]
	for _, fence := range []uint64{1, l.Fence() - 1, l.Fence()} {
		message := fmt.Sprintf("grant %s %d %d 5000 peer:{demo}", ids[0], fence, time.Now().UnixMilli())
		if n := admin.Publish(t.Context(), "peer:process:"+process, message).Val(); n != 1 {
			t.Fatalf("PUBLISH reached %d subscribers, want 1", n)
		}
	}
	select {
	case won := <-next:
		t.Fatalf("Acquire returned fence %d and error %v, want the stale grant ignored", won.Lock.Fence(), won.Err)
	case <-time.After(100 * time.Millisecond):
	}
	l.Release(t.Context())
	if won := locktest.ReceiveWithin(t, w.TTL, "the next", next); won.Err != nil || won.Lock.Fence() <= l.Fence() {
		t.Errorf("the waiter's Acquire failed or did not raise the fence: error = %v, want a lock with a fence above %d", won.Err, l.Fence())
	}
}

// If a lock's key is deleted or overwritten, the holder reports the lock as lost.
func TestDeletedOrOverwrittenKeyLosesTheLock(t *testing.T) {
	for name, tamper := range map[string]func(w locktest.Env){
		"deleted":         func(w locktest.Env) { w.Admin().Del(context.Background(), "peer:{demo}") },
		"flushed":         func(w locktest.Env) { w.Admin().FlushAll(context.Background()) },
		"shared, deleted": func(w locktest.Env) { w.Admin().Del(context.Background(), "peer:{demo}:h") },
		"replaced":        func(w locktest.Env) { w.Admin().Set(context.Background(), "peer:{demo}", "something", 0) },
		"a list": func(w locktest.Env) {
			c := w.Admin()
			c.Del(context.Background(), "peer:{demo}")
			c.LPush(context.Background(), "peer:{demo}", "something")
		},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
				w = w.WithSafeTTL()
				a := w.Client("a")
				var opts []lockclient.Option
				if name == "shared, deleted" {
					opts = append(opts, lockclient.Shared())
				}
				l := locktest.Hold(t, a, "demo", opts...)
				lost := lostAt(l)
				tamper(w)
				locktest.ReceiveWithin(t, w.TTL, "the loss", lost)
				if err := l.Release(t.Context()); !errors.Is(err, lockclient.ErrLost) {
					t.Errorf("Release = %v, want ErrLost", err)
				}
				_, err := a.TryAcquire(t.Context(), "demo")
				var u *lockclient.UnavailableError
				switch name {
				case "a list", "replaced":
					if !errors.As(err, &u) || u.Cause != lockclient.CauseWrongType {
						t.Errorf("error = %v, want CauseWrongType", err)
					}
				case "flushed":
					if isMiniredis := w.Net != nil; isMiniredis && err != nil {
						t.Error(err)
					} else if !isMiniredis {
						wantCause(t, "a request after the flush", err, lockclient.CauseNewPrimary)
					}
				default:
					if err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// ForceRelease notifies the holder and grants the lock to the next waiter in one round trip.
func TestForceReleaseNotifiesTheHolderAndGrantsToTheNextWaiter(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		if _, err := c.ForceRelease(t.Context(), "demo"); !errors.Is(err, lockclient.ErrNotHeld) {
			t.Errorf("ForceRelease = %v, want ErrNotHeld", err)
		}
		l := locktest.Hold(t, a, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		locktest.AwaitSubscribers(t, w.Admin(), 2)
		time.Sleep(200 * time.Millisecond) // waits out the renewal that follows the holder's subscription
		lost := lostAt(l)
		start := time.Now()
		info := locktest.Must[lockclient.Info](t)(c.ForceRelease(t.Context(), "demo"))
		if info.Holder == nil || info.Holder.Node != "a" || info.Fence != l.Fence() {
			t.Errorf("ForceRelease = %+v, want client \"a\" as the evicted holder", info)
		}
		limit := 10*time.Millisecond + w.Slack
		if d := locktest.ReceiveWithin(t, w.TTL, "the loss", lost).Sub(start); d > limit {
			t.Errorf("the loss was reported after %v, want at most %v", d, limit)
		}
		if !errors.Is(l.Err(), lockclient.ErrForced) || !errors.Is(l.Err(), lockclient.ErrLost) {
			t.Errorf("Lock.Err() = %v, want ErrForced and ErrLost", l.Err())
		}
		won := locktest.ReceiveWithin(t, w.TTL, "the next", next)
		if won.Err != nil || won.At.Sub(start) > limit || won.Lock.Fence() <= l.Fence() {
			t.Errorf("the waiter's error = %v after %v, fence %d after %d, want a prompt grant with a higher fence", won.Err, won.At.Sub(start), won.Lock.Fence(), l.Fence())
		}
		if err := l.Release(t.Context()); !errors.Is(err, lockclient.ErrLost) {
			t.Errorf("Release = %v, want ErrLost", err)
		}
		if !won.Lock.Valid() {
			t.Error("the old holder's Release invalidated the new holder's lock")
		}
	})
}

// ForceRelease is not retried after a lost reply, because a retry would evict the next holder.
func TestForceReleaseIsNotRetriedAfterALostReply(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		_, _ = c.ForceRelease(t.Context(), "warm")
		locktest.Hold(t, a, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		time.Sleep(time.Second)
		w.Net.CutOneWay([]*memnet.Host{w.Net.Host("10.0.0.1")}, []*memnet.Host{w.Host("c")})
		time.AfterFunc(100*time.Millisecond, func() {
			w.Host("c").ResetStreams()
			w.Net.Heal()
		})
		if _, err := c.ForceRelease(t.Context(), "demo"); !errors.As(err, new(*lockclient.UnavailableError)) {
			t.Errorf("ForceRelease = %v, want an UnavailableError", err)
		}
		won := locktest.ReceiveWithin(t, time.Second, "the next", next)
		time.Sleep(time.Second)
		if won.Err != nil || !won.Lock.Valid() {
			t.Errorf("the next holder has lost the lock: %v", won.Err)
		}
	})
}

// ForceRelease notifies every holder of a shared lock.
func TestForceReleaseNotifiesAllSharedHolders(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		lost := []<-chan time.Time{lostAt(locktest.Hold(t, a, "demo", lockclient.Shared())), lostAt(locktest.Hold(t, b, "demo", lockclient.Shared()))}
		next := locktest.AcquireInBackground(t, c, "demo")
		time.Sleep(time.Second) // lets all clients subscribe
		info := locktest.Must[lockclient.Info](t)(c.ForceRelease(t.Context(), "demo"))
		if len(info.Holders) != 2 || info.ExpiresIn > w.TTL || info.ExpiresIn < w.TTL/2 {
			t.Errorf("ForceRelease = %+v, want clients \"a\" and \"b\" as the evicted holders", info)
		}
		for _, l := range lost {
			locktest.ReceiveWithin(t, 10*time.Millisecond, "the loss", l)
		}
		if won := locktest.ReceiveWithin(t, 10*time.Millisecond, "the next", next); won.Err != nil {
			t.Error(won.Err)
		}
	})
}

// If a lock's key is deleted, the holder is notified as soon as a waiter takes over, rather than at
// its next renewal.
func TestHolderOfDeletedKeyIsNotifiedOnTakeover(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		l := locktest.Hold(t, w.Client("a"), "demo", lockclient.WithTTL(4*w.TTL)) // renewed after the waiter's heartbeat
		next := locktest.AcquireInBackground(t, w.Client("b"), "demo")
		time.Sleep(200 * time.Millisecond) // lets both clients subscribe
		lost := lostAt(l)
		w.Admin().Del(t.Context(), "peer:{demo}")
		won := locktest.ReceiveWithin(t, w.TTL, "the next", next)
		if d := locktest.ReceiveWithin(t, w.TTL, "the loss", lost).Sub(won.At); won.Err != nil || d > 10*time.Millisecond {
			t.Errorf("the loss was reported %v after the next grant (error %v), want at most 10ms", d, won.Err)
		}
		if !errors.Is(l.Err(), lockclient.ErrForced) {
			t.Errorf("Lock.Err() = %v, want ErrForced", l.Err())
		}
	})
}
