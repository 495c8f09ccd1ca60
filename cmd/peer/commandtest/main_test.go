package commandtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cli"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/devcluster"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// TestMain puts `peer` on the PATH, so that scripts and tests can run it and its guard as separate
// processes. It uses the binary in PEER_TEST_BINARY if that is set, and otherwise the test binary.
func TestMain(m *testing.M) {
	os.Setenv("GORACE", "atexit_sleep_ms=0") // under the race detector every process would end a second late
	// This binary also runs as peer and lock-guard, which must keep what a test has set up.
	if strings.Contains(filepath.Base(os.Args[0]), ".test") {
		testenv.UnsetUserEnv()
		unignoreSignals()
	}
	binary := os.Getenv("PEER_TEST_BINARY")
	// When a test runs a job in this process, the test binary is started as the job's guard.
	if binary == "" || os.Args[0] == guard.Name {
		testenv.DefaultParallel(10, 3)
		testscript.Main(m, map[string]func(){"peer": cli.Main, guard.Name: cli.Main}) // exits
	}
	dir, err := putOnPath(binary)
	if err != nil {
		log.Fatalf("putting PEER_TEST_BINARY on the PATH failed: %v", err)
	}
	defer os.RemoveAll(dir)
	testenv.DefaultParallel(10, 10)
	m.Run()
}

// putOnPath copies binary to a new directory as peer, and puts that directory first on the PATH.
func putOnPath(binary string) (dir string, err error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return "", err
	}
	dir, err = os.MkdirTemp("", "peer-path")
	if err != nil {
		return "", err
	}
	os.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
	name := "peer"
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	return dir, os.WriteFile(filepath.Join(dir, name), program, 0o755)
}

// exitTimeoutVar extends how long peer waits for Redis before exiting. The normal timeouts are
// under a second, which even a healthy Redis can exceed on a busy machine.
const (
	exitTimeoutVar  = "PEER_TEST_EXIT_TIMEOUT"
	longExitTimeout = "10s"
)

// unignoreSignals catches the signals that are ignored under nohup or in a background job, so that
// child processes do not ignore them too.
func unignoreSignals() {
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		WorkdirRoot:         testenv.ShortDir(t), // scripts put sockets in $WORK
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		UpdateScripts:       os.Getenv("UPDATE_SCRIPTS") != "",
		Setup: func(e *testscript.Env) error {
			// Keep the host's own configuration file out of the test.
			empty := filepath.Join(e.WorkDir, "no-settings.yaml")
			e.Setenv("PEER_CONFIG", empty)
			e.Setenv("XDG_STATE_HOME", filepath.Join(e.WorkDir, ".state"))
			e.Setenv("GORACE", os.Getenv("GORACE"))
			e.Setenv(exitTimeoutVar, longExitTimeout)
			e.Setenv("NOBODY", freeAddr())
			return os.WriteFile(empty, nil, 0o600)
		},
		Condition: func(cond string) (bool, error) {
			switch cond {
			case "root":
				return os.Geteuid() == 0, nil
			case "installed": // an agent may be running on this host
				_, err := os.Stat(filepath.Join(api.SocketDirs()[0], "peer.sock"))
				return err == nil, nil
			}
			return false, fmt.Errorf("unknown condition %s", cond)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits":      cmdExits,
			"returns":    cmdReturns,
			"dev":        cmdDev,
			"answer":     cmdAnswer,
			"signal":     cmdSignal,
			"until":      cmdUntil,
			"subscribed": cmdSubscribed,
			"mode":       cmdMode,
			"usejson":    cmdJSON,
			"examples":   cmdExamples,
			"example":    cmdExample,
		},
	})
}

// exits CODE PROGRAM ARG...: runs PROGRAM and checks that it exits with status CODE. Separate
// alternatives with "|".
func cmdExits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM ARG...")
	}
	got := 0
	err := ts.Exec(args[1], args[2:]...)
	if ee, ok := errors.AsType[*exec.ExitError](err); ok {
		got = ee.ExitCode()
		err = nil
	}
	ts.Check(err)
	if !slices.Contains(strings.Split(args[0], "|"), strconv.Itoa(got)) {
		ts.Fatalf("exit code %d, want %s", got, args[0])
	}
}

