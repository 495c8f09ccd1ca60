package servertest_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A firewall silently drops a holder's connections, and in some cases new ones for a while. The
// holder must keep its lock. In the worst case a renewal is just due, with 2/3 of the TTL left, and
// each failed attempt uses 1/8 of the TTL.
func TestHolderWithDeadConnectionsKeepsItsLock(t *testing.T) {
	for _, password := range []string{"", "secret"} { // with a password, the authentication reply is lost too
		for _, eighths := range []time.Duration{0, 1, 2} {
			t.Run(fmt.Sprintf("password=%v/eighths=%d", password != "", eighths), func(t *testing.T) {
				locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
					if password != "" {
						w.Redis.(*testredis.Simulated).Mini().RequireAuth(password)
					}
					worst := w.TTL
					for phase := time.Duration(0); phase < w.TTL/3; phase += w.TTL / 30 {
						f := &locktest.Firewall{}
						a := w.Client("a", f.Between(w.Host("a")), func(cfg *lockclient.Config) {
							cfg.URL = "redis://:" + password + "@" + w.Redis.Addr()
						})
						l := locktest.Hold(t, a, fmt.Sprint("demo", phase))
						time.Sleep(w.TTL + phase)
						f.Forget(w.TTL * eighths / 8)
						for start := time.Now(); time.Since(start) < w.TTL; time.Sleep(w.TTL / 1000) {
							worst = min(worst, time.Until(l.Deadline()))
						}
						a.Close()
					}
					want := w.TTL*2/3 - w.TTL*(eighths+1)/8 - w.TTL/500
					t.Logf("%v of %v left at worst", worst, w.TTL)
					if worst < want {
						t.Errorf("the remaining lease dropped to %v (TTL %v), want at least %v", worst, w.TTL, want)
					}
				})
			})
		}
	}
}

// A call that finds its connection dead is resent on a new connection, and Redis is not reported as
// down.
func TestCallsWithDeadConnectionsAreResent(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		f := &locktest.Firewall{}
		var down []lockclient.Event
		a := w.Client("a", f.Between(w.Host("a")), func(cfg *lockclient.Config) {
			cfg.OnEvent = func(e lockclient.Event) {
				if e.Type == lockclient.RedisDown {
					down = append(down, e)
				}
			}
		})
		b := w.Client("b")
		const soon = 2*time.Second + 10*time.Millisecond
		for phase := range 20 {
			other := locktest.Hold(t, b, "other")
			next := locktest.AcquireInBackground(t, a, "other")
			time.Sleep(20*time.Second + time.Duration(phase)*500*time.Millisecond)
			var l *lockclient.Lock
			for _, call := range []struct {
				what  string
				limit time.Duration
				do    func() error
			}{
				{"the turn of a waiter", soon + w.TTL/6, func() error { // a waiter polls twice per claim period
					other.Release(t.Context())
					won := locktest.ReceiveWithin(t, time.Minute, "the turn", next)
					l = won.Lock
					return won.Err
				}},
				{"a release", soon, func() error { return l.Release(t.Context()) }},
				{"an acquisition", soon, func() (err error) {
					l, err = a.TryAcquire(t.Context(), "new")
					return err
				}},
			} {
				f.Forget(0)
				start := time.Now()
				err := call.do()
				if took := time.Since(start); err != nil || took > call.limit {
					t.Errorf("%s took %v, want %v at most; error %v", call.what, took, call.limit, err)
				}
			}
			if err := l.Release(t.Context()); err != nil {
				t.Error(err)
			}
			f.Forget(0)
			time.Sleep(10 * time.Second)
		}
		if len(down) > 0 {
			t.Errorf("Redis was reported down %d times, want 0; first: %+v", len(down), down[0])
		}
	})
}

