package lockclient_test

import (
	"context"
	"fmt"
	"net"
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

// With 64 idle waiters, the request rate, the Redis command rate and the connection count stay low.
func TestIdleWaitersPutLittleLoadOnRedis(t *testing.T) {
	slow.Simulation(t)
	for _, processes := range []int{1, 64} {
		t.Run(fmt.Sprintf("processes=%d", processes), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				holder := w.Client("holder")
				locktest.Hold(t, holder, "demo")
				var open atomic.Int64
				clients := make([]*lockclient.Client, processes)
				for i := range clients {
					name := fmt.Sprint("p", i)
					clients[i] = w.Client(name, func(cfg *lockclient.Config) {
						cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
							conn, err := w.Host(name).DialContext(ctx, network, addr)
							if err != nil {
								return nil, err
							}
							open.Add(1)
							return countedConn{conn, sync.OnceFunc(func() { open.Add(-1) })}, nil
						}
					})
				}
				for i := range 64 {
					go clients[i%processes].Acquire(context.Background(), "demo")
				}
				time.Sleep(time.Minute)
				if info := locktest.Must[lockclient.Info](t)(holder.Inspect(t.Context(), "demo")); len(info.Waiters) != 64 {
					t.Fatalf("the lock has %d waiters, want 64", len(info.Waiters))
				}
				mini := w.Redis.(*testredis.Simulated).Mini()
				var sent atomic.Int64
				mini.Server().SetPreHook(func(_ *server.Peer, cmd string, _ ...string) bool {
					if cmd == "EVALSHA" || cmd == "EVAL" || cmd == "PING" {
						sent.Add(1)
					}
					return false
				})
				before := mini.CommandCount()
				const seconds = 120
				time.Sleep(seconds * time.Second)
				done := float64(mini.CommandCount()-before) / seconds
				perSecond := float64(sent.Load()) / seconds
				t.Logf("64 waiters in %d processes: %.1f calls and %.1f commands a second", processes, perSecond, done)
				tooManyForOne := processes == 1 && done > 10
				if perSecond > 40 || tooManyForOne {
					t.Errorf("idle waiters cause %.1f calls and %.1f Redis commands per second, want at most 40 calls (and at most 10 commands with one process)", perSecond, done)
				}
				// Each client has one connection for calls and one subscription. A burst of calls
				// may add two more.
				if n := open.Load(); n > int64(max(4, 2*processes)) {
					t.Errorf("%d connections are open in %d processes, want at most 4, or 2 for each process", n, processes)
				}
			})
		})
	}
}

// A countedConn is a connection that reports when it is closed.
type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// Locks work without SCAN, which only List needs.
func TestLocksWorkWithoutScanPermission(t *testing.T) {
	t.Parallel()
	c := locktest.StartRedis(t, "--rename-command", "SCAN", "").Client(t)
	locktest.Hold(t, c, "demo")
	if _, err := c.List(t.Context()); err == nil {
		t.Error("List succeeded without the SCAN permission, want an error")
	}
	if s := c.Stats(); !s.Up || s.LastError != nil {
		t.Errorf("Stats: Up = %v, LastError = %v, want up and no error", s.Up, s.LastError)
	}
}
