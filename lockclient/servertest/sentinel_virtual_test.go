package servertest_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A sentinelEnv has two servers that both grant locks, and three fake Sentinels whose replies the
// test controls. The Sentinels initially report server a as the primary.
type sentinelEnv struct {
	locktest.Env
	a, b      *testredis.Simulated
	sentinels []*fakeSentinel
}

// A fakeSentinel implements the Sentinel commands that clients use.
type fakeSentinel struct {
	*testredis.Simulated

	mu      sync.Mutex
	primary string
	epoch   int
	alone   bool // reports no other Sentinels
	asked   int
	surveys int // questions about the replicas
}

func inSentinelEnv(t *testing.T, f func(t *testing.T, w *sentinelEnv)) {
	locktest.InBubble(t, func(t *testing.T, base locktest.Env) {
		w := &sentinelEnv{Env: base, a: base.Redis.(*testredis.Simulated), b: testredis.StartSimulated(t, base.Net.Host("10.0.0.3"))}
		for i := range 3 {
			p := &fakeSentinel{Simulated: testredis.StartSimulated(t, w.Net.Host(fmt.Sprint("10.0.2.", i+1))), primary: w.a.Addr()}
			w.sentinels = append(w.sentinels, p)
			w.serveSentinel(p)
		}
		w.Host("c") // faults apply only to existing hosts
		f(t, w)
	})
}

func (w *sentinelEnv) serveSentinel(p *fakeSentinel) {
	if err := p.Mini().Server().Register("SENTINEL", func(c *server.Peer, _ string, args []string) { w.answer(p, c, args[0]) }); err != nil {
		w.T.Fatal(err)
	}
}

func (w *sentinelEnv) answer(p *fakeSentinel, c *server.Peer, question string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch question {
	case "master": // a Sentinel that is leading a failover still reports the old address here
		p.asked++
		c.WriteStrings([]string{"ip", "10.0.0.1", "port", "6379", "config-epoch", fmt.Sprint(p.epoch)})
	case "get-master-addr-by-name":
		c.WriteStrings(strings.Split(p.primary, ":"))
	case "replicas":
		p.surveys++
		c.WriteLen(0)
	case "sentinels":
		if p.alone {
			c.WriteLen(0)
			return
		}
		c.WriteLen(len(w.sentinels) - 1)
		for _, other := range w.sentinels {
			if ip, port, _ := net.SplitHostPort(other.Addr()); other != p {
				c.WriteStrings([]string{"ip", ip, "port", port, "flags", "sentinel"})
			}
		}
	}
}

// name makes the Sentinels with these indexes report primary at the given epoch.
func (w *sentinelEnv) name(primary *testredis.Simulated, epoch int, some ...int) {
	for _, i := range some {
		p := w.sentinels[i]
		p.mu.Lock()
		p.primary = primary.Addr()
		p.epoch = epoch
		p.mu.Unlock()
	}
}

// questions returns how often each Sentinel was asked since the last call.
func (w *sentinelEnv) questions() (n [3]int) {
	for i, p := range w.sentinels {
		p.mu.Lock()
		n[i] = p.asked
		p.asked = 0
		p.mu.Unlock()
	}
	return n
}

// listing starts a client whose URL has the first n Sentinels.
func (w *sentinelEnv) listing(n int) *lockclient.Client {
	var addrs []string
	for _, p := range w.sentinels[:n] {
		addrs = append(addrs, p.Addr())
	}
	return w.Client("c", func(cfg *lockclient.Config) { cfg.URL = "redis+sentinel://" + strings.Join(addrs, ",") + "/main" })
}

// uses checks that c acquires a lock on the server want, and returns how long that took.
func (w *sentinelEnv) uses(c *lockclient.Client, want *testredis.Simulated) time.Duration {
	w.T.Helper()
	began := time.Now()
	l, err := c.TryAcquire(w.T.Context(), "demo")
	took := time.Since(began)
	if err != nil {
		w.T.Fatal(err)
	}
	if !want.Mini().Exists("peer:{demo}") {
		w.T.Fatalf("the lock's key is missing from the expected primary %s", want.Addr())
	}
	if err := l.Release(w.T.Context()); err != nil {
		w.T.Fatal(err)
	}
	return took
}