// returns CODE peer ARG...: like exits, but runs the command in this process to avoid starting a
// large binary. Use it only for commands that need no files, signals or child processes, and no
// environment variables except those below. If PEER_TEST_BINARY is set, as in .ci/run, it runs that
// binary instead.
func cmdReturns(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 || args[1] != "peer" {
		ts.Fatalf("usage: returns CODE peer ARG...")
	}
	if os.Getenv("PEER_TEST_BINARY") != "" {
		cmdExits(ts, neg, args)
		return
	}
	p := cmdline.Process{Stdin: strings.NewReader(""), Stdout: ts.Stdout(), Stderr: ts.Stderr()}
	for _, name := range []string{"PEER_CONFIG", "PEER_HTTP_ADDR"} {
		if value := ts.Getenv(name); value != "" {
			p.Environ = append(p.Environ, name+"="+value)
		}
	}
	if got := cli.Run(context.Background(), p, args[2:]); strconv.Itoa(got) != args[0] {
		ts.Fatalf("exit code %d, want %s", got, args[0])
	}
}

// dev [N]: starts a cluster of N agents in this process, and points $PEER_HTTP_ADDR at the first.
func cmdDev(ts *testscript.TestScript, _ bool, args []string) {
	n := 3
	if len(args) > 0 {
		var err error
		n, err = strconv.Atoi(args[0])
		ts.Check(err)
	}
	d, err := devcluster.Start(n, "127.0.0.1:0", "", "devel", hclog.NewNullLogger())
	ts.Check(err)
	ts.Defer(func() { _ = d.Stop(context.Background()) })
	ts.Setenv("PEER_HTTP_ADDR", d.Agents[0].HTTPAddr())
	ts.Setenv("HTTP2", d.Agents[n-1].HTTPAddr())
	ts.Setenv("GOSSIP2", d.Agents[n-1].GossipAddr())
	if !d.WaitConverged(20 * time.Second) {
		ts.Fatalf("the cluster did not converge within 20s")
	}
}

// answer PATH STATUS FILE: starts a fake agent at $PEER_HTTP_ADDR that responds to PATH with STATUS
// and the contents of FILE. The content type depends on STATUS. Later calls add more paths.
func cmdAnswer(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 3 {
		ts.Fatalf("usage: answer PATH STATUS FILE")
	}
	status, err := strconv.Atoi(args[1])
	ts.Check(err)
	key := ts.Getenv("WORK")
	v, _ := fakeAgents.LoadOrStore(key, &fakeAgent{answers: map[string]fakeAnswer{}})
	fake := v.(*fakeAgent)
	fake.mu.Lock()
	fake.answers[args[0]] = fakeAnswer{status, []byte(ts.ReadFile(args[2]))}
	fake.mu.Unlock()
	fake.once.Do(func() {
		s := httptest.NewServer(fake)
		ts.Defer(func() { s.CloseClientConnections(); s.Close(); fakeAgents.Delete(key) })
		ts.Setenv("PEER_HTTP_ADDR", strings.TrimPrefix(s.URL, "http://"))
	})
}

var fakeAgents sync.Map

type fakeAgent struct {
	once    sync.Once
	mu      sync.Mutex
	answers map[string]fakeAnswer
}

type fakeAnswer struct {
	status int
	body   []byte
}

func (f *fakeAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	a, ok := f.answers[r.URL.RequestURI()]
	if !ok {
		a, ok = f.answers[r.URL.Path]
	}
	f.mu.Unlock()
	switch {
	case !ok:
		http.Error(w, "no answer for "+r.URL.RequestURI(), http.StatusTeapot)
		return
	case a.status >= 400 && r.URL.Path != "/livez" && r.URL.Path != "/readyz":
		w.Header().Set("Content-Type", "application/problem+json")
	case r.Header.Get("Accept") == "text/event-stream":
		w.Header().Set("Content-Type", "text/event-stream")
	default:
		w.Header().Set("Content-Type", "application/json")
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body)
}

