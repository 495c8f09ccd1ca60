package servertest_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A deployment is a running Redis in a given topology, with a replica if the test needs a failover.
type deployment struct {
	t        *testing.T
	url      string
	primary  *locktest.Server
	replica  *locktest.Server // nil unless it was asked for
	admin    *redis.Client    // an open connection to the primary, usable while new ones are refused
	failover func()           // kills the primary, and promotes the replica
}

// A topology is a way to deploy Redis.
type topology struct {
	name  string
	start func(t *testing.T, withReplica bool) *deployment
}

var topologies = []topology{{"single", startSingle}, {"Sentinel", startWithSentinel}, {"Cluster", startCluster}}

// startSingle starts a standalone server. With a replica, clients connect through an address that
// follows the primary, as with hosted Redis.
func startSingle(t *testing.T, withReplica bool) *deployment {
	d := &deployment{t: t, primary: locktest.StartRedis(t)}
	d.url = d.primary.URL()
	if !withReplica {
		return d
	}
	host, port, _ := net.SplitHostPort(d.primary.Addr)
	d.replica = locktest.StartRedis(t, "--replicaof", host, port)
	d.replica.Await("master_link_status:up", "INFO", "replication")
	address := startAddress(t, d.primary)
	d.url = "redis://" + address.Addr().String()
	d.failover = func() {
		d.killPrimary()
		d.replica.Do("REPLICAOF", "NO", "ONE")
		address.primary.Store(d.replica)
	}
	return d
}

func startWithSentinel(t *testing.T, withReplica bool) *deployment {
	if !withReplica {
		p := &failoverSet{primary: locktest.StartRedis(t)}
		p.sentinel = startSentinel(t, p.primary)
		return &deployment{t: t, url: p.url(), primary: p.primary}
	}
	p := startFailoverSet(t)
	return &deployment{t: t, url: p.url(), primary: p.primary, replica: p.replica, failover: func() { p.failover() }}
}

func startOneNodeCluster(t testing.TB) *locktest.Server {
	node := locktest.StartRedis(t, "--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf", "--cluster-announce-ip", "127.0.0.1")
	node.Need("7.0") // sharded channels need Redis 7
	node.Do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	node.Await("cluster_state:ok", "CLUSTER", "INFO")
	return node
}

func startCluster(t *testing.T, withReplica bool) *deployment {
	if !withReplica {
		node := startOneNodeCluster(t)
		return &deployment{t: t, url: "redis+cluster://" + node.Addr, primary: node}
	}
	s := inCluster(t)
	d := &deployment{t: t, url: s.url, primary: s.old, replica: s.next}
	d.failover = func() {
		d.killPrimary()
		d.replica.Do("CLUSTER", "FAILOVER", "TAKEOVER")
		d.replica.Await("cluster_state:ok", "CLUSTER", "INFO")
	}
	return d
}

// killPrimary kills the primary, and resumes the replica if it was paused.
func (d *deployment) killPrimary() {
	d.primary.Kill()
	d.replica.Resume()
}

// client allows two holders, as the table of faults in README.md does.
func (d *deployment) client(ttl time.Duration) *lockclient.Client {
	return locktest.Started(d.t, lockclient.Config{URL: d.url, TTL: ttl, AllowTwoHolders: true})
}

// do runs a command at the primary. Its words are separated by spaces.
func (d *deployment) do(command string) any {
	d.t.Helper()
	if d.admin == nil {
		d.admin = d.primary.Admin()
	}
	reply, err := d.admin.Do(context.Background(), locktest.Words(strings.Fields(command))...).Result()
	if err != nil {
		d.t.Fatalf("Redis command %s failed: %v", command, err)
	}
	return reply
}

// awaitListeners waits until n channels have a subscriber.
func (d *deployment) awaitListeners(n int) {
	d.t.Helper()
	(&failoverSet{t: d.t}).await(fmt.Sprint(n, " clients listen"), func() bool {
		channels := d.do("PUBSUB CHANNELS peer:*").([]any)
		if strings.HasPrefix(d.url, "redis+cluster") {
			channels = d.do("PUBSUB SHARDCHANNELS peer:*").([]any)
		}
		return len(channels) >= n
	})
}

// start starts the primary again after a kill, with more arguments.
func (d *deployment) start(args ...string) {
	d.t.Helper()
	d.primary.Args = append(d.primary.Args, args...)
	if err := d.primary.Start(); err != nil {
		d.t.Fatal(err)
	}
}
