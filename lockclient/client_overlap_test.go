package lockclient_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A networkPath is the network between one client and Redis.
type networkPath struct {
	host      *memnet.Host
	roundTrip time.Duration
	dials     atomic.Int32
	refusal   atomic.Pointer[func() (net.Conn, error)] // replaces each dial, if set
	delayNext atomic.Bool                              // the next write about the lock "slow" takes a second
}

const password = "secret"

// setPassword leaves open connections logged in.
func setPassword(w locktest.Env, text string) {
	w.Redis.(*testredis.Simulated).Mini().RequireAuth(text)
}

// connect returns a client that has learned how far away Redis is.
func (p *networkPath) connect(t *testing.T, w locktest.Env) *lockclient.Client {
	w.Net.SetDefault(memnet.Link{Latency: p.roundTrip / 2})
	p.host = w.Host("a")
	setPassword(w, password)
	c := w.Client("a", func(cfg *lockclient.Config) {
		cfg.URL = "redis://:" + password + "@" + w.Redis.Addr()
		cfg.Dial = p.dial
	})
	for range 5 {
		if err := lockOnce(t.Context(), c, "warm"); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(200 * time.Millisecond) // until the client's first checks are over
	p.dials.Store(0)
	return c
}

func (p *networkPath) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	p.dials.Add(1)
	if refuse := p.refusal.Load(); refuse != nil {
		return (*refuse)()
	}
	conn, err := p.host.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return pathConn{conn, p}, nil
}

type pathConn struct {
	net.Conn
	path *networkPath
}

func (c pathConn) Write(b []byte) (int, error) {
	if !bytes.Contains(b, []byte("{slow}")) || !c.path.delayNext.Swap(false) {
		return c.Conn.Write(b)
	}
	delayed := bytes.Clone(b)
	time.AfterFunc(time.Second, func() { _, _ = c.Conn.Write(delayed) })
	return len(b), nil
}

func lockOnce(ctx context.Context, c *lockclient.Client, name string) error {
	l, err := c.Acquire(ctx, name)
	if err != nil {
		return err
	}
	return l.Release(ctx)
}

// lockStaggered starts four callers within one round trip, each with a lock of its own. It returns how long
// the slowest took.
func (p *networkPath) lockStaggered(t *testing.T, c *lockclient.Client) (slowest time.Duration) {
	var took [4]time.Duration
	var callers sync.WaitGroup
	for i := range took {
		callers.Go(func() {
			began := time.Now()
			if err := lockOnce(t.Context(), c, fmt.Sprint("order", i)); err != nil {
				t.Errorf("caller %d: %v", i, err)
			}
			took[i] = time.Since(began)
		})
		time.Sleep(p.roundTrip / 5)
	}
	callers.Wait()
	return max(took[0], took[1], took[2], took[3])
}

func TestFewCallersDoNotWaitForEachOthersRoundTrip(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		p := &networkPath{roundTrip: time.Millisecond}
		c := p.connect(t, w)
		for range 3 { // opens the connections
			p.lockStaggered(t, c)
		}
		if got := p.lockStaggered(t, c); got != 2*p.roundTrip {
			t.Errorf("the slowest of four callers took %v for a lock and its release, want two round trips of %v", got, p.roundTrip)
		}
	})
}

func TestFewCallersShareOneConnectionToANearbyRedis(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		p := &networkPath{roundTrip: 100 * time.Microsecond}
		p.lockStaggered(t, p.connect(t, w))
		if got := p.dials.Load(); got != 0 {
			t.Errorf("the client opened %d further connections, want none", got)
		}
	})
}

// The caller gives up within one round trip, so only the order of calls with one key holds the withdrawal back.
func TestWithdrawalDoesNotOvertakeItsDelayedAcquisition(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		p := &networkPath{roundTrip: 20 * time.Millisecond}
		c := p.connect(t, w)
		p.delayNext.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), p.roundTrip/4)
		defer cancel()
		if _, err := c.TryAcquire(ctx, "slow"); err == nil {
			t.Fatal("TryAcquire succeeded, want it to give up on its delayed request")
		}
		time.Sleep(p.roundTrip)
		if got := p.dials.Load(); got != 0 {
			t.Errorf("the client opened %d further connections, want the withdrawal to wait for the acquisition", got)
		}
		time.Sleep(time.Second + 2*p.roundTrip)
		if info := locktest.Must[lockclient.Info](t)(c.Inspect(t.Context(), "slow")); info.Holder != nil {
			t.Errorf("the abandoned lock is held by %+v, want it free", info.Holder)
		}
	})
}

func TestLateRedisGetsNoFurtherConnections(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		p := &networkPath{roundTrip: time.Millisecond}
		c := p.connect(t, w)
		p.delayNext.Store(true)
		slow := make(chan error)
		go func() { slow <- lockOnce(t.Context(), c, "slow") }()
		// The reply comes after a second. From then on, the calls may overlap again.
		dials := make(chan int32, 1)
		time.AfterFunc(time.Second, func() { dials <- p.dials.Load() })
		time.Sleep(2 * p.roundTrip)
		p.lockStaggered(t, c)
		if err := <-slow; err != nil {
			t.Error(err)
		}
		if got := <-dials; got > 0 {
			t.Errorf("the client opened %d further connections while a reply was late, want none", got)
		}
	})
}

func TestCallersShareOneConnectionIfAnotherIsRefused(t *testing.T) {
	full := func() (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			_, _ = server.Read(make([]byte, 4096))
			_, _ = server.Write([]byte("-ERR max number of clients reached\r\n"))
		}()
		return client, nil
	}
	closed := func() (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	for name, refuse := range map[string]func(*networkPath, locktest.Env){
		"maxclients":     func(p *networkPath, _ locktest.Env) { p.refusal.Store(&full) },
		"a firewall":     func(p *networkPath, _ locktest.Env) { p.refusal.Store(&closed) },
		"a new password": func(_ *networkPath, w locktest.Env) { setPassword(w, "new") },
	} {
		t.Run(name, func(t *testing.T) {
			locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
				p := &networkPath{roundTrip: time.Millisecond}
				c := p.connect(t, w)
				refuse(p, w)
				p.lockStaggered(t, c)
				if p.dials.Swap(0) == 0 {
					t.Fatal("the client tried no further connection")
				}
				p.lockStaggered(t, c)
				if got := p.dials.Load(); got != 0 {
					t.Errorf("the client dialled %d times after the refusal, want none within a minute", got)
				}
				p.refusal.Store(nil)
				setPassword(w, password)
				time.Sleep(time.Minute + 500*time.Millisecond)
				p.lockStaggered(t, c)
				if p.dials.Load() == 0 {
					t.Error("the client opened no further connection a minute after the refusal, want it to try again")
				}
			})
		})
	}
}

// A proxy at its connection limit accepts a further connection, and lets it wait.
func TestCallersShareOneConnectionIfAnotherStaysSilent(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		silent := func() (net.Conn, error) {
			client, server := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, server) }()
			return client, nil
		}
		p := &networkPath{roundTrip: time.Millisecond}
		c := p.connect(t, w)
		p.refusal.Store(&silent)
		if took := p.lockStaggered(t, c); took < time.Second {
			t.Fatalf("the first callers took %v, want one of them to wait for a silent connection", took)
		}
		for range 5 {
			if took := p.lockStaggered(t, c); took > 4*p.roundTrip {
				t.Errorf("later callers took %v, want at most four round trips of %v", took, p.roundTrip)
			}
		}
	})
}
