package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// An unrecognized value with an expiry is treated as another library's lock, so the client waits
// for it.
func TestClientWaitsForAnotherLibrarysLock(t *testing.T) {
	const key = "peer:{demo}"
	for name, put := range map[string]func(context.Context, redis.Pipeliner){
		"a token": func(ctx context.Context, p redis.Pipeliner) { p.Set(ctx, key, "dG9rZW4=", 0) },
		"a token with metadata": func(ctx context.Context, p redis.Pipeliner) {
			p.Set(ctx, key, "dG9rZW4|99999999999999999999999 a", 0)
		},
		"a hash": func(ctx context.Context, p redis.Pipeliner) { p.HSet(ctx, key, "thread", 1) },
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
				w = w.WithSafeTTL()
				ctx := t.Context()
				admin := w.Admin()
				c := w.Client("a")
				locktest.Must[[]redis.Cmder](t)(admin.TxPipelined(ctx, func(p redis.Pipeliner) error {
					put(ctx, p)
					return p.PExpire(ctx, key, time.Hour).Err()
				}))
				for _, opts := range [][]lockclient.Option{nil, {lockclient.Shared()}} {
					_, err := c.TryAcquire(ctx, "demo", opts...)
					if held, ok := errors.AsType[*lockclient.HeldError](err); !ok || held.Holder.Node != "another program" {
						t.Fatalf("TryAcquire = %v, want a HeldError that names another program", err)
					}
				}
				// With this time to live a heartbeat is due only after half a minute.
				next := locktest.AcquireInBackground(t, c, "demo", lockclient.WithTTL(time.Hour))
				time.Sleep(300 * time.Millisecond)
				if info := locktest.Must[lockclient.Info](t)(c.Inspect(ctx, "demo")); len(info.Waiters) != 1 || info.Holder.Node != "another program" {
					t.Fatalf("Inspect = %+v, want a waiter behind another program", info)
				}
				admin.Del(ctx, key)
				if won := locktest.ReceiveWithin(t, 10*time.Second, "the grant", next); won.Err != nil {
					t.Error(won.Err)
				}
			})
		})
	}
}

// A lock can expire in Redis earlier than its holder expects, for example if a virtual machine is
// paused. The holder then gets ErrDeleted.
func TestEarlyExpiryInRedisReportsErrDeleted(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		l := locktest.Hold(t, a, "demo", lockclient.WithTTL(time.Hour))
		locktest.AcquireInBackground(t, w.Client("b"), "demo")
		time.Sleep(200 * time.Millisecond) // lets both clients subscribe
		lost := lostAt(l)
		w.Admin().PExpire(t.Context(), "peer:{demo}", time.Millisecond)
		locktest.ReceiveWithin(t, w.TTL, "the loss", lost)
		const want = `lock "demo" lost: no longer in Redis: it expired there, or its key was deleted`
		if err := l.Err(); !errors.Is(err, lockclient.ErrDeleted) || fmt.Sprint(err) != want {
			t.Errorf("Lock.Err() = %v, want %s", err, want)
		}
	})
}
