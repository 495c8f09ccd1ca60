//go:build linux

package commandtest

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A waiter exits on a signal, even if Redis is stalled, cut off or dead.
func TestWaiterExitsOnSignalDuringRedisFaults(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		name string
		hurt func(*testredis.Server)
	}{
		{"stalled", (*testredis.Server).Stall},
		{"cut off", (*testredis.Server).Cut},
		{"killed", (*testredis.Server).Kill},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := testredis.StartAny(t)
			t.Cleanup(r.Heal)
			client := lockClient(t, r)
			if _, err := client.Acquire(context.Background(), "demo"); err != nil {
				t.Fatal(err)
			}
			p := peerLock(t, r, "demo", "--", "true").realTimeouts().start()
			testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, client, "demo").Waiters) == 1 })
			testenv.Eventually(t, "the waiter has subscribed to Redis", func() bool { return r.Listeners() == 2 }) // otherwise the waiter exits with status 69
			c.hurt(r)
			time.Sleep(100 * time.Millisecond) // peer may or may not have noticed the fault
			start := time.Now()
			_ = p.Process.Signal(syscall.SIGTERM)
			if got := p.code(); got != 128+int(syscall.SIGTERM) {
				t.Errorf("peer lock: exit status %d, want 143: %s", got, &p.errOut)
			}
			// The exit must not wait for a Redis call, which can take 5 s.
			// TestSignalEndsTheWaitEvenIfRedisHangs in package runner checks the exact timing.
			checkPromptness(t, "the exit", time.Since(start), 4*time.Second)
		})
	}
}

// A lock that was handed over to a waiter is renewed like any other, beyond its short first lease and
// beyond a full TTL.
func TestHandedOverLockIsRenewed(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	client := lockClient(t, r)
	first, err := client.Acquire(t.Context(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	second := peerLock(t, r, "--ttl", "6s", "--grace", "100ms", "demo", "--", "sh", "-c", "sleep 8; exit 3").start()
	testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, client, "demo").Waiters) == 1 })
	if err := first.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := second.code(); got != 3 {
		t.Errorf("the second peer process exited with %d, want 3: %s", got, &second.errOut)
	}
}
