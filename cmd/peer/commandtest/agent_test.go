package commandtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
	"github.com/peerhq/peer/cmd/peer/internal/locate"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// slowStopper's Stop blocks until the channel is closed, regardless of the context.
type slowStopper chan struct{}

func (s slowStopper) Stop(context.Context) error { <-s; return nil }

// The first signal starts a graceful stop, and a second one exits at once. A signal that a wrapper
// sends twice counts as one.
func TestSecondSignalExitsImmediately(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &output.Printer{Stderr: io.Discard}
		sigs := make(chan os.Signal, 2)
		stop := make(slowStopper)
		defer close(stop)
		sigs <- syscall.SIGHUP // must not stop the agent
		sigs <- syscall.SIGTERM
		start := time.Now()
		time.AfterFunc(time.Second, func() { sigs <- syscall.SIGTERM })
		err := lifecycle.Stop(t.Context(), stop, sigs, out)
		var ec *exit.Error
		if d := time.Since(start); !errors.As(err, &ec) || ec.Code != 143 || d != time.Second {
			t.Errorf("Stop with a second SIGTERM = %v after %v, want exit status 143 after 1s", err, d)
		}
		done := make(slowStopper)
		close(done)
		if err := lifecycle.Stop(t.Context(), done, make(chan os.Signal), out); err != nil {
			t.Errorf("Stop without a second signal = %v, want nil", err)
		}
	})
}

// The agent notifies systemd when it is ready, reloads and stops.
func TestAgentNotifiesSystemd(t *testing.T) {
	testenv.NeedsUnix(t, "signals")
	t.Parallel()
	dir := testenv.ShortDir(t)
	path := filepath.Join(dir, "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	hear := func(want string) {
		t.Helper()
		b := make([]byte, 1024)
		_ = l.SetReadDeadline(time.Now().Add(20 * time.Second))
		n, err := l.Read(b)
		if got, _, _ := strings.Cut(string(b[:n]), "\nMONOTONIC_USEC="); err != nil || got != want {
			t.Fatalf("notification = %q, %v, want %q", b[:n], err, want)
		}
	}
	cmd := exec.Command("peer", "agent", "--name", "solo", "--bind", "127.0.0.1:0", "--http", "none", "--socket", dir+"/s")
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+path, "PEER_CONFIG="+emptyFile(t))
	var errOut bytes.Buffer
	cmd.Stderr = &errOut
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	hear("READY=1")
	_ = cmd.Process.Signal(syscall.SIGHUP)
	hear("RELOADING=1")
	hear("READY=1")
	start := time.Now()
	_ = cmd.Process.Signal(syscall.SIGTERM)
	hear("STOPPING=1")
	if err := cmd.Wait(); err != nil {
		t.Errorf("the agent failed: %v: %s", err, &errOut)
	}
	if d := time.Since(start); d > 5*time.Second {
		t.Errorf("the agent took %v to exit, want at most 5s", d)
	}
}

func TestShellCommandNamesTheExecutable(t *testing.T) {
	peer, err := exec.LookPath("peer")
	if err != nil {
		t.Fatal(err)
	}
	wd, _ := os.Getwd()
	for exe, want := range map[string]string{
		"/tmp/go-build123/b001/exe/peer":     "go run ./cmd/peer",
		"/root/.cache/go-build/4f/4f-d/peer": "go run ./cmd/peer",
		peer:                                 "peer",
		wd + "/bin/peer":                     filepath.FromSlash("./bin/peer"),
		filepath.Dir(wd) + "/other":          filepath.FromSlash("../other"),
		"/opt/a/b/c/peer":                    "/opt/a/b/c/peer",
	} {
		if got := locate.ShellCommand(exe); got != want {
			t.Errorf("%s: ShellCommand = %s, want %s", exe, got, want)
		}
	}
}

