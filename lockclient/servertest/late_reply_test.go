package servertest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A waiter keeps waiting while replies take longer than the TTL, and gets the lock once latency
// recovers.
func TestWaiterSurvivesRepliesSlowerThanTheTTL(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		short := lockclient.WithTTL(time.Second)
		l := locktest.Hold(t, a, "demo")
		next := locktest.AcquireInBackground(t, b, "demo", short)
		w.Redis.Slow(1200 * time.Millisecond)
		go l.Release(t.Context())
		select {
		case won := <-next:
			t.Fatalf("Acquire returned %v, %v, want it still waiting", won.Lock, won.Err)
		case <-time.After(20 * time.Second):
		}
		w.Redis.Heal()
		won := locktest.ReceiveWithin(t, 5*time.Second, "the grant", next)
		if won.Err != nil || !won.Lock.Valid() || won.Lock.Fence() <= l.Fence() {
			t.Fatalf("the waiter's Acquire = %v, %v, want a lock with a higher fence", won.Lock, won.Err)
		}
		behind := locktest.AcquireInBackground(t, c, "demo", short)
		if err := won.Lock.Release(t.Context()); err != nil {
			t.Error(err)
		}
		if won := locktest.ReceiveWithin(t, time.Second, "the next", behind); won.Err != nil {
			t.Error(won.Err)
		}
	})
}

// A waiter on a slow link keeps a lock that is handed to it. If the lease has nearly expired, it is
// renewed first.
func TestHandedOverLockIsKeptOnASlowLink(t *testing.T) {
	slow.Simulation(t)
	for _, rtt := range []time.Duration{200 * time.Millisecond, 600 * time.Millisecond, time.Second, 1250 * time.Millisecond, 2 * time.Second} {
		t.Run(rtt.String(), func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				a := w.Client("a")
				b := w.Client("b")
				long := lockclient.WithTTL(lockclient.DefaultTTL)
				w.Redis.Slow(rtt)
				for phase := time.Duration(0); phase < 6*time.Second; phase += 230 * time.Millisecond {
					name := fmt.Sprint("demo ", phase)
					l := locktest.Hold(t, a, name, long)
					opts := []lockclient.Option{long}
					if phase%(460*time.Millisecond) != 0 {
						opts = append(opts, lockclient.Slots(1))
					}
					next := locktest.AcquireInBackground(t, b, name, opts...)
					time.Sleep(10*time.Second + phase)
					go l.Release(t.Context())
					won := locktest.ReceiveWithin(t, 20*time.Second, "the grant", next)
					if won.Err != nil {
						t.Fatalf("release delayed by %v: the waiter's Acquire failed: %v", phase, won.Err)
					}
					time.Sleep(lockclient.DefaultTTL)
					if !won.Lock.Valid() {
						t.Errorf("release delayed by %v: the lock was lost after the handover: %v", phase, won.Lock.Err())
					}
					if err := won.Lock.Release(t.Context()); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// A waiter whose connections break resubscribes within a few round trips, and keeps its place in
// the queue.
func TestWaiterResubscribesPromptly(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		b := w.Client("b")
		c := w.Client("c")
		long := lockclient.WithTTL(10 * time.Minute)
		l := locktest.Hold(t, a, "demo", long)
		first := locktest.AcquireInBackground(t, b, "demo", long)
		second := locktest.AcquireInBackground(t, c, "demo", long)
		time.Sleep(5 * time.Second)
		w.Host("b").ResetStreams()
		time.Sleep(20 * time.Millisecond)
		if err := l.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		won := locktest.ReceiveWithin(t, time.Second, "the first one's turn", first)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		select {
		case <-second:
			t.Error("the second waiter's Acquire returned while the first holds the lock")
		default:
		}
	})
}

// If the first reply takes longer than the TTL, Acquire fails with a timeout and leaves nothing
// behind.
func TestAcquireTimesOutIfFirstReplyExceedsTTL(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		a := w.Client("a")
		locktest.Hold(t, a, "warm").Release(t.Context())
		w.Redis.Slow(1200 * time.Millisecond)
		_, err := a.Acquire(t.Context(), "demo", lockclient.WithTTL(time.Second))
		var u *lockclient.UnavailableError
		if !errors.As(err, &u) || u.Cause != lockclient.CauseTimeout || !strings.Contains(err.Error(), "in time") {
			t.Errorf("Acquire with replies slower than the TTL = %v, want the cause %q", err, lockclient.CauseTimeout)
		}
		w.Redis.Heal()
		time.Sleep(3 * time.Second)
		if info := locktest.Must[lockclient.Info](t)(a.Inspect(t.Context(), "demo")); info.Holder != nil || len(info.Waiters) > 0 {
			t.Errorf("Inspect = %+v, want no holder or waiters", info)
		}
	})
}