// signal SIGNAL: sends SIGNAL to the most recently started background command.
func cmdSignal(ts *testscript.TestScript, _ bool, args []string) {
	sig, ok := map[string]syscall.Signal{
		"TERM": syscall.SIGTERM, "INT": syscall.SIGINT, "HUP": syscall.SIGHUP, "KILL": syscall.SIGKILL,
	}[strings.Join(args, " ")]
	cmds := ts.BackgroundCmds()
	if !ok || len(cmds) == 0 {
		ts.Fatalf("usage: signal TERM|INT|HUP|KILL, with a command in the background")
	}
	ts.Check(cmds[len(cmds)-1].Process.Signal(sig))
}

// until PROGRAM ARG...: retries PROGRAM until it succeeds. It backs off, because each attempt takes
// CPU time from the process being waited for.
func cmdUntil(ts *testscript.TestScript, neg bool, args []string) {
	pause := 20 * time.Millisecond
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
		if err := ts.Exec(args[0], args[1:]...); (err == nil) != neg {
			return
		}
		time.Sleep(pause)
		pause = min(2*pause, 250*time.Millisecond)
	}
	ts.Fatalf("timed out waiting for: %s", strings.Join(args, " "))
}

// subscribed NAME: waits until the agent at $PEER_HTTP_ADDR is ready to receive a loss notification
// for the lock NAME. The agent must have subscribed in Redis and sent the renewal that checks for
// missed messages. Otherwise the reply to that renewal could arrive before the notification.
func cmdSubscribed(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 1 {
		ts.Fatalf("usage: subscribed NAME")
	}
	ts.Check(ts.Exec("peer", "status", "-o", "template={{.locks.backend.addr}}"))
	addr := strings.TrimSpace(ts.ReadFile("stdout"))
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + addr})
	ts.Check(err)
	defer locks.Close()
	renewed := func() bool {
		asked := time.Now()
		info, err := locks.Inspect(context.Background(), args[0])
		ts.Check(err)
		const rounding = 10 * time.Millisecond
		return info.Holder != nil && asked.Add(info.ExpiresIn).After(info.Holder.Since.Add(info.TTL+rounding))
	}
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if testredis.Listeners(addr) > 0 && renewed() {
			return
		}
	}
	ts.Fatalf("the agent did not subscribe in Redis and renew its lock within 20s")
}

// mode OCTAL FILE: checks that FILE has the given permissions.
func cmdMode(ts *testscript.TestScript, _ bool, args []string) {
	fi, err := os.Stat(ts.MkAbs(args[1]))
	ts.Check(err)
	if got := fmt.Sprintf("%04o", fi.Mode().Perm()); got != args[0] {
		ts.Fatalf("%s has mode %s, want %s", args[1], got, args[0])
	}
}

// examples NAME...: runs every command line in the examples of these commands and manual pages,
// unchanged except for $WORK in place of /usr/local/bin.
func cmdExamples(ts *testscript.TestScript, _ bool, names []string) {
	for _, name := range names {
		text := ""
		indent := "    peer "
		if v := cmdline.Find(cli.App().Commands, name); v != nil {
			text = v.Examples
			indent = "peer "
		} else if page, ok := manual.Page(name); ok {
			text = page
		}
		ran := 0
		for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
			if indent == "peer " {
				line = strings.TrimSpace(line)
			}
			if !strings.HasPrefix(line, indent) || strings.Contains(line, " --shards ") { // a sharded election never exits
				continue
			}
			ran++
			line = strings.ReplaceAll(strings.TrimSpace(line), "/usr/local/bin", ts.Getenv("WORK"))
			err := ts.Exec("sh", "-c", line)
			var ee *exec.ExitError
			if errors.As(err, &ee) && ee.ExitCode() == exit.Negative && strings.HasPrefix(line, "peer locks ") {
				continue // the lock is not held
			}
			if err != nil {
				ts.Fatalf("help for %s: the example %s failed: %v", name, line, err)
			}
		}
		if ran == 0 {
			ts.Fatalf("%s has no examples", name)
		}
	}
}

