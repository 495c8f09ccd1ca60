package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
)

// A lock passes to a waiter on another host when its holder dies without releasing it.
func TestLockPassesToWaiterWhenHolderDies(t *testing.T) {
	runInWorlds(t, func(w *World) {
		ttl := w.Limit(2 * time.Second) // long enough for a busy machine to renew
		nodes := []*Node{
			w.Start(Spec{Name: "p0", Redis: true}),
			w.Start(Spec{Name: "p1", Redis: true}),
		}
		line := &killableDialer{dialer: nodes[0].Dial}
		first := lockClient(w, lockclient.Config{Node: "p0", TTL: ttl, Dial: line.dial})
		second := lockClient(w, lockclient.Config{Node: "p1", TTL: ttl, Dial: nodes[1].Dial})
		held, err := first.Acquire(w.Context(), "demo")
		if err != nil {
			w.Fatal(err)
		}
		if _, err := second.TryAcquire(w.Context(), "demo"); !errors.Is(err, lockclient.ErrHeld) {
			w.Fatalf("acquiring a held lock = %v, want ErrHeld", err)
		}
		waiting := make(chan *lockclient.Lock, 1)
		go func() {
			l, err := second.Acquire(w.Context(), "demo")
			if err != nil {
				w.Errorf("waiting for the lock failed: %v", err)
			}
			waiting <- l
		}()
		w.Eventually(2*time.Second, "the page shows holder and waiter", func() error {
			doc, err := nodes[1].Client().Locks(w.Context())
			if err != nil {
				return err
			}
			if len(doc.Locks) != 1 || doc.Locks[0].Holder == nil || doc.Locks[0].Holder.Node != "p0" || len(doc.Locks[0].Waiters) != 1 {
				return fmt.Errorf("got %+v", doc.Locks)
			}
			return nil
		})

		// The lock is kept while its holder lives.
		w.Sleep(2*ttl + ttl/2)
		select {
		case <-waiting:
			w.Fatal("the waiter got the lock while it was held")
		default:
		}
		if !held.Valid() {
			w.Fatal("the holder's lock is invalid although it is being renewed")
		}

		start := time.Now()
		if w.Name == "virtual" {
			nodes[0].PowerOff()
		} else {
			line.kill()
		}
		l := <-waiting
		took := time.Since(start)
		w.Logf("the waiter held it %v after the holder had died, ttl %v", took, ttl)
		if took > w.Limit(ttl+500*ms) {
			w.Errorf("the handover took %v, want little more than the TTL of %v", took, ttl)
		}
		if l == nil {
			return
		}
		if l.Fence() <= held.Fence() {
			w.Errorf("fence = %d, want it above the previous fence %d", l.Fence(), held.Fence())
		}
		if w.Name == "virtual" && held.Valid() {
			w.Error("the old and the new holder's locks are both valid")
		}
		if err := l.Release(w.Context()); err != nil {
			w.Error(err)
		}
	}, inProcessWorlds)
}

// lockClient returns a client for the world's Redis server.
func lockClient(w *World, cfg lockclient.Config) *lockclient.Client {
	w.Helper()
	cfg.URL = "redis://" + w.StartRedis().Addr()
	cfg.Command = "test"
	c, err := lockclient.Start(cfg)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { c.Close() })
	return c
}

// killableDialer dials for one lock client, and can close all its connections to simulate a crash.
type killableDialer struct {
	dialer func(ctx context.Context, network, addr string) (net.Conn, error)

	mu    sync.Mutex
	conns []net.Conn
	dead  bool
}

func (l *killableDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := l.dialer(ctx, network, addr)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.dead {
		c.Close()
		return nil, net.ErrClosed
	}
	l.conns = append(l.conns, c)
	return c, err
}

func (l *killableDialer) kill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead = true
	for _, c := range l.conns {
		if c != nil {
			c.Close()
		}
	}
}
