package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// These tests use default settings, unless they name one.

const firstTermWait = 3 * time.Second

// withNewServer runs f against a server that has no replicas and no keys.
func withNewServer(t *testing.T, f func(t *testing.T, w locktest.Env, p *fakePrimary)) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		p := &fakePrimary{restarted: time.Now().Add(-time.Hour)}
		w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(p.answer)
		f(t, w, p)
	})
}

// withUsedServer is like withNewServer, but a client that has since exited has used the server and its replicas.
func withUsedServer(t *testing.T, replicas int, f func(t *testing.T, w locktest.Env, p *fakePrimary)) {
	withNewServer(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		p.setReplicas(replicas)
		first := w.Client("first")
		time.Sleep(2 * firstTermWait)
		first.Close()
		f(t, w, p)
	})
}

// wantGrantAfter fails unless c gets a free lock after want, give or take the round trips and Redis's whole seconds.
func wantGrantAfter(t *testing.T, c *lockclient.Client, want time.Duration, opts ...lockclient.Option) {
	t.Helper()
	began := time.Now()
	l, err := c.Acquire(t.Context(), "free", opts...)
	if took := time.Since(began); err != nil || took < want || took > want+1100*time.Millisecond {
		t.Fatalf("Acquire = %v after %v, want a grant after %v", err, took, want)
	}
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestServersIsAssumedFromTheKindOfRedis(t *testing.T) {
	failover := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "main"})
	defer failover.Close()
	for name, tt := range map[string]struct {
		cfg  lockclient.Config
		want int
	}{
		"one address":     {lockclient.Config{URL: "redis://a"}, 1},
		"five Sentinels":  {lockclient.Config{URL: "redis+sentinel://a,b,c,d,e/main"}, 3},
		"failover client": {lockclient.Config{Redis: failover}, 3},
		"stated":          {lockclient.Config{URL: "redis+sentinel://a/main", MajorityOf: 5}, 5},
		"Cluster":         {lockclient.Config{URL: "redis+cluster://a"}, 0},
		"risk accepted":   {lockclient.Config{URL: "redis://a", MajorityOf: 3, AllowTwoHolders: true}, 0},
	} {
		if got := tt.cfg.Servers(); got != tt.want {
			t.Errorf("%s: Servers = %d, want %d", name, got, tt.want)
		}
	}
}

func TestFirstLockEverWaitsThreeSeconds(t *testing.T) {
	withNewServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		c := w.Client("a")
		began := time.Now()
		_, err := c.TryAcquire(t.Context(), "job", lockclient.WithTTL(5*time.Minute))
		if took := time.Since(began); err != nil || took < firstTermWait || took > firstTermWait+100*time.Millisecond {
			t.Errorf("TryAcquire = %v after %v, want a grant after %v", err, took, firstTermWait)
		}
		if err := c.Stats().LastError; err != nil {
			t.Errorf("LastError = %v, want none", err)
		}
		wantGrantAfter(t, w.Client("b"), 0, lockclient.WithTTL(time.Hour))
	})
}

func TestDeadlineDuringTheFirstWaitNamesIt(t *testing.T) {
	withNewServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := w.Client("a").Acquire(ctx, "demo")
		if causeOf(err) != lockclient.CauseStarted || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Acquire = %v, want CauseStarted and the deadline", err)
		}
	})
}

func TestStatedMajorityGetsNoShortFirstTerm(t *testing.T) {
	withNewServer(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		wantGrantAfter(t, w.Client("a", majorityOf(1)), w.TTL)
	})
}

// The newcomer finds an empty server before the holder's client does.
func TestClientThatKnowsAnEarlierTermProlongsTheFirstWait(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		locktest.Hold(t, w.Client("holder"), "free")
		time.Sleep(200 * time.Millisecond)
		w.Admin().FlushAll(t.Context())
		wantGrantAfter(t, w.Client("newcomer"), w.TTL)
	})
}

