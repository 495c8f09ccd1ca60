package redisadmin_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster/redishosts"
)

func TestMain(m *testing.M) {
	logging.Disable()
	testenv.DefaultParallel(8, 8) // the tests wait for Sentinel
	defer testenv.RemoveBinary()
	m.Run()
}

type host = redishosts.Host

var bothPorts = []string{redishosts.Redis, redishosts.Sentinel}

// A cluster is three hosts with real servers.
type cluster struct {
	*redishosts.Cluster
	t       *testing.T
	a, b, c *host
}

// startHosts starts the packaged servers.
func startHosts(t *testing.T) *cluster {
	t.Parallel()
	c := &cluster{Cluster: redishosts.New(t), t: t}
	c.a = c.Hosts[0]
	c.b = c.Hosts[1]
	c.c = c.Hosts[2]
	for _, h := range c.Hosts {
		c.reinstall(h, redishosts.Password)
	}
	return c
}

func (c *cluster) reinstall(h *host, password string) {
	h.Crash()
	h.Install(password)
	h.Boot()
}

// startCluster also sets the hosts up, and stores an order.
func startCluster(t *testing.T) *cluster {
	c := startHosts(t)
	c.SetUp()
	c.do(c.a, redishosts.Redis, "SET", "order", "17")
	return c
}

func (c *cluster) do(h *host, port string, args ...any) any {
	c.t.Helper()
	reply, err := h.Do(port, args...)
	if err != nil {
		c.t.Fatalf("%v at port %s of %s: %v", args, port, h.Name, err)
	}
	return reply
}

// peer runs the real binary, which must exit with status.
func (c *cluster) peer(h *host, status int, args ...string) (output string) {
	c.t.Helper()
	cmd := h.Peer(args...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != status || strings.Contains(string(out), redishosts.Password) {
		c.t.Errorf("peer %v on %s exited with %d, want %d and no password in its output:\n%s", args, h.Name, got, status, out)
	}
	return string(out)
}

// twice runs the real binary twice at once. Both runs must succeed.
func (c *cluster) twice(h *host, args ...string) {
	var wg sync.WaitGroup
	wg.Go(func() { c.peer(h, 0, args...) })
	wg.Go(func() { c.peer(h, 0, args...) })
	wg.Wait()
}

type operation func(context.Context, redisadmin.Admin) (redisadmin.Result, error)

// stepThrough runs op on h again and again, and interrupts it after its first change. It calls between
// after each interruption, and returns the number of changes.
func (c *cluster) stepThrough(h *host, op operation, between func()) (changes int) {
	c.t.Helper()
	for ; changes < 30; changes++ {
		ctx, interrupt := context.WithCancel(c.t.Context())
		key := h.Path("redis.key")
		admin, err := redisadmin.New(redisadmin.Config{
			URL: c.URL(), Files: &redisconn.Files{Paths: redisconn.Paths{Password: key, SentinelPassword: key}},
			Locks: lockclient.Config{MajorityOf: 3}, Wait: 2 * time.Minute,
			LocalIPs: []netip.Addr{netip.MustParseAddr(h.IP)}, Lookup: net.DefaultResolver.LookupNetIP, Dial: h.Dial,
			OnWait: func(reason string) { c.t.Logf("%s waits: %s", h.Name, reason) },
			OnChange: func(change redisadmin.Change) {
				c.t.Logf("%s: %s", change.Server, change.Summary)
				interrupt()
			},
		})
		if err != nil {
			c.t.Fatal(err)
		}
		_, err = op(ctx, admin)
		interrupt()
		if err == nil {
			return changes
		}
		if !errors.Is(err, context.Canceled) {
			c.t.Fatalf("after %d changes, the command on %s failed: %v", changes, h.Name, err)
		}
		between()
	}
	c.t.Fatalf("the command on %s still makes changes after %d runs", h.Name, changes)
	return changes
}

func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	if !testenv.Poll(2*time.Minute, 100*time.Millisecond, ok) {
		c.t.Fatalf("timed out waiting until %s", what)
	}
}

// wantHealthy returns the only primary, once it has two replicas with the order, and all Sentinels agree.
func (c *cluster) wantHealthy() (primary *host) {
	c.t.Helper()
	c.await("one primary has two replicas, and three Sentinels name it", func() bool {
		primaries := slices.DeleteFunc(slices.Clone(c.Hosts), func(h *host) bool { return !strings.Contains(h.Info(redishosts.Redis), "role:master") })
		if len(primaries) != 1 {
			return false
		}
		primary = primaries[0]
		view := fmt.Sprintf("status=ok,address=%s:6379,slaves=2,sentinels=3", primary.IP)
		return strings.Count(primary.Info(redishosts.Redis), "state=online") == 2 &&
			!slices.ContainsFunc(c.Hosts, func(h *host) bool { return !strings.Contains(h.Info(redishosts.Sentinel), view) })
	})
	for _, h := range c.Hosts {
		c.await(h.Name+" has the order", func() bool {
			order, _ := h.Do(redishosts.Redis, "GET", "order")
			return order == "17"
		})
		c.wantRefused(h, "")
	}
	return primary
}

func (c *cluster) wantRefused(h *host, password string) {
	c.t.Helper()
	for _, port := range bothPorts {
		if _, err := h.DoWith(password, port, "INFO"); !redis.IsAuthError(err) {
			c.t.Errorf("INFO at port %s of %s with the password %q = %v, want a refusal", port, h.Name, password, err)
		}
	}
}

func (c *cluster) rebootAll() {
	for _, h := range c.Hosts {
		h.Crash()
	}
	for _, h := range c.Hosts {
		h.Boot()
	}
}

// configuration returns the files that the servers of all hosts have saved.
func (c *cluster) configuration() (text string) {
	for _, h := range c.Hosts {
		for _, file := range []string{"redis.conf", "sentinel.conf"} {
			content, _ := os.ReadFile(h.Path(file))
			text += string(content)
		}
	}
	return text
}

// hold takes a lock with the default time to live on h. The returned function ends the job after a
// further renewal, and fails the test if the lock was lost.
func (c *cluster) hold(h *host) (finish func()) {
	cmd := h.Peer("lock", "--wait", "2m", "bystander", "--", "sh", "-c", `touch "$0"; cat; sleep 15`, h.Path("held"))
	cmd.Stderr = c.t.Output()
	stdin, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		c.t.Fatal(err)
	}
	c.await("the bystander has its lock", func() bool { return os.Remove(h.Path("held")) == nil })
	return func() {
		stdin.Close()
		if err := cmd.Wait(); err != nil {
			c.t.Errorf("the bystander's peer lock returned %v, want success", err)
		}
	}
}
