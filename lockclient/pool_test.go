package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster/testredis"
)

// programClient returns the go-redis client of a program on the host "a", behind f.
func programClient(w testEnv, f *firewall, opt redis.Options) *redis.Client {
	var cfg lockclient.Config
	f.between(w.host("a"))(&cfg)
	opt.Addr = w.redis.Addr()
	opt.Dialer = cfg.Dial
	opt.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	rdb := redis.NewClient(&opt)
	w.t.Cleanup(func() { rdb.Close() })
	return rdb
}

// withRedisClient makes a client use rdb.
func withRedisClient(rdb redis.UniversalClient) func(*lockclient.Config) {
	return func(cfg *lockclient.Config) {
		cfg.Redis = rdb
		cfg.URL = ""
		cfg.Dial = nil
	}
}

// fillPool leaves n idle connections in the pool of rdb.
func fillPool(t *testing.T, rdb *redis.Client, n int) {
	for range n {
		conn := rdb.Conn()
		defer conn.Close()
		must[string](t)(conn.Ping(t.Context()).Result())
	}
}

// breakAll closes the connections below go-redis, which learns of that only when it uses one.
func (f *firewall) breakAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		c.Close()
	}
}

// inPlacePrefix is a hook that puts "app:" before the keys of scripts, in the arguments it is given.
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

// Redis lacks the script, so the request is sent twice.
func TestEachAttemptHasItsOwnArguments(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		rdb := programClient(w, &firewall{}, redis.Options{})
		rdb.AddHook(inPlacePrefix{})
		hold(t, w.client("a", withRedisClient(rdb)), "demo")
		if got := fmt.Sprint(w.admin().Keys(t.Context(), "*{demo}").Val()); got != "[app:peer:{demo}]" {
			t.Errorf("got the keys %s, want one prefix", got)
		}
	})
}

func TestPoolOfClosedConnections(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w testEnv) {
			f := &firewall{}
			rdb := programClient(w, f, redis.Options{PoolSize: 50, PoolFIFO: fifo})
			c := w.client("a", withRedisClient(rdb))
			spoil := func() {
				fillPool(t, rdb, 40)
				f.breakAll()
			}
			spoil()
			l := hold(t, c, "demo")
			spoil()
			if err := l.Release(t.Context()); err != nil {
				t.Errorf("release: %v", err)
			}
			hold(t, c, "demo")
			spoil()
			if _, err := c.ForceRelease(t.Context(), "demo"); err != nil {
				t.Errorf("release by force: %v", err)
			}
		})
	}
}

func TestPoolOfForgottenConnections(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w testEnv) {
			f := &firewall{}
			rdb := programClient(w, f, redis.Options{PoolSize: 50, PoolFIFO: fifo})
			c := w.client("a", withRedisClient(rdb))
			l := hold(t, c, "demo")
			fillPool(t, rdb, 40)
			f.forget(0)
			start := time.Now()
			hold(t, c, "other")
			if time.Since(start) > 3*time.Second {
				t.Errorf("acquired after %v, want only one attempt to be lost", time.Since(start))
			}
			time.Sleep(2 * w.ttl)
			if !l.Valid() {
				t.Error(l.Err())
			}
		})
	}
}

// block makes Redis hold back the replies to a command, until the returned function is called.
func (w testEnv) block(prefix string) (resume func()) {
	resumed := make(chan struct{})
	w.redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(_ *server.Peer, cmd string, _ ...string) bool {
		if strings.HasPrefix(cmd, prefix) {
			<-resumed
		}
		return false
	})
	resume = sync.OnceFunc(func() { close(resumed) })
	w.t.Cleanup(resume)
	return resume
}

// The program's workers block on all connections, and others wait for one. It needs real time:
// go-redis shares the timers of those waits among all clients, and so among bubbles.
func TestRenewalPassesABusyPool(t *testing.T) {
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
			s := startRedis(t)
			rdb := redis.NewClient(&redis.Options{Addr: s.addr, PoolSize: 4, PipelinePoolSize: tt.pipelinePool, ReadTimeout: time.Hour, PoolTimeout: time.Hour})
			rdb.AddHook(inPlacePrefix{})
			var given redis.UniversalClient = rdb
			if tt.wrapped {
				given = wrapper{rdb}
			}
			l := hold(t, s.client(t, withRedisClient(given), withMinuteTTL), name)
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
			s.await(fmt.Sprintf("blocked_clients:%d\r", tt.blocked), "INFO", "clients")
			if err := l.Renew(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// answerWait makes Redis answer WAIT with what replicas returns for its timeout.
func (w testEnv) answerWait(replicas func(timeout time.Duration) int) {
	w.redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(c *server.Peer, cmd string, args ...string) bool {
		if cmd == "WAIT" {
			ms, _ := strconv.Atoi(args[1])
			c.WriteInt(replicas(time.Duration(ms) * time.Millisecond))
		}
		return cmd == "WAIT"
	})
}

func oneReplica(cfg *lockclient.Config) { cfg.WaitReplicas = 1 }

func TestRenewalPassesWait(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		c := w.client("a", oneReplica)
		w.answerWait(func(time.Duration) int { return 1 })
		l := hold(t, c, "demo")
		w.answerWait(func(timeout time.Duration) int {
			time.Sleep(timeout)
			return 0
		})
		var wg sync.WaitGroup
		for i := range 70 {
			wg.Go(func() {
				if _, err := c.TryAcquire(t.Context(), fmt.Sprint("order", i), lockclient.WithTTL(2*time.Second)); !errors.Is(err, lockclient.ErrNotReplicated) {
					t.Errorf("got %v, want too few replicas", err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		if err := l.Renew(t.Context()); err != nil || time.Since(start) > w.cancelLatency() {
			t.Errorf("renewed after %v, with the error %v", time.Since(start), err)
		}
		wg.Wait()
	})
}

func TestBurstsReuseConnections(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		f := &firewall{}
		c := w.client("a", f.between(w.host("a")), oneReplica)
		w.answerWait(func(time.Duration) int { return 1 })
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
		if n := f.dialled(); n > 8 {
			t.Errorf("%d connections, want 8 at most", n)
		}
	})
}

func TestRedisWithoutWait(t *testing.T) {
	c := startRedis(t, "--rename-command", "wait", "").client(t, oneReplica)
	if _, err := c.TryAcquire(t.Context(), "demo"); !strings.Contains(fmt.Sprint(err), "Config.WaitReplicas") {
		t.Errorf("got %v, want the name of the setting", err)
	}
}