// The server may have run beside its predecessor, so its uptime proves nothing.
func TestPauseNeverCountsFromTheServersStart(t *testing.T) {
	for name, tt := range map[string]struct {
		replicas int
		fault    func(*fakePrimary)
		want     time.Duration
	}{
		"a restart":                {0, (*fakePrimary).restart, 15 * time.Second},
		"a restart with a replica": {1, (*fakePrimary).restart, 15 * time.Second},
		"a promotion":              {0, func(p *fakePrimary) { p.restart(); p.promote() }, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withUsedServer(t, tt.replicas, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				tt.fault(p)
				time.Sleep(10 * time.Second)
				wantGrantAfter(t, w.Client("a"), tt.want)
			})
		})
	}
}

// A client that has checked the term a moment ago must notice each fault in the very next acquisition.
func TestRunningClientGrantsNothingRightAfterAFault(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(locktest.Env, *fakePrimary)
		want  lockclient.Cause
	}{
		"a restart":   {func(_ locktest.Env, p *fakePrimary) { p.restart() }, lockclient.CauseNewPrimary},
		"a promotion": {func(_ locktest.Env, p *fakePrimary) { p.promote() }, lockclient.CauseNewPrimary},
		"a flush":     {func(w locktest.Env, _ *fakePrimary) { w.Admin().FlushAll(context.Background()) }, lockclient.CauseNewPrimary},
		"an eviction": {func(_ locktest.Env, p *fakePrimary) { p.evict() }, lockclient.CauseEviction},
	} {
		t.Run(name, func(t *testing.T) {
			withUsedServer(t, 0, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				c := w.Client("a")
				time.Sleep(time.Second)
				wantGrantAfter(t, c, 0)
				tt.fault(w, p)
				if _, err := c.TryAcquire(t.Context(), "free"); causeOf(err) != tt.want {
					t.Errorf("TryAcquire = %v, want the cause %q", err, tt.want)
				}
				time.Sleep(3 * time.Second)
				if err := c.Stats().LastError; causeOf(err) != tt.want {
					t.Errorf("LastError = %v, want the cause %q", err, tt.want)
				}
				if info, err := c.Inspect(t.Context(), "free"); err != nil || info.Holder != nil {
					t.Errorf("the refused lock has the holder %v (%v), want none", info.Holder, err)
				}
				time.Sleep(w.TTL)
				wantGrantAfter(t, c, 0)
			})
		})
	}
}

func TestTermThatIsOldEnoughForOneLockStillPausesALongerOne(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		p.promote()
		c := w.Client("a")
		time.Sleep(2 * w.TTL)
		wantGrantAfter(t, c, 0)
		wantGrantAfter(t, c, 2*w.TTL, lockclient.WithTTL(4*w.TTL))
	})
}

func TestEvictionFailsAWaitingCallAndLeavesHoldersAlone(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a")
		bystander := locktest.Hold(t, c, "held")
		p.evict()
		_, err := c.Acquire(t.Context(), "free")
		if causeOf(err) != lockclient.CauseEviction || !strings.Contains(err.Error(), "noeviction") {
			t.Errorf("Acquire = %v, want CauseEviction and the policy to set", err)
		}
		time.Sleep(2 * w.TTL)
		if err := bystander.Err(); err != nil {
			t.Errorf("the lock that was not evicted has ended: %v", err)
		}
	})
}

func TestEvictionOnlyPausesAServerThatNoLongerEvicts(t *testing.T) {
	for name, memory := range map[string]string{
		"it has room again":  "used_memory:500\r\nmaxmemory:1000\r\nmaxmemory_policy:allkeys-lru\r\n",
		"it has no limit":    "used_memory:990\r\nmaxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\n",
		"its policy is safe": "used_memory:990\r\nmaxmemory:1000\r\nmaxmemory_policy:noeviction\r\n",
	} {
		evictOnce := func(p *fakePrimary) {
			p.evict()
			p.change(func() { p.memory = memory })
		}
		t.Run(name+", before the first lock", func(t *testing.T) {
			withNewServer(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				evictOnce(p)
				wantGrantAfter(t, w.Client("a"), firstTermWait)
			})
		})
		t.Run(name+", after the first lock", func(t *testing.T) {
			withUsedServer(t, 0, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				evictOnce(p)
				wantGrantAfter(t, w.Client("a"), w.TTL)
			})
		})
	}
}

