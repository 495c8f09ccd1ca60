//go:build linux

package commandtest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cli"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// awaitSubscriber waits until one client subscribes to the agent's events.
func awaitSubscriber(t testing.TB, a *agent.Agent) { t.Helper(); awaitSubscribers(t, a, 1) }

// awaitSubscribers waits until exactly n clients subscribe to the agent's events.
func awaitSubscribers(t testing.TB, a *agent.Agent, n int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d follow the events", n), func() bool {
		res, err := http.Get("http://" + a.HTTPAddr() + "/metrics")
		if err != nil {
			return false
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		return strings.Contains(string(body), fmt.Sprintf("\npeer_http_streams %d\n", n))
	})
}

// COMMAND runs for each event, one at a time, and is retried if it fails.
func TestWatchRunsCommandForEachEventAndRetriesFailures(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	socket := "unix://" + a.Socket()
	dir := t.TempDir()
	send := func(args ...string) {
		t.Helper()
		var out, errOut strings.Builder
		code := cli.Run(t.Context(), cmdline.Process{Stdin: strings.NewReader("from a pipe"), Stdout: &out, Stderr: &errOut}, append([]string{"event", "--addr", socket}, args...))
		if code != 0 || out.String() != "sent "+args[0]+"\n" {
			t.Fatalf("peer event: exit status %d, want 0 and \"sent\": %s%s", code, &out, &errOut)
		}
	}
	send("deploy", "before anybody watches")
	testenv.Eventually(t, "the agent lists the event", func() bool {
		_, out, _ := runInProcess(t, nil, "events", "--no-follow", "--addr", socket)
		return strings.Contains(out, "sent deploy")
	})
	awaitSubscribers(t, a, 0) // or the stream of `peer events` could pass for the watcher's
	p := peerWatch(t, a, nil, "--event", "deploy", "--", "sh", "-c",
		`cd "$0"; echo "$PEER_EVENT_NAME $PEER_EVENT_FROM $(cat)" >>runs; test -e once || { touch once; exit 1; }`, dir).start()
	awaitSubscriber(t, a)
	send("deploy", "v1")
	send("other", "v9")
	send("deploy", "v2")
	send("deploy", "-")
	want := "deploy a v1\ndeploy a v1\ndeploy a v2\ndeploy a from a pipe\n"
	var got []byte
	testenv.Eventually(t, "COMMAND is run", func() bool { got, _ = os.ReadFile(filepath.Join(dir, "runs")); return len(got) >= len(want) })
	if string(got) != want {
		t.Errorf("COMMAND's runs:\n%swant:\n%s", got, want)
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 {
		t.Errorf("peer watch: exit status %d, want 143: %s", code, &p.errOut)
	}

	for _, tt := range []struct{ args, says string }{
		{"event --addr " + socket + " de/ploy", "character '/'"},
		{"event --addr " + socket + " deploy " + strings.Repeat("x", 513), "513 bytes"},
		{"event --addr " + socket + " deploy \xff", "not UTF-8 text"},
		{"watch --members --event x -- true", "do not go together"},
		{"watch --event x web -- true", "not also"},
		{"watch --event x --all -- true", "--all"},
		{"watch --event x --event * -- true", "no event can have this name"},
		{"watch --event x,y -- true", "one --event for each name"},
		{"watch --event x --attempts 0 -- true", "want 1 or more"},
		{"watch --attempts 2 web -- true", "--attempts goes with --event"},
	} {
		if code, _, said := runInProcess(t, nil, strings.Fields(tt.args)...); code == 0 || !strings.Contains(said, tt.says) {
			t.Errorf("peer %.40s: exit status %d, stderr: %s; want a failure with %q", tt.args, code, said, tt.says)
		}
	}
}

// Events with different names share one queue, and attempts are counted separately for each event.
func TestWatchDropsAnEventAfterItsLastAttempt(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	in := newInputLog(t)
	p := peerWatch(t, a, nil, "--event", "restart", "--event", "deploy", "--event", "restart", "--attempts", "2", "--", "sh", "-c",
		`v=$(cat); echo "$PEER_EVENT_NAME $v" >>"$0"; test "$v" != typo`, in.path).start()
	awaitSubscribers(t, a, 2)
	sendEvent(t, a, "restart", "typo")
	sendEvent(t, a, "other", "v1")
	sendEvent(t, a, "deploy", "typo")
	sendEvent(t, a, "deploy", "v2")
	var got []byte
	testenv.Eventually(t, "the last event is handled", func() bool {
		got, _ = os.ReadFile(in.path)
		return strings.HasSuffix(string(got), "v2\n")
	})
	if want := "restart typo\nrestart typo\ndeploy typo\ndeploy typo\ndeploy v2\n"; string(got) != want {
		t.Errorf("COMMAND's runs:\n%swant:\n%s", got, want)
	}
	testenv.Eventually(t, "both are reported", func() bool { return strings.Count(p.errOut.String(), "is given up after attempt 2") == 2 })
	for _, name := range []string{"deploy", "restart"} {
		if code, out, said := eventWait(t, a, "1m", name, "v3"); code != 0 {
			t.Errorf("sending the event %s and waiting for handlers: exit status %d, want 0: %s%s", name, code, out, said)
		}
	}
}

func TestWatchWarnsOfABlockedEventQueue(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	p := peerWatch(t, a, nil, "--event", "deploy", "--", "false").start()
	awaitSubscriber(t, a)
	sendEvent(t, a, "deploy", "typo")
	sendEvent(t, a, "deploy", "v2")
	testenv.Eventually(t, "the watch suggests --attempts", func() bool { return strings.Contains(p.errOut.String(), ": 1; with --attempts N") })
}

func sendEvent(t testing.TB, a *agent.Agent, name, payload string) {
	t.Helper()
	if code, _, said := runInProcess(t, nil, "event", "--addr", "unix://"+a.Socket(), name, payload); code != 0 {
		t.Fatalf("peer event: exit status %d, want 0: %s", code, said)
	}
}

// A restarted agent receives the last minute's events again. The watch skips those that it has
// already handled, and those sent before it started.
func TestWatchRepeatsNoEventAfterAgentRestart(t *testing.T) {
	t.Parallel()
	b := startAgent(t, "b", nil)
	addr := freeAddr()
	begin := func() *agent.Agent {
		return startAgent(t, "a", func(c *agent.Config) {
			c.HTTP.Addr = addr
			c.Join = []string{b.GossipAddr()}
		})
	}
	a := begin()
	sendEvent(t, b, "deploy", "v1")
	for e, err := range agentClient(t, a).Events(t.Context(), api.EventID{}) {
		if err != nil {
			t.Fatal(err)
		}
		if e.User != nil {
			break
		}
	}
	awaitSubscribers(t, a, 0) // so that the stream above is not mistaken for the watch below
	in := newInputLog(t)
	peerWatch(t, a, nil, "--event", "deploy", "--", "sh", "-c", `{ cat; echo; } >>"$0"`, in.path).start()
	awaitSubscriber(t, a)
	sendEvent(t, b, "deploy", "v2")
	lines := func(want string) {
		t.Helper()
		var got []byte
		testenv.Eventually(t, want, func() bool { got, _ = os.ReadFile(in.path); return strings.HasSuffix(string(got), want) })
		if string(got) != want {
			t.Errorf("COMMAND's runs:\n%swant:\n%s", got, want)
		}
	}
	lines("v2\n")
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	begin()
	sendEvent(t, b, "deploy", "v3")
	lines("v2\nv3\n")
}

// If the first event arrives while Redis is unreachable, COMMAND runs once Redis is back.
func TestWatchHandlesEventAfterARedisOutage(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", nil)
	in := newInputLog(t)
	p := peerWatch(t, a, r, "--event", "deploy", "--lock", "deploy", "--", "sh", "-c", `cat >>"$0"`, in.path).realTimeouts().start()
	awaitSubscriber(t, a)
	r.Cut()
	sendEvent(t, a, "deploy", "v1")
	testenv.Eventually(t, "it has tried", p.stderrContains("retrying"))
	r.Heal()
	testenv.Eventually(t, "COMMAND is run", func() bool { got, _ := os.ReadFile(in.path); return string(got) == "v1" })
	_ = p.Process.Signal(syscall.SIGTERM)
	if code := p.code(); code != 143 || strings.Contains(p.errOut.String(), "canceled") {
		t.Errorf("peer watch: exit status %d, want 143 and no \"canceled\": %s", code, &p.errOut)
	}
}

// If the agent refuses the request for events, the watch exits instead of waiting forever.
func TestWatchExitsIfTheAgentRefusesEvents(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/status" {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `{"type":"`+api.ProblemType+`forbidden","status":403,"title":"forbidden","detail":"not for you"}`)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"schema":"`+api.SchemaStatus+`","events":{"seq":1}}`)
	}))
	defer s.Close()
	p := peerLock(t, nil)
	p.Args = []string{"peer", "watch", "--addr", s.URL, "--event", "deploy", "--", "true"}
	if code := p.start().code(); code != exit.Refused || !strings.Contains(p.errOut.String(), "not for you") {
		t.Errorf("peer watch: exit status %d, want 77 and the agent's reason: %s", code, &p.errOut)
	}
}

