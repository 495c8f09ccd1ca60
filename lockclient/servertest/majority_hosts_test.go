package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A trio is the deployment for which Config.MajorityOf is made: three hosts with one Redis each, on a
// network that can be partitioned. At first hosts[0] has the primary.
type trio struct {
	t     *testing.T
	net   *locktest.Network
	hosts []*redisHost
}

// A redisHost is a host of a trio.
type redisHost struct {
	locktest.Host
	t      *testing.T
	name   string
	server *locktest.Server
	addr   string        // of server, for the hosts
	admin  *redis.Client // bypasses the partitions

	// Set by startSentinels.
	sentinel     *redis.Client // bypasses the partitions
	sentinelAddr string
}

func (h *redisHost) String() string { return h.name }

func startTrio(t *testing.T) *trio {
	t.Helper()
	d := &trio{t: t, net: locktest.NewNetwork(t)}
	for _, name := range []string{"a", "b", "c"} {
		h := &redisHost{Host: d.net.AddHost(), t: t, name: name, server: locktest.StartRedis(t)}
		h.addr = d.net.Expose(h.Host, h.server.Addr)
		h.admin = h.server.Admin()
		h.server.Args = append(h.sourceArgs(), "--replica-announce-port", portIn(h.addr))
		h.server.Args = append(h.server.Args, "--repl-diskless-sync", "no") // which waits for a tick of a second
		var primary *redisHost
		if len(d.hosts) > 0 {
			primary = d.hosts[0]
		}
		h.restartEmpty(primary)
		d.hosts = append(d.hosts, h)
	}
	d.hosts[0].awaitReplicas(2)
	return d
}

// sourceArgs returns the arguments that make a Redis or a Sentinel connect from h's address.
func (h *redisHost) sourceArgs() []string {
	if h.server.Since("7.0") {
		return []string{"--bind-source-addr", h.IP.String()}
	}
	return []string{"--bind", h.IP.String(), "127.0.0.1"} // the first is the source
}