// nextAnswer is long enough for a client to poll the Sentinels again.
const nextAnswer = 1010 * time.Millisecond

func TestSentinelWithHighestEpochWins(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		c := w.listing(3)
		w.uses(c, w.a)
		w.name(w.b, 10, 1)
		w.name(w.a, 9, 0, 2)
		time.Sleep(nextAnswer)
		w.uses(c, w.b)

		// The Sentinel with the highest epoch stops responding. After 30 seconds the client trusts
		// the others, since they may have been reconfigured.
		w.sentinels[1].Stall()
		time.Sleep(28 * time.Second)
		w.uses(c, w.b)
		time.Sleep(4 * time.Second)
		w.uses(c, w.a)
	})
}

// A new client waits up to a second for a majority of the Sentinels, instead of trusting the first
// reply.
func TestDialWaitsForAMajorityOfSentinels(t *testing.T) {
	for _, tt := range []struct {
		name        string
		fault       func(s []*fakeSentinel)
		least, most time.Duration
	}{
		{"far", func(s []*fakeSentinel) { s[1].Slow(100 * time.Millisecond); s[2].Slow(100 * time.Millisecond) }, 100 * time.Millisecond, time.Second},
		{"one silent", func(s []*fakeSentinel) { s[2].Pause() }, 0, 10 * time.Millisecond},
		{"two dead", func(s []*fakeSentinel) { s[0].Kill(); s[2].Kill() }, 0, 10 * time.Millisecond},
		{"two silent", func(s []*fakeSentinel) { s[0].Stall(); s[2].Pause() }, time.Second, 1010 * time.Millisecond},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
				w.name(w.b, 1, 1, 2)
				tt.fault(w.sentinels)
				if took := w.uses(w.listing(3), w.b); took < tt.least || took > tt.most {
					t.Errorf("locking took %v, want %v to %v", took, tt.least, tt.most)
				}
				if n := w.a.Mini().CommandCount(); n > 0 {
					t.Errorf("%d commands went to the old primary", n)
				}
			})
		})
	}
}

// An operator points the Sentinels at another primary without a failover, while one Sentinel is
// down. The client follows the change.
func TestClientFollowsManuallyRepointedSentinels(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		c := w.listing(3)
		w.uses(c, w.a)
		w.sentinels[2].Kill()
		w.name(w.b, 0, 1)
		time.Sleep(2 * nextAnswer)
		for range 100 {
			w.uses(c, w.b) // even though Sentinel 0 still reports a
			time.Sleep(30 * time.Millisecond)
		}
		// The majority overrules a Sentinel that reports the old primary after a restart or a
		// reset.
		w.name(w.b, 0, 0)
		w.sentinels[2].RestartEmpty()
		w.serveSentinel(w.sentinels[2])
		time.Sleep(2 * nextAnswer)
		w.uses(c, w.b)
		w.name(w.b, 0, 2)
		w.name(w.a, 0, 0)
		time.Sleep(2 * nextAnswer)
		w.uses(c, w.b)
	})
}

// New connections do not wait for a Sentinel that is known to be unresponsive.
func TestSilentSentinelsAreNotAwaitedAgain(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		w.sentinels[0].Stall()
		c := w.listing(2)
		time.Sleep(time.Minute + 500*time.Millisecond) // between two polls
		w.a.Reset()
		w.sentinels[1].Reset() // a broken Sentinel connection must not cause a delay either
		if took := w.uses(c, w.a); took > 10*time.Millisecond {
			t.Errorf("locking took %v, want at most 10ms", took)
		}
	})
}

