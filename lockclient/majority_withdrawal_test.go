package lockclient_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A requestDelayer holds back the next request for the lock "job", as a lost packet does. The request
// arrives after the delay, even if the client has closed its connection meanwhile.
type requestDelayer struct {
	delay   time.Duration
	armed   atomic.Bool
	arrived atomic.Bool
}

func (d *requestDelayer) on(cfg *lockclient.Config) {
	dial := cfg.Dial
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		redial := func() (net.Conn, error) { return dial(context.Background(), network, addr) }
		return delayedConn{conn, d, redial}, nil
	}
}

type delayedConn struct {
	net.Conn
	delayer *requestDelayer
	redial  func() (net.Conn, error)
}

func (c delayedConn) Write(data []byte) (int, error) {
	if !bytes.Contains(data, []byte("{job}")) || !c.delayer.armed.Swap(false) {
		return c.Conn.Write(data)
	}
	request := bytes.Clone(data)
	time.AfterFunc(c.delayer.delay, func() {
		conn, err := c.redial()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = conn.Write(request)
		_, err = conn.Read(make([]byte, 4096))
		c.delayer.arrived.Store(err == nil)
	})
	return len(data), nil
}

func TestRequestThatArrivesAfterItsEndLeavesTheLockFree(t *testing.T) {
	hangUp := func(t *testing.T, acquire func(context.Context, string, ...lockclient.Option) (*lockclient.Lock, error), opts []lockclient.Option) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		if _, err := acquire(ctx, "job", opts...); err == nil {
			t.Fatal("the delayed request was granted, so the test proves nothing")
		}
	}
	for name, end := range map[string]func(*testing.T, *lockclient.Client, []lockclient.Option){
		"the caller hangs up": func(t *testing.T, c *lockclient.Client, opts []lockclient.Option) {
			hangUp(t, c.TryAcquire, opts)
		},
		"a waiting caller hangs up": func(t *testing.T, c *lockclient.Client, opts []lockclient.Option) {
			hangUp(t, c.Acquire, opts)
		},
		"the process exits": func(t *testing.T, c *lockclient.Client, opts []lockclient.Option) {
			hangUp(t, c.TryAcquire, opts)
			c.Close()
		},
		"the watchdog resends it, and the lock is released": func(t *testing.T, c *lockclient.Client, opts []lockclient.Option) {
			if err := locktest.Hold(t, c, "job", opts...).Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for _, mode := range locktest.LockModes {
			t.Run(name+"/"+mode.Name, func(t *testing.T) {
				withPrimary(t, func(t *testing.T, w locktest.Env, _ *fakePrimary) {
					delayer := &requestDelayer{delay: 10 * time.Second}
					c := w.Client("a", majorityOf(3), delayer.on)
					other := w.Client("b", majorityOf(3))
					bystander := locktest.Hold(t, other, "other") // also loads the script
					delayer.armed.Store(true)
					arrival := time.After(delayer.delay + time.Second)
					end(t, c, mode.Options)
					<-arrival
					if !delayer.arrived.Load() {
						t.Fatal("the delayed request has not arrived, so the test proves nothing")
					}
					if _, err := other.TryAcquire(t.Context(), "job"); err != nil || !bystander.Valid() {
						t.Errorf("the next TryAcquire = %v, and the other lock has the error %v; want neither", err, bystander.Err())
					}
					tombstones := w.Admin().Keys(t.Context(), "peer:withdrawn:*").Val()
					if len(tombstones) != 1 || w.Admin().PTTL(t.Context(), tombstones[0]).Val() <= 0 {
						t.Errorf("the tombstones are %v, want one that expires", tombstones)
					}
				})
			})
		}
	}
}
