package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Redis returns an error for three seconds. The holder always keeps its lock, and the table says
// whether a new request and a waiter succeed.
func TestHolderSurvivesTransientErrorReplies(t *testing.T) {
	for reply, want := range map[string]struct{ newcomer, waiter bool }{
		"TRYAGAIN Multiple keys request during rehashing of slot":          {true, true},
		"CLUSTERDOWN The cluster is down":                                  {true, true},
		"LOADING Redis is loading the dataset in memory":                   {true, true},
		"BUSY Redis is busy running a script":                              {true, true},
		"READONLY You can't write against a read only replica.":            {true, true},
		"MASTERDOWN Link with MASTER is down":                              {true, true},
		"NOREPLICAS Not enough good replicas to write.":                    {true, true},
		"OOM command not allowed when used memory > 'maxmemory'.":          {false, true},
		"MISCONF Redis is configured to save RDB snapshots":                {false, true},
		"ERR something new":                                                {false, true},
		"NOPERM this user has no permissions to run the 'evalsha' command": {false, false},
		"MOVED 3999 10.0.0.9:6379":                                         {false, false},
	} {
		t.Run(strings.Fields(reply)[0], func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				l := locktest.Hold(t, w.Client("a"), "demo")
				var retryErrs []error
				waiter := locktest.AcquireInBackground(t, w.Client("b"), "demo", lockclient.OnRetry(func(err error) { retryErrs = append(retryErrs, err) }))
				time.Sleep(4 * time.Second) // a renewal and a heartbeat are due in the next 3 s
				w.Refuse(reply)
				time.AfterFunc(3*time.Second, func() { w.Refuse("") })
				if _, err := w.Client("c").Acquire(t.Context(), "other"); (err == nil) != want.newcomer {
					t.Errorf("a new client's Acquire = %v, want success = %v", err, want.newcomer)
				}
				time.Sleep(w.TTL)
				if err := l.Release(t.Context()); err != nil {
					t.Errorf("the holder's Release = %v, want nil", err)
				}
				if err := locktest.ReceiveWithin(t, time.Second, "the waiting Acquire to return", waiter).Err; (err == nil) != want.waiter {
					t.Errorf("the waiter's Acquire = %v, want success = %v", err, want.waiter)
				}
				if want.waiter && (len(retryErrs) != 2 || !errors.Is(retryErrs[0], lockclient.ErrUnavailable) || retryErrs[1] != nil) {
					t.Errorf("the waiter's retry errors = %v, want ErrUnavailable and then nil for the recovery", retryErrs)
				}
			})
		})
	}
}

// If a transient error persists, Acquire retries until its deadline (or for one TTL if it has
// none), and then returns that error.
func TestAcquireReturnsATransientErrorThatPersists(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		w.Refuse("LOADING Redis is loading the dataset in memory")
		minute, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, tt := range []struct {
			ctx  context.Context
			want time.Duration
		}{{minute, time.Minute}, {t.Context(), w.TTL}} {
			start := time.Now()
			_, err := c.Acquire(tt.ctx, "demo")
			u, _ := errors.AsType[*lockclient.UnavailableError](err)
			if took := time.Since(start); u == nil || u.Cause != lockclient.CauseLoading || took < tt.want || took > tt.want+2*time.Second {
				t.Errorf("Acquire = %v after %v, want %q after %v", err, took, lockclient.CauseLoading, tt.want)
			}
		}
	})
}

func TestLossErrorSaysWhyRenewalWasRefused(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var event lockclient.Event
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.OnEvent = func(e lockclient.Event) {
				if e.Type == lockclient.LockLost {
					event = e
				}
			}
		})
		l := locktest.Hold(t, c, "demo")
		w.Refuse("MISCONF Redis is configured to save RDB snapshots")
		time.Sleep(w.TTL / 2)
		early := l.RenewErr()
		<-l.Lost()
		c.Close()
		for _, got := range []string{fmt.Sprint(early), l.Err().Error(), event.Detail} {
			if !strings.Contains(got, "cannot save") {
				t.Errorf("error text = %q, want it to include Redis's reason \"cannot save\"", got)
			}
		}
		if errors.Is(l.Err(), lockclient.ErrUnavailable) || event.Reason != "expired" {
			t.Errorf(`Lock.Err() = %v, event reason = %q; want an error other than ErrUnavailable and the reason "expired"`, l.Err(), event.Reason)
		}
	})
}

func TestWaiterIsWarnedOfALockWithoutExpiry(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		locktest.Hold(t, a, "demo")
		a.Abandon()
		w.Admin().Persist(t.Context(), "peer:{demo}")
		retryErrs := make(chan error, 1)
		locktest.AcquireInBackground(t, w.Client("b"), "demo", lockclient.OnRetry(func(err error) { retryErrs <- err }))
		if err := locktest.ReceiveWithin(t, time.Second, "the waiter's retry error", retryErrs); !strings.Contains(fmt.Sprint(err), "by force") {
			t.Errorf("the waiter's retry error = %v, want advice to release by force", err)
		}
	})
}