// A lock is force-released right after it is granted. The holder is notified promptly, whether or
// not it has subscribed yet.
func TestForceReleaseRightAfterGrantNotifiesHolder(t *testing.T) {
	for _, listens := range []bool{false, true} {
		t.Run(fmt.Sprintf("listens=%v", listens), func(t *testing.T) {
			locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
				a := w.Client("a")
				b := w.Client("b")
				long := lockclient.WithTTL(10 * time.Minute)
				if listens {
					locktest.Hold(t, a, "other", long)
					time.Sleep(200*time.Millisecond + w.Slack)
				}
				for i := range 10 {
					name := fmt.Sprint("demo ", i)
					l := locktest.Hold(t, a, name, long)
					lost := lostAt(l)
					start := time.Now()
					locktest.Must[lockclient.Info](t)(b.ForceRelease(t.Context(), name))
					limit := 150 * time.Millisecond // the client subscribes after 100 ms
					if listens {
						limit = 10 * time.Millisecond
					}
					if w.Net == nil {
						limit = time.Minute // the next renewal would come after three minutes
					}
					if d := locktest.ReceiveWithin(t, 2*time.Minute, "the loss", lost).Sub(start); d > limit {
						t.Errorf("the loss was reported after %v, want at most %v", d, limit)
					}
					listens = true
				}
			})
		})
	}
}

// The force-release notification arrives before the grant. The lock must be reported as lost
// immediately, rather than at its next renewal.
func TestForceReleaseThatOvertakesGrantLosesTheLock(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		answers := &replyGate{}
		a := w.Client("a", func(cfg *lockclient.Config) {
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := w.Host("a").DialContext(ctx, network, addr)
				return &gatedConn{Conn: conn, replyGate: answers}, err
			}
		})
		b := w.Client("b")
		locktest.Hold(t, a, "other")
		time.Sleep(time.Second) // lets a subscribe
		answers.shut()
		got := make(chan locktest.AcquireResult, 1)
		go func() {
			l, err := a.Acquire(t.Context(), "demo", lockclient.WithTTL(10*time.Minute))
			got <- locktest.AcquireResult{Lock: l, Err: err, At: time.Now()}
		}()
		time.Sleep(50 * time.Millisecond)
		if info := locktest.Must[lockclient.Info](t)(b.ForceRelease(t.Context(), "demo")); info.Holder == nil || info.Holder.Node != "a" {
			t.Fatalf("ForceRelease evicted %+v, want holder \"a\"", info.Holder)
		}
		time.Sleep(50 * time.Millisecond)
		answers.open()
		won := locktest.ReceiveWithin(t, time.Second, "the grant", got)
		if won.Err != nil {
			t.Fatal(won.Err)
		}
		locktest.ReceiveWithin(t, 10*time.Millisecond, "the loss", won.Lock.Lost())
		if !errors.Is(won.Lock.Err(), lockclient.ErrForced) {
			t.Errorf("Lock.Err() = %v, want ErrForced", won.Lock.Err())
		}
	})
}

// A replyGate holds back the replies on its connections, except on subscriptions.
type replyGate struct {
	mu   sync.Mutex
	gate chan struct{} // nil when it is open
}

func (v *replyGate) shut() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.gate = make(chan struct{})
}

func (v *replyGate) open() {
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.gate)
	v.gate = nil
}

type gatedConn struct {
	net.Conn
	replyGate  *replyGate
	subscribed atomic.Bool
}

func (c *gatedConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("subscribe")) {
		c.subscribed.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *gatedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.replyGate.mu.Lock()
	gate := c.replyGate.gate
	c.replyGate.mu.Unlock()
	if gate != nil && !c.subscribed.Load() {
		<-gate
	}
	return n, err
}
