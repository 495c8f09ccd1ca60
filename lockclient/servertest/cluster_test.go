package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A lock migrates to a node that then hangs. Other locks that are renewed in the same pipeline must
// stay valid.
func TestHungClusterNodeDoesNotAffectOtherLocks(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	nodes := threePrimaries(t)
	for _, n := range nodes { // announce no hosts, like nodes behind a load balancer
		n.Do("CONFIG", "SET", "cluster-preferred-endpoint-type", "unknown-endpoint")
	}
	var downs atomic.Int64
	c := nodes[0].Client(t, func(cfg *lockclient.Config) {
		cfg.URL = "redis+cluster://" + nodes[0].Addr
		cfg.TTL = 3 * time.Second
		cfg.OnEvent = func(e lockclient.Event) {
			if e.Type == lockclient.RedisDown {
				downs.Add(1)
			}
		}
	})
	for start := time.Now(); !c.Stats().Up; time.Sleep(10 * time.Millisecond) {
		if downs.Load() > 0 || time.Since(start) > 30*time.Second { // a failed ping is an event
			t.Fatalf("an idle client is not up after its first ping: %+v", c.Stats())
		}
	}
	from := nodes[0]
	to := nodes[1]
	var locks []*lockclient.Lock // all on the source node
	for i := 0; len(locks) < 4; i++ {
		if name := fmt.Sprint("demo", i); from.Do("CLUSTER", "KEYSLOT", name).(int64) < 16384/3 {
			locks = append(locks, locktest.Hold(t, c, name))
		}
	}
	time.Sleep(1500 * time.Millisecond) // afterwards the locks are renewed in one batch
	slot := from.Do("CLUSTER", "KEYSLOT", locks[0].Name())
	to.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", from.Do("CLUSTER", "MYID"))
	from.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", to.Do("CLUSTER", "MYID"))
	host, port, _ := net.SplitHostPort(to.Addr)
	from.Do("MIGRATE", host, port, "peer:{"+locks[0].Name()+"}", 0, 5000)
	to.Pause()
	locktest.ReceiveWithin(t, time.Minute, "the loss of the moved one", locks[0].Lost())
	time.Sleep(time.Second)
	for _, l := range locks[1:] {
		if !l.Valid() {
			t.Error(l.Err())
		}
	}
	if downs.Load() > 0 {
		t.Error("Redis was reported as down")
	}
}

// A request to a hung primary succeeds after the failover. With a short TTL the first call times
// out before the failover; with a long TTL it is still pending.
func TestRequestToHungPrimarySucceedsAfterFailover(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, ttl := range []time.Duration{6 * time.Second, time.Hour} {
		t.Run(ttl.String(), func(t *testing.T) {
			t.Parallel()
			s := inCluster(t)
			s.old.Pause()
			c := s.client(t, ttl)
			ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
			defer cancel()
			result := make(chan error, 1)
			go func() {
				_, err := c.Acquire(ctx, "demo")
				result <- err
			}()
			time.Sleep(6 * time.Second)
			s.next.Do("CLUSTER", "FAILOVER", "TAKEOVER")
			if err := <-result; err != nil {
				t.Error(err)
			}
		})
	}
}

// A dead primary stays in the reply to CLUSTER SHARDS, both before and after it is replaced.
func TestCallerSuppliedClusterClientRecoversFromAFailedPrimary(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	nodes := threePrimaries(t)
	dead := nodes[0]
	survivors := nodes[1:]
	const name = "b" // in slot 3300, which belongs to the first node
	deadID := fmt.Sprint(dead.Do("CLUSTER", "MYID"))
	replica := locktest.StartRedis(t, "--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf", "--cluster-replica-no-failover", "yes")
	for _, n := range nodes {
		host, port, _ := net.SplitHostPort(n.Addr)
		replica.Do("CLUSTER", "MEET", host, port)
	}
	replica.Await("cluster_state:ok", "CLUSTER", "INFO")
	replica.Do("CLUSTER", "REPLICATE", deadID)
	replica.Await("master_link_status:up", "INFO", "replication")
	for _, n := range survivors {
		n.Await("slave", "CLUSTER", "NODES")
		n.Do("CONFIG", "SET", "cluster-node-timeout", "2000")
	}
	dead.Kill()
	for _, n := range survivors {
		n.Await("master,fail ", "CLUSTER", "NODES")
	}
	for _, n := range survivors {
		n.Do("CONFIG", "SET", "cluster-node-timeout", "60000")
	}

	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{survivors[0].Addr}})
	t.Cleanup(func() { rdb.Close() })
	c := locktest.Started(t, lockclient.Config{Redis: rdb})
	_, err := c.Inspect(t.Context(), name)
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); !ok || u.Fix == "" {
		t.Errorf("Inspect before the failover: got %v, want an UnavailableError with a fix", err)
	}
	if _, err := c.List(t.Context()); err == nil {
		t.Error("List before the failover omits the dead primary's locks without an error")
	}

	replica.Do("CLUSTER", "FAILOVER", "TAKEOVER")
	for _, n := range append(survivors, replica) {
		n.Await("cluster_state:ok", "CLUSTER", "INFO")
	}
	(&failoverSet{t: t}).await("List works after the failover", func() bool {
		_, err := c.List(t.Context())
		return err == nil
	})
	locktest.Hold(t, c, name)
	if infos, err := c.List(t.Context()); err != nil || len(infos) != 1 {
		t.Errorf("List after the failover: got %v, %v, want one lock", infos, err)
	}
}

// If the client cannot find a lock's Cluster node, the error says why.
func TestClusterWithoutSlotsGivesAClearError(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for want, args := range map[string][]string{
		"it is not a Cluster":                      nil,
		"the Cluster does not serve all its slots": {"--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf"},
	} {
		s := locktest.StartRedis(t, args...)
		s.Need("7.0")
		c := locktest.Started(t, lockclient.Config{URL: "redis+cluster://" + s.Addr})
		if _, err := c.Inspect(t.Context(), "demo"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Inspect = %v, want an error that contains %q", err, want)
		}
	}
}
