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

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testredis"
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
