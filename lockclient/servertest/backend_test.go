package servertest_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// useAll exercises the lock operations with two clients of the same Redis.
func useAll(t *testing.T, a, b *lockclient.Client) {
	t.Helper()
	ctx := t.Context()
	// The first heartbeat is due after 30 seconds and the first renewal after minutes, so a faster
	// reaction must come from a notification.
	const soon = 20 * time.Second
	hour := lockclient.WithTTL(time.Hour)
	const name = "demo|{2}" // contains the separator of a record's fields
	l := locktest.Hold(t, a, name, hour)
	if _, err := b.TryAcquire(ctx, name); !errors.Is(err, lockclient.ErrHeld) {
		t.Errorf("TryAcquire = %v, want ErrHeld", err)
	}
	next := locktest.AcquireInBackground(t, b, name, hour)
	info := locktest.Must[lockclient.Info](t)(a.Inspect(ctx, name))
	if info.Holder == nil || len(info.Waiters) != 1 {
		t.Errorf("Inspect = %+v, want a holder and a waiter", info)
	}
	time.Sleep(300 * time.Millisecond) // lets both clients subscribe
	if err := l.Release(ctx); err != nil {
		t.Fatal(err)
	}
	won := locktest.ReceiveWithin(t, soon, "the next", next)
	if won.Err != nil {
		t.Fatal(won.Err)
	}
	time.Sleep(300 * time.Millisecond)
	lost := lostAt(won.Lock)
	locktest.Must[lockclient.Info](t)(a.ForceRelease(ctx, name))
	locktest.ReceiveWithin(t, soon, "the loss", lost)
	// The lock is force-released before its holder subscribes. The holder must find out long before
	// its next renewal.
	l = locktest.Hold(t, a, "young", hour)
	lost = lostAt(l)
	locktest.Must[lockclient.Info](t)(b.ForceRelease(ctx, "young"))
	locktest.ReceiveWithin(t, time.Minute, "the loss of a young hold", lost)
	r1 := locktest.Hold(t, a, "shared", lockclient.Shared())
	r2 := locktest.Hold(t, b, "shared", lockclient.Shared())
	if _, err := a.TryAcquire(ctx, "shared"); !errors.Is(err, lockclient.ErrHeld) {
		t.Errorf("TryAcquire = %v, want ErrHeld", err)
	}
	infos := locktest.Must[[]lockclient.Info](t)(b.List(ctx))
	if len(infos) != 1 || infos[0].Name != "shared" || len(infos[0].Holders) != 2 {
		t.Errorf("List = %+v, want one lock with two shared holders", infos)
	}
	if err := errors.Join(r1.Release(ctx), r2.Release(ctx)); err != nil {
		t.Error(err)
	}
	if infos := locktest.Must[[]lockclient.Info](t)(b.List(ctx)); len(infos) != 0 {
		t.Errorf("List = %+v, want no locks", infos)
	}
}

func TestLocksWorkOverTLS(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	dir := t.TempDir()
	roots := locktest.WriteCertificate(t, dir)
	addr := locktest.FreeAddr(t, false)
	_, port, _ := net.SplitHostPort(addr)
	s := locktest.StartRedis(t, "--tls-port", port, "--tls-auth-clients", "no",
		"--tls-cert-file", filepath.Join(dir, "cert.pem"), "--tls-key-file", filepath.Join(dir, "key.pem"),
		"--tls-ca-cert-file", filepath.Join(dir, "cert.pem"))
	secure := func(cfg *lockclient.Config) {
		cfg.URL = "rediss://" + addr
		cfg.TLS = &tls.Config{RootCAs: roots}
	}
	useAll(t, s.Client(t, secure), s.Client(t, secure))

	c := s.Client(t, func(cfg *lockclient.Config) { cfg.URL = "rediss://" + addr })
	_, err := c.TryAcquire(t.Context(), "demo")
	var u *lockclient.UnavailableError
	if !errors.As(err, &u) || u.Cause != lockclient.CauseTLS {
		t.Errorf("TryAcquire with an unknown certificate authority = %v, want the cause %q", err, lockclient.CauseTLS)
	}
	c = s.Client(t, func(cfg *lockclient.Config) { cfg.URL = "rediss://" + s.Addr })
	if _, err = c.TryAcquire(t.Context(), "demo"); !errors.As(err, &u) || !strings.Contains(u.Fix, "TLS") {
		t.Errorf("TLS to a plaintext port: got %v, want an error that mentions TLS", err)
	}
}

