//go:build linux

package commandtest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// startLockAgent starts an agent that uses r, and returns the path of its socket.
func startLockAgent(t testing.TB, r *testredis.Server) string {
	t.Helper()
	return startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() }).Socket()
}

// startHTTPLockAgent is like startLockAgent, but returns the agent's TCP address.
func startHTTPLockAgent(t testing.TB, r *testredis.Server) string {
	t.Helper()
	return startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() }).HTTPAddr()
}

// httpLockClient prepares a program that holds a lock over HTTP. args[0] selects the language. The
// Python and Node programs are the v0.5.0 examples, which users have copied.
func httpLockClient(t testing.TB, addr string, args ...string) *process {
	t.Helper()
	program := "sh"
	file := "testdata/http/lock.sh"
	switch args[0] {
	case "python":
		program = "python3"
		file = "testdata/http/lock.py"
	case "node":
		program = "node"
		file = "testdata/http/lock.mjs"
	}
	p := peerLock(t, nil)
	path, err := exec.LookPath(program)
	if err != nil {
		t.Fatal(err)
	}
	p.Path = path
	p.Args = append([]string{program, file}, args[1:]...)
	p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr)
	return p
}

func requireInterpreters(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		testenv.Unavailable(t, "curl", "no curl on the PATH: a lock taken from a shell is not tested")
	}
	if err := exec.Command("python3", "-c", "pass").Run(); err != nil {
		testenv.Unavailable(t, "python", "no python3 that runs: a lock taken from Python is not tested")
	}
	requireTool(t, "node")
}

// Shell, Python and Node clients queue for the same lock as `peer lock`. They acquire it in the
// order in which they requested it.
func TestClientsInFourLanguagesShareOneQueue(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireInterpreters(t)
	r := testredis.StartAny(t)
	addr := startHTTPLockAgent(t, r)
	c := lockClient(t, r)
	const name = "a/b {c}"
	held, err := c.Acquire(context.Background(), name)
	if err != nil {
		t.Fatal(err)
	}
	d := newLineLog(t)
	note := func(who, fence string) []string {
		return []string{"sh", "-c", "echo " + who + "-in-$" + fence + ` >>"$0"; sleep 0.2; echo ` + who + `-out >>"$0"`, d.path}
	}
	order := []string{"python", "shell", "peer", "node", "shell", "peer", "python"}
	var all []*process
	for i, who := range order {
		var p *process
		switch who {
		case "peer":
			p = peerLock(t, r, append([]string{name, "--"}, note(who, "PEER_LOCK_FENCE")...)...)
		case "shell":
			p = httpLockClient(t, addr, append([]string{who, "a%2Fb%20%7Bc%7D"}, note(who, "FENCE")...)...)
		default:
			p = httpLockClient(t, addr, append([]string{who, name}, note(who, "FENCE")...)...)
		}
		lengthenTTL(t, p)
		all = append(all, p.start())
		testenv.Eventually(t, who+" waits", func() bool { return len(inspect(t, c, name).Waiters) == i+1 })
	}
	for i, w := range inspect(t, c, name).Waiters {
		if want := map[string]string{"python": "lock.py", "node": "lock.mjs", "shell": "lock.sh", "peer": "sh"}[order[i]]; w.Command != want || w.PID != all[i].Process.Pid {
			t.Errorf("waiter %d has command %s and PID %d, want command %s and PID %d", i+1, w.Command, w.PID, want, all[i].Process.Pid)
		}
	}
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	last := held.Fence()
	for i, p := range all {
		if got := p.code(); got != 0 {
			t.Errorf("%s exited with %d, want 0: %s%s", order[i], got, &p.out, &p.errOut)
		}
	}
	lines := d.lines()
	if len(lines) != 2*len(order) {
		t.Fatalf("the log has %v, want two lines for each client", lines)
	}
	for i, who := range order {
		in, fence, _ := strings.Cut(lines[2*i], "-in-")
		n, err := strconv.ParseUint(fence, 10, 64)
		if in != who || err != nil || n <= last || lines[2*i+1] != who+"-out" {
			t.Errorf("holder %d logged %v after fence %d, want %s to enter and leave with a higher fence", i+1, lines[2*i:2*i+2], last, who)
		}
		last = n
	}
}

// A killed HTTP client loses its lock: when its connection closes, or when its lease expires.
func TestKilledHTTPClientLosesItsLock(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireInterpreters(t)
	r := testredis.StartAny(t)
	addr := startHTTPLockAgent(t, r)
	c := lockClient(t, r)
	for _, tt := range []struct {
		language string
		within   time.Duration
	}{
		{"python", 4 * time.Second}, // before the lease would expire
		{"shell", 6*time.Second + 5*time.Second},
	} {
		out := filepath.Join(t.TempDir(), "out")
		p := httpLockClient(t, addr, tt.language, tt.language, "sh", "-c", `echo ready >"$0"; exec sleep 60`, out)
		// Orphaned children must not keep the test's pipes open.
		p.Stdout = nil
		p.Stderr = nil
		p.start()
		testenv.Eventually(t, tt.language+" holds it", fileEquals(t, out, "ready\n"))
		start := time.Now()
		_ = syscall.Kill(-p.Process.Pid, syscall.SIGKILL)
		l, err := c.Acquire(t.Context(), tt.language)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > tt.within {
			t.Errorf("%s: the next holder got the lock after %v, want at most %v", tt.language, took, tt.within)
		}
		_ = l.Release(t.Context())
	}
}

