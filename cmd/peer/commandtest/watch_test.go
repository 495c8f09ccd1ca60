//go:build linux

package commandtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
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

// registerWeb registers the service web with the given port at the agent.
func registerWeb(t testing.TB, a *agent.Agent, port int) {
	t.Helper()
	if err := agentClient(t, a).Register(t.Context(), "web", api.Registration{Port: uint16(port)}); err != nil {
		t.Fatal(err)
	}
}

// drainWeb drains or undrains the service web through the agent's socket, as an operator does.
func drainWeb(t testing.TB, a *agent.Agent, undrain bool) {
	t.Helper()
	c, err := api.NewClient("unix://" + a.Socket())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	err = c.Undrain(t.Context(), "web")
	if !undrain {
		err = c.Drain(t.Context(), "web", "")
	}
	if err != nil {
		t.Fatal(err)
	}
}

// peerWatch prepares `peer watch ARGS` for agent a. It uses r as its Redis unless r is nil.
func peerWatch(t testing.TB, a *agent.Agent, r *testredis.Server, args ...string) *process {
	t.Helper()
	p := peerLock(t, r)
	p.Args = append([]string{"peer", "watch"}, args...)
	p.Env = append(p.Env, "PEER_HTTP_ADDR="+a.HTTPAddr())
	return p
}

// An inputLog is a file to which a watch's COMMAND appends its input, one line for each run.
type inputLog struct {
	t    testing.TB
	path string
}

func newInputLog(t testing.TB) inputLog { return inputLog{t, filepath.Join(t.TempDir(), "inputs")} }

// all returns the addresses that each run was given.
func (in inputLog) all() []string {
	in.t.Helper()
	b, err := os.ReadFile(in.path)
	if err != nil {
		return nil
	}
	var out []string
	for line := range strings.Lines(string(b)) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		var g api.ServiceGroup
		if err := json.Unmarshal([]byte(line), &g); err != nil || g.Name != "web" {
			in.t.Fatalf("COMMAND got %q, %v, want the service web as JSON", line, err)
		}
		var run []string
		for _, i := range g.Instances {
			run = append(run, fmt.Sprintf("%s:%d", i.Addr, i.Port))
		}
		out = append(out, strings.Join(run, " "))
	}
	return out
}

// await waits until the inputs of COMMAND's runs so far match want.
func (in inputLog) await(want ...string) {
	in.t.Helper()
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		got := in.all()
		if fmt.Sprintf("%q", got) == fmt.Sprintf("%q", want) {
			return
		}
		if time.Now().After(end) || len(got) > len(want) {
			in.t.Fatalf("COMMAND was run for %q, want %q", got, want)
		}
	}
}

