package agent_test

import (
	"context"
	"iter"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// killFixture is an agent with three clients: one has a lease, one holds a lock through a stream,
// and one is waiting for a lock. A separate Redis client observes the locks.
type killFixture struct {
	agent  *agent.Agent
	redis  *miniredis.Miniredis
	other  *lockclient.Client
	theirs atomic.Int32   // number of connections that the other client has open
	calls  sync.WaitGroup // HTTP requests in flight
}

func newKillFixture(t *testing.T) *killFixture {
	t.Helper()
	w := &killFixture{redis: miniredis.RunT(t)}
	w.redis.ClockTTL(true)
	var err error
	w.other, err = lockclient.Start(lockclient.Config{
		URL: "redis://" + w.redis.Addr(), Node: "there",
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			w.theirs.Add(1)
			return &trackedConn{Conn: conn, gone: sync.OnceFunc(func() { w.theirs.Add(-1) })}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.other.Close() })
	theirs, err := w.other.Acquire(t.Context(), "theirs")
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the other lock client has settled", func() bool {
		return w.redis.PubSubNumSub() != nil && theirs.Valid() && len(w.redis.PubSubChannels("*")) == 1
	})
	w.agent = start(t, func(c *agent.Config) { c.Redis.URL = "redis://" + w.redis.Addr() })
	c := client(t, w.agent)
	long := api.LockOptions{TTL: time.Minute, Wait: time.Minute}
	if _, err := c.Acquire(t.Context(), "lease", long); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"stream", "theirs"} {
		w.calls.Go(func() {
			for range c.Hold(context.Background(), name, long) {
			}
		})
	}
	testenv.Eventually(t, "the agent holds two locks and waits for one", func() bool {
		return w.holder(t, "lease") == "a" && w.holder(t, "stream") == "a" && w.waiters(t, "theirs") == 1
	})
	return w
}

// trackedConn calls gone when it is closed.
type trackedConn struct {
	net.Conn
	gone func()
}

func (c *trackedConn) Close() error {
	defer c.gone()
	return c.Conn.Close()
}

func (w *killFixture) holder(t *testing.T, name string) string {
	t.Helper()
	info, err := w.other.Inspect(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if info.Holder == nil {
		return ""
	}
	return info.Holder.Node
}

func (w *killFixture) waiters(t *testing.T, name string) int {
	t.Helper()
	info, err := w.other.Inspect(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return len(info.Waiters)
}

// A killed agent neither releases its locks nor leaves its queues. Redis sees only broken
// connections.
func TestKilledAgentLeavesLocksHeldUntilTheyExpire(t *testing.T) {
	t.Parallel()
	w := newKillFixture(t)
	w.agent.Kill()
	w.calls.Wait()
	testenv.Eventually(t, "the killed agent's Redis connections are closed", func() bool { return w.redis.CurrentConnectionCount() == int(w.theirs.Load()) })
	for _, name := range []string{"lease", "stream"} {
		if h := w.holder(t, name); h != "a" {
			t.Errorf(`holder of the lock %s after Kill = %q, want holder "a"`, name, h)
		}
	}
	if n := w.waiters(t, "theirs"); n != 1 {
		t.Errorf("waiters after Kill = %d, want 1", n)
	}
	// The locks that it held expire.
	w.redis.SetTime(time.Now().Add(time.Minute))
	w.redis.FastForward(time.Minute)
	if h := w.holder(t, "lease"); h != "" {
		t.Errorf("the lease is held by %q a minute later, want it expired", h)
	}
}

// A stopping agent leaves the lock queues and releases the locks that are tied to connections. It
// does not release leases, because their clients may still be running jobs.
func TestStopReleasesLocks(t *testing.T) {
	t.Parallel()
	w := newKillFixture(t)
	if err := w.agent.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	w.calls.Wait()
	for name, want := range map[string]string{"lease": "a", "stream": ""} {
		if h := w.holder(t, name); h != want {
			t.Errorf("holder of the lock %s after Stop = %q, want %q", name, h, want)
		}
	}
	if n := w.waiters(t, "theirs"); n != 0 {
		t.Errorf("waiters after Stop = %d, want 0", n)
	}
	w.agent.Kill() // does nothing after Stop
}

// With Redis stalled, Stop must finish before the peer command's five-second limit. An open hold,
// an AtLeast lease and its withdrawal could each take two seconds.
func TestStopFinishesWhileRedisHangs(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		redis := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		c := n.Client()
		if _, err := c.Acquire(w.Context(), "lease", api.LockOptions{TTL: time.Minute, AtLeast: time.Hour}); err != nil {
			t.Fatal(err)
		}
		next, stop := iter.Pull2(c.Hold(w.Context(), "stream", api.LockOptions{TTL: time.Minute}))
		defer stop()
		next()
		redis.Stall()
		began := time.Now()
		n.Stop()
		if took := time.Since(began); took > 4500*time.Millisecond {
			t.Errorf("Stop took %v, want at most 4.5s", took)
		}
	})
}
