package lockclient_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

const handOverRoundTrip = 20 * time.Millisecond

// withDistantServer runs f against a single server whose term is old.
func withDistantServer(t *testing.T, f func(t *testing.T, w locktest.Env, p *fakePrimary)) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		w.Net.SetDefault(memnet.Link{Latency: handOverRoundTrip / 2})
		f(t, w, p)
	})
}

// busyClient returns a client that is subscribed, trusts the term, and has opened its connections. Its next check of the
// term is more than a second away.
func busyClient(t *testing.T, w locktest.Env, name string, change ...func(*lockclient.Config)) *lockclient.Client {
	c := w.Client(name, change...)
	for range 4 {
		l := locktest.Hold(t, c, "warm")
		next := locktest.AcquireInBackground(t, c, "warm")
		go lockOnce(context.Background(), c, "beside")
		l.Release(t.Context())
		locktest.ReceiveWithin(t, time.Second, "the warm-up", next).Lock.Release(t.Context())
	}
	return c
}

// handOver releases l, and returns the result of the waiter and the round trips until it had that.
func handOver(t *testing.T, l *lockclient.Lock, next <-chan locktest.AcquireResult) (locktest.AcquireResult, int) {
	t.Helper()
	began := time.Now()
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	won := locktest.ReceiveWithin(t, time.Minute, "the hand-over", next)
	return won, int(won.At.Sub(began) / handOverRoundTrip)
}

func TestRoundTripsOfAHandOver(t *testing.T) {
	for name, tt := range map[string]struct {
		isSameClient bool
		silence      time.Duration
		options      []lockclient.Option
		want         int
	}{
		"between two clients":     {want: 1},
		"within one client":       {isSameClient: true, want: 1},
		"after 200 ms of silence": {silence: 200 * time.Millisecond, want: 1},
		"after 300 ms of silence": {silence: 300 * time.Millisecond, want: 2},
		"with a TTL of 30 s":      {options: []lockclient.Option{lockclient.WithTTL(30 * time.Second)}, want: 1},
		"with a TTL of 31 s":      {options: []lockclient.Option{lockclient.WithTTL(31 * time.Second)}, want: 2},
		"to a shared waiter":      {options: []lockclient.Option{lockclient.Shared()}, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
				a := busyClient(t, w, "a")
				b := a
				if !tt.isSameClient {
					b = busyClient(t, w, "b")
				}
				l := locktest.Hold(t, a, "demo")
				next := locktest.AcquireInBackground(t, b, "demo", tt.options...)
				time.Sleep(tt.silence)
				if tt.isSameClient { // a further waiter's request is in flight, which the release must not wait for
					go lockOnce(context.Background(), a, "demo")
					time.Sleep(time.Millisecond)
				}
				won, trips := handOver(t, l, next)
				if won.Err != nil || trips != tt.want {
					t.Fatalf("Acquire = %v after %d round trips, want a grant after %d", won.Err, trips, tt.want)
				}
				info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo"))
				if left := time.Until(won.Lock.Deadline()); left < w.TTL*9/10 || left > info.ExpiresIn {
					t.Errorf("the holder counts on %v, and Redis keeps the lock for %v; want nearly %v, and no more than Redis", left, info.ExpiresIn, w.TTL)
				}
				if won.Lock.Fence() <= l.Fence() {
					t.Errorf("fence = %d, want more than %d", won.Lock.Fence(), l.Fence())
				}
			})
		})
	}
}

func TestHandOverInANewTermWaitsForThePause(t *testing.T) {
	for name, begin := range map[string]func(locktest.Env, *fakePrimary){
		"a restart":     func(_ locktest.Env, p *fakePrimary) { p.restart() },
		"an eviction":   func(_ locktest.Env, p *fakePrimary) { p.change(func() { p.evicted++ }) },
		"a lost record": func(w locktest.Env, _ *fakePrimary) { w.Admin().Del(context.Background(), "peer:term") },
	} {
		t.Run(name, func(t *testing.T) {
			withDistantServer(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				b := busyClient(t, w, "b")
				l := locktest.Hold(t, b, "demo")
				next := locktest.AcquireInBackground(t, b, "demo")
				begin(w, p)
				began := time.Now()
				if won, _ := handOver(t, l, next); won.Err != nil || won.At.Sub(began) < w.TTL {
					t.Errorf("Acquire = %v after %v, want a grant after the pause of %v", won.Err, won.At.Sub(began), w.TTL)
				}
			})
		})
	}
}

func TestHandOverOnAWritableReplicaIsNoGrant(t *testing.T) {
	withDistantServer(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		b := busyClient(t, w, "b")
		l := locktest.Hold(t, b, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		p.change(func() { p.isReplica = true })
		l.Release(t.Context())
		select {
		case won := <-next:
			if won.Err == nil {
				t.Error("the waiter holds the lock, want it to wait or fail")
			}
		case <-time.After(time.Second):
		}
	})
}

func TestVetoRefusesAHandOver(t *testing.T) {
	withDistantServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		var differs atomic.Bool
		b := busyClient(t, w, "b", func(cfg *lockclient.Config) {
			cfg.Veto = func() error {
				if differs.Load() {
					return errors.New("the other members use another Redis")
				}
				return nil
			}
		})
		l := locktest.Hold(t, b, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		differs.Store(true)
		l.Release(t.Context())
		select {
		case won := <-next:
			if causeOf(won.Err) != lockclient.CauseDiffers {
				t.Errorf("Acquire = %v, want CauseDiffers", won.Err)
			}
		case <-time.After(time.Second):
		}
	})
}

// The waiter's last answer has no fence, so it cannot tell a new grant from a delayed one.
func TestWaiterBehindAnotherLibraryConfirmsItsGrant(t *testing.T) {
	withDistantServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		a, b := busyClient(t, w, "a"), busyClient(t, w, "b")
		admin := w.Admin()
		admin.Set(t.Context(), "peer:{demo}", "token", time.Minute)
		next := locktest.AcquireInBackground(t, b, "demo")
		admin.Del(t.Context(), "peer:{demo}")
		began := time.Now()
		if _, err := a.TryAcquire(t.Context(), "demo"); !errors.Is(err, lockclient.ErrHeld) { // it hands the lock over
			t.Fatalf("TryAcquire = %v, want ErrHeld", err)
		}
		won := locktest.ReceiveWithin(t, time.Second, "the hand-over", next)
		if trips := won.At.Sub(began) / handOverRoundTrip; won.Err != nil || trips != 2 {
			t.Errorf("Acquire = %v after %d round trips, want a grant after 2", won.Err, trips)
		}
	})
}

func TestWaiterWithoutASubscriptionBlocksOnlyItsClaim(t *testing.T) {
	withDistantServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		a := busyClient(t, w, "a")
		var f locktest.Firewall
		b := busyClient(t, w, "b", f.Between(w.Host("b")))
		l := locktest.Hold(t, a, "demo")
		locktest.AcquireInBackground(t, b, "demo")
		f.Forget(time.Hour)
		f.BreakAll() // as when its process is killed
		time.Sleep(2 * handOverRoundTrip)
		l.Release(t.Context())
		info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo"))
		if info.Holder == nil || info.ExpiresIn > w.TTL/3 {
			t.Errorf("the lock is held by %v for %v, want it held for at most %v", info.Holder, info.ExpiresIn, w.TTL/3)
		}
	})
}
