package lockclient_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// poolLog keeps what go-redis logs about connections that were closed while in use.
type poolLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *poolLog) Printf(_ context.Context, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(format, "state changed") {
		l.lines = append(l.lines, fmt.Sprintf(format, args...))
	}
}

// latePongConn holds back the answer to a PING until the connection has been closed.
type latePongConn struct {
	net.Conn
	holding func()
	closed  chan struct{}
	once    sync.Once
}

func (c *latePongConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if string(p[:n]) == "+PONG\r\n" {
		c.holding()
		<-c.closed
		time.Sleep(50 * time.Millisecond) // exposes a Close that does not wait
	}
	return n, err
}

func (c *latePongConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// Close must not make go-redis log to standard error, because cron would mail that output. go-redis
// does so if its pool is closed during a command that succeeds. The test is not parallel, because
// the logger is global.
func TestCloseWritesNothingToGoRedisLog(t *testing.T) {
	t.Run("bubble", func(t *testing.T) {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) { closeUnderPing(t, w.Redis.Addr(), w.Host("a").DialContext) })
	})
	t.Run("loopback", func(t *testing.T) {
		slow.Test(t) // Close waits two seconds for the answer
		closeUnderPing(t, testredis.StartAny(t).Addr(), new(net.Dialer).DialContext)
	})
}

func closeUnderPing(t *testing.T, redisAddr string, dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	var log poolLog
	redis.SetLogger(&log)
	defer logging.Enable()
	var holding atomic.Bool
	client, err := lockclient.Start(lockclient.Config{
		URL: "redis://" + redisAddr,
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &latePongConn{Conn: conn, holding: func() { holding.Store(true) }, closed: make(chan struct{})}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Acquire(t.Context(), "demo"); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); !holding.Load(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the client sent no PING to warm a second connection")
		}
	}
	client.Close()
	if len(log.lines) > 0 {
		t.Errorf("go-redis logged %q, want nothing", log.lines)
	}
}

// A slowError stalls the goroutine that formats it, as the scheduler of a busy host might.
type slowError struct{}

func (slowError) Error() string {
	time.Sleep(100 * time.Millisecond)
	return "slow"
}

// A program closes its client as soon as it sees a loss, while the goroutine that found the loss is
// still at work. Close must wait until the event is delivered and the lock is gone from Redis.
func TestCloseWaitsUntilALossIsReported(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		var got []lockclient.EventType
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.OnEvent = func(e lockclient.Event) {
				if e.Name == "demo" {
					got = append(got, e.Type)
				}
			}
		})
		l := locktest.Hold(t, c, "demo")
		var losing sync.WaitGroup
		defer losing.Wait()
		losing.Go(func() { l.Lose(slowError{}) })
		<-l.Lost()
		synctest.Wait()
		c.Close()
		if want := []lockclient.EventType{lockclient.LockAcquired, lockclient.LockLost}; !slices.Equal(got, want) {
			t.Errorf("events after Close = %v, want %v", got, want)
		}
		if w.Admin().Exists(t.Context(), "peer:{demo}").Val() != 0 {
			t.Error("the lost lock is still in Redis after Close, want it released")
		}
	})
}

// A program closes its client while another goroutine is releasing a lock, and the release is
// queued behind a slow call. Close must let the release finish.
func TestCloseWaitsForAReleaseUnderWay(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		l := locktest.Hold(t, c, "demo")
		w.Redis.Slow(100 * time.Millisecond)
		var calls sync.WaitGroup
		var releaseErr error
		calls.Go(func() { _, _ = c.Inspect(t.Context(), "other") })
		synctest.Wait()
		calls.Go(func() { releaseErr = l.Release(t.Context()) })
		synctest.Wait()
		c.Close()
		calls.Wait()
		if releaseErr != nil {
			t.Errorf("Release = %v, want nil", releaseErr)
		}
		if w.Admin().Exists(t.Context(), "peer:{demo}").Val() != 0 {
			t.Error("the lock is still in Redis after Close, want it released")
		}
	})
}

// A program closes its client while Mark is taking its test lock. Close must let Mark release it.
func TestCloseWaitsForAMarkUnderWay(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		locktest.Must[uint64](t)(c.Mark(t.Context())) // connects, and loads the scripts
		time.Sleep(time.Second)
		w.Redis.Slow(100 * time.Millisecond)
		var marking sync.WaitGroup
		var markErr error
		marking.Go(func() { _, markErr = c.Mark(t.Context()) })
		synctest.Wait()
		c.Close()
		marking.Wait()
		if markErr != nil {
			t.Errorf("Mark = %v, want nil", markErr)
		}
		info := locktest.Must[lockclient.Info](t)(w.Client("b").Inspect(t.Context(), "peer doctor"))
		if info.Holder != nil {
			t.Error("the test lock is still in Redis after Close, want it released")
		}
	})
}

// Redis freezes while a call is under way. Close gives up after about two seconds, even if the call
// hangs in a caller-supplied client, which ignores contexts and has a longer timeout.
func TestCloseGivesUpOnAFrozenRedis(t *testing.T) {
	// A call whose context cannot end runs on its caller's goroutine.
	calls := map[string]func(*lockclient.Client, *lockclient.Lock){
		"Release": func(_ *lockclient.Client, l *lockclient.Lock) { _ = l.Release(context.Background()) },
		"Acquire": func(c *lockclient.Client, _ *lockclient.Lock) { _, _ = c.Acquire(context.Background(), "other") },
		"Mark":    func(c *lockclient.Client, _ *lockclient.Lock) { _, _ = c.Mark(context.Background()) },
	}
	for name, call := range calls {
		for _, supplied := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/Config.Redis=%v", name, supplied), func(t *testing.T) {
				locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
					c := w.Client("a", func(cfg *lockclient.Config) {
						if supplied {
							rdb := locktest.ProgramClient(w, new(locktest.Firewall), redis.Options{ReadTimeout: 5 * time.Second})
							locktest.WithRedisClient(rdb)(cfg)
						}
					})
					l := locktest.Hold(t, c, "demo")
					time.Sleep(10 * time.Millisecond) // lets the client's first ping finish
					locktest.Must[lockclient.Info](t)(c.Inspect(t.Context(), "demo"))
					synctest.Wait()
					w.Redis.Pause()
					var calling sync.WaitGroup
					calling.Go(func() { call(c, l) })
					synctest.Wait()
					began := time.Now()
					c.Close()
					if took := time.Since(began); took < 2*time.Second || took > 2100*time.Millisecond {
						t.Errorf("Close took %v, want 2s to 2.1s", took)
					}
					w.Redis.Resume()
					calling.Wait()
				})
			})
		}
	}
}
