//go:build linux

package commandtest

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// runDirectAndViaAgent runs test twice, each time with a new Redis server: once locking directly
// and once through an agent. The lock function passed to test prepares `peer lock` for that mode.
func runDirectAndViaAgent(t *testing.T, test func(t *testing.T, r *testredis.Server, lock func(args ...string) *process)) {
	slow.Test(t)
	t.Parallel()
	for _, way := range []string{"redis", "agent"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			r := testredis.Start(t)
			lock := func(args ...string) *process { return peerLock(t, r, args...) }
			if way == "agent" {
				addr := startLockAgent(t, r)
				lock = func(args ...string) *process { return peerLock(t, r, args...).viaAgent(addr) }
			}
			test(t, r, lock)
		})
	}
}

func (p *process) stderrContains(text string) func() bool {
	return func() bool { return strings.Contains(p.errOut.String(), text) }
}

// needReplicas makes r refuse all writes if n is not 0.
func needReplicas(t *testing.T, r *testredis.Server, n int) {
	t.Helper()
	tellRedis(t, r, fmt.Sprint("CONFIG SET min-replicas-to-write ", n))
}

// tellRedis sends a command, which must succeed.
func tellRedis(t *testing.T, r *testredis.Server, command string) {
	t.Helper()
	c, err := net.Dial("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprint(c, command, "\r\n")
	if reply, err := bufio.NewReader(c).ReadString('\n'); reply != "+OK\r\n" {
		t.Fatalf("Redis replied %q, %v, want +OK", reply, err)
	}
}

// When Redis rejects writes, the holder and the waiter both print the reason, even without a
// terminal.
func TestLockPrintsWhyRedisRejectsWrites(t *testing.T) {
	runDirectAndViaAgent(t, func(t *testing.T, r *testredis.Server, lock func(...string) *process) {
		c := lockClient(t, r)
		holder := lock("--ttl", "3s", "demo", "--", "sh", "-c", "echo in; exec sleep 60").start()
		testenv.Eventually(t, "COMMAND runs", func() bool { return holder.out.Len() > 0 })
		waiter := lock("--ttl", "3s", "demo", "--", "true").start()
		testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "demo").Waiters) == 1 })
		needReplicas(t, r, 1)
		if got := holder.code(); got != exit.LockLost || !holder.stderrContains("too few replicas")() || strings.Count(holder.errOut.String(), "\n") != 1 {
			t.Errorf("the holder: exit status %d, want 76 and one line about too few replicas: %s", got, &holder.errOut)
		}
		testenv.Eventually(t, "the waiter says why", waiter.stderrContains("too few replicas"))
		needReplicas(t, r, 0)
		if got := waiter.code(); got != 0 || strings.Count(waiter.errOut.String(), "\n") != 2 {
			t.Errorf("the waiter: exit status %d, want 0 and two lines on stderr: %s", got, &waiter.errOut)
		}
	})
}

// peer retries after a temporary Redis error even if --wait is short, but not if it is 0.
func TestLockRetriesWithinAShortWait(t *testing.T) {
	runDirectAndViaAgent(t, func(t *testing.T, r *testredis.Server, lock func(...string) *process) {
		needReplicas(t, r, 1)
		for wait, want := range map[string]bool{"0": false, "1s": true} {
			p := lock("--wait", wait, "demo", "--", "true")
			if got := p.run(); got != exit.Unavailable || p.stderrContains("retrying")() != want || !p.stderrContains("too few replicas")() {
				t.Errorf("--wait %s: exit status %d, want 69, the reason, and a retry unless the wait is 0: %s", wait, got, &p.errOut)
			}
		}
	})
}

// The --at-least period is already stored in Redis while COMMAND runs, so it does not depend on the
// release.
func TestAtLeastPeriodIsAlreadyInRedisWhileCommandRuns(t *testing.T) {
	runDirectAndViaAgent(t, func(t *testing.T, r *testredis.Server, lock func(...string) *process) {
		p := lock("--at-least", "10m", "demo", "--", "sh", "-c", "echo in; exec sleep 60").start()
		testenv.Eventually(t, "COMMAND runs", func() bool { return p.out.Len() > 0 })
		if left := inspect(t, lockClient(t, r), "demo").ExpiresIn; left < 9*time.Minute {
			t.Errorf("Redis keeps the lock for %v, want at least 9m", left)
		}
	})
}

// `peer locks` shows the locks that `peer lock` takes with the same environment.
func TestLocksUsesTheConfiguredPrefix(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	addr := startLockAgent(t, r)
	peer := func(prefix string, args ...string) *process {
		p := peerLock(t, r)
		p.Args = append([]string{"peer"}, args...)
		p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr, "PEER_REDIS_PREFIX="+prefix)
		return p
	}
	began := filepath.Join(t.TempDir(), "began")
	peer("staging:", "lock", "job", "--", "sh", "-c", `: >"$0"; exec sleep 60`, began).start()
	testenv.Eventually(t, "COMMAND runs", func() bool { _, err := os.Stat(began); return err == nil })
	for _, c := range []struct {
		prefix string
		args   []string
		code   int
		want   string
	}{
		{"staging:", []string{"job"}, 0, "job\n"},
		{"staging:", nil, 0, "job\n"},
		{"staging:", []string{"other"}, exit.Negative, ""},
		{"staging:", []string{"--addr", addr, "job"}, exit.Negative, ""},
		{"", []string{"job"}, exit.Negative, ""},
	} {
		p := peer(c.prefix, append([]string{"locks", "-o", "name"}, c.args...)...)
		if got := p.run(); got != c.code || p.out.String() != c.want {
			t.Errorf("prefix %q: peer locks %v: exit status %d, stdout %q, stderr: %s; want status %d and stdout %q", c.prefix, c.args, got, &p.out, &p.errOut, c.code, c.want)
		}
	}
}

func TestDirectAndAgentLocksGiveTheSameResult(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		command string
		fault   func(*testredis.Server)
		code    int
		cause   string
	}{
		"down":          {fault: (*testredis.Server).Cut, code: exit.Unavailable, cause: ": refused: "},
		"frozen":        {fault: (*testredis.Server).Pause, code: exit.Unavailable, cause: ": timeout: "},
		"password":      {command: "CONFIG SET requirepass secret", fault: (*testredis.Server).Reset, code: exit.Refused, cause: ": password: "},
		"ACL":           {command: "ACL SETUSER default -evalsha -eval", code: exit.Refused, cause: ": permission: "},
		"full":          {command: "CONFIG SET maxmemory 1", code: exit.Unavailable, cause: ": out of memory: "},
		"read-only":     {command: "CONFIG SET min-replicas-to-write 1", code: exit.Unavailable, cause: ": read-only: "},
		"foreign value": {command: "SET peer:{demo} x", code: exit.Unavailable, cause: ": wrong type: "},
		"held":          {command: "SET peer:{demo} x EX 600", code: exit.Timeout, cause: "demo is held by"},
	} {
		t.Run(name, func(t *testing.T) {
			runDirectAndViaAgent(t, func(t *testing.T, r *testredis.Server, lock func(...string) *process) {
				if tt.command != "" {
					tellRedis(t, r, tt.command)
				}
				if tt.fault != nil {
					tt.fault(r)
				}
				p := lock("--wait", "0", "demo", "--", "true").realTimeouts()
				if got := p.run(); got != tt.code || !p.stderrContains(tt.cause)() {
					t.Errorf("peer lock --wait 0: exit status %d, stderr: %swant status %d and a message with %q", got, &p.errOut, tt.code, tt.cause)
				}
			})
		})
	}
}
