package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

type jobKey struct{}

// tracer is a hook of go-redis that prints the scripts sent for a job.
type tracer struct{}

func (tracer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if job := ctx.Value(jobKey{}); job != nil && err == nil && strings.HasPrefix(cmd.Name(), "eval") {
			fmt.Println(job, "ran a script on", cmd.Args()[3])
		}
		return err
	}
}

// Concurrent commands arrive as one pipeline, without their callers' context values.
func (tracer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (tracer) DialHook(next redis.DialHook) redis.DialHook { return next }

// Pass your own Redis client to reuse its credentials and hooks. The hooks see every command.
func ExampleConfig_redis() {
	server, err := miniredis.Run()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()

	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer rdb.Close()
	rdb.AddHook(tracer{})

	locks, err := lockclient.Start(lockclient.Config{Redis: rdb})
	if err != nil {
		log.Fatal(err)
	}
	// The first script has to be sent twice, so send it before the traced calls.
	if _, err := locks.Inspect(context.Background(), "reports"); err != nil {
		log.Fatal(err)
	}
	ctx := context.WithValue(context.Background(), jobKey{}, "job 7")
	err = locks.Do(ctx, "reports", func(context.Context, *lockclient.Lock) error {
		fmt.Println("working")
		return nil
	})
	locks.Close()
	fmt.Println(err, rdb.Ping(context.Background()).Val())
	// Output:
	// job 7 ran a script on peer:{reports}
	// working
	// job 7 ran a script on peer:{reports}
	// <nil> PONG
}

// withOwnClient makes a client use a go-redis client with many retries, over the same connections.
func withOwnClient(t *testing.T, w locktest.Env) func(*lockclient.Config) {
	return func(cfg *lockclient.Config) {
		rdb := redis.NewClient(&redis.Options{
			Addr: w.Redis.Addr(), Dialer: cfg.Dial, MaxRetries: 10, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		})
		t.Cleanup(func() { rdb.Close() })
		cfg.Redis = rdb
		cfg.URL = ""
		cfg.Dial = nil
	}
}

// A slowTracer counts the scripts that carry a job's context, and delays the first of them.
type slowTracer struct {
	tracer
	delay   time.Duration
	scripts atomic.Int32
}

func (h *slowTracer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		isTraced := ctx.Value(jobKey{}) != nil && err == nil && strings.HasPrefix(cmd.Name(), "eval")
		if isTraced && h.scripts.Add(1) == 1 {
			time.Sleep(h.delay)
		}
		return err
	}
}

// The client's first ping is queued behind an acquisition. The release must not share a pipeline with it.
func TestLoneCallerKeepsItsContextBesideAPing(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		hook := &slowTracer{delay: 500 * time.Millisecond}
		c := w.Client("a", withOwnClient(t, w), func(cfg *lockclient.Config) { cfg.Redis.(*redis.Client).AddHook(hook) })
		ctx := context.WithValue(t.Context(), jobKey{}, "job 7")
		err := c.Do(ctx, "reports", func(context.Context, *lockclient.Lock) error { return nil })
		if got := hook.scripts.Load(); err != nil || got != 2 {
			t.Errorf("Do = %v, and %d scripts carried its context; want nil and 2", err, got)
		}
	})
}

// ForceRelease is never retried, even by the caller's own Redis client, because a retry would evict
// the next holder.
func TestForceReleaseIsNotRetriedByTheRedisClient(t *testing.T) {
	for _, callers := range []bool{false, true} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			lose := &locktest.ReplyDropper{Meanwhile: func() {}}
			changes := []func(*lockclient.Config){lose.On}
			if callers {
				changes = append(changes, withOwnClient(t, w))
			}
			admin := w.Client("admin", changes...)
			admin.ForceRelease(t.Context(), "warm")
			locktest.Hold(t, w.Client("a"), "demo")
			next := locktest.AcquireInBackground(t, w.Client("b"), "demo")
			time.Sleep(time.Second)
			lose.Armed.Store(true)
			if _, err := admin.ForceRelease(t.Context(), "demo"); !errors.Is(err, lockclient.ErrUnavailable) {
				t.Errorf("caller-supplied client = %v: ForceRelease = %v, want an error for the lost reply", callers, err)
			}
			l := locktest.ReceiveWithin(t, time.Second, "the next", next).Lock
			time.Sleep(time.Second)
			if !l.Valid() {
				t.Errorf("caller-supplied client = %v: the next holder lost its lock: %v", callers, l.Err())
			}
		})
	}
}

func TestCallerSuppliedClientWithDeadConnectionsKeepsItsLock(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		f := &locktest.Firewall{}
		l := locktest.Hold(t, w.Client("a", f.Between(w.Host("a")), withOwnClient(t, w)), "demo")
		time.Sleep(w.TTL)
		f.Forget(0)
		time.Sleep(2 * w.TTL)
		if !l.Valid() {
			t.Error(l.Err())
		}
	})
}

func TestConfigWithCallerSuppliedClientIsValidated(t *testing.T) {
	rdb := redis.NewClient(&redis.Options{Addr: "db.test:1", DB: 2})
	ring := redis.NewRing(&redis.RingOptions{})
	defer rdb.Close()
	defer ring.Close()
	for want, cfg := range map[string]lockclient.Config{
		"<nil>":       {Redis: rdb},
		"with a URL":  {Redis: rdb, URL: "redis://a"},
		"credentials": {Redis: rdb, PasswordFile: "x"},
		"Dial":        {Redis: rdb, Dial: (&net.Dialer{}).DialContext},
		"redis.Ring":  {Redis: ring},
	} {
		if err := cfg.Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Validate = %v, want %q", err, want)
		}
	}
	if got := (lockclient.Config{Redis: rdb}).Keyspace(); got != "db.test:1/2/peer:" {
		t.Errorf("Keyspace() = %q, want db.test:1/2/peer:", got)
	}
}