func TestWatchMembersRunsCommandOnJoinAndLeave(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "a", nil)
	runs := filepath.Join(t.TempDir(), "runs")
	peerWatch(t, a, nil, "--members", "--", "sh", "-c", `echo "$PEER_WATCH_LIVE $(grep -o '"name":"[ab]"' | tr -d '\n')" >>"$0"`, runs).start()
	lines := func(want string) {
		t.Helper()
		var got []byte
		testenv.Eventually(t, fmt.Sprintf("runs are %q", want), func() bool { got, _ = os.ReadFile(runs); return string(got) == want })
	}
	one := `1 "name":"a"` + "\n"
	two := `2 "name":"a""name":"b"` + "\n"
	lines(one)
	b := startAgent(t, "b", func(c *agent.Config) { c.Join = []string{a.GossipAddr()} })
	lines(one + two)
	if err := b.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	lines(one + two + `1 "name":"a""name":"b"` + "\n")
}

// An agent that joins the cluster late receives the last minute's events. The watch skips those
// sent before it started.
func TestWatchSkipsOldEventsAfterALateJoin(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startAgent(t, "a", nil)
	b := startAgent(t, "b", nil)
	sendEvent(t, a, "deploy", "v1")
	time.Sleep(4 * time.Second) // event ages are accurate only to a second or two
	in := newInputLog(t)
	peerWatch(t, b, nil, "--event", "deploy", "--", "sh", "-c", `{ cat; echo; } >>"$0"`, in.path).start()
	awaitSubscriber(t, b)
	if code, _, said := runInProcess(t, nil, "join", "--addr", "unix://"+b.Socket(), a.GossipAddr()); code != 0 {
		t.Fatalf("peer join: exit status %d, want 0: %s", code, said)
	}
	testenv.Eventually(t, "b has joined", func() bool {
		m, err := agentClient(t, a).Members(t.Context(), api.MembersQuery{})
		return err == nil && len(m.Members) == 2
	})
	sendEvent(t, a, "deploy", "v2")
	var got []byte
	testenv.Eventually(t, "COMMAND is run", func() bool { got, _ = os.ReadFile(in.path); return strings.HasSuffix(string(got), "v2\n") })
	if string(got) != "v2\n" {
		t.Errorf("COMMAND ran for the events %q, want only \"v2\"", got)
	}
}