// example VERB WORD: sets $EXAMPLE to the example command line of VERB that contains WORD. Use it
// for examples that keep running until they are stopped.
func cmdExample(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: example VERB WORD")
	}
	for line := range strings.Lines(cmdline.Find(cli.App().Commands, args[0]).Examples) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "peer ") && slices.Contains(strings.Fields(line), args[1]) {
			ts.Setenv("EXAMPLE", strings.ReplaceAll(line, "/usr/local/bin", ts.Getenv("WORK")))
			return
		}
	}
	ts.Fatalf("%s has no example with %s", args[0], args[1])
}

// usejson: checks that the last command's standard output is valid JSON.
func cmdJSON(ts *testscript.TestScript, _ bool, _ []string) {
	if out := ts.ReadFile("stdout"); !json.Valid([]byte(out)) {
		ts.Fatalf("not JSON: %q", out)
	}
}

// freeAddr returns a loopback address at which nothing listens.
func freeAddr() string { return "127.0.0.1:" + testenv.FreePort() }

// noAgent is an address at which no test listens.
var noAgent = sync.OnceValue(freeAddr)

func emptyFile(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "empty.yaml")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// startAgent runs an agent on loopback until the test ends.
func startAgent(t testing.TB, name string, edit func(*agent.Config)) *agent.Agent {
	t.Helper()
	c := agent.DefaultConfig()
	c.Name = name
	c.Bind = "127.0.0.1:0"
	c.HTTP.Addr = "127.0.0.1:0"
	c.HTTP.Socket = testenv.Socket(t)
	if c.HTTP.Socket != "none" {
		_ = os.Chmod(filepath.Dir(c.HTTP.Socket), 0o755) // other users connect too
	}
	if edit != nil {
		edit(&c)
	}
	a, err := testenv.OnFreedPort(func() (*agent.Agent, error) { return agent.Start(c) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Stop(context.Background()) })
	return a
}

// checkPromptness fails the test if took exceeds limit. Such limits are reliable only on an idle
// machine, so they apply only in the long tier. The caller checks the cause in every tier.
func checkPromptness(t testing.TB, what string, took, limit time.Duration) {
	t.Helper()
	if slow.LongEnabled() && took > limit {
		t.Errorf("%s took %v, want at most %v", what, took, limit)
	}
}

// Every command's help has a summary, a description, examples and exit codes, and every flag has a
// description.
func TestEveryCommandHasCompleteHelp(t *testing.T) {
	var check func(v *cmdline.Command)
	check = func(v *cmdline.Command) {
		path := v.FullName()
		if v.Summary == "" || strings.TrimSpace(v.Description) == "" || v.Synopsis == "" {
			t.Errorf("%s lacks a summary, description or synopsis", path)
		}
		for _, sub := range v.Subcommands {
			check(sub)
		}
		page := v.Help()
		if !strings.Contains(page, "\nExit codes\n") {
			t.Errorf("the help for %s lists no exit codes", path)
		}
		for line := range strings.Lines(page) {
			if utf8.RuneCountInString(line) > 101 {
				t.Errorf("%s: this line is too long for a terminal: %s", path, line)
			}
			words := strings.Fields(line)
			for i := range words {
				if i > 0 && words[i] == words[i-1] && words[i] != "-" && words[i] != "*" {
					t.Errorf("%s: the help text repeats the word %q: %s", path, words[i], line)
				}
			}
		}
		if _, ok := manual.Page(v.Page); !ok && v.Name != "help" {
			t.Errorf("%s: the manual has no page %q", path, v.Page)
		}
		if v.Subcommands != nil {
			return
		}
		if v.Run == nil {
			t.Errorf("%s has no Run function", path)
		}
		if v.Examples == "" && v.Name != "help" {
			t.Errorf("the help for %s has no example", path)
		}
		for _, code := range v.ExitCodes {
			if exit.Descriptions[code] == "" {
				t.Errorf("%s: exit code %d is not explained", path, code)
			}
		}
		for _, f := range v.Flags {
			if len(f.Usage) < 5 {
				t.Errorf("%s: flag %v has no description", path, f.Name)
			}
		}
	}
	for _, v := range cli.App().Commands {
		check(v)
		if !regexp.MustCompile(`(?m)^  ` + regexp.QuoteMeta(v.ListRow()[0]) + `(  |$)`).MatchString(cli.App().Overview()) {
			t.Errorf("%s is missing from the overview of commands", v.FullName())
		}
	}
}