func TestWatchRunsCommandWhenInstancesChange(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	in := newInputLog(t)
	p := peerWatch(t, a, nil, "web", "--", "sh", "-c", `echo "$PEER_WATCH_SERVICE $PEER_WATCH_LIVE"; cat >>"$0"`, in.path).start()
	in.await("")
	registerWeb(t, a, 8080)
	in.await("", "127.0.0.1:8080")
	registerWeb(t, a, 8081)
	in.await("", "127.0.0.1:8080", "127.0.0.1:8081")
	registerWeb(t, a, 8081) // the same again
	drainWeb(t, a, false)
	in.await("", "127.0.0.1:8080", "127.0.0.1:8081", "")
	drainWeb(t, a, true)
	in.await("", "127.0.0.1:8080", "127.0.0.1:8081", "", "127.0.0.1:8081")
	if err := agentClient(t, a).Register(t.Context(), "other", api.Registration{Port: 1}); err != nil {
		t.Fatal(err)
	}
	if err := agentClient(t, a).Deregister(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	in.await("", "127.0.0.1:8080", "127.0.0.1:8081", "", "127.0.0.1:8081", "")
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || p.errOut.Len() > 0 {
		t.Errorf("peer watch: exit status %d, want 143 and no stderr: %s", code, &p.errOut)
	}
	if got := p.out.String(); got != "web 0\nweb 1\nweb 1\nweb 0\nweb 1\nweb 0\n" {
		t.Errorf("COMMAND's environment over all runs = %q, want web with the counts 0, 1, 1, 0, 1, 0", got)
	}
}

// proxyAgent puts a proxy between p and its agent. The returned function reports whether p has
// processed a response that contains the given text, which shows in its next request for the service.
func proxyAgent(t testing.TB, a *agent.Agent, p *process) (knows func(what string) bool) {
	t.Helper()
	var mu sync.Mutex
	var last, processed string
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: a.HTTPAddr()})
			if strings.HasPrefix(r.In.URL.Path, "/v1/services/") {
				mu.Lock()
				defer mu.Unlock()
				processed = last
			}
		},
		ModifyResponse: func(r *http.Response) error {
			if !strings.HasPrefix(r.Request.URL.Path, "/v1/services/") {
				return nil
			}
			body, err := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			mu.Lock()
			defer mu.Unlock()
			last = string(body)
			return err
		},
		ErrorLog: log.New(io.Discard, "", 0), // the proxy would log an error when p exits
	})
	t.Cleanup(proxy.Close)
	p.Env = append(p.Env, "PEER_HTTP_ADDR="+proxy.Listener.Addr().String())
	return func(what string) bool {
		mu.Lock()
		defer mu.Unlock()
		return strings.Contains(processed, what)
	}
}

// Several changes while COMMAND runs cause just one more run, with the latest state. A change that
// is reverted in the meantime causes none.
func TestWatchCoalescesChanges(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	registerWeb(t, a, 8000)
	in := newInputLog(t)
	gate := filepath.Join(t.TempDir(), "gate")
	p := peerWatch(t, a, nil, "web", "--", "sh", "-c", `test -e "$1"; gate=$?; cat >>"$0"; while test $gate = 0 -a -e "$1"; do sleep 0.02; done`, in.path, gate)
	knows := proxyAgent(t, a, p)
	p.start()
	in.await("127.0.0.1:8000")
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	registerWeb(t, a, 8001)
	in.await("127.0.0.1:8000", "127.0.0.1:8001")
	for port := 8002; port < 8006; port++ {
		registerWeb(t, a, port)
	}
	testenv.Eventually(t, "the watch has seen the last change", func() bool { return knows("8005") })
	if err := os.Remove(gate); err != nil {
		t.Fatal(err)
	}
	in.await("127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8005")
}

// A COMMAND that fails is retried with the current instances until it succeeds.
func TestWatchRetriesAFailedCommand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startAgent(t, "a", nil)
	registerWeb(t, a, 8000)
	in := newInputLog(t)
	p := peerWatch(t, a, nil, "web", "--", "sh", "-c", `cat >>"$0"; test $(wc -l <"$0") -gt 2 || exit 4`, in.path).start()
	in.await("127.0.0.1:8000", "127.0.0.1:8000", "127.0.0.1:8000")
	registerWeb(t, a, 8001)
	in.await("127.0.0.1:8000", "127.0.0.1:8000", "127.0.0.1:8000", "127.0.0.1:8001")
	_ = p.Process.Signal(syscall.SIGINT)
	if code := p.code(); code != 130 || strings.Count(p.errOut.String(), "peer watch: COMMAND ended with 4; retrying in ") != 2 {
		t.Errorf("peer watch: exit status %d, want 130 and two retry messages: %s", code, &p.errOut)
	}
}

// Watches that share a lock run COMMAND one at a time.
func TestWatchesThatShareALockRunOneAtATime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", nil)
	b := startAgent(t, "b", func(c *agent.Config) { c.Join = []string{a.GossipAddr()} })
	d := newLineLog(t)
	script := `echo in $PEER_LOCK_FENCE >>"$0"; sleep 0.1; echo out $PEER_LOCK_FENCE >>"$0"`
	for _, at := range []*agent.Agent{a, b, a, b} {
		peerWatch(t, at, r, "--lock", "reload", "web", "--", "sh", "-c", script, d.path).start()
	}
	testenv.Eventually(t, "each watch has run once", func() bool { return len(d.lines()) == 4*4 })
	registerWeb(t, a, 8000)
	testenv.Eventually(t, "each watch has run for the change", func() bool { return len(d.lines()) == 8*4 })
	last := ""
	for i := 0; i < 32; i += 4 {
		run := d.lines()[i : i+4]
		if run[0] != "in" || run[2] != "out" || run[1] != run[3] || run[1] == last {
			t.Errorf("the runs overlap, want one at a time: %v", d.lines())
			break
		}
		last = run[1]
	}
}

