package lockclient_test

import (
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// With AtLeast, a lock stays held for the minimum time however it is released. The next waiter then
// gets it.
func TestMinimumHoldTimeKeepsTheLockAfterRelease(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		const keep = 3 * time.Second
		for name, release := range map[string]func(l *lockclient.Lock, holder *lockclient.Client) error{
			"by its holder":        func(l *lockclient.Lock, _ *lockclient.Client) error { return l.Release(t.Context()) },
			"when a client closes": func(_ *lockclient.Lock, holder *lockclient.Client) error { return holder.Close() },
			"by its handle": func(l *lockclient.Lock, holder *lockclient.Client) error {
				h := l.Handle()
				if h.IsZero() {
					return l.Release(t.Context()) // a client with an in-memory dialer has no Handle
				}
				h = viaJSON(t, h)
				holder.Abandon()
				return h.Release(t.Context(), alreadyDead())
			},
		} {
			began := time.Now()
			a := w.Client("a")
			b := w.Client("b")
			l := locktest.HoldAtLeast(t, a, name, keep)
			if err := release(l, a); err != nil {
				t.Errorf("%s: Release failed: %v", name, err)
			}
			released := time.Now()
			_, err := b.TryAcquire(t.Context(), name)
			if time.Since(began) < keep && !errors.Is(err, lockclient.ErrHeld) {
				t.Errorf("%s: TryAcquire right after the release = %v, want ErrHeld", name, err)
			}
			if held, ok := errors.AsType[*lockclient.HeldError](err); ok && held.Holder.String() != "a (test)" {
				t.Errorf(`%s: HeldError.Holder = %v, want "a (test)" without a PID because the job has finished`, name, held.Holder)
			}
			won := locktest.ReceiveWithin(t, 20*time.Second, "the waiting Acquire to return", locktest.AcquireInBackground(t, b, name))
			if won.Err != nil {
				t.Fatalf("%s: the waiter's Acquire failed: %v", name, won.Err)
			}
			if took := time.Since(began); took < keep || time.Since(released) > keep+2*time.Second {
				t.Errorf("%s: the waiter got the lock %v after the first Acquire, want %v", name, took, keep)
			}
		}
	})
}

// When the AtLeast period ends, the first live waiter gets the lock immediately rather than at its
// next heartbeat.
func TestWaiterAcquiresAsSoonAsMinimumHoldTimeEnds(t *testing.T) {
	for _, gone := range []bool{false, true} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			const keep = 3 * time.Second
			w.TTL = time.Hour
			began := time.Now()
			l := locktest.HoldAtLeast(t, w.Client("a"), "demo", keep)
			next := locktest.AcquireInBackground(t, w.Client("b"), "demo")
			second := locktest.AcquireInBackground(t, w.Client("c"), "demo")
			time.Sleep(time.Second) // lets all clients subscribe
			if gone {
				w.Host("b").Crash()
				next = second
			}
			if err := l.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			won := locktest.ReceiveWithin(t, w.TTL, "the waiting Acquire to return", next)
			if took := won.At.Sub(began); won.Err != nil || took < keep || took > keep+20*time.Millisecond {
				t.Errorf("first waiter gone = %v: Acquire returned after %v with error %v, want the lock after %v", gone, took, won.Err, keep)
			}
		})
	}
}

// If the AtLeast period has already passed, Release frees the lock immediately.
func TestReleaseAfterMinimumHoldTimeFreesTheLock(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		l := locktest.HoldAtLeast(t, a, "long", 50*time.Millisecond)
		time.Sleep(60 * time.Millisecond)
		if err := l.Release(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := b.TryAcquire(t.Context(), "long"); err != nil {
			t.Errorf("TryAcquire after the AtLeast period failed: %v", err)
		}
		shared := locktest.Hold(t, a, "shared", lockclient.Shared())
		for _, err := range []error{l.AtLeast(-time.Second), l.AtLeast(lockclient.MaxAtLeast + 1), shared.AtLeast(time.Second)} {
			if !errors.Is(err, lockclient.ErrBadTTL) {
				t.Errorf("invalid AtLeast call = %v, want ErrBadTTL", err)
			}
		}
	})
}

// AtLeast stores the period in Redis before it returns, so the period applies even if the holder
// crashes.
func TestMinimumHoldTimeIsStoredInRedisSynchronously(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		l := locktest.Hold(t, a, "demo")
		w.Refuse("BUSY Redis is busy running a script")
		time.AfterFunc(2*time.Second, func() { w.Refuse("") })
		start := time.Now()
		if err := l.AtLeast(time.Hour); err != nil || time.Since(start) < 2*time.Second {
			t.Fatalf("AtLeast = %v after %v, want nil when Redis answers", err, time.Since(start))
		}
		time.Sleep(w.TTL) // renewals do not shorten it
		a.Abandon()
		if left := inspect(b).ExpiresIn + time.Since(start); (left - time.Hour).Abs() > time.Second {
			t.Errorf("the lock expires in %v, want an hour", left)
		}

		l = locktest.Hold(t, b, "other")
		w.Refuse("BUSY Redis is busy running a script")
		if err := l.AtLeast(time.Hour); !errors.Is(err, lockclient.ErrLost) {
			t.Errorf("AtLeast without a reply from Redis = %v, want a lost lock", err)
		}
	})
}
