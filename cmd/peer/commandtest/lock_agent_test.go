//go:build linux

package commandtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// viaAgent makes p use the agent at addr instead of Redis.
func (p *process) viaAgent(addr string) *process {
	p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr, "PEER_REDIS_URL=")
	return p
}

// asUser makes p run as another user, from a world-executable copy of its program.
func (p *process) asUser(uid uint32) *process {
	p.t.Helper()
	dir, err := os.MkdirTemp("", "peer")
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { os.RemoveAll(dir) })
	exe, err := os.ReadFile(p.Path)
	if err == nil {
		// If another test forked during the write, its child would hold the file open for writing,
		// and executing the file would fail (golang/go#22315).
		syscall.ForkLock.RLock()
		err = os.WriteFile(filepath.Join(dir, "peer"), exe, 0o755)
		syscall.ForkLock.RUnlock()
	}
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	p.Path = filepath.Join(dir, "peer")
	p.Dir = "/"
	p.SysProcAttr.Credential = &syscall.Credential{Uid: uid, Gid: uid}
	return p
}

const nobodyUID = 65534

// A user who can read the Redis address but not the password falls back to locking through the
// agent. `peer locks` shows that the agent was used.
func TestLockFallsBackToTheAgentWithoutTheRedisPassword(t *testing.T) {
	slow.Test(t)
	if os.Geteuid() != 0 {
		t.Skip("another user can be had by root only")
	}
	t.Parallel()
	r := testredis.Start(t)
	addr := startLockAgent(t, r)
	c := lockClient(t, r)
	dir, err := os.MkdirTemp("", "peer")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	for file, mode := range map[string]os.FileMode{"password": 0o600, "peer.yaml": 0o644} {
		text := "redis: {url: \"redis://" + r.Addr() + "\", password_file: \"" + dir + "/password\"}\n"
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) *process {
		p := peerLock(t, nil).asUser(nobodyUID)
		p.Args = append([]string{"peer"}, args...)
		p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr, "PEER_CONFIG="+dir+"/peer.yaml")
		return p
	}
	p := run("lock", "demo", "--", "sh", "-c", `echo $PEER_LOCK_NAME $((PEER_LOCK_FENCE > 0)); exit 7`)
	if got := p.run(); got != 7 || p.out.String() != "demo 1\n" {
		t.Errorf("peer lock: exit status %d, want 7 and \"demo 1\"; stdout %q, stderr: %s", got, &p.out, &p.errOut)
	}
	// With a different prefix, the agent would take the wrong lock, so the command fails instead.
	for _, file := range []string{dir + "/peer.yaml", os.DevNull} {
		p = run("lock", "--wait=1h", "demo", "--", "true")
		p.Env = append(p.Env, "PEER_HTTP_ADDR=", "PEER_CONFIG="+file, "PEER_REDIS_PREFIX=other:")
		if got := p.run(); got != exit.Config {
			t.Errorf("peer lock with another Redis prefix and the config file %s: exit status %d, want 78: %s", file, got, &p.errOut)
		}
	}
	p = run("elect", "office", "--", "sh", "-c", "sleep 30").start()
	testenv.Eventually(t, "the lock is held", func() bool { return inspect(t, c, "office").Holder != nil })
	if h := inspect(t, c, "office").Holder; h.Via != "agent" || h.PID != p.Process.Pid || h.Command != "sh" {
		t.Errorf("lock holder = %+v, want PID %d running \"sh\", held through the agent", h, p.Process.Pid)
	}
	locks := run("locks", "office")
	if got := locks.run(); got != 0 || !strings.Contains(locks.out.String(), " agent ") {
		t.Errorf("peer locks: exit status %d, want 0 and a lock held through the agent: %s%s", got, &locks.out, &locks.errOut)
	}
	for _, args := range [][]string{{"--wait", "0"}, {"--wait", "300ms"}} {
		try := run(append(append([]string{"lock"}, args...), "office", "--", "true")...)
		if got := try.run(); got != exit.Timeout || !strings.Contains(try.errOut.String(), "held by a (pid ") {
			t.Errorf("%v on the held lock: exit status %d, want 75 and the holder: %s", args, got, &try.errOut)
		}
	}
	// After a forced release, peer stops COMMAND and reports the reason.
	if _, err := c.ForceRelease(t.Context(), "office"); err != nil {
		t.Fatal(err)
	}
	if got := p.code(); got != exit.LockLost || !strings.Contains(p.errOut.String(), "released by force") {
		t.Errorf("after a forced release: exit status %d, want 76 and the reason: %s", got, &p.errOut)
	}
	watch := run("watch", "--once", "--lock", "reload", "web", "--", "sh", "-c", `cat >/dev/null; echo $PEER_LOCK_NAME`)
	if got := watch.run(); got != 0 || watch.out.String() != "reload\n" {
		t.Errorf("peer watch: exit status %d, stdout %q, want 0 and reload: %s", got, &watch.out, &watch.errOut)
	}
	// A user who sets a Redis URL explicitly does not fall back to the agent.
	own := run("lock", "demo", "--", "true")
	own.Env = append(own.Env, "PEER_REDIS_URL=redis://"+r.Addr())
	if got := own.run(); got != exit.Config || !strings.Contains(own.errOut.String(), "permission denied") {
		t.Errorf(`peer lock with PEER_REDIS_URL and an unreadable password file: exit status %d, stderr %q; want 78 and "permission denied"`, got, &own.errOut)
	}
}

