package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// fillWithLocks writes n held locks to Redis, as clients would leave them.
func fillWithLocks(t *testing.T, rdb *redis.Client, n int) {
	t.Helper()
	_, err := rdb.Pipelined(t.Context(), func(p redis.Pipeliner) error {
		for i := range n {
			key := fmt.Sprintf("peer:{lock %04d}", i)
			p.Set(t.Context(), key, fmt.Sprintf(`a/1/%d|%d|1700000000000|{"node":"a","pid":7,"cmd":"x","ttl_ms":60000}`, i, i+1), time.Minute)
			p.Set(t.Context(), key+":f", i+1, 0)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// List needs only a few round trips for 5,000 locks. Each round trip takes 20 ms here.
func TestListNeedsFewRoundTrips(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	w := locktest.Env{T: t, Redis: testredis.Start(t), TTL: time.Minute}
	fillWithLocks(t, w.Admin(), 5000)
	c := w.Client("a")
	locktest.Hold(t, c, "warm").Release(t.Context())
	w.Redis.Slow(20 * time.Millisecond)
	start := time.Now()
	infos := locktest.Must[[]lockclient.Info](t)(c.List(t.Context()))
	// List needs about 40 round trips. One round trip per lock would take more than 100 s.
	if d := time.Since(start); d > 30*time.Second {
		t.Errorf("List took %v, want at most 30s", d)
	}
	if len(infos) != 5000 || infos[0].Name != "lock 0000" || infos[4999].Fence != 5000 || infos[7].Holder.Node != "a" {
		t.Errorf("List returned %d locks, want 5000 with their stored names, fences and holders", len(infos))
	}
}

// manualDeadline is a context whose deadline passes when it is cancelled.
type manualDeadline struct{ context.Context }

func (c manualDeadline) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// List scans many unrelated keys in a few round trips. If it times out, the error says how far it
// got.
func TestListAmongManyKeysReportsProgress(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	w := locktest.Env{T: t, Redis: testredis.Start(t), TTL: time.Minute}
	locktest.Must[any](t)(w.Admin().Eval(t.Context(), "for i = 1, 45000 do redis.call('SET', i, '') end return 1", nil).Result())
	fillWithLocks(t, w.Admin(), 25)
	c := w.Client("a")
	var progress []int
	infos, err := c.List(lockclient.WithProgress(t.Context(), func(keys int) { progress = append(progress, keys) }))
	if err != nil || len(infos) != 25 || len(progress) < 5 || len(progress) > 10 || !slices.IsSorted(progress) {
		t.Errorf("List returned %d locks and error %v, with the progress reports %v; want 25 locks and 5 to 10 reports in ascending order", len(infos), err, progress)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = c.List(lockclient.WithProgress(manualDeadline{ctx}, func(int) {
		w.Redis.Stall()
		cancel()
	}))
	w.Redis.Heal()
	if got := fmt.Sprint(err); !strings.Contains(got, "after about 10000 keys") {
		t.Errorf("List's error = %s, want the number of keys", got)
	}
}

// Page returns all locks in order with no gaps, and accepts a cursor that is not a lock's name.
func TestPaginationReturnsAllLocksInOrder(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		fillWithLocks(t, w.Admin(), 25)
		c := w.Client("a")
		var got []string
		after := ""
		pages := 0
		for {
			infos, next, err := c.Page(t.Context(), after, 10)
			if err != nil || len(infos) > 10 {
				t.Fatalf("Page returned %d locks, %v, want 10 at most", len(infos), err)
			}
			for _, i := range infos {
				got = append(got, i.Name)
			}
			pages++
			if next == "" {
				break
			}
			after = next
		}
		if pages != 3 || len(got) != 25 || !slices.IsSorted(got) || got[24] != "lock 0024" {
			t.Errorf("Page returned %d pages of %v, want 3 with 25 locks in order", pages, got)
		}
		if infos, next, err := c.Page(t.Context(), "lock 0022 and a half", 10); len(infos) != 2 || next != "" || err != nil {
			t.Errorf("Page after an unknown name = %d locks, next %q, %v; want 2 locks", len(infos), next, err)
		}
	})
}

func TestOnlyAPageThatFollowsAnotherAtOnceSharesItsScan(t *testing.T) {
	for pause, want := range map[time.Duration]int{time.Second: 5, 11 * time.Second: 6} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			w = w.WithLongTTL()
			fillWithLocks(t, w.Admin(), 15)
			c := w.Client("a")
			_, next, _ := c.Page(t.Context(), "", 10)
			locktest.Must[*lockclient.Lock](t)(c.Acquire(t.Context(), "newer"))
			time.Sleep(pause)
			if infos, _, err := c.Page(t.Context(), next, 10); len(infos) != want || err != nil {
				t.Errorf("after %v, the second page has %d locks (error %v), want %d", pause, len(infos), err, want)
			}
		})
	}
}

// List works after a script cache flush, and when a lock's key holds another program's value.
func TestListSurvivesScriptFlushAndForeignValues(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		admin := w.Admin()
		fillWithLocks(t, admin, 450)
		if err := admin.HSet(t.Context(), "peer:{lock 0003 b}", "some", "thing").Err(); err != nil {
			t.Fatal(err)
		}
		c := w.Client("a")
		for range 2 {
			infos := locktest.Must[[]lockclient.Info](t)(c.List(t.Context()))
			if len(infos) != 451 || infos[4].Name != "lock 0003 b" || infos[4].Holder == nil || infos[4].Holder.Node != "another program" {
				t.Fatalf("List returned %d locks, want 451, including another program's", len(infos))
			}
			if err := admin.ScriptFlush(t.Context()).Err(); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.List(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("List = %v, want context.Canceled", err)
		}
	})
}

// BenchmarkList lists 5,000 locks.
func BenchmarkList(b *testing.B) {
	s := locktest.StartRedis(b)
	admin := s.Admin()
	pipe := admin.Pipeline()
	for i := range 5000 {
		pipe.Set(b.Context(), fmt.Sprintf("peer:{lock %d}", i), `a/1/1|1|1700000000000|{"node":"a","pid":7,"cmd":"x","ttl_ms":60000}`, time.Hour)
		pipe.Set(b.Context(), fmt.Sprintf("peer:{lock %d}:f", i), "1", 0)
	}
	if _, err := pipe.Exec(b.Context()); err != nil {
		b.Fatal(err)
	}
	c, err := lockclient.Start(lockclient.Config{URL: s.URL(), Node: "node"})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	for b.Loop() {
		if infos, err := c.List(b.Context()); err != nil || len(infos) != 5000 {
			b.Fatal(len(infos), err)
		}
	}
}

// A new client has not subscribed yet, so no message from Redis reaches it.
func TestForceReleaseTellsTheClientsOwnHolderAtOnce(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		l := locktest.Hold(t, c, "demo")
		l.DisableAutoRenew()
		bystander := locktest.Hold(t, c, "other")
		if _, err := c.ForceRelease(t.Context(), "demo"); err != nil {
			t.Fatal(err)
		}
		if !errors.Is(l.Err(), lockclient.ErrForced) || bystander.Err() != nil {
			t.Errorf("Err() = %v, and %v for another lock; want ErrForced and nil", l.Err(), bystander.Err())
		}
	})
}
