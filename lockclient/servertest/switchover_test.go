package servertest_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A movableAddress forwards to the current primary, like a proxy, virtual IP or DNS name. Existing
// connections stay with the old primary.
type movableAddress struct {
	net.Listener
	primary atomic.Pointer[locktest.Server]
}

func startAddress(t *testing.T, primary *locktest.Server) *movableAddress {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	a := &movableAddress{Listener: l}
	a.primary.Store(primary)
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", a.primary.Load().Addr)
			if err != nil {
				from.Close()
				continue
			}
			carry := func(a, b net.Conn) {
				_, _ = io.Copy(a, b)
				a.Close()
				b.Close()
			}
			go carry(from, to)
			go carry(to, from)
		}
	}()
	return a
}

// A switchover promotes a replica while both servers keep running.
type switchover struct {
	url        string
	old, next  *locktest.Server
	switchOver func()
}

func (s *switchover) client(t *testing.T, ttl time.Duration) *lockclient.Client {
	t.Helper()
	return s.old.Client(t, func(cfg *lockclient.Config) {
		cfg.URL = s.url
		cfg.TTL = ttl
		cfg.AllowTwoHolders = true // or a pause would hide what the connections do
	})
}

func behindAddress(t *testing.T) *switchover {
	old := locktest.StartRedis(t)
	host, port, _ := net.SplitHostPort(old.Addr)
	next := locktest.StartRedis(t, "--replicaof", host, port)
	next.Await("master_link_status:up", "INFO", "replication")
	a := startAddress(t, old)
	return &switchover{"redis://" + a.Addr().String(), old, next, func() {
		old.Do("SET", "replicated", "yes")
		next.Await("1", "EXISTS", "replicated")
		next.Do("REPLICAOF", "NO", "ONE")
		host, port, _ := net.SplitHostPort(next.Addr)
		old.Do("REPLICAOF", host, port)
		old.Await("master_link_status:up", "INFO", "replication")
		a.primary.Store(next)
	}}
}

func inCluster(t *testing.T) *switchover {
	node := func() *locktest.Server {
		return locktest.StartRedis(t, "--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf", "--cluster-node-timeout", "60000")
	}
	old := node()
	next := node()
	old.Need("7.0") // sharded channels need Redis 7
	old.Do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	host, port, _ := net.SplitHostPort(old.Addr)
	next.Do("CLUSTER", "MEET", host, port)
	id := fmt.Sprint(old.Do("CLUSTER", "MYID"))
	next.Await(id, "CLUSTER", "NODES")
	next.Await("cluster_state:ok", "CLUSTER", "INFO")
	next.Do("CLUSTER", "REPLICATE", id)
	next.Await("master_link_status:up", "INFO", "replication")
	old.Await("slave", "CLUSTER", "NODES")
	return &switchover{"redis+cluster://" + old.Addr + "," + next.Addr, old, next, func() {
		next.Do("CLUSTER", "FAILOVER")
		next.Await("role:master", "INFO", "replication")
		// On a busy machine, Redis 7.0's demoted node can report the Cluster as down for a moment, even
		// without any client. The switchover has finished only when that node agrees.
		old.Await("master_link_status:up", "INFO", "replication")
		old.Await("cluster_state:ok", "CLUSTER", "INFO")
	}}
}

// After a switchover, waiters still get the lock one at a time, and an idle client's first call
// succeeds.
func TestSwitchoverKeepsOneHolderAtATime(t *testing.T) {
	slow.Test(t)
	for name, start := range map[string]func(*testing.T) *switchover{"address": behindAddress, "cluster": inCluster} {
		for _, pause := range []time.Duration{0, 50 * time.Millisecond, 3 * time.Second} {
			t.Run(fmt.Sprint(name, " ", pause), func(t *testing.T) {
				t.Parallel()
				s := start(t)
				const ttl = 15 * time.Second
				l := locktest.Hold(t, s.client(t, ttl), "demo")
				type turn struct {
					waiter int
					locktest.AcquireResult
				}
				turns := make(chan turn)
				for i := range 4 {
					ch := locktest.AcquireInBackground(t, s.client(t, ttl), "demo")
					go func() { turns <- turn{i, <-ch} }()
				}
				idle := s.client(t, ttl)
				if err := locktest.Hold(t, idle, "other").Release(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(300 * time.Millisecond) // all have subscribed
				s.switchOver()
				time.Sleep(pause)
				if _, err := idle.TryAcquire(t.Context(), "other"); err != nil {
					t.Error(err)
				}
				for i := range 4 {
					began := time.Now()
					if err := l.Release(t.Context()); err != nil {
						t.Errorf("Release by holder %d failed: %v", i, err)
					}
					next := locktest.ReceiveWithin(t, time.Minute, fmt.Sprint("turn ", i+1), turns)
					if next.Err != nil {
						t.Fatal(next.Err)
					}
					t.Logf("waiter %d after %v", next.waiter+1, next.At.Sub(began))
					select {
					case other := <-turns:
						t.Fatalf("waiters %d and %d hold the lock at the same time", next.waiter+1, other.waiter+1)
					case <-time.After(50 * time.Millisecond):
					}
					// Right after the switch, a waiter that finds the new primary first may
					// overtake the others.
					if pause > time.Second && next.waiter != i {
						t.Errorf("waiter %d was served in position %d, want the queue's order", next.waiter+1, i+1)
					}
					l = next.Lock
					if l.Err() != nil {
						t.Fatal(l.Err())
					}
				}
			})
		}
	}
}

// The first call does not wait for the dial to an unreachable seed to time out.
func TestUnreachableClusterSeedDoesNotDelayCalls(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := inCluster(t)
	for i := range 8 { // the seeds are asked in a random order
		c := s.old.Client(t, func(cfg *lockclient.Config) {
			cfg.URL = s.url
			cfg.TTL = time.Minute
			cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == s.next.Addr {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 4900*time.Millisecond)
		if _, err := c.TryAcquire(ctx, fmt.Sprint(i)); err != nil {
			t.Error(err)
		}
		cancel()
	}
}

// Clients discover the new primary even if the old one is frozen.
func TestClientsLeaveAFrozenClusterPrimary(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := inCluster(t)
	var clients []*lockclient.Client
	for range 6 { // each asks the nodes in its own order
		c := s.client(t, time.Minute)
		if _, err := c.Inspect(t.Context(), "demo"); err != nil {
			t.Fatal(err)
		}
		clients = append(clients, c)
	}
	s.old.Pause()
	defer s.old.Kill()
	s.next.Do("CLUSTER", "FAILOVER", "TAKEOVER")
	s.next.Await("cluster_state:ok", "CLUSTER", "INFO")
	deadline := time.Now().Add(15 * time.Second) // half of the call timeout
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			for try := 0; ; try++ {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, err := c.TryAcquire(ctx, fmt.Sprint(i, " ", try))
				cancel()
				if err == nil {
					return
				}
				if time.Now().After(deadline) {
					t.Errorf("client %d still fails after the failover: %v", i, err)
					return
				}
			}
		})
	}
	all.Wait()
}