// All processes on a host lock in the Redis server that the agent uses, even if the configuration
// file was changed to a different server after the agent started.
func TestLockUsesTheSameRedisAsTheAgent(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	ofFile := testredis.StartAny(t)
	ofAgent := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + ofAgent.Addr() })
	file := emptyFile(t)
	write := func(name string) {
		text := "name: " + name + "\nredis: {url: \"redis://" + ofFile.Addr() + "\"}\nhttp: {socket: \"" + a.Socket() + "\"}\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a")
	command := func(env string, args ...string) *process {
		p := peerLock(t, nil)
		p.Args = append([]string{"peer"}, args...)
		p.Env = append(p.Env, "PEER_HTTP_ADDR=", "PEER_NAME=", "PEER_CONFIG="+file, env)
		return p
	}
	run := func(env string, args ...string) string {
		p := command(env, args...)
		if got := p.run(); got != 0 {
			t.Errorf("peer %v: exit status %d, want 0: %s", args, got, &p.errOut)
		}
		return p.out.String()
	}
	holders := map[*testredis.Server]string{ofFile: "file", ofAgent: "agent"}
	for r, node := range holders {
		c, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Node: node})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		for range 6 {
			go func() {
				_ = c.Do(t.Context(), "demo", func(ctx context.Context, _ *lockclient.Lock) error { <-ctx.Done(); return nil })
			}()
		}
		testenv.Eventually(t, "the lock is held", func() bool { return inspect(t, c, "demo").Holder != nil })
	}
	taken := func(want, env string, args ...string) {
		t.Helper()
		if got := run(env, append(append([]string{"unlock"}, args...), "--force", "demo")...); !strings.Contains(got, "from "+want) {
			t.Errorf("peer unlock %v with the environment %q printed %q, want it to name the evicted holder %s", args, env, got, want)
		}
	}
	url := "redis://" + ofFile.Addr()
	taken("agent", "")
	taken("agent", "", "--addr", a.HTTPAddr())
	taken("agent", "PEER_HTTP_ADDR="+a.HTTPAddr())
	taken("agent", "PEER_REDIS_URL="+url, "--addr", a.HTTPAddr())
	taken("file", "PEER_REDIS_URL="+url)
	taken("file", "", "--redis", url, "--addr", a.HTTPAddr())

	looks := map[string]string{"agent": ofAgent.Addr(), "file": ofFile.Addr()}
	locked := func(want, env string, args ...string) {
		t.Helper()
		fence := strings.TrimSpace(run(env, append(append([]string{"lock"}, args...), "free", "--", "sh", "-c", "echo $PEER_LOCK_FENCE")...))
		c, err := lockclient.Start(lockclient.Config{URL: "redis://" + looks[want]})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got := fmt.Sprint(inspect(t, c, "free").Fence); got != fence {
			t.Errorf("peer lock %v with %q: fence = %s, want %s from the Redis server of the %s", args, env, fence, got, want)
		}
	}
	locked("agent", "")
	locked("agent", "", "--addr", a.HTTPAddr())
	locked("file", "", "--redis", url)
	locked("file", "", "--config", file)
	locked("file", "PEER_REDIS_PREFIX=peer:")
	write("b") // the file now describes a different agent, so its own Redis URL applies
	locked("file", "")
	write("a")
	_ = a.Stop(t.Context())
	locked("file", "")
	if got := run("", "locks", "demo", "-o", "template={{.holder.node}}"); strings.TrimSpace(got) != "file" {
		t.Errorf("peer locks without an agent printed %q, want the holder in the Redis server of the file", got)
	}
	if got := run("", "history", "free", "-o", "name"); !strings.HasPrefix(got, "free\n") {
		t.Errorf("peer history without an agent printed %q, want the runs of the lock free", got)
	}
	if p := command("", "locks", "--addr", a.HTTPAddr()); p.run() != 69 {
		t.Errorf("peer locks --addr of a stopped agent printed %s%s, want exit status 69", &p.out, &p.errOut)
	}
	taken("file", "")
	// The lock can still be acquired when the agent hangs.
	hung, err := net.Listen("unix", a.Socket())
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	locked("file", "")

	// An agent that disconnects without responding may already have released the lock, so unlock
	// fails.
	go func() {
		for c, err := hung.Accept(); err == nil; c, err = hung.Accept() {
			_ = c.Close()
		}
	}()
	if p := command("", "unlock", "--force", "demo"); p.run() != 69 {
		t.Errorf("peer unlock after a lost response printed %s%s, want exit status 69", &p.out, &p.errOut)
	}
}

