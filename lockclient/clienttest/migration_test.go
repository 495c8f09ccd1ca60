// Package clienttest tests lockclient together with other lock libraries. It is a separate module,
// so that peer does not depend on those libraries.
package clienttest

import (
	"context"
	"errors"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// ttl is long enough that no lock expires during a test.
const ttl = 10 * time.Minute

// A tryLock makes one attempt to acquire a lock, and returns a function that releases the lock.
type tryLock func(ctx context.Context) (release func() error, err error)

var libraries = map[string]func(rdb *redis.Client, key string) tryLock{
	"redsync": func(rdb *redis.Client, key string) tryLock {
		rs := redsync.New(goredis.NewPool(rdb))
		return func(ctx context.Context) (func() error, error) {
			m := rs.NewMutex(key, redsync.WithExpiry(ttl))
			return func() error {
				_, err := m.UnlockContext(ctx)
				return err
			}, m.TryLockContext(ctx)
		}
	},
	"redislock": func(rdb *redis.Client, key string) tryLock {
		return func(ctx context.Context) (func() error, error) {
			l, err := redislock.New(rdb).Obtain(ctx, key, ttl, nil)
			return func() error { return l.Release(ctx) }, err
		}
	},
}

// keyInReadme returns the Redis key that the README says library should use for the "orders" lock.
func keyInReadme(t *testing.T, library string) string {
	t.Helper()
	page, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?m)^\| ` + library + ` \|[^"\n]*"([^"]+)"`).FindStringSubmatch(string(page))
	if m == nil {
		t.Fatalf("the README has no key for %s", library)
	}
	return m[1]
}

// If a migration follows the README, the old library and lockclient never hold the same lock at the
// same time.
func TestMigrationNeverAllowsTwoHolders(t *testing.T) {
	slow.Full(t)
	for library, open := range libraries {
		t.Run(library, func(t *testing.T) {
			addr := testredis.Start(t).Addr()
			rdb := redis.NewClient(&redis.Options{Addr: addr})
			defer rdb.Close()
			old := open(rdb, keyInReadme(t, library))
			client, err := lockclient.Start(lockclient.Config{URL: "redis://" + addr, TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			takeTurns(ctx, t, old, client)
			contend(ctx, t, old, client)
		})
	}
}

// takeTurns checks that client waits while the old library holds the lock, and that the old library
// cannot acquire the lock while client holds it.
func takeTurns(ctx context.Context, t *testing.T, old tryLock, client *lockclient.Client) {
	release, err := old(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.TryAcquire(ctx, "orders"); !errors.Is(err, lockclient.ErrHeld) {
		t.Fatalf("acquiring a lock that the old library holds = %v, want ErrHeld", err)
	}
	releaseOnce := sync.OnceValue(release)
	l, err := client.Acquire(ctx, "orders", lockclient.OnWait(func(lockclient.Waiting) {
		if err := releaseOnce(); err != nil {
			t.Errorf("old code lost its lock to a waiter: %v", err)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old(ctx); err == nil {
		t.Fatal("old code took a lock that peer holds")
	}
	if err := l.Release(ctx); err != nil {
		t.Fatal(err)
	}
}

// contend runs two workers with the old library and two with client. Each worker acquires the lock
// 20 times, and no two may hold it at once.
func contend(ctx context.Context, t *testing.T, old tryLock, client *lockclient.Client) {
	current := func(ctx context.Context) (func() error, error) {
		l, err := client.Acquire(ctx, "orders")
		if err != nil {
			t.Error(err)
		}
		return func() error { return l.Release(ctx) }, err
	}
	var holders atomic.Int32
	var wg sync.WaitGroup
	for _, try := range []tryLock{old, old, current, current} {
		wg.Go(func() {
			for left := 20; left > 0 && !t.Failed(); time.Sleep(5 * time.Millisecond) {
				release, err := try(ctx)
				if ctx.Err() != nil {
					t.Errorf("timed out with %d acquisitions to go: %v", left, err)
				}
				if err != nil {
					continue
				}
				if holders.Add(1) > 1 {
					t.Error("the lock has two holders, want one")
				}
				time.Sleep(time.Millisecond)
				holders.Add(-1)
				if err := release(); err != nil {
					t.Error(err)
				}
				left--
			}
		})
	}
	wg.Wait()
}
