package commandtest

import (
	"bytes"
	"compress/gzip"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// HTTP check options take effect whether they come from the configuration file, flags or the API,
// and they survive a restart. Header values never appear in output, logs or API responses, even
// though the checked server echoes them. Nor does a token in the URL, or a Redis password that was
// written as a user name.
func TestCheckHeadersStaySecret(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	var asked sync.Map
	target := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("X-Key")
		asked.Store(r.Method+" "+r.TLS.ServerName+" "+key+" "+r.URL.RawQuery, true)
		http.Redirect(w, r, "https://"+key+".invalid/"+key, http.StatusFound)
	}))
	defer target.Close()
	const query = "token=CANARY-4"
	target.URL += "/?" + query
	dir := testenv.ShortDir(t)
	put := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca := put("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: target.Certificate().Raw})))
	other := startAgent(t, "other", func(*agent.Config) {})
	addr := freeAddr()
	consul := freeAddr()
	env := append(os.Environ(), "PEER_CONFIG="+put("peer.yaml", fmt.Sprintf(`
name: checked
bind: %s
join: [%q]
gossip_insecure: true
data_dir: %s/data
http: {addr: %q, socket: %[3]s/s, pprof: true}
redis: {url: "unix://CANARY-5@%[3]s/no-redis"}
consul: {addr: %[5]q}
services:
  - {name: file, port: 1, check: {http: %q, header: {X-Key: CANARY-1}, method: PUT, ca_file: %q, tls_server_name: example.com}}
`, freeAddr(), other.GossipAddr(), dir, addr, consul, target.URL, ca)))

	said := map[string]string{}
	run := func(args ...string) string {
		cmd := exec.Command("peer", args...)
		cmd.Env = env
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput() // error messages are searched for secrets too
		said[fmt.Sprint("peer ", args)] = string(out)
		return string(out)
	}
	ask := func(method, url, body string) string {
		req, _ := http.NewRequest(method, "http://"+url, strings.NewReader(body))
		req.Header.Set("Content-Type", "application/json")
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			return ""
		}
		defer r.Body.Close()
		b, _ := io.ReadAll(r.Body)
		said[method+" "+url+body] = fmt.Sprint(r.Status, r.Header, string(b))
		return r.Status + string(b)
	}
	until := func(what string, done func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("timed out waiting until %s\n%q", what, said)
			}
		}
	}
	start := func(log string) (stop func()) {
		var b bytes.Buffer
		cmd := exec.CommandContext(t.Context(), "peer", "agent", "--log-level", "trace")
		cmd.Env = env
		cmd.Stderr = &b
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		until("ready", func() bool { return strings.HasPrefix(ask("GET", addr+"/readyz", ""), "200") })
		return func() {
			_ = cmd.Process.Signal(syscall.SIGTERM)
			_ = cmd.Wait()
			said[log] = b.String()
		}
	}
	checked := func() {
		t.Helper()
		for _, request := range []string{"PUT example.com CANARY-1", "POST example.com CANARY-2", "HEAD web CANARY-3"} {
			until(request, func() bool { _, seen := asked.Load(request + " " + query); return seen })
		}
		until("all three checks have a result", func() bool { return strings.Count(run("services", "--local"), "answers 302") == 3 })
	}

	stop := start("the first log")
	run("services", "register", "flags", "--port", "2", "--check", target.URL, "--header", "@"+put("header", "X-Key: CANARY-2\r\n"),
		"--method", "POST", "--check-ca-file", "ca.pem", "--tls-server-name", "example.com", "--disable-redirects")
	for _, header := range []string{`{"X-Key": ["CANARY-3"]}`, `{"X-Key": ["CANARY\n"]}`, `{"X-Key: CANARY": [""]}`, `"CANARY"`} {
		ask("PUT", addr+"/v1/services/http", fmt.Sprintf(
			`{"port": 3, "check": {"http": %q, "method": "HEAD", "tls_skip_verify": true, "tls_server_name": "web", "header": %s}}`, target.URL, header))
	}
	run("services", "register", "wrong", "--port", "2", "--check", target.URL, "--header", "X-Key CANARY")
	checked()
	stop()
	asked.Clear()
	stop = start("the second log")
	checked()
	until("gossip", func() bool { return strings.Contains(ask("GET", other.HTTPAddr()+"/v1/services", ""), `"flags"`) })

	for _, args := range []string{
		"status", "services -o json", "services --local -o json", "next --explain flags", "reload", "logs", "doctor", "config validate",
		"config show", "config show -o json", "config show --running", "config show --running -o yaml",
	} {
		run(strings.Fields(args)...)
	}
	for _, path := range []string{"/", "/page.json", "/metrics", "/v1/status", "/v1/members", "/v1/services", "/v1/sd/prometheus"} {
		ask("GET", addr+path, "")
		ask("GET", other.HTTPAddr()+path, "")
	}
	for _, path := range []string{
		"agent/self", "agent/checks", "agent/services", "agent/service/flags", "agent/health/service/name/flags",
		"health/state/any", "health/service/flags", "catalog/node/checked",
	} {
		ask("GET", consul+"/v1/"+path, "")
	}
	run("debug", "-o", "bundle")
	bundle, _ := os.ReadFile(filepath.Join(dir, "bundle"))
	z, err := gzip.NewReader(bytes.NewReader(bundle))
	if err != nil {
		t.Fatal(err, said["peer [debug -o bundle]"])
	}
	bundle, _ = io.ReadAll(z)
	said["the bundle"] = string(bundle)
	stop()

	canary := regexp.MustCompile(`(CANARY|canary).{0,80}`)
	for what, text := range said {
		if found := canary.FindString(text); found != "" || text == "" {
			t.Errorf("%s is empty or contains a secret: %s", what, found)
		}
	}
	if shown := said["peer [config show --running -o yaml]"]; !strings.Contains(shown, "X-Key") {
		t.Errorf("the name of the header is not shown:\n%s", shown)
	}
	if fi, err := os.Stat(filepath.Join(dir, "data", "services.json")); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("stat of services.json = %v, %v, want mode 0600 because it contains the headers", fi, err)
	}
}