// agentShutdowns lists the ways in which an agent can end.
var agentShutdowns = map[string]func(a *agent.Agent){
	"stopped": func(a *agent.Agent) { _ = a.Stop(context.Background()) },
	"killed":  func(a *agent.Agent) { a.Kill() },
}

// When the agent is stopped or killed, COMMAND exits before the next holder gets the lock.
func TestAgentExitStopsCommandBeforeTheNextHolder(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	c := lockClient(t, r)
	for name, end := range agentShutdowns {
		a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
		file := filepath.Join(t.TempDir(), "pid")
		p := peerLock(t, nil, "--ttl", "3s", name, "--", "sh", "-c", `trap "" TERM; echo $$ >"$0"; while :; do sleep 0.1; done`, file).viaAgent(a.Socket()).start()
		pid := awaitNumber(t, file)
		go end(a)
		next, err := c.Acquire(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		if isRunning(pid) {
			t.Errorf("%s: COMMAND is still running when the next holder has the lock", name)
		}
		if got := p.code(); got != exit.LockLost {
			t.Errorf("%s: exit status %d, want %d: %s", name, got, exit.LockLost, &p.errOut)
		}
		_ = next.Release(t.Context())
	}
}

// A waiter survives an agent restart: it rejoins the queue and later acquires the lock.
func TestWaiterSurvivesAnAgentRestart(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	c := lockClient(t, r)
	for name, end := range agentShutdowns {
		held, err := c.Acquire(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		addr := freeAddr()
		config := func(c *agent.Config) {
			c.Redis.URL = "redis://" + r.Addr()
			c.HTTP.Addr = addr
		}
		a := startAgent(t, "a", config)
		waiters := func() int { return len(inspect(t, c, name).Waiters) }
		p := peerLock(t, nil, "--wait", "1m", name, "--", "echo", "ran").viaAgent(a.HTTPAddr()).start()
		testenv.Eventually(t, "peer is in the lock's queue", func() bool { return waiters() == 1 })
		guardOf(t, p.Process.Pid) // a guard shows that peer knows it is queued
		end(a)
		testenv.Eventually(t, "the agent has left the queue", func() bool { return waiters() == 0 })
		startAgent(t, "a", config)
		testenv.Eventually(t, "peer is in the lock's queue again", func() bool { return waiters() == 1 })
		_ = held.Release(t.Context())
		if got := p.code(); got != 0 || p.out.String() != "ran\n" {
			t.Errorf("%s: exit status %d, want 0 and \"ran\"; stdout %q, stderr: %s", name, got, &p.out, &p.errOut)
		}
	}
}

// If the agent's first response says that it is stopping, peer retries unless --wait is 0.
func TestLockRetriesWhileTheAgentIsStopping(t *testing.T) {
	t.Parallel()
	to := &url.URL{Scheme: "http", Host: startHTTPLockAgent(t, testredis.Start(t))}
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(to) }, FlushInterval: -1}
	var stopping atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if stopping.Swap(false) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			_ = json.NewEncoder(w).Encode(api.NewProblem(http.StatusServiceUnavailable, api.KindStopping, "it is stopping", ""))
			return
		}
		// Without full duplex, an early response closes the request body while the proxy is still
		// reading it, and the proxy aborts the stream.
		_ = http.NewResponseController(w).EnableFullDuplex()
		forward.ServeHTTP(w, r)
	}))
	defer s.Close()
	for wait, want := range map[string]int{"1m": 0, "0": exit.Unavailable} {
		stopping.Store(true)
		p := peerLock(t, nil, "--wait", wait, "demo", "--", "true").viaAgent(s.Listener.Addr().String())
		if got := p.run(); got != want {
			t.Errorf("--wait %s: exit status %d, want %d: %s", wait, got, want, &p.errOut)
		}
	}
}

