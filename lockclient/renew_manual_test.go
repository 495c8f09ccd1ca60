package lockclient_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// With automatic renewal disabled, a lock lasts only as long as the caller keeps renewing it.
func TestManualRenewalKeepsTheLockOnlyWhileRenewed(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		if w.Net == nil {
			w.TTL = 4 * time.Second
			w.Slack = 20 * time.Second
		}
		ctx := t.Context()
		a := w.Client("a")
		b := w.Client("b")
		l := locktest.Must[*lockclient.Lock](t)(a.Acquire(ctx, "demo", lockclient.WithPID(4242)))
		l.DisableAutoRenew()
		if h := locktest.Must[lockclient.Info](t)(b.Inspect(ctx, "demo")).Holder; h == nil || h.PID != 4242 || h.Command != "test" {
			t.Errorf("holder = %v, want process 4242", h)
		}
		for range 8 {
			time.Sleep(w.TTL / 4)
			before := time.Now()
			if err := l.Renew(ctx); err != nil {
				t.Fatal(err)
			}
			if until := l.Deadline(); until.Sub(before) < w.TTL-w.TTL/50 || time.Until(until) > w.TTL {
				t.Errorf("after Renew the lease has %v left, want about %v", time.Until(until), w.TTL)
			}
			if d := l.Deadlines(0); !d.Hold.Equal(l.Deadline()) || d.Next.Sub(before) < w.TTL {
				t.Errorf("after Renew, Deadlines.Next is in %v, want at least %v; Hold = %v, want %v", d.Next.Sub(before), w.TTL, d.Hold, l.Deadline())
			}
		}
		if renewed := a.Stats().Renewed; renewed != 8 {
			t.Errorf("the lock was renewed %d times, want only the caller's 8 renewals", renewed)
		}
		until := l.Deadline()
		// With this TTL, the waiter's first heartbeat is not due for 30 seconds.
		next := locktest.Must[*lockclient.Lock](t)(b.Acquire(ctx, "demo", lockclient.WithTTL(time.Hour)))
		if early := time.Until(until); early > 0 {
			t.Errorf("the next holder got the lock %v before the previous lease expired", early)
		} else if early < -time.Second-w.Slack {
			t.Errorf("the next holder got the lock %v after the previous lease expired, want it promptly", -early)
		}
		if err := l.Renew(ctx); !errors.Is(err, lockclient.ErrLost) || !errors.Is(err, lockclient.ErrExpired) {
			t.Errorf("Renew after the lease expired = %v, want ErrLost and ErrExpired", err)
		}
		if err := next.Release(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A manually renewed lock is not included in the automatic renewals of other locks.
func TestManualLockIsNotRenewedWithOtherLocks(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		locktest.Hold(t, c, "other")
		for range 10 {
			l := locktest.Hold(t, c, "demo")
			l.DisableAutoRenew()
			time.Sleep(w.TTL + 100*time.Millisecond)
			if l.Valid() {
				t.Errorf("the manual lock is valid for %v more without a Renew, want it expired", time.Until(l.Deadline()))
			}
			_ = l.Release(t.Context())
			time.Sleep(437 * time.Millisecond)
		}
	})
}

func TestRenewFailsIfRedisHangsOrTheLockWasReleased(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		ctx := t.Context()
		a := w.Client("a")
		b := w.Client("b")
		long := lockclient.WithTTL(time.Minute)
		l := locktest.Must[*lockclient.Lock](t)(a.Acquire(ctx, "demo", long))
		l.DisableAutoRenew()
		w.Redis.Stall()
		short, cancel := context.WithTimeout(ctx, w.TTL/5)
		defer cancel()
		if err := l.Renew(short); !errors.Is(err, context.DeadlineExceeded) || !l.Valid() {
			t.Errorf("Renew while Redis is stalled = %v, valid %v, want DeadlineExceeded and true", err, l.Valid())
		}
		w.Redis.Heal()
		if err := l.Renew(ctx); err != nil {
			t.Errorf("Renew after Redis is back = %v, want nil", err)
		}
		if err := l.Release(ctx); err != nil {
			t.Error(err)
		}
		if err := l.Renew(ctx); !errors.Is(err, lockclient.ErrReleased) {
			t.Errorf("Renew after Release = %v, want ErrReleased", err)
		}

		l = locktest.Must[*lockclient.Lock](t)(a.Acquire(ctx, "demo", long))
		l.DisableAutoRenew()
		locktest.AwaitSubscribers(t, w.Admin(), 1)
		locktest.Must[lockclient.Info](t)(b.ForceRelease(ctx, "demo"))
		select {
		case <-l.Lost():
		case <-time.After(w.TTL/4 + 100*w.Slack):
			t.Error("the holder was not notified of the forced release")
		}
		if err := l.Renew(ctx); !errors.Is(err, lockclient.ErrForced) {
			t.Errorf("Renew after a forced release = %v, want ErrForced", err)
		}
	})
}

// A handover grants only part of the TTL. If Redis pauses just then, TopUp waits and still extends
// the lease.
func TestTopUpExtendsTheLeaseAfterARedisPause(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		const ttl = 12 * time.Second // a handover grants a third of it
		l := locktest.Hold(t, w.Client("a"), "demo")
		next := locktest.AcquireInBackground(t, w.Client("b"), "demo", lockclient.WithTTL(ttl))
		time.Sleep(time.Second) // lets the waiter subscribe
		if err := l.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		won := locktest.ReceiveWithin(t, time.Minute, "the waiting Acquire to return", next)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		w.Redis.Pause()
		time.AfterFunc(time.Until(won.Lock.Deadline())/2, w.Redis.Resume)
		won.Lock.TopUp(t.Context())
		if left := time.Until(won.Lock.Deadline()); left < ttl/2 {
			t.Errorf("after TopUp the lease has %v left, want at least half of %v", left, ttl)
		}
	})
}
