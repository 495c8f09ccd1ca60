//go:build unix

package locker

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/lockclient"
)

// slowLock is a lock whose release takes a round trip of 10 ms.
type slowLock struct {
	elector.Lock
	released atomic.Bool
}

func (l *slowLock) Release(context.Context) error {
	time.Sleep(10 * time.Millisecond)
	l.released.Store(true)
	return nil
}

// Close waits until the candidate's entry is released. A leftover entry would block candidates with
// a different shard count until it expired.
func TestPoolCloseWaitsUntilCandidateEntriesAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
		client, err := lockclient.Start(lockclient.Config{URL: "redis://127.0.0.1:1", Dial: refuse})
		if err != nil {
			t.Fatal(err)
		}
		pool := &Pool{current: &Shared{Locker: redisLocker{client: client, history: recorder.New()}}}
		lock := &slowLock{}
		entry := pool.Get().KeepFor(lock)
		if err := entry.Release(t.Context()); err != nil || lock.released.Load() {
			t.Errorf("Release = %v (want nil), waited for Redis = %v (want false)", err, lock.released.Load())
		}
		pool.Close()
		if !lock.released.Load() {
			t.Error("the connection was closed before the entry was released")
		}
		time.Sleep(time.Second) // lets the release end if the test has failed
	})
}
