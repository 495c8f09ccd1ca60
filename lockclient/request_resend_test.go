package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A request that is resent after a lost reply keeps its place in the queue, ahead of later
// arrivals.
func TestResentRequestKeepsItsQueuePosition(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		a := w.Client("a")
		c := w.Client("c")
		l := locktest.Hold(t, a, "demo")
		var behind <-chan locktest.AcquireResult
		lose := &locktest.ReplyDropper{Meanwhile: func() {
			for len(inspect(a).Waiters) == 0 { // the answer may be to an earlier command
				time.Sleep(time.Millisecond)
			}
			behind = locktest.AcquireInBackground(t, c, "demo")
		}}
		b := w.Client("b", lose.On)
		locktest.Hold(t, b, "warm").Release(t.Context()) // opens b's connection and loads the scripts
		lose.Armed.Store(true)
		first := locktest.AcquireInBackground(t, b, "demo")
		if lose.Armed.Load() {
			t.Fatal("test setup failed: no reply was lost")
		}
		info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo"))
		var nodes []string
		for _, waiter := range info.Waiters {
			nodes = append(nodes, waiter.Node)
		}
		if got := fmt.Sprint(nodes); got != "[b c]" {
			t.Errorf("nodes waiting for the lock = %s, want [b c]", got)
		}
		for i, next := range []<-chan locktest.AcquireResult{first, behind} {
			if err := l.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			won := locktest.ReceiveWithin(t, w.Slack+10*time.Second, fmt.Sprint("the Acquire of waiter ", i+1), next)
			if won.Err != nil {
				t.Fatal(won.Err)
			}
			l = won.Lock
		}
	})
}

// A resent semaphore request takes only one slot, with or without other holders.
func TestResentRequestTakesOneSlot(t *testing.T) {
	inEveryEnv(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		a := w.Client("a")
		slots := lockclient.Slots(3)
		held := 0
		lose := &locktest.ReplyDropper{Meanwhile: func() {
			for len(inspect(a).Holders) == held && t.Context().Err() == nil {
				time.Sleep(time.Millisecond)
			}
		}}
		b := w.Client("b", lose.On)
		locktest.Hold(t, b, "warm").Release(t.Context())
		for others := range 2 {
			held = others
			if others > 0 {
				locktest.Hold(t, a, "demo", slots)
			}
			lose.Armed.Store(true)
			l := locktest.Hold(t, b, "demo", slots)
			if lose.Armed.Load() {
				t.Fatal("test setup failed: no reply was lost")
			}
			if info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")); len(info.Holders) != others+1 {
				t.Errorf("the lock has %d holders, want %d: %+v", len(info.Holders), others+1, info.Holders)
			}
			if err := l.Release(t.Context()); err != nil {
				t.Error(err)
			}
			if info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")); len(info.Holders) != others {
				t.Errorf("the lock has %d holders after the release, want %d", len(info.Holders), others)
			}
		}
	})
}

// A release is resent after a lost reply and finds the lock gone. The client cannot tell success
// from an earlier deletion, so it reports a connection error rather than a loss.
func TestResentReleaseDoesNotReportALoss(t *testing.T) {
	for _, story := range []string{"alone", "shared", "handed over", "deleted"} {
		t.Run(story, func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				lose := &locktest.ReplyDropper{Meanwhile: func() {}} // there is an answer, so the release has run
				a := w.Client("a", lose.On)
				b := w.Client("b")
				var opts []lockclient.Option
				if story == "shared" {
					opts = append(opts, lockclient.Shared())
				}
				locktest.Hold(t, a, "warm", opts...).Release(t.Context())
				l := locktest.Hold(t, a, "demo", opts...)
				switch story {
				case "handed over":
					locktest.AcquireInBackground(t, b, "demo")
				case "deleted":
					w.Admin().Del(t.Context(), "peer:{demo}")
				}
				lose.Armed.Store(true)
				err := l.Release(t.Context())
				var u *lockclient.UnavailableError
				if errors.Is(err, lockclient.ErrLost) || !errors.As(err, &u) || u.Cause != lockclient.CauseCut {
					t.Errorf("Release = %v, want %q and no loss", err, lockclient.CauseCut)
				}
				if s := a.Stats(); s.Lost != 0 || !s.Up {
					t.Errorf("Stats = %+v, want Redis up and nothing lost", s)
				}
				h := inspect(b).Holder
				wrongHolder := h != nil && h.Node != "b"
				if (h != nil) != (story == "handed over") || wrongHolder {
					t.Errorf(`holder after the release = %v, want holder "b" after a handover and otherwise none`, h)
				}
			})
		})
	}
}