// An HTTP client learns that its lock was released by force, and stops its work.
func TestHTTPClientStopsItsJobAfterAForcedRelease(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireInterpreters(t)
	r := testredis.StartAny(t)
	addr := startHTTPLockAgent(t, r)
	c := lockClient(t, r)
	for _, language := range []string{"python", "node", "shell"} {
		d := newLineLog(t)
		p := httpLockClient(t, addr, language, language, "sh", "-c", `echo $$ >>"$0"; exec sleep 60`, d.path).start()
		work := d.await(1)
		testenv.Eventually(t, "the agent has subscribed to Redis", func() bool { return r.Listeners() == 1 })
		if _, err := c.ForceRelease(t.Context(), language); err != nil {
			t.Fatal(err)
		}
		if got := p.code(); got != exit.LockLost {
			t.Errorf("%s exited with %d, want 76: %s", language, got, &p.errOut)
		}
		if isRunning(work) {
			t.Errorf("%s: the job is still running after the forced release", language)
		}
	}
	// The shell client exits with status 75 if there is no agent, or if Redis is down.
	p := httpLockClient(t, freeAddr(), "shell", "demo", "true")
	if got := p.run(); got != 75 {
		t.Errorf("no agent: exit status %d, want 75: %s", got, &p.errOut)
	}
	r.Kill()
	p = httpLockClient(t, addr, "shell", "demo", "true")
	if got := p.run(); got != 75 || !strings.Contains(p.errOut.String(), "urn:peer:error:redis") {
		t.Errorf("no Redis: exit status %d, want 75 and a Redis error: %s", got, &p.errOut)
	}
}

// The command line, the HTTP API and the Go client share one namespace of locks: each can see and
// release a lock that another has taken.
func TestCLIHTTPAndGoShareLockNames(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	addr := startHTTPLockAgent(t, r)
	over, err := api.NewClient(addr)
	if err != nil {
		t.Fatal(err)
	}
	direct := lockClient(t, r)
	verb := func(name string, args ...string) *process {
		p := peerLock(t, r)
		p.Args = append([]string{"peer", name}, args...)
		p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr)
		return p
	}
	for _, name := range []string{".", "..", "...", "a/b", "/", "a/../b", "./a", "a//b", " x", "a b ", "%2E", "a?b#c", "{x}", "hold", "ü"} {
		lease, err := over.Acquire(t.Context(), name, api.LockOptions{})
		if err != nil {
			t.Errorf("Acquire(%q) over HTTP failed: %v", name, err)
			continue
		}
		if info := inspect(t, direct, name); info.Fence != lease.Fence || info.Holder == nil {
			t.Errorf("Inspect(%q) with the Go client = %+v, want a held lock with fence %d", name, info, lease.Fence)
		}
		if lease, err = over.Renew(t.Context(), lease); err != nil {
			t.Errorf("renewing the lock %q over HTTP failed: %v", name, err)
		}
		if l, err := over.Lock(t.Context(), name); err != nil || l.Name != name || l.Holder == nil {
			t.Errorf("Lock(%q) over HTTP = %+v, %v, want a held lock of that name", name, l, err)
		}
		if p := verb("lock", "--wait", "0", name, "--", "true"); p.run() != exit.Timeout {
			t.Errorf("peer lock %q did not time out on a held lock: %s", name, &p.errOut)
		}
		if p := verb("locks", "-o", "name", name); p.run() != 0 || strings.TrimSpace(p.out.String()) != strings.TrimSpace(name) {
			t.Errorf("peer locks %q: got %q %s, want the name", name, &p.out, &p.errOut)
		}
		if p := verb("unlock", "--force", name); p.run() != 0 {
			t.Errorf("peer unlock %q failed: %s", name, &p.errOut)
		}
		if p := verb("lock", "--wait", "0", name, "--", "true"); p.run() != 0 {
			t.Errorf("peer lock %q failed: %s", name, &p.errOut)
		}
	}
}

// A shell takes a lease with curl over the agent's socket and passes its own PID. The lease must
// end when the shell exits, not when curl does.
func TestLeaseEndsWithItsProcess(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireInterpreters(t)
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	dir := t.TempDir()
	startAgent(t, "a", func(c *agent.Config) {
		c.Redis.URL = "redis://" + r.Addr()
		c.HTTP.Socket = dir + "/s"
	})
	p := peerLock(t, nil)
	path, err := exec.LookPath("sh")
	if err != nil {
		t.Fatal(err)
	}
	p.Path = path
	p.Args = []string{"sh", "-c", `lease=$(curl -sS --fail --unix-socket "$0/s" -d '{"ttl_ms":600000,"pid":'$$'}' http://localhost/v1/locks/demo) && echo $$ >"$0/pid"; sleep 60`, dir}
	p.Stdout = nil
	p.Stderr = nil
	p.start()
	awaitNumber(t, dir+"/pid")
	time.Sleep(300 * time.Millisecond) // curl has exited; allow time for a premature release
	if inspect(t, c, "demo").Holder == nil {
		t.Fatal("the lease ended when curl exited, want it to last until the shell exits")
	}
	_ = p.Process.Kill()
	began := time.Now()
	if _, err := c.Acquire(t.Context(), "demo"); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("the next holder got the lock after %v, want at most 10s", took)
	} else {
		t.Logf("the next one has it after %v", took)
	}
}

// lengthenTTL makes p run a copy of its client script with a one-minute TTL. With the script's own
// 6 s TTL, a waiter would be skipped, by design, if its agent stalled for a second.
func lengthenTTL(t *testing.T, p *process) {
	for i, arg := range p.Args {
		if strings.Contains(arg, "testdata/http/lock.") {
			source, err := os.ReadFile(arg)
			if err != nil {
				t.Fatal(err)
			}
			p.Args[i] = putFile(t, t.TempDir(), filepath.Base(arg), strings.Replace(string(source), "6000,", "60000,", 1))
		}
	}
}
