package commandtest

import (
	"errors"
	"html"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

var (
	pageReference = regexp.MustCompile(` (?:href|src)="([^"#]+)`)
	scriptURL     = regexp.MustCompile(`(?m)^const \w+URL = "(.*)";$`)
)

// pageLocation returns the example's nginx location for the port of a.
func pageLocation(t *testing.T, a *agent.Agent) string {
	t.Helper()
	location, err := os.ReadFile("../examples/status-page/location.conf")
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(location), "127.0.0.1:7980", a.HTTPAddr())
}

// startPageProxy runs nginx with these main and server directives, and returns its address.
func startPageProxy(t *testing.T, main, server string) string {
	t.Helper()
	dir := t.TempDir()
	addr := freeAddr()
	conf := filepath.Join(dir, "nginx.conf")
	text := main + " daemon off; pid nginx.pid; error_log stderr; events {}\n" +
		"http { client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;\n" +
		"access_log off; server { listen " + addr + ";\n" + server + "\n} }\n"
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	startTool(t, requireTool(t, "nginx"), "-p", dir, "-c", conf)
	testenv.Eventually(t, "nginx responds", func() bool {
		resp, err := http.Get("http://" + addr + "/ops/peer/livez")
		return err == nil && resp.Body.Close() == nil
	})
	return addr
}

func TestStatusPageWorksBehindTheExampleProxy(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	const lock = "deploy/web" // its slash must stay escaped on the way through nginx
	at, _, _ := startTwoBackends(t, func(c *agent.Config) {
		c.HTTP.AllowedHosts = []string{"ops.example.net"}
		c.Redis.URL = "redis://" + testredis.StartAny(t).Addr()
	})
	resp, err := http.Post("http://"+at.HTTPAddr()+"/v1/locks/"+api.PathSegment(lock), "application/json", strings.NewReader(`{"ttl_ms":60000}`))
	if err != nil {
		t.Fatal(err)
	}
	grant, _ := io.ReadAll(resp.Body)
	resp.Body.Close()
	lease := leaseField.FindSubmatch(grant)
	if lease == nil {
		t.Fatalf("acquiring %s = %s, want a lease", lock, grant)
	}
	root := "http://" + startPageProxy(t, "master_process off;", pageLocation(t, at)) + "/ops/peer/"

	// visit sends a request as a browser at the proxy's name would. It does not read event streams.
	visit := func(method, target string) (*http.Response, string) {
		req, err := http.NewRequestWithContext(t.Context(), method, target, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = "ops.example.net"
		req.Header.Set("Origin", "https://ops.example.net")
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if strings.Contains(target, "/v1/events") {
			return resp, ""
		}
		body, _ := io.ReadAll(resp.Body)
		return resp, string(body)
	}

	seen := map[string]bool{root: true}
	for queue := []string{root}; len(queue) > 0; queue = queue[1:] {
		resp, body := visit(http.MethodGet, queue[0])
		if resp.StatusCode != http.StatusOK || strings.Contains(body, string(lease[1])) {
			t.Errorf("GET %s = %s, want 200 without the lock's lease:\n%s", queue[0], resp.Status, body)
		}
		base, _ := resp.Request.URL.Parse(root) // every page is at the root, and the script's URLs follow the page
		for _, m := range append(pageReference.FindAllStringSubmatch(body, -1), scriptURL.FindAllStringSubmatch(body, -1)...) {
			link, err := base.Parse(html.UnescapeString(m[1]))
			if err != nil || !strings.HasPrefix(link.String(), root) {
				t.Errorf("%s refers to %s, want a URL under %s", queue[0], m[1], root)
			} else if !seen[link.String()] {
				seen[link.String()] = true
				queue = append(queue, link.String())
			}
		}
	}
	for _, want := range []string{"page.json", "v1/events", "?service=web", "?lock=deploy%2Fweb", "v1/locks/deploy%2Fweb"} {
		if !seen[root+want] {
			t.Errorf("no page leads to %s; visited %v", want, seen)
		}
	}

	if resp, _ := visit(http.MethodGet, strings.TrimSuffix(root, "/")); !strings.HasSuffix(resp.Header.Get("Location"), "/ops/peer/") {
		t.Errorf("the path without its last slash = %s, want a redirect that adds the slash", resp.Status)
	}
	for _, request := range []string{
		"POST v1/locks/other", "PUT v1/services/other", "DELETE v1/services/web", "GET v1/config", "GET v1/logs",
		"GET v1/events?handle=deploy&handler=1", "GET v1/events?since=0&%68andle=deploy&%68andler=1",
	} {
		method, path, _ := strings.Cut(request, " ")
		if resp, body := visit(method, root+path); resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s = %s, want 403:\n%s", request, resp.Status, body)
		}
	}
}

// The agent has a token, and nginx has its own login. nginx's workers run as nobody.
func TestStatusPageWorksBehindALoginThroughTheSocket(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Unavailable(t, "root", "only root can switch users")
	}
	dir := testenv.ShortDir(t)
	a := startAgent(t, "a", func(c *agent.Config) {
		c.HTTP.AllowedHosts = []string{"ops.example.net"}
		c.HTTP.TokenFile = putFile(t, dir, "token", "a token of at least sixteen bytes")
	})
	users := putFile(t, dir, "users", "anna:{PLAIN}secret\n")
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(users, 0o644)); err != nil {
		t.Fatal(err)
	}
	advised := findLines(t, "../examples/status-page/README.md", ` +(proxy_pass http://unix:.*)`)[0]
	toSocket := strings.Replace(advised, "/run/peer/peer.sock", a.Socket(), 1)
	location := regexp.MustCompile(`proxy_pass .*`).ReplaceAllLiteralString(pageLocation(t, a), toSocket)
	addr := startPageProxy(t, "user nobody daemon;", "auth_basic ops; auth_basic_user_file "+users+";\n"+location)

	for _, tt := range []struct {
		password, method, path string
		want                   int
	}{
		{"secret", "GET", "", http.StatusOK},
		{"secret", "GET", "page.json", http.StatusOK},
		{"secret", "GET", "v1/events", http.StatusOK},
		{"wrong", "GET", "", http.StatusUnauthorized},
		{"secret", "GET", "v1/logs", http.StatusForbidden},
		{"secret", "GET", "v1/config", http.StatusForbidden},
		{"secret", "GET", "v1/events?handle=deploy&handler=1", http.StatusForbidden},
		{"secret", "POST", "v1/locks/deploy", http.StatusForbidden},
	} {
		req, err := http.NewRequestWithContext(t.Context(), tt.method, "http://"+addr+"/ops/peer/"+tt.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = "ops.example.net"
		req.SetBasicAuth("anna", tt.password)
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != tt.want {
			t.Errorf("%s /%s with the password %q = %s, want %d", tt.method, tt.path, tt.password, resp.Status, tt.want)
		}
	}
}