// Signals meant for COMMAND do not interrupt the wait for the lock.
func TestSignalsMeantForCommandDoNotEndWatchsLockWait(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	a := startAgent(t, "a", nil)
	in := newInputLog(t)
	p := peerWatch(t, a, r, "--lock", "reload", "web", "--", "sh", "-c", `cat >>"$0"`, in.path).start()
	in.await("")
	held, err := c.Acquire(t.Context(), "reload")
	if err != nil {
		t.Fatal(err)
	}
	registerWeb(t, a, 8000)
	testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "reload").Waiters) == 1 })
	for _, s := range []syscall.Signal{syscall.SIGWINCH, syscall.SIGCONT, syscall.SIGUSR1} {
		_ = p.Process.Signal(s)
		time.Sleep(100 * time.Millisecond) // the test holds whether or not the signal was handled yet
		if n := len(inspect(t, c, "reload").Waiters); n != 1 {
			t.Errorf("%v: the queue has %d waiters, want 1", s, n)
		}
	}
	if err := held.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	in.await("", "127.0.0.1:8000")
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || p.errOut.Len() > 0 {
		t.Errorf("peer watch: exit status %d, want 143 and no stderr: %s", code, &p.errOut)
	}
}

// While Redis is unreachable, a running COMMAND is stopped, and runs again when Redis is back.
func TestWatchSurvivesARedisOutage(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", nil)
	registerWeb(t, a, 8000)
	in := newInputLog(t)
	pids := newLineLog(t)
	gate := filepath.Join(t.TempDir(), "gate")
	p := peerWatch(t, a, r, "--lock", "reload", "--ttl", "2s", "--grace", "100ms", "web", "--", "sh", "-c",
		`test -e "$2"; gate=$?; cat >>"$0"; echo $$ >>"$1"; test $gate != 0 || exec sleep 1000`, in.path, pids.path, gate)
	knows := proxyAgent(t, a, p)
	p.realTimeouts().start()
	in.await("127.0.0.1:8000")
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	registerWeb(t, a, 8001)
	second := pids.await(2)
	r.Cut()
	testenv.Eventually(t, "COMMAND is stopped", func() bool { return !isRunning(second) })
	if err := os.Remove(gate); err != nil {
		t.Fatal(err)
	}
	registerWeb(t, a, 8002)
	testenv.Eventually(t, "the watch has seen the last change", func() bool { return knows("8002") })
	r.Heal()
	in.await("127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002")
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || !strings.Contains(p.errOut.String(), "COMMAND was stopped; retrying in ") {
		t.Errorf("peer watch: exit status %d, want 143 and a retry message: %s", code, &p.errOut)
	}
}