// With AtLeast, the key outlives the release. A resent release therefore reports a loss only if the
// key disappeared before that period ended.
func TestResentReleaseDetectsKeyDeletedDuringMinimumHoldTime(t *testing.T) {
	for _, tt := range []struct {
		ttl, waited, keep, resent time.Duration
		deleted                   bool
	}{
		{ttl: 15 * time.Second, keep: time.Hour, deleted: true},
		{ttl: 15 * time.Second, keep: 10 * time.Second, deleted: true},
		{ttl: 15 * time.Second, waited: time.Minute, keep: 30 * time.Second, deleted: true},
		{ttl: time.Second, keep: 1500 * time.Millisecond, resent: 1800 * time.Millisecond},
	} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			w.TTL = tt.ttl
			lose := &locktest.ReplyDropper{Meanwhile: func() { time.Sleep(tt.resent) }}
			a := w.Client("a", lose.On)
			warm := locktest.Hold(t, a, "warm")
			warm.AtLeast(time.Hour)
			warm.Release(t.Context())
			before := locktest.Hold(t, w.Client("b"), "demo")
			time.AfterFunc(tt.waited, func() { before.Release(context.Background()) })
			l := locktest.Must[*lockclient.Lock](t)(a.Acquire(t.Context(), "demo"))
			l.AtLeast(tt.keep)
			if tt.deleted {
				w.Admin().Del(t.Context(), "peer:{demo}")
			}
			lose.Armed.Store(true)
			if err := l.Release(t.Context()); errors.Is(err, lockclient.ErrLost) != tt.deleted {
				t.Errorf("%+v: Release = %v, want ErrLost only if the key was deleted", tt, err)
			}
		})
	}
}

// After a suspension, Release reports an expired lease even if the expiry timer has not fired yet.
func TestReleaseAfterSuspensionReportsExpiry(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		l := locktest.Hold(t, a, "demo")
		l.Oversleep()
		if err := l.Release(t.Context()); !errors.Is(err, lockclient.ErrLost) || !errors.Is(err, lockclient.ErrExpired) {
			t.Errorf("Release = %v, want ErrLost and ErrExpired", err)
		}
		a.Close()
		if h := inspect(w.Client("b")).Holder; h != nil {
			t.Errorf("holder after Release = %v, want none", h)
		}
	})
}

// After a suspension, whichever method is called first reports the loss.
func TestLockIsReportedLostAfterTheHostSleepsPastItsLease(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		for method, knows := range map[string]func(*lockclient.Lock) bool{
			"Valid":   func(l *lockclient.Lock) bool { return !l.Valid() },
			"Err":     func(l *lockclient.Lock) bool { return errors.Is(l.Err(), lockclient.ErrExpired) },
			"Context": func(l *lockclient.Lock) bool { return l.Context().Err() != nil },
		} {
			l := locktest.Hold(t, a, method)
			l.Oversleep()
			if !knows(l) {
				t.Errorf("Lock.%s reports the lock as held after a suspension, want it lost", method)
			}
		}
	})
}

// inspect returns the state of the lock demo, or the zero Info after an error.
func inspect(c *lockclient.Client) lockclient.Info {
	info, _ := c.Inspect(context.Background(), "demo")
	return info
}

// A grant's reply is lost and the next dial is refused, as when a proxy restarts. The client must
// still release the orphaned lock.
func TestOrphanedLockIsReleasedDespiteARefusedDial(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		var refuse atomic.Bool
		lose := &locktest.ReplyDropper{Meanwhile: func() {
			for inspect(a).Holder == nil {
				time.Sleep(time.Millisecond)
			}
			refuse.Store(true)
		}}
		b := w.Client("b", func(cfg *lockclient.Config) {
			dial := cfg.Dial
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if refuse.Load() {
					return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
				}
				return dial(ctx, network, addr)
			}
		}, lose.On)
		locktest.Hold(t, b, "warm").Release(t.Context())
		lose.Armed.Store(true)
		if _, err := b.TryAcquire(t.Context(), "demo", lockclient.WithTTL(time.Hour)); err == nil {
			t.Fatal("test setup failed: no reply was lost")
		}
		refuse.Store(false)
		time.Sleep(time.Minute)
		if i := inspect(a); i.Holder != nil {
			t.Errorf("the lock is held by %v for %v more after a failed TryAcquire, want it free", i.Holder, i.ExpiresIn)
		}
	})
}
