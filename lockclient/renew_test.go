package lockclient_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Renewals are batched. On a slow link, one round trip per lock would take longer than the TTL.
func TestManyLocksStayRenewedOnASlowLink(t *testing.T) {
	slow.Simulation(t)
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const holds = 1000
		c := w.Client("a")
		w.Redis.Slow(120 * time.Millisecond)
		locks := make([]*lockclient.Lock, holds)
		var wg sync.WaitGroup
		for i := range locks {
			wg.Go(func() { locks[i] = locktest.Hold(t, c, fmt.Sprint("demo", i), lockclient.WithTTL(5*time.Second)) })
		}
		// A lock with a much shorter TTL must not affect the others.
		short := locktest.Hold(t, c, "short", lockclient.WithTTL(time.Second))
		wg.Wait()
		time.Sleep(15 * time.Second)
		for _, l := range append(locks, short) {
			if !l.Valid() {
				t.Fatalf("lock %s was lost: %v", l.Name(), l.Err())
			}
		}
		if s := c.Stats(); s.RenewFailed != 0 || s.Renewed < 3*holds {
			t.Errorf("Stats: renewed %d, failed %d, want at least 3 renewals for each lock and no failures", s.Renewed, s.RenewFailed)
		}
		for _, l := range append(locks, short) {
			wg.Go(func() {
				if err := l.Release(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

// A handover grants only part of the TTL. The new holder promptly extends it, even if it has no
// renewal connection yet.
func TestHandedOverLeaseIsExtendedPromptly(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		short := lockclient.WithTTL(3 * time.Second) // handed over for a second
		a := w.Client("a")
		b := w.Client("b")
		for i := range 3 {
			l := locktest.Hold(t, a, "demo", short)
			next := locktest.AcquireInBackground(t, b, "demo", short)
			time.Sleep(time.Duration(i) * 100 * time.Millisecond)
			if err := l.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			won := locktest.ReceiveWithin(t, time.Second, "the waiting Acquire to return", next)
			if won.Err != nil {
				t.Fatal(won.Err)
			}
			time.Sleep(110 * time.Millisecond)
			if left := time.Until(won.Lock.Deadline()); left < 2*time.Second {
				t.Errorf("handover %d: the lease has %v left after 110ms, want at least 2s", i+1, left)
			}
			if err := won.Lock.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}
