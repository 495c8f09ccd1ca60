package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// fillPool leaves n idle connections in the pool of rdb.
func fillPool(t *testing.T, rdb *redis.Client, n int) {
	for range n {
		conn := rdb.Conn()
		defer conn.Close()
		locktest.Must[string](t)(conn.Ping(t.Context()).Result())
	}
}

// inPlacePrefix is a hook that prepends "app:" to script keys, modifying the arguments in place.
type inPlacePrefix struct{}

func (inPlacePrefix) rewrite(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		if args := cmd.Args(); strings.HasPrefix(cmd.Name(), "eval") {
			for i := range args[2].(int) {
				args[3+i] = "app:" + args[3+i].(string)
			}
		}
	}
}

func (inPlacePrefix) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h inPlacePrefix) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.rewrite(cmd)
		return next(ctx, cmd)
	}
}

func (h inPlacePrefix) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.rewrite(cmds...)
		return next(ctx, cmds)
	}
}

// Redis lacks the script, so the request is sent twice. A hook that rewrites keys in place must not
// prefix them twice.
func TestKeyRewritingHookDoesNotPrefixAResentRequestTwice(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		rdb := locktest.ProgramClient(w, &locktest.Firewall{}, redis.Options{})
		rdb.AddHook(inPlacePrefix{})
		locktest.Hold(t, w.Client("a", locktest.WithRedisClient(rdb)), "demo")
		if got := fmt.Sprint(w.Admin().Keys(t.Context(), "*{demo}").Val()); got != "[app:peer:{demo}]" {
			t.Errorf("keys in Redis = %s, want the prefix app: applied exactly once", got)
		}
	})
}

func TestCallsSurviveClosedPooledConnections(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			f := &locktest.Firewall{}
			rdb := locktest.ProgramClient(w, f, redis.Options{PoolSize: 50, PoolFIFO: fifo})
			c := w.Client("a", locktest.WithRedisClient(rdb))
			spoil := func() {
				fillPool(t, rdb, 40)
				f.BreakAll()
			}
			spoil()
			l := locktest.Hold(t, c, "demo")
			spoil()
			if err := l.Release(t.Context()); err != nil {
				t.Errorf("Release failed: %v", err)
			}
			locktest.Hold(t, c, "demo")
			spoil()
			if _, err := c.ForceRelease(t.Context(), "demo"); err != nil {
				t.Errorf("ForceRelease failed: %v", err)
			}
		})
	}
}

func TestLockSurvivesSilentlyDroppedPoolConnections(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			f := &locktest.Firewall{}
			rdb := locktest.ProgramClient(w, f, redis.Options{PoolSize: 50, PoolFIFO: fifo})
			c := w.Client("a", locktest.WithRedisClient(rdb))
			l := locktest.Hold(t, c, "demo")
			fillPool(t, rdb, 40)
			f.Forget(0)
			start := time.Now()
			locktest.Hold(t, c, "other")
			if time.Since(start) > 3*time.Second {
				t.Errorf("acquiring took %v, want at most 3s (one timed-out attempt)", time.Since(start))
			}
			time.Sleep(2 * w.TTL)
			if !l.Valid() {
				t.Error(l.Err())
			}
		})
	}
}