// If peer and its guard are both killed, the lock stays held until COMMAND's surviving child exits.
func TestLockStaysHeldWhileAnOrphanRuns(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	c := lockClient(t, r)
	file := filepath.Join(t.TempDir(), "pid")
	p := peerLock(t, nil, "--ttl", "3s", "demo", "--", "sh", "-c", `sh -c 'echo $$ >"$0"; exec sleep 60' "$0" & wait`, file).viaAgent(startLockAgent(t, r))
	p.Stdout = nil
	p.Stderr = nil
	p.start()
	child := awaitNumber(t, file)
	p.suspend() // otherwise peer would kill the child when the guard dies
	for _, pid := range append(childrenOf(p.Process.Pid), p.Process.Pid) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	p.code()
	time.Sleep(4 * time.Second) // longer than the TTL
	if inspect(t, c, "demo").Holder == nil || !isRunning(child) {
		t.Error("the lock is free while a child of COMMAND runs")
	}
	_ = syscall.Kill(child, syscall.SIGKILL)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if _, err := c.Acquire(ctx, "demo"); err != nil {
		t.Errorf("Acquire failed after the orphaned process exited: %v", err)
	}
}

// Three hosts start the same job one after another, as if their clocks differed. With --at-least
// only the first runs COMMAND, and peer exits without waiting for the lock to expire.
func TestLockAtLeastRunsTheJobOnce(t *testing.T) {
	t.Parallel()
	r := testredis.Start(t)
	addr := startLockAgent(t, r)
	for _, way := range []string{"redis", "agent"} {
		for i, want := range []string{"ran\n", "", ""} {
			p := peerLock(t, r, "--wait", "0", "--exit-on-timeout", "0", "--at-least", "10m", way, "--", "echo", "ran")
			if way == "agent" {
				p.viaAgent(addr)
			}
			if got := p.run(); got != 0 || p.out.String() != want || p.errOut.Len() > 0 {
				t.Errorf("%s, host %d: exit status %d, stdout %q, want 0, %q and no stderr: %s", way, i+1, got, &p.out, want, &p.errOut)
			}
		}
	}
	for _, bad := range []string{"-1s", "10", "169h", "soon"} {
		if p := peerLock(t, r, "--at-least", bad, "demo", "--", "true"); p.run() != exit.Usage || !strings.Contains(p.errOut.String(), "at-least") {
			t.Errorf("--at-least %s printed %s, want a usage error that names the flag", bad, &p.errOut)
		}
	}
}

