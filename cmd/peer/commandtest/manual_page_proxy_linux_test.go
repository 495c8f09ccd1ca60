package commandtest

import (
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
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
	"github.com/peerhq/peer/testcluster/testredis"
)

var (
	nginxLocation = regexp.MustCompile(`(?ms)^    location /ops/peer/ \{$.*?^    \}$`)
	pageReference = regexp.MustCompile(` (?:href|src)="([^"#]+)`)
	scriptURL     = regexp.MustCompile(`(?m)^const \w+URL = "(.*)";$`)
)

// startPageProxy runs the manual's nginx recipe in front of a, and returns nginx's address.
func startPageProxy(t *testing.T, a *agent.Agent) string {
	t.Helper()
	page, _ := manual.Page("troubleshooting")
	location := strings.ReplaceAll(nginxLocation.FindString(page), "127.0.0.1:7980", a.HTTPAddr())
	if location == "" {
		t.Fatal("the manual has no nginx location for /ops/peer/")
	}
	dir := t.TempDir()
	addr := freeAddr()
	conf := filepath.Join(dir, "nginx.conf")
	text := "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\n" +
		"http { client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;\n" +
		"access_log off; server { listen " + addr + ";\n" + location + "\n} }\n"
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

func TestStatusPageWorksBehindTheManualsProxy(t *testing.T) {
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
	root := "http://" + startPageProxy(t, at) + "/ops/peer/"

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
