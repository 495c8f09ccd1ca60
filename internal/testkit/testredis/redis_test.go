package testredis_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/base/neterr"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

var realDial dialFunc = new(net.Dialer).DialContext

// redisClient returns a client with the given timeout and no retries, so that a test sees every
// error.
func redisClient(t testing.TB, addr string, dial dialFunc, ioTimeout time.Duration) *redis.Client {
	c := redis.NewClient(&redis.Options{
		Addr: addr, Dialer: dial, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true,
		DialTimeout: 10 * time.Second, ReadTimeout: ioTimeout, WriteTimeout: ioTimeout, ContextTimeoutEnabled: true,
	})
	t.Cleanup(func() { c.Close() })
	return c
}

// testRedisFaults checks the behaviour that every implementation of Redis must share.
func testRedisFaults(t *testing.T, r testredis.Redis, dial dialFunc) {
	c := redisClient(t, r.Addr(), dial, 10*time.Second)
	brief := redisClient(t, r.Addr(), dial, 300*time.Millisecond)
	ctx := t.Context()
	set := func(want string) error {
		t.Helper()
		if err := c.Set(ctx, "key", want, 0).Err(); err != nil {
			return err
		}
		if got := c.Get(ctx, "key").Val(); got != want {
			t.Errorf("GET = %q, want %q", got, want)
		}
		return nil
	}
	works := func(when string) {
		t.Helper()
		// The pool may still contain closed connections.
		for range 20 {
			if set(when) == nil {
				break
			}
		}
		if err := set(when); err != nil {
			t.Fatalf("%s: SET failed: %v", when, err)
		}
	}
	var timeout net.Error
	works("at first")

	if err := c.Set(ctx, "gone", "x", 50*time.Millisecond).Err(); err != nil {
		t.Error(err)
	}
	time.Sleep(100 * time.Millisecond)
	if got := c.Exists(ctx, "gone").Val(); got != 0 {
		t.Error("a key still exists after its TTL")
	}

	r.Stall()
	if err := brief.Set(ctx, "key", "stalled", 0).Err(); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("command while Redis hangs = %v, want a timeout", err)
	}
	r.Heal()
	works("after a stall")

	r.Pause()
	if err := brief.Set(ctx, "key", "paused", 0).Err(); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("command while Redis is paused = %v, want a timeout", err)
	}
	r.Resume()
	works("after a pause")

	old, err := dial(ctx, "tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	if _, err := io.WriteString(old, "*1\r\n$4\r\nPING\r\n"); err != nil {
		t.Fatal(err)
	}
	pong := make([]byte, len("+PONG\r\n"))
	if _, err := io.ReadFull(old, pong); err != nil || string(pong) != "+PONG\r\n" {
		t.Fatalf("PING: got %q, %v, want PONG", pong, err)
	}
	r.Reset()
	if _, err := old.Read(make([]byte, 1)); !neterr.Reset(err) {
		t.Errorf("Read on the old connection = %v, want a reset", err)
	}
	works("after a reset")

	r.Cut()
	for err := set("cut"); !neterr.Refused(err); err = set("cut") {
		if !neterr.Reset(err) && !errors.Is(err, io.EOF) {
			t.Fatalf("SET while Redis is cut off = %v, want a refusal, a reset or EOF", err)
		}
	}
	r.Heal()
	works("after a cut")

	r.Slow(100 * time.Millisecond)
	quickest := time.Hour
	for range 20 { // a busy machine delays some pings
		start := time.Now()
		if err := c.Ping(ctx).Err(); err != nil {
			t.Errorf("PING with a delay of 100 ms failed: %v", err)
		}
		quickest = min(quickest, time.Since(start))
		if quickest < 250*time.Millisecond {
			break
		}
	}
	if quickest < 100*time.Millisecond || quickest > 250*time.Millisecond {
		t.Errorf("the quickest PING with a delay of 100 ms took %v, want 100 to 250 ms", quickest)
	}
	r.Heal()
	works("after being slow")

	r.Kill()
	for err := set("killed"); !neterr.Refused(err); err = set("killed") {
		if !neterr.Reset(err) && !errors.Is(err, io.EOF) {
			t.Fatalf("SET after Redis was killed = %v, want a refusal, a reset or EOF", err)
		}
	}
	r.RestartEmpty()
	if got, err := c.Exists(ctx, "key").Result(); err != nil || got != 0 {
		t.Errorf("EXISTS after an empty restart = %d, %v, want 0", got, err)
	}
	works("after a restart")
}

func TestFaultInjectionWorksOnARealRedisServer(t *testing.T) {
	r := testredis.Start(t)
	testRedisFaults(t, r, realDial)
}

func TestFaultInjectionWorksOnTheFallbackRedis(t *testing.T) {
	t.Setenv("PATH", "")
	t.Setenv("PEER_TEST_REQUIRE", "")
	r := testredis.StartAny(t)
	if !r.Embedded() {
		t.Fatal("found a redis-server without a PATH")
	}
	testRedisFaults(t, r, realDial)
}

func TestFaultInjectionWorksOnTheEmbeddedRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1, memnet.Link{Latency: time.Millisecond / 2})
		a := n.Host("10.0.0.1")
		b := n.Host("10.0.0.2")
		r := testredis.StartSimulated(t, b)
		testRedisFaults(t, r, a.DialContext)
	})
}

func TestExtraArgumentsReachTheRedisServer(t *testing.T) {
	r := testredis.Start(t, "--requirepass", "secret")
	c := redisClient(t, r.Addr(), realDial, 10*time.Second)
	if err := c.Ping(t.Context()).Err(); err == nil {
		t.Error("PING without a password succeeded, want an error")
	}
}

// A client that does not read its reply must not block other clients. A regression makes this test
// hang, because virtual time stops while a command waits for the server's mutex.
func TestSimulatedRedisBuffersReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1, memnet.Link{Latency: time.Millisecond / 2})
		a := n.Host("10.0.0.1")
		r := testredis.StartSimulated(t, n.Host("10.0.0.2"))
		value := strings.Repeat("x", 1<<20)
		if err := r.Mini().Set("large", value); err != nil {
			t.Fatal(err)
		}
		slowReader, err := a.DialContext(t.Context(), "tcp", r.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer slowReader.Close()
		if _, err := io.WriteString(slowReader, "*2\r\n$3\r\nGET\r\n$5\r\nlarge\r\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := redisClient(t, r.Addr(), a.DialContext, time.Second).Set(t.Context(), "key", "value", 0).Err(); err != nil {
			t.Errorf("SET failed while another client does not read: %v", err)
		}
		want := fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
		got := make([]byte, len(want))
		if _, err := io.ReadFull(slowReader, got); err != nil || string(got) != want {
			t.Errorf("the buffered reply is incomplete: %v", err)
		}
	})
}