// Despite --at-least, the lock is released immediately if COMMAND never ran: either it could not be
// started, or peer was killed before it learned of the grant.
func TestLockAtLeastReleasesIfCommandNeverRan(t *testing.T) {
	t.Parallel()
	r := testredis.Start(t)
	addr := startLockAgent(t, r)
	c := lockClient(t, r)
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("#!/no/such/interpreter\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, way := range []string{"redis", "agent"} {
		lock := func(command string) *process {
			p := peerLock(t, r, "--ttl", "9s", "--at-least", "10m", way, "--", command)
			if way == "agent" {
				p.viaAgent(addr)
			}
			return p
		}
		free := func(when string) {
			t.Helper()
			testenv.Eventually(t, way+": the lock is free after "+when, func() bool { return inspect(t, c, way).Holder == nil })
		}
		if p := lock(script); p.run() == 0 {
			t.Errorf("%s: a COMMAND without its interpreter succeeded, want a failure: %s", way, &p.errOut)
		}
		free("COMMAND did not start")

		held, err := c.Acquire(t.Context(), way)
		if err != nil {
			t.Fatal(err)
		}
		p := lock("true").start()
		testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, way).Waiters) == 1 })
		guardOf(t, p.Process.Pid)
		p.suspend()
		if err := held.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the waiter is granted the lock", func() bool { return inspect(t, c, way).Holder != nil })
		_ = p.Process.Kill()
		free("a kill in the grant")
	}
}

// A COMMAND does not get Redis's password, but can still take locks.
func TestNestedLockWorksWithoutThePassword(t *testing.T) {
	t.Parallel()
	r := testredis.Start(t, "--requirepass", "hush")
	url := "redis://:hush@" + r.Addr()
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = url })
	for addr, outer := range map[string][]string{a.HTTPAddr(): {"peer", "lock", "outer"}, a.Socket(): {"peer", "watch", "--members", "--once"}} {
		p := peerLock(t, nil)
		p.Args = append(outer, "--", "peer", "lock", "inner", "--", "true")
		p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr, "PEER_REDIS_URL="+url)
		if got := p.run(); got != 0 {
			t.Errorf("peer lock nested in %v: exit status %d, want 0: %s", outer, got, &p.errOut)
		}
	}
}

// A nested `peer lock` uses the same Redis server as the outer command.
func TestNestedLockUsesTheSameRedis(t *testing.T) {
	t.Parallel()
	p := peerLock(t, testredis.Start(t), "outer", "--", "peer", "lock", "inner", "--", "echo", "in")
	if got := p.run(); got != 0 || p.out.String() != "in\n" {
		t.Errorf("peer lock: exit status %d, want 0 and \"in\"; stdout %q, stderr: %s", got, &p.out, &p.errOut)
	}
}

func TestInvalidLockNameErrorDoesNotSuggestAnAgentUpgrade(t *testing.T) {
	t.Parallel()
	p := peerLock(t, nil, "--slots", "2", "import\r", "--", "true").viaAgent(startLockAgent(t, testredis.StartAny(t)))
	if got := p.run(); got != exit.Usage || strings.Contains(p.errOut.String(), "upgrade") {
		t.Errorf("peer lock: exit status %d, want 64 and no advice to upgrade: %s", got, &p.errOut)
	}
}
