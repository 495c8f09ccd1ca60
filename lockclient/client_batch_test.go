package lockclient_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Each request in a batch gets its own result. A corrupted key fails only the request that uses it.
func TestBatchGivesEachRequestItsOwnResult(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		admin := w.Admin()
		locktest.Must[struct{}](t)(struct{}{}, locktest.Hold(t, c, "warm").Release(t.Context()))
		const n, spoiled, long = 40, 33, 5 * time.Minute
		locktest.Must[int64](t)(admin.RPush(t.Context(), fmt.Sprintf("peer:{demo%d}:f", spoiled), "x").Result())

		locks := make([]*lockclient.Lock, n)
		// together runs n calls of f while Redis is paused, so that they are batched.
		together := func(f func(i int)) {
			var wg sync.WaitGroup
			w.Redis.Pause()
			for i := range n {
				wg.Go(func() { f(i) })
			}
			time.Sleep(20 * time.Millisecond)
			w.Redis.Resume()
			wg.Wait()
		}
		take := func(i int) {
			opts := []lockclient.Option{lockclient.WithTTL(time.Minute)}
			if i%3 == 0 {
				opts = []lockclient.Option{lockclient.WithTTL(long)}
			}
			l, err := c.Acquire(t.Context(), fmt.Sprint("demo", i), opts...)
			var u *lockclient.UnavailableError
			switch {
			case i != spoiled && err != nil:
				t.Errorf("acquiring demo%d failed: %v", i, err)
			case i == spoiled && (!errors.As(err, &u) || u.Cause != lockclient.CauseWrongType):
				t.Errorf("acquiring demo%d, whose key is corrupted = %v, want a wrong-type error", i, err)
			}
			locks[i] = l
		}
		together(take)
		for i, l := range locks {
			if l == nil {
				continue
			}
			left := locktest.Must[time.Duration](t)(admin.PTTL(t.Context(), fmt.Sprintf("peer:{demo%d}", i)).Result())
			if isLong := left > time.Minute; isLong != (i%3 == 0) {
				t.Errorf("demo%d expires in %v, want over a minute only for every third lock", i, left)
			}
		}
		if t.Failed() {
			return
		}
		// Half of the holders release and reacquire their locks, while the rest keep theirs.
		together(func(i int) {
			if l := locks[i]; l != nil && i%2 == 0 {
				if err := l.Release(t.Context()); err != nil {
					t.Errorf("Release of demo%d failed: %v", i, err)
				}
				fence := l.Fence()
				take(i)
				if locks[i] != nil && locks[i].Fence() <= fence {
					t.Errorf("demo%d: fence = %d, want it above the previous fence %d", i, locks[i].Fence(), fence)
				}
			}
		})
		for i, l := range locks {
			if i != spoiled && (l == nil || !l.Valid()) {
				t.Errorf("demo%d is not held", i)
			}
		}
	})
}
