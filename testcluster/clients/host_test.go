//go:build linux

package clients_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// patience is how long a test waits for an expected event. It is shorter than forMinute, so a lock
// with that TTL cannot expire during the wait.
const patience = 30 * time.Second

// Arguments of the drivers.
const (
	forMinute = "60000"
	briefly   = "3000"
	noLimit   = "-1"
	exclusive = "0"
	shared    = "-1"
)

var (
	allLanguages = []string{"python", "asyncio", "node", "go"}
	packages     = []string{"python", "asyncio", "node"}
)

// A host has a Redis server and an agent, and runs the drivers for one language.
type host struct {
	*testing.T
	language string
	dir      string
	redis    *testredis.Server
	agent    *process
	agentEnv []string
	env      []string // the drivers' environment
	wrapper  []string // the command that runs a driver, if any
	client   *api.Client

	pageEdits []string // pairs of old and new text, which put a reader's code into the guides' programs
}

// inEach runs a scenario for each language, on a host of its own.
func inEach(t *testing.T, languages []string, scenario func(*host)) {
	slow.Test(t)
	t.Parallel()
	for _, language := range languages {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			h := &host{T: t, language: language, dir: testenv.ShortDir(t), redis: testredis.Start(t)}
			h.env = []string{"PEER_HTTP_ADDR=unix://" + h.path("peer.sock"), "http_proxy=http://127.0.0.1:1", "NODE_USE_ENV_PROXY=1"}
			h.agentEnv = []string{"PEER_HTTP_ADDR=none", "PEER_BIND=127.0.0.1:" + testenv.FreePort(), "PEER_REDIS_URL=redis://" + h.redis.Addr()}
			h.client = must(api.NewClient(h.path("peer.sock")))
			h.startAgent()
			scenario(h)
		})
	}
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }

func (h *host) write(name, text string) string {
	check(os.WriteFile(h.path(name), []byte(text), 0o600))
	return h.path(name)
}

func (h *host) startAgent() {
	h.agent = h.start(h.agentEnv, testenv.Binary(h), "agent", "--name=a", "--socket="+h.path("peer.sock"), "--data-dir="+h.path("data"))
	h.await("the agent answers", func() bool {
		_, err := h.client.Next(h.Context(), api.NextQuery{})
		return err == nil
	})
}

func (h *host) restartAgent(by syscall.Signal) {
	h.agent.end(by)
	h.startAgent()
}

func (h *host) await(what string, ok func() bool) {
	h.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			h.Fatal("timed out waiting until: ", what)
		}
	}
}

func (h *host) lock(name string) api.Lock {
	lock, _ := h.client.Lock(h.Context(), name)
	return lock
}

func (h *host) awaitWaiters(name string, n int) {
	h.Helper()
	h.await(fmt.Sprint(n, " wait for ", name), func() bool { return len(h.lock(name).Waiters) == n })
}

// tellRedis runs a command in Redis, and returns its reply.
func (h *host) tellRedis(words ...string) string {
	cmd := exec.Command("redis-cli", append([]string{"-u", "redis://" + h.redis.Addr()}, words...)...)
	return strings.TrimSpace(string(must(cmd.Output())))
}

// drive starts the driver of the host's language.
func (h *host) drive(args ...string) *process {
	driver := map[string][]string{
		"python":  {"python3", "-uB", "testdata/driver.py"},
		"asyncio": {"python3", "-uB", "testdata/driver_asyncio.py"},
		"node":    {"node", "--expose-gc", "testdata/driver.mjs"},
		"go":      {os.Args[0]},
	}[h.language]
	return h.start(slices.Concat(h.env, []string{driverVariable + "=1", "PYTHONPATH=../../agent/api/python"}), slices.Concat(h.wrapper, driver, args)...)
}

type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  *os.File
	output *os.File
	lines  *bufio.Reader
	ended  chan struct{}
	stderr string // path of the file that captures stderr
}

func (h *host) start(env []string, line ...string) *process {
	if _, err := exec.LookPath(line[0]); err != nil {
		testenv.Unavailable(h, line[0], "no "+line[0]+" on the PATH")
	}
	stdin, input, err := os.Pipe()
	check(err)
	defer stdin.Close()
	output, stdout, err := os.Pipe()
	check(err)
	defer stdout.Close()
	stderr := must(os.CreateTemp(h.dir, "stderr"))
	defer stderr.Close()

	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = slices.Concat(testenv.CleanEnv(), []string{"PEER_CONFIG=" + os.DevNull}, env)
	cmd.Stdin = stdin
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	p := &process{h.T, cmd, input, output, bufio.NewReader(output), must(testenv.StartProcess(cmd)), stderr.Name()}
	h.Cleanup(func() {
		p.end(syscall.SIGKILL)
		input.Close()
		output.Close()
		if h.Failed() {
			h.Logf("%s:\n%s", line, must(os.ReadFile(stderr.Name())))
		}
	})
	return p
}

// send writes a line to the input.
func (p *process) send(line string) { must(fmt.Fprintln(p.input, line)) }

// call sends a line, and returns the line that the process prints next.
func (p *process) call(line, pattern string) string {
	p.t.Helper()
	p.send(line)
	return p.expect(pattern)
}

func (p *process) signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// suspend returns when all threads of p have stopped. They can keep running for a moment after SIGSTOP.
func (p *process) suspend() {
	p.signal(syscall.SIGSTOP)
	check(unix.Waitid(unix.P_PID, p.cmd.Process.Pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil))
}

func (p *process) end(by syscall.Signal) {
	p.signal(by)
	<-p.ended
}

// expect reads one line for each pattern, and returns the last.
func (p *process) expect(patterns ...string) (line string) {
	p.t.Helper()
	for _, pattern := range patterns {
		check(p.output.SetReadDeadline(time.Now().Add(patience)))
		text, err := p.lines.ReadString('\n')
		line = strings.TrimSpace(text)
		if !regexp.MustCompile("^(" + pattern + ")$").MatchString(line) {
			p.t.Fatalf("the process printed %q, %v; want a match for %s", line, err, pattern)
		}
	}
	return line
}

// acquired waits for the driver to acquire a lock, and returns the fence.
func (p *process) acquired() uint64 {
	p.t.Helper()
	return must(strconv.ParseUint(strings.TrimPrefix(p.expect(`acquired \d+`), "acquired "), 10, 64))
}

func (p *process) release() {
	p.t.Helper()
	p.input.Close()
	p.expect("released")
}

// exits closes the process's stdin and checks that the process then exits successfully.
func (p *process) exits() {
	p.t.Helper()
	p.input.Close()
	select {
	case <-p.ended:
	case <-time.After(patience):
		p.t.Fatal("the process does not end")
	}
	if !p.cmd.ProcessState.Success() {
		p.t.Error(p.cmd.ProcessState)
	}
}