// The client opens only a limited number of new connections to a slow or stalled Redis. It needs some once a
// round trip takes longer than the 1.9 s between two renewals.
func TestClientOpensFewConnectionsToSlowRedis(t *testing.T) {
	slow.Simulation(t)
	for rtt, limit := range map[time.Duration]int{time.Second: 0, 2500 * time.Millisecond: 6, 4 * time.Second: 6, 0: 150} {
		t.Run(rtt.String(), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				f := &locktest.Firewall{}
				a := w.Client("a", f.Between(w.Host("a")))
				locktest.Hold(t, a, "demo")
				locktest.AcquireInBackground(t, a, "demo")
				time.Sleep(time.Minute)
				before := f.Dialled()
				if rtt > 0 {
					w.Redis.Slow(rtt)
				} else {
					w.Redis.Pause()
				}
				time.Sleep(10 * time.Minute)
				if n := f.Dialled() - before; n > limit {
					t.Errorf("%d new connections in ten minutes, want %d at most", n, limit)
				}
			})
		})
	}
}

// A renewal on an open connection to a slow Redis is overdue after two round trips. The search for a working connection
// and the repeated renewal then take a fixed number more.
func TestDeadConnectionToASlowRedisIsFoundAfterTwoRoundTrips(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const roundTrip = time.Second
		f := &locktest.Firewall{}
		l := locktest.Hold(t, w.Client("a", f.Between(w.Host("a"))), "demo")
		w.Redis.Slow(roundTrip)
		time.Sleep(time.Minute)
		for renewed := l.Deadline(); l.Deadline().Equal(renewed); {
			time.Sleep(10 * time.Millisecond)
		}
		f.Forget(0)
		worst := w.TTL
		for start := time.Now(); time.Since(start) < w.TTL; time.Sleep(10 * time.Millisecond) {
			worst = min(worst, time.Until(l.Deadline()))
		}
		if want := 7 * time.Second; worst < want {
			t.Errorf("the remaining lease dropped to %v of %v, want at least %v", worst, w.TTL, want)
		}
	})
}

// lingeringConn has SetLinger, like a *net.TCPConn.
type lingeringConn struct {
	net.Conn
	resets *atomic.Int64
}

func (c lingeringConn) SetLinger(int) error { c.resets.Add(1); return nil }

// When the client replaces an unresponsive connection, it must discard that connection's unsent
// commands.
func TestReplacedConnectionDiscardsUnsentCommands(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var f locktest.Firewall
		var resets atomic.Int64
		c := w.Client("a", f.Between(w.Host("a")), func(cfg *lockclient.Config) {
			dial := cfg.Dial
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return lingeringConn{conn, &resets}, nil
			}
		})
		locktest.Hold(t, c, "warm").Release(t.Context())
		f.Forget(0)
		locktest.Hold(t, c, "demo").Release(t.Context())
		time.Sleep(time.Second)
		if f.Dialled() == 0 {
			t.Fatal("test setup failed: the client opened no new connection")
		}
		if resets.Load() == 0 {
			t.Error("SetLinger was not called on the replaced socket, so the kernel could still send the acquire request")
		}
	})
}

// Dials are rate-limited while they fail, and after an outage the subscription may use the only
// permitted dial. Its success must lift the limit, so that a lock granted through it can be
// released.
func TestResubscribingLiftsTheDialLimit(t *testing.T) {
	for outage := time.Second; outage < 3*time.Second; outage += 100 * time.Millisecond {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			var down atomic.Bool
			waiter := w.Client("b", func(cfg *lockclient.Config) {
				cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if down.Load() {
						return nil, syscall.ECONNREFUSED
					}
					return w.Host("b").DialContext(ctx, network, addr)
				}
			})
			held := locktest.Hold(t, w.Client("a"), "demo")
			granted := locktest.AcquireInBackground(t, waiter, "demo")
			time.Sleep(100 * time.Millisecond)
			down.Store(true)
			w.Host("b").ResetStreams()
			for start := time.Now(); time.Since(start) < outage; time.Sleep(10 * time.Millisecond) {
				_, _ = waiter.Inspect(t.Context(), "demo")
			}
			down.Store(false)
			for admin := w.Admin(); len(admin.PubSubChannels(t.Context(), "peer:process:*").Val()) < 2; {
				time.Sleep(time.Millisecond)
			}
			if err := held.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			won := locktest.ReceiveWithin(t, w.TTL, "the grant", granted)
			if won.Err != nil {
				t.Fatal(won.Err)
			}
			if err := won.Lock.Release(t.Context()); err != nil {
				t.Errorf("Release failed after an outage of %v: %v", outage, err)
			}
		})
	}
}