// A watch keeps its list of instances while a restarted agent has not yet rejoined the cluster.
func TestWatchKeepsInstancesUntilAgentRejoins(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	b := startAgent(t, "b", nil)
	registerWeb(t, b, 8000)
	addr := freeAddr()
	begin := func(seed string) *agent.Agent {
		return startAgent(t, "a", func(c *agent.Config) {
			c.HTTP.Addr = addr
			c.Join = []string{seed}
		})
	}
	a := begin(b.GossipAddr())
	in := newInputLog(t)
	testenv.Eventually(t, "a knows of web", func() bool {
		g, err := agentClient(t, a).Service(t.Context(), "web", api.ServicesQuery{})
		return err == nil && g.Eligible == 1
	})
	said := filepath.Join(t.TempDir(), "said")
	stderr, err := os.Create(said)
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	var before int64 // the size of the output at the last mark
	says := func(what string) func() bool {
		return func() bool { b, _ := os.ReadFile(said); return strings.Contains(string(b[before:]), what) }
	}
	mark := func() {
		fi, err := stderr.Stat()
		if err != nil {
			t.Fatal(err)
		}
		before = fi.Size()
	}
	p := peerWatch(t, a, nil, "web", "--", "sh", "-c", `cat >>"$0"`, in.path)
	p.Stderr = stderr
	p.start()
	in.await("127.0.0.1:8000")
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	a = begin(b.GossipAddr())
	registerWeb(t, b, 8001)
	in.await("127.0.0.1:8000", "127.0.0.1:8001")
	mark()
	a.Kill()
	testenv.Eventually(t, "it says so", says("COMMAND is not run until it answers"))
	a = begin(freeAddr())
	testenv.Eventually(t, "it does not believe one that knows of nobody", says("has not joined"))
	if got := in.all(); len(got) != 2 {
		t.Errorf("COMMAND was run for %q, want 2 runs", got)
	}
	mark()
	a.Kill()
	begin(b.GossipAddr())
	testenv.Eventually(t, "it says that it is back", says("the agent answers\n"))
	registerWeb(t, b, 8002)
	in.await("127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002")
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 {
		t.Errorf("peer watch: exit status %d, want 143", code)
	}
}

func TestWatchExitsOnASignal(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	d := newLineLog(t)
	p := peerWatch(t, a, nil, "web", "--", "sh", "-c", `trap 'echo 2 >>"$0"; exit 3' TERM; echo 1 >>"$0"; while :; do sleep 0.02; done`, d.path).start()
	d.await(1)
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || strings.Join(d.lines(), "") != "12" {
		t.Errorf("peer watch after SIGTERM during a run: exit status %d, want 143; COMMAND logged %v, want 1 (started) and 2 (got SIGTERM); stderr: %s", code, d.lines(), &p.errOut)
	}
	// TERM also stops the watch during the splay delay.
	in := newInputLog(t)
	p = peerWatch(t, a, nil, "--splay", "1000h", "web", "--", "sh", "-c", `cat >>"$0"`, in.path).start()
	in.await("")
	registerWeb(t, a, 8000)
	time.Sleep(200 * time.Millisecond) // the test holds whether or not the change has arrived yet
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || len(in.all()) != 1 {
		t.Errorf("peer watch after SIGTERM during its splay delay: exit status %d, want 143; runs = %v, want one; stderr: %s", code, in.all(), &p.errOut)
	}
	// Killing peer also kills COMMAND.
	pids := newLineLog(t)
	p = peerWatch(t, a, nil, "web", "--", "sh", "-c", `echo $$ >>"$0"; exec sleep 1000`, pids.path).start()
	pid := pids.await(1)
	_ = p.Process.Kill()
	p.code()
	testenv.Eventually(t, "COMMAND is dead", func() bool { return !isRunning(pid) })
}

