package commandtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The debug bundle contains every file in its manifest. It contains no configured secret, even if
// the secret was also sent in an event. If no agent is running, the bundle still contains the
// host's files.
func TestDebugBundleIsCompleteAndHasNoSecrets(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	dir := testenv.ShortDir(t)
	put := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	const key = "Q0FOQVJZLTQtQ0FOQVJZLTQtQ0FOQVJZLTQtQ0FOQVI=" // 32 bytes
	env := append(os.Environ(), "PEER_CONFIG="+put("peer.yaml", `
http: {pprof: true}
services: [{name: web, port: 1, check: {http: "http://127.0.0.1:1/healthz?api_key=CANARY-5&x=CANARY-6"}}]
`), "PEER_HTTP_SOCKET="+filepath.Join(dir, "s"),
		"PEER_NAME=solo", "PEER_BIND=127.0.0.1:"+testenv.FreePort(), "PEER_HTTP_ADDR=none",
		"PEER_REDIS_URL=redis+sentinel://u:CANARY%2D1@"+freeAddr()+"/m?sentinel_password=CANARY-2",
		"PEER_HTTP_TOKEN_FILE="+put("token", "CANARY-3\"\n"), "PEER_ENCRYPT_FILE="+put("key", key+" # ours\n"))
	peer := func(args ...string) (stdout, stderr string, err error) {
		var out, errOut bytes.Buffer
		cmd := exec.Command("peer", args...)
		cmd.Env = env
		cmd.Dir = dir
		cmd.Stdout = &out
		cmd.Stderr = &errOut
		err = cmd.Run()
		return out.String(), errOut.String(), err
	}
	agent := exec.Command("peer", "agent", "--log-level", "trace")
	agent.Env = env
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	defer agent.Wait()
	defer agent.Process.Kill()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		_, said, err := peer("event", "oops", `CANARY-1 CANARY-2 CANARY-3" "https://u:CANARY-7@host/?a=b&k=CANARY-8" `+key)
		if err == nil {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the agent is not up: %s", said)
		}
	}
	testenv.Eventually(t, "the agent lists the event", func() bool {
		out, _, _ := peer("events", "--no-follow")
		return strings.Contains(out, "sent oops")
	})

	began := time.Now()
	out, said, err := peer("debug")
	if err != nil || !strings.HasPrefix(out, "peer-debug-") {
		t.Fatalf("peer debug returned %v, want success and the bundle's name: %s%s", err, out, said)
	}
	t.Logf("after %v:\n%s", time.Since(began), said)
	bundle := filepath.Join(dir, strings.TrimSpace(out))
	m, files := unpackBundle(t, bundle)
	for _, f := range m.Files {
		unavailable := f.Name == "journal.txt" || f.Name == "locks.json" // no systemd unit or Redis
		broken := !unavailable && (f.Error != "" || len(files[f.Name]) != f.Bytes)
		if broken || f.About == "" {
			t.Errorf("manifest entry %+v has a file of %d bytes, want a matching size, a description and no error", f, len(files[f.Name]))
		}
	}
	if fi, err := os.Stat(bundle); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("the bundle's mode = %v, %v, want 0600", fi.Mode(), err)
	}
	for name, part := range map[string]string{
		"events.jsonl": `(redacted) \"https://(redacted)@host/?(redacted)\"`, "services.json": "/healthz?(redacted)", "goroutines.txt": "goroutine profile:", "metrics-2.txt": "peer_members", "log.txt": "agent is up",
		"config.json": "PEER_REDIS_URL", "settings.txt": "name: solo  # PEER_NAME", "doctor.json": api.SchemaDoctor,
	} {
		if !bytes.Contains(files[name], []byte(part)) {
			t.Errorf("%s lacks %q: %.500s", name, part, files[name])
		}
	}
	for file, want := range map[string]string{bundle: "is not overwritten", "no/such/dir": "no such file"} {
		if _, said, err := peer("debug", "-o", file); err == nil || !strings.Contains(said, want) || strings.Contains(said, "KB") {
			t.Errorf("peer debug -o %s = %v, %s, want a failure with %q", file, err, said, want)
		}
	}

	_ = agent.Process.Kill()
	_ = agent.Wait()
	out, said, err = peer("debug", "-o", "down.tar.gz", "--config", put("bad.yaml", "oops: 1\n"))
	if err != nil {
		t.Fatalf("peer debug failed without an agent: %v: %s%s", err, out, said)
	}
	m, files = unpackBundle(t, filepath.Join(dir, "down.tar.gz"))
	if m.Agent == "" || !bytes.Contains(files["doctor.json"], []byte("no_agent")) || !bytes.Contains(files["settings.txt"], []byte(`unknown key "oops"`)) {
		t.Errorf("manifest without an agent = %+v, want the bundle to report the missing agent and the unknown key", m)
	}
}

// The bundle contains the goroutine dump even if the agent's status request hangs.
func TestDebugDumpsGoroutinesOfAStuckAgent(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	var asked atomic.Bool
	stuck := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/status" && !asked.Swap(true) { // hang only once, to save time
			<-r.Context().Done()
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"ok":true}`)
	}))
	defer stuck.Close()
	file := filepath.Join(t.TempDir(), "bundle.tar.gz")
	if out, err := exec.Command("peer", "debug", "--config", emptyFile(t), "--addr", stuck.URL, "-o", file).CombinedOutput(); err != nil {
		t.Fatalf("peer debug failed: %v: %s", err, out)
	}
	if _, files := unpackBundle(t, file); files["goroutines.txt"] == nil {
		t.Error("the bundle lacks goroutines.txt")
	}
}

// unpackBundle returns the manifest and the files of a debug bundle. It fails the test if a file
// contains a secret.
func unpackBundle(t *testing.T, file string) (m manifest, files map[string][]byte) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	zip, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	files = map[string][]byte{}
	for archive := tar.NewReader(zip); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		files[path.Base(h.Name)] = text
		if z, err := gzip.NewReader(bytes.NewReader(text)); err == nil { // profiles are gzipped
			text, _ = io.ReadAll(z)
		}
		for _, secret := range []string{"CANARY", "Q0FOQVJZ"} {
			if i := bytes.Index(text, []byte(secret)); i >= 0 {
				t.Errorf("%s shows a secret: %s", h.Name, text[max(i-100, 0):min(i+50, len(text))])
			}
		}
	}
	if err := json.Unmarshal(files["manifest.json"], &m); err != nil {
		t.Fatal(err)
	}
	return m, files
}

type manifest struct {
	Agent string
	Files []struct {
		Name, About, Error string
		Bytes              int
	}
}
