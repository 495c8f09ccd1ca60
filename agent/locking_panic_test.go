package agent_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/shard"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// startWithLockClient starts Redis, an agent, and a lock client that the caller must close.
func startWithLockClient(w *testcluster.World) (*testcluster.Node, *lockclient.Client) {
	r := w.StartRedis()
	n := w.Start(testcluster.Spec{Name: "p0", Redis: true})
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Dial: n.Dial})
	if err != nil {
		w.Fatal(err)
	}
	return n, locks
}

func TestLockIsFreedIfTheCallersCodeNeverReturns(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		n, locks := startWithLockClient(w)
		defer locks.Close()
		ctx := w.Context()
		for how, abort := range map[string]func() error{
			"panic":  func() error { panic("bug") },
			"Goexit": func() error { runtime.Goexit(); return nil },
		} {
			work := func(context.Context, *lockclient.Lock) error { return abort() }
			for name, call := range map[string]func(lock string){
				"lockclient.Do":    func(lock string) { locks.Do(ctx, lock, work) },
				"lockclient.Elect": func(lock string) { locks.Elect(ctx, lock, work) },
				"lockclient.OnWait": func(lock string) {
					first, _ := locks.Acquire(ctx, lock)
					defer first.Release(ctx)
					locks.Acquire(ctx, lock, lockclient.OnWait(func(lockclient.Waiting) { abort() }))
				},
				"api.Do": func(lock string) {
					n.Client().Do(ctx, lock, api.LockOptions{}, func(context.Context, uint64) error { return abort() })
				},
				"api.Hold": func(lock string) {
					for range n.Client().Hold(ctx, lock, api.LockOptions{Resumable: true}) {
						abort()
					}
				},
			} {
				var caller sync.WaitGroup
				caller.Go(func() {
					defer func() { _ = recover() }()
					call(name + how)
					w.Errorf("%s returned, want the %s to reach its caller", name, how)
				})
				caller.Wait()
				w.Sleep(100 * time.Millisecond)
				if _, err := locks.TryAcquire(ctx, name+how); err != nil {
					w.Errorf("after a %s in %s: %v, want a free lock", how, name, err)
				}
			}
		}
	})
}

// The first call of Run ends its goroutine, and so does every check of the second call.
func TestShardGroupTreatsGoexitAsAFailure(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		n, locks := startWithLockClient(w)
		defer locks.Close()
		var runs atomic.Int32
		g, err := shard.Start(w.Context(), shard.Config{
			Name: "mail", Shards: 1, Agent: n.Client(), Locks: shard.InRedis(locks), FailoverAfter: 10 * time.Second,
			Run: func(ctx context.Context, _ shard.Shard) error {
				if runs.Add(1) == 1 {
					runtime.Goexit()
				}
				<-ctx.Done()
				return nil
			},
			Check: func(context.Context, int) error {
				if runs.Load() == 2 {
					runtime.Goexit()
				}
				return nil
			},
		})
		if err != nil {
			w.Fatal(err)
		}
		defer g.Close()
		w.Sleep(2 * time.Minute)
		if got := runs.Load(); got != 3 {
			w.Errorf("Run was called %d times, want 3", got)
		}
	})
}