func TestLocksWorkOverAUnixSocket(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "lock") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := locktest.StartUnusedRedis(t, "--unixsocket", filepath.Join(dir, "s"))
	at := func(cfg *lockclient.Config) { cfg.URL = "unix://" + filepath.Join(dir, "s") + "?db=3" }
	useAll(t, s.Client(t, at), s.Client(t, at))
	if n := s.Do("DBSIZE"); n != int64(0) {
		t.Errorf("database 0 has %v keys, want none because the URL selects database 3", n)
	}
}

// moreRights finds lead in the manual, and returns the first ACL rules after it.
func moreRights(t *testing.T, lead string) []any {
	t.Helper()
	m := regexp.MustCompile(regexp.QuoteMeta(lead) + "[^+]*(\\+[^`]*)`").FindStringSubmatch(locktest.SecurityPage(t))
	if m == nil {
		t.Fatalf("the manual lists no ACL permissions after %q", lead)
	}
	return locktest.Words(strings.Fields(m[1]))
}

// commandsUsed returns the names of the commands that servers have executed.
func commandsUsed(servers ...*locktest.Server) map[string]bool {
	used := map[string]bool{}
	for _, s := range servers {
		for line := range strings.SplitSeq(fmt.Sprint(s.Do("INFO", "commandstats")), "\n") {
			if name, ok := strings.CutPrefix(strings.SplitN(line, ":", 2)[0], "cmdstat_"); ok {
				used[name] = true
			}
		}
	}
	return used
}

// Options work with the documented ACL, and report a permission error if it lacks their command.
func TestOptionsNeedTheirDocumentedPermissions(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, tt := range []struct {
		command string
		change  func(*lockclient.Config)
		works   error
	}{
		{"wait", func(cfg *lockclient.Config) {
			cfg.WaitReplicas = 1
			cfg.TTL = 8 * time.Second
		}, lockclient.ErrNotReplicated},
		{"info", func(cfg *lockclient.Config) { cfg.QuietAfterStart = time.Millisecond }, nil},
	} {
		s := locktest.StartRedis(t)
		user := locktest.WithLimitedUser(t, append(locktest.MinimalRights(t), "-"+tt.command), s)
		_, err := s.Client(t, user, locktest.AllowTwoHolders, tt.change).TryAcquire(t.Context(), "demo")
		var u *lockclient.UnavailableError
		if !errors.As(err, &u) || u.Cause != lockclient.CausePermission {
			t.Errorf("TryAcquire without +%s = %v, want the cause %q", tt.command, err, lockclient.CausePermission)
		}
		locktest.WithLimitedUser(t, locktest.MinimalRights(t), s)
		time.Sleep(2100 * time.Millisecond) // INFO reports uptime in whole seconds, and may be one ahead
		if _, err := s.Client(t, user, tt.change).TryAcquire(t.Context(), "other"); !errors.Is(err, tt.works) {
			t.Errorf("TryAcquire with +%s = %v, want %v", tt.command, err, tt.works)
		}
	}
}

// The documented ACL permissions are sufficient, and each of them is needed.
func TestDocumentedACLIsSufficientAndMinimal(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	rule := locktest.MinimalRights(t)
	s := locktest.StartRedis(t)
	user := locktest.WithLimitedUser(t, rule, s)
	useAll(t, s.Client(t, user), s.Client(t, user))
	numbered := func(cfg *lockclient.Config) { cfg.URL += "/1" }
	locktest.Hold(t, s.Client(t, user, numbered), "demo").Release(t.Context())
	// Add a waiter that waits long enough to refresh its claim.
	l := locktest.Hold(t, s.Client(t, user), "long", lockclient.WithTTL(3*time.Second), lockclient.Shared())
	next := locktest.AcquireInBackground(t, s.Client(t, user), "long", lockclient.WithTTL(3*time.Second))
	// Commands such as ZRANGEBYSCORE are counted separately.
	countsSubcommands := s.Since("7.0") // older versions do not count subcommands
	unused := func() (rights []any) {
		used := commandsUsed(s)
		used["wait"] = true // only with replicas, see TestMajorityNamesAMissingPermission
		if s.Since("6.2") {
			used["getset"] = true // earlier releases use it; this one only on Redis 6.0
		}
		for _, w := range rule {
			name, ok := strings.CutPrefix(fmt.Sprint(w), "+")
			if !countsSubcommands {
				name, _, _ = strings.Cut(name, "|")
			}
			if ok && !used[name] {
				rights = append(rights, w)
			}
		}
		return rights
	}
	for deadline := time.Now().Add(20 * time.Second); len(unused()) > 0 && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond) // Redis is a separate process, so poll
	}
	l.Release(t.Context())
	locktest.ReceiveWithin(t, time.Minute, "the next", next)
	if u := unused(); len(u) > 0 {
		t.Errorf("the documented ACL has unused permissions: %v", u)
	}
	if !s.Since("6.2") {
		return // older versions have no channel permissions
	}
	s.Do("ACL", "SETUSER", "peer", "resetchannels")
	c := s.Client(t, user)
	l = locktest.Hold(t, s.Client(t), "demo")
	defer l.Release(t.Context())
	_, err := c.Acquire(t.Context(), "demo")
	var u *lockclient.UnavailableError
	if !errors.As(err, &u) || u.Cause != lockclient.CausePermission {
		t.Errorf("Acquire without channel permissions = %v, want the cause %q", err, lockclient.CausePermission)
	}
}

