// Package redishosts provides the hosts of the manual's first page, as network namespaces. Each has
// peer's settings, and a Redis and a Sentinel that start as Debian's packages configure them: Redis on
// loopback, and Sentinel without a password, monitoring 127.0.0.1. The PATH selects redis-server.
package redishosts

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

// The ports of Redis and Sentinel, the name of the primary, and the first password.
const (
	Redis    = "6379"
	Sentinel = "26379"
	Name     = "mymaster"
	Password = "first-password"
)

// A Cluster is three hosts on a LAN.
type Cluster struct {
	*testcluster.LAN
	Hosts []*Host
	t     *testing.T
}

// A Host is a machine with a directory, in which it has peer.yaml, redis.key, redis.conf and
// sentinel.conf.
type Host struct {
	*testcluster.Machine
	Name, Dir string

	cluster *Cluster
	stop    []func()
}

// New returns the hosts a, b and c. Nothing is installed on them yet.
func New(t *testing.T) *Cluster {
	t.Helper()
	c := &Cluster{LAN: testcluster.NewLAN(t), t: t}
	testredis.Binary(t)
	for _, name := range []string{"a", "b", "c"} {
		c.Hosts = append(c.Hosts, c.AddHost(name))
	}
	return c
}

// AddHost returns a host that the URL does not list, unless the caller puts it into c.Hosts.
func (c *Cluster) AddHost(name string) *Host {
	dir := testenv.ShortDir(c.t) // first, so that it is removed after the processes have ended
	return &Host{Machine: c.AddMachine(), Name: name, Dir: dir, cluster: c}
}

// URL returns the value of redis.url.
func (c *Cluster) URL() string {
	var ips []string
	for _, h := range c.Hosts {
		ips = append(ips, h.IP)
	}
	return "redis+sentinel://" + strings.Join(ips, ",") + "/" + Name
}

// SetUp runs `peer redis setup` on all hosts at once.
func (c *Cluster) SetUp() {
	c.t.Helper()
	var wg sync.WaitGroup
	for _, h := range c.Hosts {
		wg.Go(func() {
			if out, err := h.Peer("redis", "setup").CombinedOutput(); err != nil {
				c.t.Errorf("peer redis setup on %s: %v\n%s", h.Name, err, out)
			}
		})
	}
	wg.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// Path returns the path of a file of h.
func (h *Host) Path(name string) string { return filepath.Join(h.Dir, name) }

// Write replaces a file of h.
func (h *Host) Write(name, content string) {
	h.cluster.t.Helper()
	if err := os.WriteFile(h.Path(name), []byte(content), 0o600); err != nil {
		h.cluster.t.Fatal(err)
	}
}

// Install gives h new files and an empty data directory. settings are further lines for redis.conf.
func (h *Host) Install(password string, settings ...string) {
	h.cluster.t.Helper()
	h.Wipe()
	h.Write("redis.key", password+"\n")
	h.Write("redis.conf", fmt.Sprintf("bind 127.0.0.1 -::1\nprotected-mode yes\ndir %s\nlogfile %s\n%s\n",
		h.Path("data"), h.Path("redis.log"), strings.Join(settings, "\n")))
	h.Write("sentinel.conf", fmt.Sprintf("protected-mode no\ndir %s\nlogfile %s\nsentinel monitor %s 127.0.0.1 6379 2\n",
		h.Dir, h.Path("sentinel.log"), Name))
	h.Write("peer.yaml", fmt.Sprintf("redis:\n  url: %s\n  password_file: %s\n  sentinel_password_file: %[2]s\n",
		h.cluster.URL(), h.Path("redis.key")))
}

// Wipe empties the data directory of Redis.
func (h *Host) Wipe() {
	if err := os.RemoveAll(h.Path("data")); err != nil {
		h.cluster.t.Error(err)
	}
	if err := os.Mkdir(h.Path("data"), 0o700); err != nil {
		h.cluster.t.Error(err)
	}
}

// ServerArgs returns the command line of h's Redis or Sentinel.
func (h *Host) ServerArgs(port string) []string {
	if port == Sentinel {
		return []string{testredis.Binary(h.cluster.t), h.Path("sentinel.conf"), "--sentinel"}
	}
	return []string{testredis.Binary(h.cluster.t), h.Path("redis.conf")}
}

// Boot starts Redis and Sentinel, and waits until they respond.
func (h *Host) Boot() {
	t := h.cluster.t
	t.Helper()
	for _, port := range []string{Redis, Sentinel} {
		cmd := h.Command(h.ServerArgs(port)...)
		ended, err := testenv.StartProcess(cmd)
		if err != nil {
			t.Fatal(err)
		}
		h.stop = append(h.stop, func() {
			_ = cmd.Process.Kill()
			<-ended
		})
	}
	h.AwaitServers()
}

// AwaitServers waits until Redis and Sentinel respond.
func (h *Host) AwaitServers() {
	h.cluster.t.Helper()
	for _, port := range []string{Redis, Sentinel} {
		testenv.Eventually(h.cluster.t, "port "+port+" of "+h.Name+" responds", func() bool {
			_, err := h.Do(port, "PING")
			return err == nil
		})
	}
}

// Crash kills the servers that Boot has started.
func (h *Host) Crash() {
	for _, stop := range h.stop {
		stop()
	}
	h.stop = nil
}

// Env returns the environment in which peer reads h's settings.
func (h *Host) Env() []string { return append(testenv.CleanEnv(), "PEER_CONFIG="+h.Path("peer.yaml")) }

// Peer returns a command that runs peer on h.
func (h *Host) Peer(args ...string) *exec.Cmd {
	cmd := h.Command(append([]string{testenv.Binary(h.cluster.t)}, args...)...)
	cmd.Env = h.Env()
	return cmd
}

// Do sends a command to h's own Redis or Sentinel, with the password in redis.key.
func (h *Host) Do(port string, args ...any) (any, error) {
	password, err := os.ReadFile(h.Path("redis.key"))
	if err != nil {
		return nil, err
	}
	return h.DoWith(strings.TrimSpace(string(password)), port, args...)
}

// DoWith is Do with another password, or with none.
func (h *Host) DoWith(password, port string, args ...any) (any, error) {
	rdb := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:" + port, Password: password, Dialer: h.Dial, Protocol: 2,
		MaxRetries: -1, DialerRetries: 1, ReadTimeout: 2 * time.Second, DisableIdentity: true,
	})
	defer rdb.Close()
	return rdb.Do(context.Background(), args...).Result()
}

// Info returns the reply to INFO of h's Redis or Sentinel, or "" if there is none.
func (h *Host) Info(port string) string {
	reply, _ := h.Do(port, "INFO")
	info, _ := reply.(string)
	return info
}