func portIn(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

// replicasOf returns the hosts other than primary.
func (d *trio) replicasOf(primary *redisHost) []*redisHost {
	return slices.DeleteFunc(slices.Clone(d.hosts), func(h *redisHost) bool { return h == primary })
}

// restart kills h's Redis and starts it with its last snapshot, if it has one. It starts as a replica
// of primary, or as a primary if that is nil.
func (h *redisHost) restart(primary *redisHost) {
	h.t.Helper()
	h.server.Kill()
	args := h.server.Args
	defer func() { h.server.Args = args }()
	if primary != nil {
		h.server.Args = append(slices.Clip(args), "--replicaof", "127.0.0.1", portIn(primary.addr))
	}
	if err := h.server.Start(); err != nil {
		h.t.Fatal(err)
	}
}

// restartEmpty is restart without the snapshot, which every synchronization leaves behind.
func (h *redisHost) restartEmpty(primary *redisHost) {
	h.t.Helper()
	h.server.Kill()
	if err := os.Remove(filepath.Join(h.server.Dir, "dump.rdb")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.t.Fatal(err)
	}
	h.restart(primary)
}

func (h *redisHost) promote() { h.server.Do("REPLICAOF", "NO", "ONE") }

// follow makes h a replica of primary, and waits until primary has a majority.
func (h *redisHost) follow(primary *redisHost) {
	h.t.Helper()
	h.server.Do("REPLICAOF", "127.0.0.1", portIn(primary.addr))
	primary.awaitReplicas(1)
}

// awaitReplicas waits until n replicas have all that h has written so far.
func (h *redisHost) awaitReplicas(n int64) {
	h.t.Helper()
	awaitServers(h.t, fmt.Sprintf("%d replicas confirm a write of %v", n, h), func() bool {
		pipe := h.admin.Pipeline()
		pipe.Incr(h.t.Context(), "written")
		wait := pipe.Do(h.t.Context(), "WAIT", n, 100)
		_, err := pipe.Exec(h.t.Context())
		confirmed, _ := wait.Int64()
		return err == nil && confirmed >= n
	})
}

// awaitServers is testenv.Eventually with time for the Sentinels of Redis 6, whose periods cannot be
// shortened, to pause for 30 s after a stall and then to repeat a failover.
func awaitServers(t *testing.T, what string, ok func() bool) {
	t.Helper()
	if !testenv.Poll(2*time.Minute, 20*time.Millisecond, ok) {
		t.Fatalf("timed out waiting until: %s", what)
	}
}

// termBegan returns the time in the record of h's current term, or zero if that term has no record.
func (h *redisHost) termBegan() time.Time {
	record := strings.Fields(h.admin.Get(h.t.Context(), "peer:term").Val())
	if len(record) != 3 || record[0] != h.replicationID() {
		return time.Time{}
	}
	return time.UnixMilli(locktest.Must[int64](h.t)(strconv.ParseInt(record[2], 10, 64)))
}

func (h *redisHost) replicationID() string {
	return h.admin.InfoMap(h.t.Context(), "replication").Item("Replication", "master_replid")
}

// skipPause waits until a client has recorded h's term, and makes that term an hour older. So a test
// can use a time to live that no stall of a busy machine outlasts.
func (h *redisHost) skipPause() {
	h.t.Helper()
	awaitServers(h.t, "a client records the term of "+h.name, func() bool { return !h.termBegan().IsZero() })
	h.server.Do("SET", "peer:term", fmt.Sprint(h.replicationID(), " 3 ", h.termBegan().Add(-time.Hour).UnixMilli()))
}

// A connection is a way for a client on the host h to reach the Redis at addr.
type connection struct {
	name   string
	config func(h *redisHost, addr string) lockclient.Config
}

var connections = []connection{
	{"URL", func(h *redisHost, addr string) lockclient.Config {
		return lockclient.Config{URL: "redis://" + addr, Dial: h.Dial}
	}},
	{"own client", func(h *redisHost, addr string) lockclient.Config {
		return h.withClient(redis.NewClient(&redis.Options{Addr: addr, Dialer: h.Dial}))
	}},
}

func (h *redisHost) withClient(rdb *redis.Client) lockclient.Config {
	h.t.Cleanup(func() { rdb.Close() })
	return lockclient.Config{Redis: rdb}
}

// startClient starts a client with MajorityOf on h.
func (h *redisHost) startClient(cfg lockclient.Config, ttl time.Duration) *lockclient.Client {
	h.t.Helper()
	cfg.Node = h.name
	cfg.TTL = ttl
	cfg.MajorityOf = 3
	return locktest.Started(h.t, cfg)
}

// localClient starts a client on h that uses h's own Redis, whatever its role.
func (h *redisHost) localClient(via connection, ttl time.Duration) *lockclient.Client {
	h.t.Helper()
	return h.startClient(via.config(h, h.addr), ttl)
}

// The Sentinels' timeouts, in ms. They normally outlast any stall of a busy machine, so that only the
// failovers happen that a test asks for.
const (
	patientDownAfter = 120_000
	hastyDownAfter   = 700
)

// startSentinels starts a Sentinel on each host. They know one another and the replicas from the start.
func (d *trio) startSentinels() {
	d.t.Helper()
	processes := map[*redisHost]*locktest.Server{}
	for _, h := range d.hosts {
		s := &locktest.Server{T: d.t, Dir: d.t.TempDir(), Addr: locktest.FreeAddr(d.t, false)}
		d.t.Cleanup(s.Kill)
		processes[h] = s
		h.sentinel = s.Admin()
		h.sentinelAddr = d.net.Expose(h.Host, s.Addr)
	}
	for h, s := range processes {
		conf := putPrivate(d.t, filepath.Join(s.Dir, "sentinel.conf"), d.sentinelConf(h))
		s.Raw = append([]string{conf, "--sentinel", "--port", portIn(s.Addr), "--bind", "127.0.0.1", "--dir", s.Dir}, h.sourceArgs()...)
		if err := s.Start(); err != nil {
			d.t.Fatal(err)
		}
		if s.Since("7.0") { // shortens the demotion of an old primary from over ten seconds to about two
			s.Do("SENTINEL", "DEBUG", "PUBLISH-PERIOD", 400, "INFO-PERIOD", 300, "PING-PERIOD", 300, "TILT-PERIOD", 2000)
		}
	}
}

// sentinelConf returns the configuration of h's Sentinel. With the quorum 1, the Sentinel whose
// timeout a test shortens starts the failover, and no vote is split. It still needs a second vote.
func (d *trio) sentinelConf(h *redisHost) string {
	id := func(h *redisHost) string { return strings.Repeat(h.name, 40) }
	lines := []string{
		"myid " + id(h),
		"announce-ip 127.0.0.1",
		"announce-port " + portIn(h.sentinelAddr),
		"monitor main " + spaced(d.hosts[0].addr) + " 1",
		fmt.Sprint("down-after-milliseconds main ", patientDownAfter),
		"failover-timeout main 3000",
	}
	for _, replica := range d.hosts[1:] {
		lines = append(lines, "known-replica main "+spaced(replica.addr))
	}
	for _, other := range d.replicasOf(h) {
		lines = append(lines, "known-sentinel main "+spaced(other.sentinelAddr)+" "+id(other))
	}
	return "sentinel " + strings.Join(lines, "\nsentinel ") + "\n"
}

// primaryFor returns the host that h's Sentinel names as the primary, or nil if it does not respond.
func (d *trio) primaryFor(h *redisHost) *redisHost {
	addr, _ := h.sentinel.Do(context.Background(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main").StringSlice()
	for _, candidate := range d.hosts {
		if strings.Join(addr, ":") == candidate.addr {
			return candidate
		}
	}
	return nil
}

// sentinelSees returns what h's Sentinel knows of replica.
func (h *redisHost) sentinelSees(replica *redisHost) map[string]string {
	cmd := redis.NewMapStringStringSliceCmd(h.t.Context(), "SENTINEL", "REPLICAS", "main")
	_ = h.sentinel.Process(h.t.Context(), cmd) // the caller polls
	for _, state := range cmd.Val() {
		if state["name"] == replica.addr {
			return state
		}
	}
	return nil
}

// setDownAfter sets the timeout of h's Sentinel.
func (h *redisHost) setDownAfter(ms int) {
	h.t.Helper()
	if err := h.sentinel.Do(h.t.Context(), "SENTINEL", "SET", "main", "down-after-milliseconds", ms).Err(); err != nil {
		h.t.Fatal(err)
	}
}

// awaitConverged waits until all Sentinels name one primary, which both other servers follow, and
// returns it. So no replaced primary is left for a replica to return to, which the promise rules out.
func (d *trio) awaitConverged() *redisHost {
	d.t.Helper()
	var primary *redisHost
	awaitServers(d.t, "the Sentinels agree, and both replicas follow their primary", func() bool {
		primary = d.primaryFor(d.hosts[0])
		return primary != nil && !slices.ContainsFunc(d.replicasOf(primary), func(h *redisHost) bool {
			info := h.admin.InfoMap(d.t.Context(), "replication")
			return d.primaryFor(h) != primary || info.Item("Replication", "master_port") != portIn(primary.addr)
		})
	})
	primary.awaitReplicas(2)
	return primary
}