// The documented ACL permissions are sufficient for every URL form. Cluster and Sentinel URLs have
// their own tests.
func TestDocumentedACLWorksForEveryURLForm(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "lock") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	roots := locktest.WriteCertificate(t, dir)
	secure := locktest.FreeAddr(t, false)
	_, port, _ := net.SplitHostPort(secure)
	socket := filepath.Join(dir, "s")
	s := locktest.StartUnusedRedis(t, "--unixsocket", socket, "--tls-port", port, "--tls-auth-clients", "no",
		"--tls-cert-file", filepath.Join(dir, "cert.pem"), "--tls-key-file", filepath.Join(dir, "key.pem"),
		"--tls-ca-cert-file", filepath.Join(dir, "cert.pem"))
	testredis.AgeTerm("tcp", s.Addr, nil)
	for db := 3; db <= 7; db++ {
		for _, key := range []string{"peer:term", "peer:term:notes"} {
			rdb := redis.NewClient(&redis.Options{Addr: s.Addr, DB: db})
			rdb.Set(t.Context(), key, s.Do("GET", key), 0)
			rdb.Close()
		}
	}
	user := locktest.WithLimitedUser(t, locktest.MinimalRights(t), s)
	for _, url := range []string{
		"redis://" + s.Addr, "redis://" + s.Addr + "/0", "redis://" + s.Addr + "/3", "redis://peer:SECRET@" + s.Addr + "/4",
		"rediss://" + secure, "rediss://peer:SECRET@" + secure + "/5",
		"unix://" + socket, "unix://" + socket + "?db=6", "unix://peer:SECRET@" + socket + "?db=7",
	} {
		at := func(cfg *lockclient.Config) { cfg.URL = url }
		if strings.HasPrefix(url, "rediss") {
			at = func(cfg *lockclient.Config) {
				cfg.URL = url
				cfg.TLS = &tls.Config{RootCAs: roots}
			}
		}
		change := []func(*lockclient.Config){at}
		if !strings.Contains(url, "SECRET") {
			change = append(change, user)
		}
		a := s.Client(t, change...)
		b := s.Client(t, change...)
		l := locktest.Hold(t, a, "demo")
		next := locktest.AcquireInBackground(t, b, "demo")
		if err := l.Release(t.Context()); err != nil {
			t.Errorf("%s: Release failed: %v", url, err)
		}
		won := locktest.ReceiveWithin(t, 20*time.Second, url, next)
		if won.Err != nil {
			t.Errorf("%s: the waiter's Acquire failed: %v", url, won.Err)
			continue
		}
		locktest.Must[lockclient.Info](t)(a.ForceRelease(t.Context(), "demo"))
	}
}