func TestClientUsesDiscoveredSentinelsIfTheConfiguredSentinelFails(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		c := w.listing(1)
		w.uses(c, w.a)
		time.Sleep(100*time.Second + 500*time.Millisecond)
		if n := w.questions(); n != [3]int{101, 0, 0} {
			t.Errorf("queries per Sentinel = %v, want one a second, to the listed Sentinel", n)
		}
		w.sentinels[0].Kill()
		w.name(w.b, 1, 1, 2)
		w.a.Kill()
		w.uses(c, w.b)

		// The Sentinel from the URL returns. It missed the failover, and initially knows no other
		// Sentinels.
		alone := func(is bool) {
			w.sentinels[0].mu.Lock()
			defer w.sentinels[0].mu.Unlock()
			w.sentinels[0].alone = is
		}
		alone(true)
		time.Sleep(2 * time.Minute)
		w.a.RestartEmpty()
		w.sentinels[0].RestartEmpty()
		w.serveSentinel(w.sentinels[0])
		time.Sleep(10 * time.Second)
		alone(false)
		time.Sleep(2 * time.Minute)
		if n := w.a.Mini().CommandCount(); n > 0 || w.questions()[0] == 0 {
			t.Errorf("the old primary received %d commands, want 0 and at least one query to the restarted Sentinel", n)
		}

		// That Sentinel is reconfigured to run alone, while the retired ones keep running.
		alone(true)
		time.Sleep(time.Minute + 2*nextAnswer)
		w.uses(c, w.a)
	})
}

// The client keeps using the primary while the Sentinels are down. While the primary is down,
// callers share their Sentinel queries.
func TestClientSurvivesSentinelAndPrimaryOutages(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		c := w.listing(3)
		w.uses(c, w.a)
		for _, p := range w.sentinels {
			p.Stall()
		}
		time.Sleep(3 * time.Second)
		w.a.Reset()
		if took := w.uses(c, w.a); took > 10*time.Millisecond {
			t.Errorf("a new connection took %v, want at most 10ms", took)
		}
		time.Sleep(time.Minute)
		w.uses(c, w.a)
		for _, p := range w.sentinels {
			p.Heal()
		}
		w.a.Mini().Set("peer:{demo}", "a/b/1|4|99|{}")
		next := locktest.AcquireInBackground(t, c, "demo")
		w.a.Kill()
		time.Sleep(10 * time.Second)
		w.questions()
		for began := time.Now(); time.Since(began) < time.Second; time.Sleep(time.Millisecond) {
			if _, err := c.TryAcquire(t.Context(), "demo"); err == nil {
				t.Fatal("TryAcquire succeeded while the primary is down, want an error")
			}
		}
		if n := w.questions(); n[0] > 21 {
			t.Errorf("queries per Sentinel in a second = %v, want at most 21 to the first", n)
		}
		// Backoff from the old primary must not delay requests to the new one.
		time.Sleep(10 * time.Second)
		w.name(w.b, 1, 0, 1, 2)
		time.Sleep(260 * time.Millisecond)
		if !w.b.Mini().Exists("peer:{demo}:q") {
			t.Error("the waiter has not asked the new primary")
		}
		if won := locktest.ReceiveWithin(t, 5*time.Second, "the lock", next); won.Err != nil {
			t.Error(won.Err)
		}
	})
}

func TestFailoverAbortsADialToTheHungPrimary(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		w.a.Stall()
		time.AfterFunc(500*time.Millisecond, func() { w.name(w.b, 1, 0, 1, 2) })
		if took := w.uses(w.listing(3), w.b); took > nextAnswer {
			t.Errorf("locking took %v, want at most %v", took, nextAnswer)
		}
	})
}

func TestSentinelsWorkOnASlowLink(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		w.Net.SetDefault(memnet.Link{Latency: 700 * time.Millisecond})
		locktest.Hold(t, w.listing(3), "demo")
	})
}

func TestOnlyAMonitoringClientSurveysTheSentinels(t *testing.T) {
	inSentinelEnv(t, func(t *testing.T, w *sentinelEnv) {
		w.uses(w.listing(3), w.a)
		var forecasts atomic.Int32
		w.Client("c", func(cfg *lockclient.Config) {
			cfg.URL = "redis+sentinel://" + w.sentinels[0].Addr() + "/main"
			cfg.OnForecast = func(lockclient.Forecast) { forecasts.Add(1) }
		})
		time.Sleep(2 * time.Minute)
		for i, p := range w.sentinels {
			p.mu.Lock()
			if p.surveys != 4 || forecasts.Load() != 4 {
				t.Errorf("in two minutes, Sentinel %d got %d surveys, which gave %d forecasts; want 4 of each", i, p.surveys, forecasts.Load())
			}
			p.mu.Unlock()
		}
	})
}
