package leases

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// A delayedConn delays each write.
type delayedConn struct {
	net.Conn
	delay time.Duration
}

func (c delayedConn) Write(p []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(p)
}

func TestCanceledLockStreamLeavesWaitQueueUnlessRedisHangs(t *testing.T) {
	const latency = 20 * time.Millisecond
	for _, tt := range []struct {
		name    string
		hangs   bool
		took    time.Duration
		waiters int
	}{
		{"has left the queue when it returns", false, latency, 0},
		{"gives up on a Redis that hangs", true, withdrawalTimeout, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, w *fixture) {
				var silent atomic.Bool
				c, err := lockclient.Start(lockclient.Config{
					URL: "redis://redis:6379", Node: "here",
					Dial: func(context.Context, string, string) (net.Conn, error) {
						c, err := w.redis.Dial()
						return muteConn{newBufferedConn(delayedConn{c, latency}), &silent}, err
					},
				})
				if err != nil {
					t.Fatal(err)
				}
				_ = w.table.client.Close()
				w.table.client = c
				t.Cleanup(func() { time.Sleep(time.Second) }) // lets the delayed writes finish
				if _, err := w.other.Acquire(t.Context(), "demo"); err != nil {
					t.Fatal(err)
				}

				ctx, hangUp := context.WithCancel(t.Context())
				hungUpAt := time.Now().Add(500 * time.Millisecond)
				time.AfterFunc(time.Until(hungUpAt), func() {
					silent.Store(tt.hangs)
					hangUp()
				})
				err = w.table.hold(ctx, "demo", mustQuery(t, 15_000, 60_000), func(api.HoldEvent) error { return nil })
				if !errors.Is(err, context.Canceled) {
					t.Errorf("hold() = %v, want context.Canceled", err)
				}
				// A script that Redis has not seen yet takes a second round trip.
				if took := time.Since(hungUpAt); took < tt.took || took > tt.took+latency {
					t.Errorf("hold() returned %v after the client disconnected, want a delay of %v", took, tt.took)
				}
				if got := len(w.info("demo").Waiters); got != tt.waiters {
					t.Errorf("the lock has %d waiters, want %d", got, tt.waiters)
				}
			})
		})
	}
}
