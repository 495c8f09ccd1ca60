package commandtest

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The passwords, the token and the gossip key of a running agent appear in no output of the agent or
// of any command, even at trace level, nor in the process list.
func TestNoSecretIsShown(t *testing.T) {
	testenv.NeedsUnix(t, "signals")
	t.Parallel()
	dir := testenv.ShortDir(t)
	socket := filepath.Join(dir, "s")
	put := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const key = "Q0FOQVJZLTQtQ0FOQVJZLTQtQ0FOQVJZLTQtQ0FOQVI=" // 32 bytes
	env := append(os.Environ(), "PEER_CONFIG="+put("peer.yaml", ""), "PEER_HTTP_SOCKET="+socket,
		"PEER_REDIS_URL=redis+sentinel://u:CANARY-1@"+freeAddr()+"/m?sentinel_password=CANARY-2",
		"PEER_HTTP_TOKEN_FILE="+put("token", "CANARY-3\n"), "PEER_ENCRYPT_FILE="+put("key", key+"\n"))
	var log bytes.Buffer
	agent := exec.Command("peer", "agent", "--name", "solo", "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--log-level", "trace")
	agent.Env = env
	agent.Stderr = &log
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	said := map[string]string{}
	verb := func(args ...string) string {
		cmd := exec.Command("peer", args...)
		cmd.Env = env
		out, _ := cmd.CombinedOutput() // some commands fail without Redis; their errors are checked too
		said["peer "+strings.Join(args, " ")] = string(out)
		return string(out)
	}
	for end := time.Now().Add(30 * time.Second); !strings.Contains(verb("members"), "solo"); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the agent is not up: %s", verb("members"))
		}
	}
	for _, args := range [][]string{
		{"status"},
		{"locks"},
		{"keyring", "list"},
		{"reload"},
		{"config", "show"},
		{"config", "show", "--origin"},
		{"config", "show", "--running"},
		{"config", "validate"},
		{"lock", "--wait", "0", "x", "--", "true"},
		{"logs"},
	} {
		verb(args...)
	}
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	for _, path := range []string{"/", "/page.json", "/metrics", "/v1/status", "/v1/locks", "/v1/keyring", "/v1/doctor", "/v1/config", "/readyz?verbose=true"} {
		r, err := client.Get("http://localhost" + path)
		if err != nil {
			t.Fatal(err)
		}
		b, _ := io.ReadAll(r.Body)
		r.Body.Close()
		said["GET "+path] = string(b)
	}
	if b, err := os.ReadFile("/proc/" + strconv.Itoa(agent.Process.Pid) + "/cmdline"); err == nil {
		said["the list of processes"] = string(b)
	}
	_ = agent.Process.Signal(syscall.SIGTERM)
	_ = agent.Wait()
	said["the log"] = log.String()
	for what, text := range said {
		if text == "" {
			t.Errorf("%s produced no output", what)
		}
		if i := strings.Index(text, "CANARY"); i >= 0 || strings.Contains(text, key) {
			t.Errorf("%s shows a secret: %s", what, text[max(i-100, 0):min(max(i, 0)+100, len(text))])
		}
	}
}
