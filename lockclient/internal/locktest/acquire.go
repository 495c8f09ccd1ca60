package locktest

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
)

// WithMinuteTTL makes calls time out after half a minute, and their leftovers in Redis expire after
// a minute: longer than these tests wait in real time.
func WithMinuteTTL(cfg *lockclient.Config) { cfg.TTL = time.Minute }

// An AcquireResult is the result of an Acquire in the background.
type AcquireResult struct {
	Lock *lockclient.Lock
	Err  error
	At   time.Time
}

// AcquireInBackground acquires name in the background and returns when it is in the queue.
func AcquireInBackground(t testing.TB, c *lockclient.Client, name string, opts ...lockclient.Option) <-chan AcquireResult {
	t.Helper()
	queued := make(chan struct{}, 100)
	got := make(chan AcquireResult, 1)
	go func() {
		opts := append(opts, lockclient.OnWait(func(lockclient.Waiting) { queued <- struct{}{} }))
		l, err := c.Acquire(context.Background(), name, opts...)
		got <- AcquireResult{l, err, time.Now()}
	}()
	select {
	case <-queued:
	case w := <-got:
		t.Fatalf("Acquire returned the fence %d and the error %v, want it to wait", w.Lock.Fence(), w.Err)
	case <-time.After(20 * time.Second):
		t.Fatal("the waiter is not in the queue after 20 s")
	}
	return got
}

// AwaitSubscribers waits until n processes are subscribed. A grant skips a waiter that is not, and
// a holder that is not learns of a ForceRelease only at its next renewal.
func AwaitSubscribers(t testing.TB, rdb *redis.Client, n int) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); len(rdb.PubSubChannels(t.Context(), "peer:process:*").Val()) < n; {
		if time.Now().After(deadline) {
			t.Fatalf("timed out after 20 s waiting for %d subscribers", n)
		}
		time.Sleep(20 * time.Millisecond) // a process of its own: there is nothing to wait on
	}
}

// ReceiveWithin returns the next value from ch, or fails the test after d.
func ReceiveWithin[T any](t testing.TB, d time.Duration, what string, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(d):
		t.Fatalf("timed out waiting for %s after %v", what, d)
		panic("not reached")
	}
}

func Hold(t testing.TB, c *lockclient.Client, name string, opts ...lockclient.Option) *lockclient.Lock {
	t.Helper()
	l, err := c.Acquire(context.Background(), name, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// A LockMode is a way to hold a lock, with as many holders as keep out its first waiter.
type LockMode struct {
	Name    string
	Options []lockclient.Option
	Holders int
	// firstWaiter has the options of the first waiter. Only an exclusive request waits for the
	// holders of a shared lock, and then others wait behind it.
	FirstWaiter []lockclient.Option
}

var LockModes = []LockMode{
	{Name: "exclusive", Holders: 1},
	{Name: "shared", Options: []lockclient.Option{lockclient.Shared()}, Holders: 2},
	{Name: "semaphore", Options: []lockclient.Option{lockclient.Slots(2)}, Holders: 2, FirstWaiter: []lockclient.Option{lockclient.Slots(2)}},
}
