package servertest_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// startHAProxy starts a proxy that forwards TLS connections to whichever of two servers is the primary.
func startHAProxy(t *testing.T, servers ...secureServer) (addr string, awaitLog func(text string, n int)) {
	settings := fmt.Sprintf(`  timeout connect 10s
  timeout check 10s
  option tcp-check
  tcp-check send "AUTH %s\r\n"
  tcp-check expect string +OK
`, rootPassword)
	var lines []string
	for _, s := range servers {
		lines = append(lines, s.tlsAddr+" check port "+portIn(s.Addr))
	}
	return runHAProxy(t, settings, lines)
}

// runHAProxy starts a proxy with the manual's rule. settings end with the beginning of its health
// check, and each of servers is an address with its options. awaitLog waits until the proxy has logged
// a text for the nth time.
func runHAProxy(t *testing.T, settings string, servers []string) (addr string, awaitLog func(text string, n int)) {
	path, err := exec.LookPath("haproxy")
	if err != nil {
		testenv.Unavailable(t, "haproxy", "no haproxy on the PATH")
	}
	addr = locktest.FreeAddr(t, false)
	page := locktest.Must[[]byte](t)(os.ReadFile(filepath.Join(testenv.ModuleRoot(), "cmd/peer/manual/redis.md")))
	rule := regexp.MustCompile("tcp-request [^`]*").Find(page)
	var conf strings.Builder
	fmt.Fprintf(&conf, `global
  maxconn 200
listen redis
  bind %s
  %s
  timeout client 1m
  timeout server 1m
%s  tcp-check send "INFO replication\r\nQUIT\r\n"
  tcp-check expect string role:master
`, addr, rule, settings)
	for i, server := range servers {
		fmt.Fprintf(&conf, "  server s%d %s inter 200ms on-marked-down shutdown-sessions\n", i, server)
	}
	dir := t.TempDir()
	log := locktest.Must[*os.File](t)(os.Create(dir + "/log"))
	defer log.Close()
	cmd := exec.Command(path, "-db", "-f", putPrivate(t, dir+"/conf", conf.String()))
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	awaitLog = func(text string, n int) {
		(&failoverSet{t: t}).await("HAProxy logs "+text, func() bool {
			return strings.Count(string(locktest.Must[[]byte](t)(os.ReadFile(log.Name()))), text) >= n
		})
	}
	awaitLog("is DOWN", len(servers)-1) // the replicas
	return addr, awaitLog
}

// A replaced primary restarts as a primary. The test takes Sentinel's part, so that it decides how long
// that lasts. Nobody else may get a held lock, and its holder must keep it.
func TestHAProxyGrantsNoLockTwiceWhenTheOldPrimaryReturns(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	certs := t.TempDir()
	locktest.WriteCertificate(t, certs)
	old := startSecure(t, certs)
	promoted := startSecure(t, certs, strings.Fields("--replicaof "+spaced(old.tlsAddr))...)
	proxy, awaitLog := startHAProxy(t, old, promoted)
	cfg := filesIn(certs)
	cfg.URL = "rediss://:" + rootPassword + "@" + proxy
	cfg.TTL = time.Minute
	compete := func() error {
		_, err := locktest.Started(t, cfg).TryAcquire(t.Context(), "job")
		return err
	}

	old.Kill()
	awaitLog("is DOWN", 2)
	promoted.run("REPLICAOF NO ONE")
	awaitLog("is UP", 1)
	held := locktest.Hold(t, locktest.Started(t, cfg), "job")

	if err := old.Start(); err != nil {
		t.Fatal(err)
	}
	awaitLog("is UP", 2)
	if err := compete(); !errors.As(err, new(*lockclient.UnavailableError)) {
		t.Errorf("with two primaries, TryAcquire = %v, want Redis to be unavailable", err)
	}

	old.run("REPLICAOF", spaced(promoted.tlsAddr))
	awaitLog("is DOWN", 3)
	if err := compete(); !errors.Is(err, lockclient.ErrHeld) {
		t.Errorf("after the demotion, TryAcquire = %v, want ErrHeld", err)
	}
	if err := held.Release(t.Context()); err != nil {
		t.Errorf("the holder's Release = %v, want nil", err)
	}
}