func TestLocksWorkOnRedisCluster(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	nodes := threePrimaries(t)
	at := func(cfg *lockclient.Config) { cfg.URL = "redis+cluster://" + nodes[0].Addr + "," + nodes[1].Addr }
	useAll(t, nodes[0].Client(t, at), nodes[0].Client(t, at))
	// Repeat with the ACL permissions from the manual.
	more := moreRights(t, "- a Cluster:")
	user := locktest.WithLimitedUser(t, append(locktest.MinimalRights(t), more...), nodes...)
	useAll(t, nodes[0].Client(t, at, user), nodes[0].Client(t, at, user))
	keptWhileMoved(t, nodes, nodes[0].Client(t, at, user, func(cfg *lockclient.Config) { cfg.TTL = 3 * time.Second }))
	used := commandsUsed(nodes...)
	for _, w := range more {
		if name := strings.TrimPrefix(fmt.Sprint(w), "+"); !used[name] {
			t.Errorf("permission %s is unused; used commands: %v", w, used)
		}
	}
	// List finds locks that are spread over all nodes.
	c := nodes[0].Client(t, at)
	const holds = 250
	for i := range holds {
		locktest.Hold(t, c, fmt.Sprint("lock ", i))
	}
	if infos := locktest.Must[[]lockclient.Info](t)(c.List(t.Context())); len(infos) != holds {
		t.Errorf("List returned %d locks, want %d", len(infos), holds)
	}
	// Every lock's channel has a subscriber, and each client shares one subscription per node.
	deadline := time.Now().Add(time.Minute)
	for listened := 0; listened < holds; {
		listened = 0
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for the clients to subscribe")
		}
		for _, n := range nodes {
			listened += len(locktest.Must[[]string](t)(n.Admin().PubSubShardChannels(t.Context(), "peer:{lock *").Result()))
		}
		time.Sleep(50 * time.Millisecond) // the nodes are separate processes, so poll
	}
	for _, n := range nodes {
		const clients = 5
		if open := strings.Count(fmt.Sprint(n.Do("CLIENT", "LIST", "TYPE", "PUBSUB")), "addr="); open > 2*clients {
			t.Errorf("%d Pub/Sub connections are open to %s, want at most 2 per client", open, n.Addr)
		}
		if v := n.Do("DBSIZE"); v == int64(0) {
			t.Errorf("Cluster node %s has no keys, want locks on every node", n.Addr)
		}
	}
}

// threePrimaries starts a Cluster.
func threePrimaries(t *testing.T) []*locktest.Server {
	t.Helper()
	nodes := make([]*locktest.Server, 3)
	for i := range nodes {
		nodes[i] = locktest.StartRedis(t, "--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf", "--cluster-node-timeout", "1000")
	}
	nodes[0].Need("7.0") // sharded channels need Redis 7
	for i, n := range nodes {
		from := i * 16384 / 3
		to := (i+1)*16384/3 - 1
		n.Do("CLUSTER", "ADDSLOTSRANGE", from, to)
		host, port, _ := net.SplitHostPort(nodes[0].Addr)
		if i > 0 {
			n.Do("CLUSTER", "MEET", host, port)
		}
	}
	deadline := time.Now().Add(20 * time.Second)
	for _, n := range nodes {
		for !strings.Contains(fmt.Sprint(n.Do("CLUSTER", "INFO")), "cluster_state:ok") {
			if time.Now().After(deadline) {
				t.Fatalf("Redis Cluster did not form within 20s; CLUSTER INFO: %v", n.Do("CLUSTER", "INFO"))
			}
			time.Sleep(50 * time.Millisecond) // the nodes are separate processes, so poll
		}
	}
	for _, n := range nodes {
		n.Do("CONFIG", "SET", "cluster-node-timeout", "60000") // avoids false failures on a busy machine
	}
	return nodes
}

// When one Cluster primary is down, the error includes its address and locks on other primaries
// still work.
func TestErrorNamesTheClusterPrimaryThatIsDown(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	nodes := threePrimaries(t)
	for _, n := range nodes {
		n.Do("CONFIG", "SET", "cluster-require-full-coverage", "no")
	}
	slot := nodes[0].Do("CLUSTER", "KEYSLOT", "peer doctor").(int64) // the slot of the test lock
	mine := int(slot) * 3 / 16384
	works := nodes[mine]
	dead := nodes[(mine+1)%3]
	at := func(cfg *lockclient.Config) { cfg.URL = "redis+cluster://" + works.Addr }
	var mu sync.Mutex
	var down []lockclient.Event
	c := works.Client(t, at, func(cfg *lockclient.Config) {
		cfg.OnEvent = func(e lockclient.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Type == lockclient.RedisDown {
				down = append(down, e)
			}
		}
	})
	locktest.Hold(t, c, "peer doctor").Release(t.Context())
	dead.Kill()
	named := func(err error) bool {
		var u *lockclient.UnavailableError
		return errors.As(err, &u) && u.Addr == dead.Addr && u.Cause == lockclient.CauseRefused &&
			strings.Contains(err.Error(), "other primaries work")
	}
	for deadline := time.Now().Add(30 * time.Second); !named(c.Stats().LastError); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("Stats = %+v, want LastError to name the dead primary %s", c.Stats(), dead.Addr)
		}
	}
	if _, err := lockclient.Examine(t.Context(), lockclient.Config{URL: "redis+cluster://" + works.Addr}); !named(err) {
		t.Errorf("Examine = %v, want an error that names the dead primary %s", err, dead.Addr)
	}
	locktest.Hold(t, c, "peer doctor").Release(t.Context())
	time.Sleep(5 * time.Second)
	mu.Lock()
	defer mu.Unlock()
	if s := c.Stats(); !s.Up || !named(s.LastError) || len(down) > 0 {
		t.Errorf("Stats = %+v, reported outages = %v; want Up, no outages, and LastError naming the dead primary %s", s, down, dead.Addr)
	}
}