func TestWritableReplicaNeitherGrantsNorRenews(t *testing.T) {
	for name, servers := range map[string]int{"assumed": 0, "counted": 1} {
		t.Run(name, func(t *testing.T) {
			withUsedServer(t, 0, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				c := w.Client("a", majorityOf(servers))
				time.Sleep(2 * w.TTL) // the client now trusts the term
				held := locktest.Hold(t, c, "held")
				p.change(func() { p.isReplica = true })
				_, trustingErr := c.TryAcquire(t.Context(), "free")
				_, newErr := w.Client("b", majorityOf(servers)).TryAcquire(t.Context(), "other")
				for what, err := range map[string]error{"a running client's TryAcquire": trustingErr, "a new client's": newErr, "Renew": held.Renew(t.Context())} {
					if causeOf(err) != lockclient.CauseReadOnly {
						t.Errorf("%s = %v, want CauseReadOnly", what, err)
					}
				}
			})
		})
	}
}

// The job's next renewal is due only after the shorter pause of the other request.
func TestHolderLearnsOfAFlushBeforeAShorterPauseEnds(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		job := locktest.Must[*lockclient.Lock](t)(w.Client("cron").Acquire(t.Context(), "free", lockclient.WithTTL(5*time.Minute)))
		time.Sleep(time.Second)
		w.Admin().FlushAll(t.Context())
		time.Sleep(3 * time.Second)
		if err := job.Err(); !errors.Is(err, lockclient.ErrDeleted) {
			t.Errorf("3 s after the flush, the job's lock has the error %v, want ErrDeleted", err)
		}
	})
}

func TestRejectedGrantLeavesNoHolderWhileTheRequestWaits(t *testing.T) {
	for name, tt := range map[string]struct {
		replicas int
		opts     []lockclient.Option
	}{
		"exclusive":        {0, nil},
		"shared":           {0, []lockclient.Option{lockclient.Shared()}},
		"lacking replicas": {1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withUsedServer(t, tt.replicas, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				c := w.Client("a")
				time.Sleep(time.Second)
				p.setReplicas(0)
				p.restart()
				go c.Acquire(t.Context(), "free", tt.opts...)
				time.Sleep(100 * time.Millisecond)
				if _, err := w.Client("cron").TryAcquire(t.Context(), "free"); !errors.Is(err, lockclient.ErrUnavailable) {
					t.Errorf("another host's TryAcquire = %v, want ErrUnavailable, because nobody holds the lock", err)
				}
			})
		})
	}
}

func TestRequestsWaitForTheVetosFirstVerdict(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		verdictAt := time.Now().Add(10 * time.Second)
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.Veto = func() error {
				if time.Now().Before(verdictAt) {
					return lockclient.ErrUncompared
				}
				return nil
			}
		})
		awaited := make(chan error, 1)
		go func() {
			_, err := c.Acquire(t.Context(), "awaited")
			awaited <- err
		}()
		if _, err := c.TryAcquire(t.Context(), "free"); causeOf(err) != lockclient.CauseUncompared {
			t.Errorf("long before the verdict, TryAcquire = %v, want CauseUncompared", err)
		}
		time.Sleep(time.Until(verdictAt) - time.Second)
		if _, err := c.TryAcquire(t.Context(), "free"); err != nil || time.Now().Before(verdictAt) {
			t.Errorf("just before the verdict, TryAcquire = %v, want a grant after the verdict", err)
		}
		if err := <-awaited; err != nil {
			t.Errorf("Acquire = %v, want a grant", err)
		}
	})
}