func TestWatchOnceExitsWithTheCommandsStatus(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", nil)
	registerWeb(t, a, 8000)
	p := peerWatch(t, a, r, "--once", "--lock", "x", "web", "--", "sh", "-c", `cat; test -z "$PEER_HTTP_TOKEN"`)
	p.Env = append(p.Env, "PEER_HTTP_TOKEN=secret")
	if code := p.run(); code != 0 || !strings.HasPrefix(p.out.String(), `{"name":"web",`) || !strings.Contains(p.out.String(), `"port":8000`) {
		t.Errorf("peer watch: exit status %d, want 0 and web on port 8000; got %s: %s", code, &p.out, &p.errOut)
	}
	for _, c := range []struct {
		args []string
		want int
		says string
	}{
		{[]string{"--once", "web", "--", "sh", "-c", "exit 9"}, 9, ""},
		{[]string{"--once", "web", "--", "sh", "-c", "kill -9 $$"}, 137, ""},
		{[]string{"web", "--", "no-such-command"}, exit.NotFound, "watch: COMMAND no-such-command was not found"},
		{[]string{"web", "--", "/etc/passwd"}, exit.NotRunnable, "watch: COMMAND"},
		{[]string{"web", "true"}, exit.Usage, "usage: peer watch"},
		{[]string{"--", "true"}, exit.Usage, "SERVICE"},
		{[]string{"web", "--"}, exit.Usage, "COMMAND is missing"},
		{[]string{"web", "db", "--", "true"}, exit.Usage, "not also"},
		{[]string{"--splay", "-1s", "web", "--", "true"}, exit.Usage, "--splay"},
		{[]string{"--ttl", "3s", "web", "--", "true"}, exit.Usage, "--ttl goes with --lock"},
		{[]string{"--once", "--grace", "1h", "web", "--", "true"}, 0, ""},
		{[]string{"--grace", "1h", "--lock", "x", "web", "--", "true"}, exit.Usage, "half of --ttl"},
		{[]string{"--lock", "", "web", "--", "true"}, exit.Usage, "empty"},
		{[]string{"--lock", "a\x01", "web", "--", "true"}, exit.Usage, "control characters"},
		{[]string{"--once", "--redis", "redis://" + freeAddr(), "--lock", "x", "web", "--", "true"}, exit.Unavailable, "watch: redis"},
		{[]string{"--once", "--addr", freeAddr(), "web", "--", "true"}, exit.Unavailable, "no agent answers"},
	} {
		p := peerWatch(t, a, r, c.args...)
		if got := p.run(); got != c.want || !strings.Contains(p.errOut.String(), c.says) {
			t.Errorf("%q: exit status %d, stderr: %s; want %d and a message with %q", c.args, got, &p.errOut, c.want, c.says)
		}
	}
}

// A watch that locks through its agent waits while another process holds the lock.
func TestWatchWaitsForALockThroughTheAgent(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	addr := startLockAgent(t, r)
	c := lockClient(t, r)
	l, err := c.Acquire(t.Context(), "reload")
	if err != nil {
		t.Fatal(err)
	}
	read := filepath.Join(t.TempDir(), "read")
	watch := func() *process {
		p := peerLock(t, nil).viaAgent(addr)
		p.Args = []string{"peer", "watch", "--lock", "reload", "--members", "--", "sh", "-c", `cat >"$0"; exec sleep 1000`, read}
		return p.start()
	}
	p := watch()
	testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "reload").Waiters) == 1 })
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || p.errOut.Len() > 0 {
		t.Errorf("stopped while it waits: exit status %d, want 143 and no stderr: %s", code, &p.errOut)
	}
	p = watch()
	testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "reload").Waiters) == 1 })
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "COMMAND reads the members", func() bool { b, _ := os.ReadFile(read); return strings.HasSuffix(string(b), "}\n") })
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 {
		t.Errorf("stopped while COMMAND runs: exit status %d, want 143: %s", code, &p.errOut)
	}
}

// A watch finds the socket of an agent that uses TLS, even if the watch starts first.
func TestWatchFindsATLSAgentThatStartsLater(t *testing.T) {
	t.Parallel()
	dir := testenv.ShortDir(t)
	if err := os.Mkdir(dir+"/peer", 0o700); err != nil {
		t.Fatal(err)
	}
	cert, key := putCert(t, dir)
	addr := freeAddr()
	file := putFile(t, dir, "peer.yaml", "name: a\nhttp: {addr: \""+addr+"\", tls: {cert_file: "+cert+", key_file: "+key+"}}\n")
	p := peerLock(t, nil)
	p.Args = []string{"peer", "watch", "web", "--", "touch", dir + "/ran"}
	p.Env = append(p.Env, "PEER_HTTP_ADDR=", "PEER_NAME=", "PEER_CONFIG="+file, "XDG_RUNTIME_DIR="+dir)
	p.start()
	defer func() { t.Log(&p.errOut) }()
	testenv.Eventually(t, "peer reports that it is waiting", func() bool { return strings.Contains(p.errOut.String(), "until it answers") })
	startAgent(t, "a", func(c *agent.Config) {
		c.HTTP.Addr = addr
		c.HTTP.Socket = dir + "/peer/peer.sock"
		c.HTTP.TLS.CertFile = cert
		c.HTTP.TLS.KeyFile = key
	})
	testenv.Eventually(t, "COMMAND is run", func() bool { _, err := os.Stat(dir + "/ran"); return err == nil })
}