// With 250 unreachable seeds, `peer status` truncates its lists to fit a terminal, unless -o wide
// is passed.
func TestStatusTruncatesLongLists(t *testing.T) {
	var s api.Status
	s.Verdict.Problems = slices.Repeat([]api.StatusProblem{{Text: "in the headline", Outage: true}}, describe.MaxHeadlineReasons)
	var names []string
	for i := range 250 {
		name := fmt.Sprintf("n%d", i)
		names = append(names, name)
		s.Verdict.Problems = append(s.Verdict.Problems, api.StatusProblem{Text: name + " failed", Outage: true})
		s.Cluster.Seeds = append(s.Cluster.Seeds, api.StatusSeed{Addr: name, LastError: "refused"})
		s.Cluster.Unseen = append(s.Cluster.Unseen, api.StatusUnseen{Name: name})
	}
	body, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	fake := httptest.NewServer(&fakeAgent{answers: map[string]fakeAnswer{"/v1/status": {http.StatusOK, body}}})
	defer fake.Close()
	for _, c := range []struct {
		format     string
		most, more int // the line limit, and the number of lines that summarize omitted entries
	}{{"table", 40, 3}, {"wide", 800, 0}} {
		_, out, said := runInProcess(t, nil, "status", "--addr", fake.URL, "-o", c.format)
		lines := strings.Count(out, "\n")
		more := strings.Count(out, "and 240 more; -o wide lists all")
		if lines > c.most || more != c.more || said != "" {
			t.Errorf("peer status -o %s printed %d lines with %d truncated lists, want at most %d lines, %d truncated lists and no stderr; stderr: %s", c.format, lines, more, c.most, c.more, said)
		}
	}
	const want = "n0, n1, n2, n3, n4, n5, n6, n7, n8, n9 and 240 more; -o json lists all"
	if got := output.JoinTruncated(names); got != want {
		t.Errorf("JoinTruncated = %q, want %q", got, want)
	}
	if got := output.JoinTruncated(names[:10]); got != "n0, n1, n2, n3, n4, n5, n6, n7, n8, n9" {
		t.Errorf("JoinTruncated = %q, want all 10 names", got)
	}
}

func TestCommandEnvironmentHasNoSecrets(t *testing.T) {
	for kv, want := range map[string]string{
		"PEER_REDIS_URL=redis://a:b@c/2":                          "PEER_REDIS_URL_CUT=1 PEER_REDIS_URL=redis://a@c/2",
		"PEER_REDIS_URL=redis://c":                                "PEER_REDIS_URL=redis://c",
		"PEER_REDIS_URL=redis+sentinel://c/m?sentinel_password=x": "PEER_REDIS_URL_CUT=1 PEER_REDIS_URL=redis+sentinel://c/m",
		"PEER_REDIS_PASSWORD=x":                                   "",
		"PEER_HTTP_TOKEN=x":                                       "",
		"PEER_GOSSIP_KEY=x":                                       "",
		"PEER_REDIS_PASSWORD_FILE=x":                              "PEER_REDIS_PASSWORD_FILE=x",
		"PEER_ENCRYPT_FILE=x":                                     "PEER_ENCRYPT_FILE=x",
		"PEER_NAME=x":                                             "PEER_NAME=x",
		"AWS_SECRET_KEY=x":                                        "AWS_SECRET_KEY=x",
	} {
		if got := strings.Join(environ.List{kv}.ForChild(), " "); got != want {
			t.Errorf("%s: ForChild = %q, want %q", kv, got, want)
		}
	}
}

// An agent is found at its socket even if its TCP address is not the default, or if http.socket has
// changed since it started. No other agent is mistaken for it.
func TestAgentAddrFindsTheSocketOfTheRightAgent(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	dir := testenv.ShortDir(t)
	t.Setenv("XDG_RUNTIME_DIR", dir)
	if err := os.Mkdir(dir+"/peer", 0o700); err != nil {
		t.Fatal(err)
	}
	startAgent(t, "socketed", func(c *agent.Config) { c.HTTP.Socket = dir + "/peer/peer.sock" })
	startAgent(t, "second", func(c *agent.Config) { c.HTTP.Socket = dir + "/peer/second.sock" })
	elsewhere := startAgent(t, "elsewhere", nil).HTTPAddr()
	for _, c := range []struct{ name, socket, addr, want string }{
		{"socketed", "", "0.0.0.0:7990", "unix://" + dir + "/peer/peer.sock"},
		{"second", "", "", "unix://" + dir + "/peer/second.sock"},
		{"other", "", "0.0.0.0:7990", "https://127.0.0.1:7990"},
		{"socketed", dir + "/new", "0.0.0.0:7990", "unix://" + dir + "/peer/peer.sock"},
		{"elsewhere", dir + "/new", elsewhere, elsewhere},
		{"other", dir + "/new", elsewhere, "unix://" + dir + "/new"},
	} {
		cfg := agent.Config{Name: c.name}
		cfg.HTTP.Addr = c.addr
		cfg.HTTP.Socket = c.socket
		if c.addr != elsewhere {
			cfg.HTTP.TLS.CertFile = "cert.pem"
		}
		if got := locate.AgentAddr(cfg); got != c.want {
			t.Errorf("%v: AgentAddr = %s, want %s", c, got, c.want)
		}
	}
}