func TestUncomparedHostBlamesARedisThatFails(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(w locktest.Env)
		cause lockclient.Cause
		waits bool
	}{
		"it is down":              {func(w locktest.Env) { w.Redis.Cut() }, lockclient.CauseRefused, true},
		"it rejects the password": {func(w locktest.Env) { setPassword(w, "secret") }, lockclient.CausePassword, false},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				w.Host("a") // a cut affects only the hosts that exist
				tt.fault(w)
				c := w.Client("a", func(cfg *lockclient.Config) { cfg.Veto = func() error { return lockclient.ErrUncompared } })
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := c.Acquire(ctx, "demo")
				if causeOf(err) != tt.cause || strings.Contains(fmt.Sprint(err), "alone_after") || (ctx.Err() != nil) != tt.waits {
					t.Errorf("Acquire = %v, with the context's error %v; want the cause %q, and a wait: %v", err, ctx.Err(), tt.cause, tt.waits)
				}
			})
		})
	}
}

func TestSuccessorNeedsItsPredecessorsReplicas(t *testing.T) {
	withUsedServer(t, 1, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a")
		held := locktest.Hold(t, c, "held")
		locktest.Must[*lockclient.Lock](t)(c.Acquire(t.Context(), "resumable", lockclient.Resumable("secret")))
		shared := locktest.Must[*lockclient.Lock](t)(c.Acquire(t.Context(), "shared", lockclient.Shared()))
		p.setReplicas(0)
		p.promote()
		_, acquireErr := c.TryAcquire(t.Context(), "free")
		_, resumeErr := w.Client("b").Resume(t.Context(), "resumable", "secret")
		errs := map[string]error{"TryAcquire": acquireErr, "Resume": resumeErr, "Renew": held.Renew(t.Context()), "a shared Renew": shared.Renew(t.Context())}
		for what, err := range errs {
			if !errors.Is(err, lockclient.ErrNotReplicated) || !strings.Contains(err.Error(), "Config.MajorityOf to 1") {
				t.Errorf("%s = %v, want ErrNotReplicated and the setting for a trusted provider", what, err)
			}
		}
		if err := held.AtLeast(time.Hour); !errors.Is(err, lockclient.ErrLost) {
			t.Errorf("AtLeast = %v, want the loss of the lock", err)
		}
		time.Sleep(time.Hour)
		if _, err := c.TryAcquire(t.Context(), "free"); !errors.Is(err, lockclient.ErrNotReplicated) {
			t.Errorf("an hour later, TryAcquire = %v, want ErrNotReplicated", err)
		}
		wantGrantAfter(t, w.Client("trusting", majorityOf(1)), w.TTL)
		p.setReplicas(1)
		wantGrantAfter(t, c, 0)
	})
}

func TestPrimaryForgetsAMissingReplicaAfterTenMinutes(t *testing.T) {
	for absence, wantRefusal := range map[time.Duration]bool{9 * time.Minute: true, 11 * time.Minute: false} {
		withUsedServer(t, 1, func(t *testing.T, w locktest.Env, p *fakePrimary) {
			c := w.Client("a")
			p.setReplicas(0)
			wantGrantAfter(t, c, 0)
			time.Sleep(absence)
			wantGrantAfter(t, c, 0)
			p.restart()
			time.Sleep(2 * w.TTL)
			if _, err := c.TryAcquire(t.Context(), "free"); errors.Is(err, lockclient.ErrNotReplicated) != wantRefusal {
				t.Errorf("after %v without the replica and a restart, TryAcquire = %v, want a refusal: %v", absence, err, wantRefusal)
			}
		})
	}
}

func TestAllowTwoHoldersNeedsNoInfoAndNoPause(t *testing.T) {
	withNewServer(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		p.change(func() { p.refusals = map[string]string{"INFO": "ERR This Redis command is not allowed from script"} })
		if _, err := w.Client("a").Acquire(t.Context(), "free"); causeOf(err) != lockclient.CauseCommand {
			t.Errorf("by default, Acquire = %v, want CauseCommand", err)
		}
		wantGrantAfter(t, w.Client("b", locktest.AllowTwoHolders), 0)
	})
}

func TestMiniredisGrantsAtOnceAfterAFlush(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		for range 2 {
			wantGrantAfter(t, c, 0)
			w.Admin().FlushAll(t.Context())
		}
	})
}