// keptWhileMoved checks that c keeps its locks while their slots move to another node.
func keptWhileMoved(t *testing.T, nodes []*locktest.Server, c *lockclient.Client) {
	t.Helper()
	var finish []func()
	locks := []*lockclient.Lock{locktest.Hold(t, c, "moved"), locktest.Hold(t, c, "shared and moved", lockclient.Shared())}
	for _, l := range locks {
		key := "peer:{" + l.Name() + "}"
		slot := nodes[0].Do("CLUSTER", "KEYSLOT", key)
		from := slices.IndexFunc(nodes, func(n *locktest.Server) bool { return n.Do("CLUSTER", "COUNTKEYSINSLOT", slot) != int64(0) })
		old := nodes[from]
		next := nodes[(from+1)%len(nodes)]
		next.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", old.Do("CLUSTER", "MYID"))
		old.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", next.Do("CLUSTER", "MYID"))
		host, port, _ := net.SplitHostPort(next.Addr)
		old.Do("MIGRATE", host, port, "", 0, 5000, "KEYS", key, key+":h") // the fence stays behind
		finish = append(finish, func() {
			old.Do("MIGRATE", host, port, "", 0, 5000, "KEYS", key+":f")
			for _, n := range []*locktest.Server{next, old} {
				n.Do("CLUSTER", "SETSLOT", slot, "NODE", next.Do("CLUSTER", "MYID"))
			}
		})
	}
	time.Sleep(4 * time.Second) // longer than their time to live
	_, err := c.TryAcquire(t.Context(), "moved")
	var u *lockclient.UnavailableError
	if !errors.As(err, &u) || u.Fix == "" {
		t.Errorf("acquiring while the slot migrates = %v, want an error that suggests a fix", err)
	}
	for i, l := range locks {
		finish[i]()
		if err := l.Release(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// The client loads its CA and client certificate from files, and rejects invalid TLS settings.
func TestTLSFilesAreLoadedAndValidated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	locktest.WriteCertificate(t, dir)
	cert := filepath.Join(dir, "cert.pem")
	key := filepath.Join(dir, "key.pem")
	addr := locktest.FreeAddr(t, false)
	_, port, _ := net.SplitHostPort(addr)
	s := locktest.StartRedis(t, "--tls-port", port, "--tls-auth-clients", "yes",
		"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)
	both := func(cfg *lockclient.Config) {
		cfg.URL = "rediss://" + addr
		cfg.CAFile = cert
		cfg.CertFile = cert
		cfg.KeyFile = key
	}
	locktest.Hold(t, s.Client(t, both), "demo").Release(t.Context())
	c := s.Client(t, func(cfg *lockclient.Config) {
		cfg.URL = "rediss://" + addr
		cfg.CAFile = cert
	})
	if _, err := c.TryAcquire(t.Context(), "demo"); !errors.Is(err, lockclient.ErrUnavailable) {
		t.Errorf("TryAcquire without a client certificate = %v, want ErrUnavailable", err)
	}
	open := filepath.Join(dir, "open.pem")
	b, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(open, b, 0o600), os.Chmod(open, 0o644)); err != nil {
		t.Fatal(err)
	}
	for want, cfg := range map[string]lockclient.Config{
		"write rediss://":     {URL: "redis://" + addr, CAFile: cert},
		"set together":        {URL: "rediss://" + addr, CertFile: cert},
		"no such file":        {URL: "rediss://" + addr, CAFile: filepath.Join(dir, "none.pem")},
		"no certificate":      {URL: "rediss://" + addr, CAFile: key},
		"open to other users": {URL: "rediss://" + addr, CertFile: cert, KeyFile: open},
		"redis certificate:":  {URL: "rediss://" + addr, CertFile: key, KeyFile: key},
	} {
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate = %v, want %q", err, want)
		}
	}
}