// The client follows a DNS change even though the old server still grants locks.
func TestClientFollowsADNSChange(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		green := testredis.StartSimulated(t, w.Net.Host("10.0.0.3"))
		var addr atomic.Value
		addr.Store(netip.MustParseAddrPort(w.Redis.Addr()))
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.URL = "redis://db.test"
			cfg.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return w.Host("a").DialContext(ctx, network, addr.Load().(netip.AddrPort).String())
			}
			cfg.SetLookup(func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{addr.Load().(netip.AddrPort).Addr()}, nil
			})
		})
		locktest.Hold(t, c, "before").Release(t.Context())
		addr.Store(netip.MustParseAddrPort(green.Addr()))
		time.Sleep(11 * time.Second)
		locktest.Hold(t, c, "after")
		if !green.Mini().Exists("peer:{after}") {
			t.Error("the new server lacks the lock's key, want the client to follow the DNS change")
		}
	})
}

func TestHolderWithOneConnectionKeepsItsLock(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t)
	admin := s.Admin()
	locktest.Must[string](t)(admin.ConfigSet(t.Context(), "maxclients", "2").Result())
	l := locktest.Hold(t, s.Client(t), "demo", lockclient.WithTTL(3*time.Second))
	select {
	case <-l.Lost():
		t.Error(l.Err())
	case <-time.After(5 * time.Second):
	}
}

// A replica that has no data yet must not make a holder believe that its lock is gone.
func TestEmptyReplicaDoesNotCauseLockLoss(t *testing.T) {
	t.Parallel()
	primary := locktest.StartRedis(t)
	replica := locktest.StartRedis(t, "--replicaof", "127.0.0.1", "1")
	for _, opts := range [][]lockclient.Option{nil, {lockclient.Shared()}} {
		var mu sync.Mutex // held during a dial, so that no connection to the primary escapes the move
		addr := primary.Addr
		var dialled []net.Conn
		c := primary.Client(t, func(cfg *lockclient.Config) {
			cfg.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				mu.Lock()
				defer mu.Unlock()
				conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
				if err == nil {
					dialled = append(dialled, conn)
				}
				return conn, err
			}
		})
		l := locktest.Hold(t, c, fmt.Sprint("demo", len(opts)), append(opts, lockclient.WithTTL(time.Minute))...)
		mu.Lock()
		addr = replica.Addr
		for _, conn := range dialled {
			conn.Close()
		}
		mu.Unlock()
		wantReadOnly(t, "Renew", l.Renew(t.Context()))
		wantReadOnly(t, "Release", l.Release(t.Context()))
	}
}

// After READONLY, the client retires all its connections, even one that another call is about to
// use. That call must still reach the replica and report the read-only error.
func TestConcurrentCallsToAReplicaReportReadOnly(t *testing.T) {
	const roundTrip = 10 * time.Millisecond
	for lead := roundTrip / 4; lead < 4*roundTrip; lead += roundTrip / 2 {
		t.Run(fmt.Sprint(lead), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				c := w.Client("a")
				w.Redis.Slow(roundTrip)
				l := locktest.Hold(t, c, "demo")
				time.Sleep(time.Second)
				w.Refuse("READONLY You can't write against a read only replica.")
				var renewal sync.WaitGroup
				renewal.Go(func() { wantReadOnly(t, "Renew", l.Renew(t.Context())) })
				time.Sleep(lead)
				_, err := c.ForceRelease(t.Context(), "other") // is not resent if it may have run
				wantReadOnly(t, "ForceRelease", err)
				renewal.Wait()
			})
		})
	}
}

func wantReadOnly(t *testing.T, call string, err error) {
	t.Helper()
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); !ok || u.Cause != lockclient.CauseReadOnly {
		t.Errorf("%s: error = %v, want an *UnavailableError with Cause %q", call, err, lockclient.CauseReadOnly)
	}
}

// An unanswered write probe must not block the ping loop, because that loop also tracks Cluster
// failovers.
func TestPingsContinueAfterUnansweredWriteProbe(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		w.TTL = time.Minute // a call without a deadline waits for 30 s
		var probed atomic.Bool
		w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(_ *server.Peer, cmd string, _ ...string) bool {
			if strings.HasPrefix(cmd, "EVAL") && !probed.Swap(true) {
				w.Redis.Stall()
			}
			return false
		})
		c := w.Client("a")
		time.Sleep(time.Second)
		if !probed.Load() || !c.Stats().Up {
			t.Fatalf("write probe sent = %v, Stats = %+v; want a probe sent and Redis up", probed.Load(), c.Stats())
		}
		time.Sleep(10 * time.Second)
		if c.Stats().Up {
			t.Error("the client's pings did not detect that Redis hangs")
		}
	})
}

func TestSilentNameServerIsNamedHoweverLongTheCallerWaits(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		for _, url := range []string{"redis://db.test", "redis+sentinel://db.test/main", "redis+cluster://db.test"} {
			for _, wait := range []time.Duration{3 * time.Second, time.Minute} {
				c := w.Client("a", func(cfg *lockclient.Config) {
					cfg.URL = url
					cfg.SetLookup(func(ctx context.Context, host string) ([]netip.Addr, error) {
						<-ctx.Done()
						return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
					})
				})
				ctx, cancel := context.WithTimeout(t.Context(), wait)
				_, err := c.Acquire(ctx, "demo")
				cancel()
				for what, err := range map[string]error{"Acquire": err, "LastError": c.Stats().LastError} {
					if err == nil || !strings.Contains(err.Error(), "DNS") {
						t.Errorf("%s after at most %v: %s = %v, want advice on DNS", url, wait, what, err)
					}
				}
			}
		}
	})
}