// When the agent's token changes, the watch exits so that its supervisor can restart it with the
// new token.
func TestWatchExitsWhenTheTokenChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr := freeAddr()
	token := putFile(t, dir, "token", "old-old-old-old-old-old-old-old-old\n")
	begin := func() *agent.Agent {
		return startAgent(t, "a", func(c *agent.Config) {
			c.HTTP.Addr = addr
			c.HTTP.TokenFile = token
		})
	}
	a := begin()
	in := newInputLog(t)
	p := peerWatch(t, a, nil, "--token-file", token, "web", "--", "sh", "-c", `cat >>"$0"`, in.path).start()
	defer func() { t.Log(&p.errOut) }()
	in.await("")
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(token, []byte("new-new-new-new-new-new-new-new-new\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	begin()
	if code := p.code(); code != exit.Refused {
		t.Errorf("peer watch after the token changed: exit status %d, want %d", code, exit.Refused)
	}
}

// When Redis rejects the password, the watch rereads its configuration and picks up the new
// password.
func TestWatchPicksUpANewRedisPassword(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t, "--requirepass", "new")
	a := startAgent(t, "a", nil)
	dir := t.TempDir()
	write := func(password string) string {
		return putFile(t, dir, "peer.yaml", fmt.Sprintf(`{http: {addr: %q, socket: none}, redis: {url: "redis://:%s@%s"}}`, a.HTTPAddr(), password, r.Addr()))
	}
	in := newInputLog(t)
	p := peerWatch(t, a, r, "--lock", "reload", "web", "--", "sh", "-c", `cat >>"$0"`, in.path)
	p.Env = append(p.Env, "PEER_CONFIG="+write("old"), "PEER_REDIS_URL=", "PEER_HTTP_ADDR=")
	said, err := os.Create(filepath.Join(dir, "said"))
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	p.Stderr = said
	p.start()
	testenv.Eventually(t, "peer reports the refusal", func() bool { b, _ := os.ReadFile(said.Name()); return strings.Contains(string(b), "retrying") })
	write("new")
	in.await("")
}

// A local instance gets a warning while COMMAND runs, as if COMMAND had restarted it. The next run
// still sees the instance as passing.
func TestWatchHidesWarningCausedByItsCommand(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", func(c *agent.Config) {
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 8080, Check: agent.CheckConfig{TTL: time.Hour}}}
	})
	report := func(health api.ServiceHealth) {
		if err := agentClient(t, a).Pass(t.Context(), "web", api.PassRequest{Health: health}); err != nil {
			t.Fatal(err)
		}
	}
	in := newInputLog(t)
	gate := filepath.Join(t.TempDir(), "gate")
	p := peerWatch(t, a, nil, "web", "--", "sh", "-c", `cat >"$1.last"; cat "$1.last" >>"$0"; until test -e "$1"; do sleep 0.02; done`, in.path, gate)
	knows := proxyAgent(t, a, p)
	p.start()
	in.await("")
	for _, health := range []api.ServiceHealth{api.HealthPassing, api.HealthWarning} {
		report(health)
		testenv.Eventually(t, "the watch knows of "+string(health), func() bool { return knows(`"` + string(health) + `"`) })
	}
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	in.await("", "127.0.0.1:8080")
	last, err := os.ReadFile(gate + ".last")
	if err != nil {
		t.Fatal(err)
	}
	var g api.ServiceGroup
	if err := json.Unmarshal(last, &g); err != nil || g.Instances[0].Health != api.HealthPassing {
		t.Errorf("COMMAND got %s, %v; want a passing instance", last, err)
	}
}