// A watch still handles events after the clock is set back, as NTP may do soon after boot.
func TestWatchHandlesEventsAfterClockIsSetBack(t *testing.T) {
	t.Parallel()
	var back atomic.Int64
	a := startAgent(t, "a", func(c *agent.Config) {
		c.Seams.Now = func() time.Time { return time.Now().Add(-time.Duration(back.Load())) }
	})
	in := newInputLog(t)
	peerWatch(t, a, nil, "--event", "deploy", "--", "sh", "-c", `cat >>"$0"`, in.path).start()
	awaitSubscriber(t, a)
	back.Store(int64(2 * time.Hour))
	sendEvent(t, a, "deploy", "v1")
	testenv.Eventually(t, "COMMAND is run", func() bool { got, _ := os.ReadFile(in.path); return string(got) == "v1" })
}

// Two handlers share a lock, and whichever comes first fails twice. The log shows whether the other one has overtaken it.
func TestFailedEventHoldsBackOtherHandlers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const script = `cd "$0"; mkdir first 2>/dev/null && touch first/$1
		test -e first/$1 || { echo other >>log; exit; }
		until peer locks -o template='{{.waiters}}' deploy | grep -q position || grep -qs other log; do sleep 0.05; done
		test "$(grep -cs failed log)" = 2 && { echo repaired >>log; exit; }
		echo failed >>log; exit $2`
	for name, tt := range map[string]struct{ flags, sendFlags, status, want string }{
		"by default":         {"", "", "1", "failed failed repaired other"},
		"the sender waits":   {"", "--wait=1m", "1", "failed failed repaired other"},
		"status 75":          {"", "", "75", "failed other failed repaired"},
		"the attempts are 2": {"--attempts=2", "", "1", "failed failed other"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := testredis.StartAny(t)
			a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
			log := lineLog{t, filepath.Join(t.TempDir(), "log")}
			for _, handler := range []string{"x", "y"} {
				args := strings.Fields(tt.flags + " --event deploy --lock deploy -- sh -c")
				peerWatch(t, a, nil, append(args, script, filepath.Dir(log.path), handler, tt.status)...).start()
			}
			awaitSubscribers(t, a, 2)
			sender := peerLock(t, nil).viaAgent("unix://" + a.Socket())
			sender.Args = strings.Fields("peer event " + tt.sendFlags + " deploy")
			sender.start()
			testenv.Eventually(t, "both handlers are done", func() bool { return len(log.lines()) == len(strings.Fields(tt.want)) })
			if got := strings.Join(log.lines(), " "); got != tt.want {
				t.Errorf("the log is %q, want %q", got, tt.want)
			}
		})
	}
}
