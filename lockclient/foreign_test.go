package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
)

// A foreign value that expires is the lock of another library: it is waited for.
func TestForeignLock(t *testing.T) {
	const key = "peer:{demo}"
	for name, put := range map[string]func(context.Context, redis.Pipeliner){
		"a token": func(ctx context.Context, p redis.Pipeliner) { p.Set(ctx, key, "dG9rZW4=", 0) },
		"a token with metadata": func(ctx context.Context, p redis.Pipeliner) {
			p.Set(ctx, key, "dG9rZW4|99999999999999999999999 a", 0)
		},
		"a hash": func(ctx context.Context, p redis.Pipeliner) { p.HSet(ctx, key, "thread", 1) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubbleAndRealRedis(t, func(t *testing.T, w testEnv) {
				w = w.withSafeTTL()
				ctx := t.Context()
				admin := w.admin()
				c := w.client("a")
				must[[]redis.Cmder](t)(admin.TxPipelined(ctx, func(p redis.Pipeliner) error {
					put(ctx, p)
					return p.PExpire(ctx, key, time.Hour).Err()
				}))
				for _, opts := range [][]lockclient.Option{nil, {lockclient.Shared()}} {
					_, err := c.TryAcquire(ctx, "demo", opts...)
					if held, ok := errors.AsType[*lockclient.HeldError](err); !ok || held.Holder.Node != "another program" {
						t.Fatalf("got %v, want that another program holds it", err)
					}
				}
				// With this time to live a heartbeat is due only after half a minute.
				next := acquireInBackground(t, c, "demo", lockclient.WithTTL(time.Hour))
				time.Sleep(300 * time.Millisecond)
				if info := must[lockclient.Info](t)(c.Inspect(ctx, "demo")); len(info.Waiters) != 1 || info.Holder.Node != "another program" {
					t.Fatalf("got %+v, want a waiter behind another program", info)
				}
				admin.Del(ctx, key)
				if won := receiveWithin(t, 10*time.Second, "the grant", next); won.err != nil {
					t.Error(won.err)
				}
			})
		})
	}
}

// A lock that expires in Redis before its holder expects it, as when a virtual machine is paused.
func TestExpiredUnderAWaiter(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		a := w.client("a")
		l := hold(t, a, "demo", lockclient.WithTTL(time.Hour))
		acquireInBackground(t, w.client("b"), "demo")
		time.Sleep(200 * time.Millisecond) // both listen
		lost := lostAt(l)
		w.admin().PExpire(t.Context(), "peer:{demo}", time.Millisecond)
		receiveWithin(t, w.ttl, "the loss", lost)
		const want = `lock "demo" lost: no longer in Redis: it expired there, or its key was deleted`
		if err := l.Err(); !errors.Is(err, lockclient.ErrDeleted) || fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}