// A renewal succeeds while the program's blocking commands exhaust the connection pool. The test
// runs in real time, because go-redis shares its pool timers across clients and therefore across
// bubbles.
func TestRenewalSucceedsWithAnExhaustedPool(t *testing.T) {
	type wrapper struct{ redis.UniversalClient }
	for name, tt := range map[string]struct {
		blocked, pipelinePool int
		pipelines, wrapped    bool
	}{
		"commands":               {blocked: 4},
		"commands, wrapped":      {blocked: 4, wrapped: true},
		"commands and pipelines": {blocked: 6, pipelinePool: 2, pipelines: true},
		"one pool":               {blocked: 4, pipelinePool: -1},
	} {
		t.Run(name, func(t *testing.T) {
			s := locktest.StartRedis(t)
			rdb := redis.NewClient(&redis.Options{Addr: s.Addr, PoolSize: 4, PipelinePoolSize: tt.pipelinePool, ReadTimeout: time.Hour, PoolTimeout: time.Hour})
			rdb.AddHook(inPlacePrefix{})
			var given redis.UniversalClient = rdb
			if tt.wrapped {
				given = wrapper{rdb}
			}
			l := locktest.Hold(t, s.Client(t, locktest.WithRedisClient(given), locktest.WithMinuteTTL), name)
			var workers sync.WaitGroup
			defer workers.Wait()
			defer rdb.Close()
			for range 20 {
				workers.Go(func() { rdb.BLPop(t.Context(), 0, name) })
				if tt.pipelines {
					workers.Go(func() {
						rdb.Pipelined(t.Context(), func(p redis.Pipeliner) error { return p.BLPop(t.Context(), 0, name).Err() })
					})
				}
			}
			s.Await(fmt.Sprintf("blocked_clients:%d\r", tt.blocked), "INFO", "clients")
			if err := l.Renew(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// The program uses every connection that MaxActiveConns allows. Locks still work through the
// pipeline pool. Without that pool, the error names the option to change.
func TestLocksUsePipelinePoolAtMaxActiveConns(t *testing.T) {
	s := locktest.StartRedis(t)
	exhaustedClient := func(pipelinePool int) *lockclient.Client {
		rdb := redis.NewClient(&redis.Options{Addr: s.Addr, MaxActiveConns: 1, PipelinePoolSize: pipelinePool})
		t.Cleanup(func() { rdb.Close() })
		if err := rdb.Conn().Ping(t.Context()).Err(); err != nil { // keeps the connection
			t.Fatal(err)
		}
		return s.Client(t, locktest.WithRedisClient(rdb), locktest.WithMinuteTTL)
	}
	if err := locktest.Hold(t, exhaustedClient(0), "demo").Release(t.Context()); err != nil {
		t.Errorf("Release failed: %v", err)
	}
	_, err := exhaustedClient(-1).TryAcquire(t.Context(), "demo")
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); !ok || !strings.Contains(u.Fix, "MaxActiveConns") {
		t.Errorf("TryAcquire without a pipeline pool = %v, want an UnavailableError whose Fix names MaxActiveConns", err)
	}
}

func oneReplica(cfg *lockclient.Config) { cfg.WaitReplicas = 1 }

func TestRenewalIsNotBlockedByWaitReplicas(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a", oneReplica)
		w.AnswerWait(func(time.Duration) int { return 1 })
		l := locktest.Hold(t, c, "demo")
		w.AnswerWait(func(timeout time.Duration) int {
			time.Sleep(timeout)
			return 0
		})
		var wg sync.WaitGroup
		for i := range 70 {
			wg.Go(func() {
				if _, err := c.TryAcquire(t.Context(), fmt.Sprint("order", i), lockclient.WithTTL(2*time.Second)); !errors.Is(err, lockclient.ErrNotReplicated) {
					t.Errorf("TryAcquire = %v, want too few replicas", err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		if err := l.Renew(t.Context()); err != nil || time.Since(start) > w.CancelLatency() {
			t.Errorf("Renew took %v and returned %v, want prompt success", time.Since(start), err)
		}
		wg.Wait()
	})
}

func TestBurstsReuseConnections(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		f := &locktest.Firewall{}
		c := w.Client("a", f.Between(w.Host("a")), oneReplica)
		w.AnswerWait(func(time.Duration) int { return 1 })
		for range 4 {
			var wg sync.WaitGroup
			for i := range 20 {
				wg.Go(func() {
					if err := c.Do(t.Context(), fmt.Sprint("order", i), func(context.Context, *lockclient.Lock) error { return nil }); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
		}
		if n := f.Dialled(); n > 8 {
			t.Errorf("the client opened %d connections, want at most 8", n)
		}
	})
}

func TestMissingWaitCommandErrorNamesWaitReplicas(t *testing.T) {
	c := locktest.StartRedis(t, "--rename-command", "wait", "").Client(t, oneReplica)
	if _, err := c.TryAcquire(t.Context(), "demo"); !strings.Contains(fmt.Sprint(err), "Config.WaitReplicas") {
		t.Errorf("TryAcquire = %v, want an error that names the WaitReplicas setting", err)
	}
}