func TestClusterStartsButRefusesLocks(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := locktest.Must[*lockclient.Client](t)(lockclient.Start(lockclient.Config{URL: "redis+cluster://" + w.Redis.Addr(), Dial: w.Host("a").DialContext}))
		defer c.Close()
		_, err := c.Acquire(t.Context(), "demo")
		for what, err := range map[string]error{"Acquire": err, "LastError": c.Stats().LastError} {
			if causeOf(err) != lockclient.CauseCommand || !strings.Contains(err.Error(), "Config.AllowTwoHolders") {
				t.Errorf("%s = %v, want CauseCommand and the name of the setting", what, err)
			}
		}
	})
}

func TestRefusalOfASentinelClientNamesTheOptionThatMakesItACluster(t *testing.T) {
	noServer := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	rdb := redis.NewUniversalClient(&redis.UniversalOptions{MasterName: "main", RouteByLatency: true, Dialer: noServer})
	defer rdb.Close()
	c := locktest.Must[*lockclient.Client](t)(lockclient.Start(lockclient.Config{Redis: rdb}))
	defer c.Close()
	if _, err := c.Acquire(t.Context(), "demo"); causeOf(err) != lockclient.CauseCommand || !strings.Contains(err.Error(), "RouteByLatency") {
		t.Errorf("Acquire = %v, want CauseCommand and the name of the option", err)
	}
}

func TestVetoRefusesOnlyNewLocks(t *testing.T) {
	withUsedServer(t, 0, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
		var vetoed atomic.Bool
		withVeto := func(cfg *lockclient.Config) {
			cfg.Veto = func() error {
				if vetoed.Load() {
					return errors.New("the others use another Redis")
				}
				return nil
			}
		}
		c := w.Client("a", withVeto)
		held := locktest.Hold(t, c, "held")
		waiter := locktest.AcquireInBackground(t, c, "held")
		time.Sleep(time.Second)
		vetoed.Store(true)
		if _, err := c.Acquire(t.Context(), "free"); causeOf(err) != lockclient.CauseDiffers || !strings.Contains(err.Error(), "another Redis") {
			t.Errorf("Acquire = %v, want CauseDiffers and the reason", err)
		}
		if _, err := c.TryAcquire(t.Context(), "entry", advisory); err != nil {
			t.Errorf("an advisory lock is refused: %v", err)
		}
		wantGrantAfter(t, w.Client("b", withVeto, locktest.AllowTwoHolders), 0)
		time.Sleep(2 * w.TTL)
		if err := held.Release(t.Context()); err != nil {
			t.Errorf("the held lock has ended: %v", err)
		}
		time.Sleep(2 * w.TTL)
		if n := c.Stats().Held; n != 1 {
			t.Errorf("the client holds %d locks, want only the advisory one", n)
		}
		vetoed.Store(false)
		if result := <-waiter; result.Err != nil {
			t.Errorf("after the veto, the waiter's Acquire = %v", result.Err)
		}
	})
}

func TestCheckExclusiveForeseesARefusalAndBeginsNoTerm(t *testing.T) {
	for name, tt := range map[string]struct {
		change  func(*fakePrimary)
		servers int
		want    lockclient.Cause
	}{
		"a healthy server":  {func(*fakePrimary) {}, 0, ""},
		"no right for INFO": {func(p *fakePrimary) { p.refusals = map[string]string{"INFO": "ERR ACL failure in script"} }, 0, lockclient.CausePermission},
		"evictions":         {func(p *fakePrimary) { p.evicted, p.memory = 7, fullCache }, 0, lockclient.CauseEviction},
		"too few replicas":  {func(*fakePrimary) {}, 3, lockclient.CauseReadOnly},
	} {
		withNewServer(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
			p.change(func() { tt.change(p) })
			cfg := lockclient.Config{URL: "redis://" + w.Redis.Addr(), Dial: w.Host("a").DialContext, MajorityOf: tt.servers}
			if err := lockclient.CheckExclusive(t.Context(), cfg); causeOf(err) != tt.want {
				t.Errorf("%s: CheckExclusive = %v, want the cause %q", name, err, tt.want)
			}
			if keys := w.Admin().Keys(t.Context(), "peer:term*").Val(); len(keys) > 0 {
				t.Errorf("%s: Redis has the keys %v, want none", name, keys)
			}
		})
	}
}
