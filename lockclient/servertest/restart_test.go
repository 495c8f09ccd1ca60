package servertest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Redis loses all its data, or restores an old snapshot. Waiters are still served in their original
// order, whichever reconnects first.
func TestWaitersKeepTheirOrderAcrossARedisRestart(t *testing.T) {
	for _, lost := range []struct {
		what string
		lose func(t *testing.T, w locktest.Env)
	}{
		{"all is lost", func(_ *testing.T, w locktest.Env) {
			w.Redis.Kill()
			time.Sleep(700 * time.Millisecond)
			w.Redis.RestartEmpty()
		}},
		{"an old snapshot", func(t *testing.T, w locktest.Env) {
			// Only the fence of an old grant is left. It is from 1998, because virtual time starts in 2000.
			for i := range restartLocks {
				name := fmt.Sprint("peer:{demo ", i, "}")
				if err := w.Admin().Set(t.Context(), name+":f", "900000000000000", 0).Err(); err != nil {
					t.Fatal(err)
				}
				if err := w.Admin().Del(t.Context(), name, name+":q", name+":w").Err(); err != nil {
					t.Fatal(err)
				}
			}
		}},
	} {
		t.Run(lost.what, func(t *testing.T) {
			locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
				w = w.WithSafeTTL()
				a := w.Client("a")
				var waiters []*lockclient.Client
				for i := range 5 {
					waiters = append(waiters, w.Client(fmt.Sprint("waiter ", i)))
				}
				var served [restartLocks]chan int
				var all sync.WaitGroup
				for i := range served {
					served[i] = make(chan int, len(waiters))
					name := fmt.Sprint("demo ", i)
					locktest.Hold(t, a, name)
					for j, c := range waiters {
						next := locktest.AcquireInBackground(t, c, name)
						all.Go(func() {
							if won := <-next; won.Err != nil {
								t.Error(won.Err)
							} else {
								served[i] <- j
								won.Lock.Release(context.Background())
							}
						})
					}
				}
				lost.lose(t, w)
				all.Wait()
				for i, ch := range served {
					close(ch)
					var got []int
					for j := range ch {
						got = append(got, j)
					}
					if !slices.Equal(got, []int{0, 1, 2, 3, 4}) {
						t.Errorf("lock %d was granted to its waiters in the order %v, want the queue order [0 1 2 3 4]", i, got)
					}
				}
			})
		})
	}
}

// restartLocks is the number of locks in TestWaitersKeepTheirOrderAcrossARedisRestart. A single lock could get the
// right order by chance.
const restartLocks = 4

// Elect recovers within seconds even after a long outage.
func TestElectRecoversQuicklyAfterALongOutage(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		w.Redis.Kill()
		ctx, cancel := context.WithCancel(t.Context())
		const n = 8 // the pauses are random
		led := make(chan struct{}, n)
		var wg sync.WaitGroup
		for i := range n {
			wg.Go(func() {
				_ = c.Elect(ctx, fmt.Sprint("boss", i), func(context.Context, *lockclient.Lock) error {
					led <- struct{}{}
					return nil
				})
			})
		}
		time.Sleep(5 * time.Minute)
		w.Redis.RestartEmpty()
		time.Sleep(6 * time.Second)
		if len(led) != n {
			t.Errorf("6 s after Redis is back, %d of %d elections have a leader, want all", len(led), n)
		}
		cancel()
		wg.Wait()
	})
}
