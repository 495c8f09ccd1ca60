package agent_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// consulGet requests path from a's Consul-compatible API.
func consulGet(t *testing.T, a *agent.Agent, path string, edit func(*http.Request)) (status int, index, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+a.ConsulAddr()+"/v1/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if edit != nil {
		edit(req)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, res.Header.Get("X-Consul-Index"), string(b)
}

// A Consul client can read every member's services from a single agent, and sees them change.
func TestConsulAPIServesServicesOfAllMembers(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Tags: []string{"canary"}}}
	})
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 81, Addr: "10.0.0.2", Check: agent.CheckConfig{TTL: time.Hour}}}
	})
	const passing = "health/service/web?passing"
	testenv.Eventually(t, "the catalog lists two web instances", func() bool {
		_, _, body := consulGet(t, a, "catalog/service/web", nil)
		return strings.Count(body, `"ServiceID":"web"`) == 2 && strings.Contains(body, `"ServiceAddress":"10.0.0.2"`)
	})
	_, index, body := consulGet(t, a, passing, nil)
	if strings.Contains(body, `"Node":"b"`) || !strings.Contains(body, `"Node":"a","Address":"127.0.0.1"`) {
		t.Errorf(`passing instances before node b's first heartbeat = %s, want only the instance on node "a"`, body)
	}
	type reply struct{ index, body string }
	waiting := make(chan reply, 1)
	go func() {
		_, i, body := consulGet(t, a, passing+"&wait=1m&index="+index, nil)
		waiting <- reply{i, body}
	}()
	if err := client(t, b).Pass(t.Context(), "web", api.PassRequest{}); err != nil {
		t.Fatal(err)
	}
	select {
	case r := <-waiting:
		if r.index == index || !strings.Contains(r.body, `"Node":"b"`) {
			t.Errorf("blocking read returned index %s (previously %s) and body %s; want a new index and node b", r.index, index, r.body)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the blocking read did not return within 20s of the change")
	}
	// An unknown Host header is rejected, to prevent DNS rebinding.
	if status, _, body := consulGet(t, a, "catalog/services", func(r *http.Request) { r.Host = "evil.example" }); status != http.StatusMisdirectedRequest {
		t.Errorf("GET with an unknown Host = %d %s, want 421", status, body)
	}
	// A Consul request on the main port gets an error that gives the right address.
	_, err := client(t, a).Raw(t.Context(), http.MethodGet, "/v1/catalog/services", nil, nil)
	if p, ok := errors.AsType[*api.Problem](err); !ok || !strings.Contains(p.Fix, "send the request to "+a.ConsulAddr()) {
		t.Errorf("Consul path on the main port = %v, want a fix that names the Consul address", err)
	}
	// Consul requests appear in the agent's metrics.
	m, err := client(t, a).Raw(t.Context(), http.MethodGet, "/metrics", nil, nil)
	if err != nil || !strings.Contains(string(m), `peer_consul_requests_total{code="200",route="/v1/health/service/{service}"}`) {
		t.Errorf("/metrics lacks peer_consul_requests_total for the health route (error %v)", err)
	}
	// When the agent stops, a blocking read ends without reporting a change. In particular, the
	// client must not see this host's services disappear.
	_, index, before := consulGet(t, a, passing, nil)
	conn, err := net.Dial("tcp", a.ConsulAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET /v1/%s&wait=10m&index=%s HTTP/1.0\r\n\r\n", passing, index)
	time.Sleep(100 * time.Millisecond) // the test is valid whether or not the read has started blocking
	if err := a.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	last, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a blocking read is still open 20s after the agent stopped")
	}
	// A request that arrives late may get a "No cluster leader" error instead, which is fine.
	if len(last) > 0 && !strings.HasSuffix(string(last), before) && !strings.Contains(string(last), "No cluster leader: ") {
		t.Errorf("response at shutdown = %s, want the unchanged %s", last, before)
	}
	if c, err := net.Dial("tcp", a.ConsulAddr()); err == nil {
		c.Close()
		t.Error("the Consul port accepts connections after Stop")
	}
}

// Before it has joined, an agent returns an error rather than an incomplete list of services.
func TestConsulReadsFailBeforeJoin(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0") // a seed that never responds
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.Join = []string{l.Addr().String()}
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}}
	})
	if status, _, body := consulGet(t, a, "health/service/web", nil); status != 503 || !strings.HasPrefix(body, "No cluster leader: ") {
		t.Errorf("GET before the join = %d %s, want 503 No cluster leader", status, body)
	}
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 81}}
	})
	if _, err := client(t, a).Join(t.Context(), []string{b.GossipAddr()}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the Consul API responds with 200", func() bool {
		status, _, body := consulGet(t, a, "health/service/web", nil)
		if status == 200 && strings.Count(body, `"Service":{`) != 2 {
			t.Errorf("first successful response = %s, want 2 instances", body)
		}
		return status == 200
	})
}

// The Consul API accepts the token in the X-Consul-Token header.
func TestConsulAPIAcceptsTokenHeader(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.HTTP.TokenFile = file
	})
	for header, want := range map[string]int{"": 403, "X-Consul-Token: secret": 200, "X-Consul-Token: other": 403, "Authorization: Bearer secret": 200} {
		status, _, _ := consulGet(t, a, "catalog/services", func(r *http.Request) {
			if k, v, ok := strings.Cut(header, ": "); ok {
				r.Header.Set(k, v)
			}
		})
		if status != want {
			t.Errorf("request with header %q: status = %d, want %d", header, status, want)
		}
	}
	// The agent's own API does not accept that header.
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+a.HTTPAddr()+"/v1/status", nil)
	req.Header.Set("X-Consul-Token", "secret")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if res.StatusCode != 401 {
		t.Errorf("status with the Consul token header on the main port = %d, want 401", res.StatusCode)
	}
}

func TestInvalidConsulSettingsAreRejected(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]agent.ConsulConfig{
		"beyond loopback": {Addr: "0.0.0.0:8500"},
		"want HOST:PORT":  {Addr: "8500"},
	} {
		cfg := agent.DefaultConfig()
		cfg.Consul = c
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate with Consul settings %+v = %v, want an error containing %s", c, err, want)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg := agent.DefaultConfig()
	cfg.Name = "a"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.Consul.Addr = l.Addr().String()
	if a, err := agent.Start(cfg); err == nil || !strings.Contains(err.Error(), "Config.Consul.Addr: ") || !strings.Contains(err.Error(), "in use") {
		t.Errorf("Start = %v, want an error that Config.Consul.Addr is in use", err)
		if a != nil {
			a.Kill()
		}
	}
}

// An idle connection to the Consul port must not delay the agent's departure from the cluster.
func TestIdleConsulClientDoesNotDelayLeave(t *testing.T) {
	t.Parallel()
	b := start(t, func(c *agent.Config) { c.Name = "b" })
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.Join = []string{b.GossipAddr()}
	})
	testenv.Eventually(t, "agent b knows a", func() bool { return b.Status(t.Context()).Cluster.Alive == 2 })
	silent, err := net.Dial("tcp", a.ConsulAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	consulGet(t, a, "health/service/web", nil) // accepted after the idle connection
	began := time.Now()
	go func() { _ = a.Stop(context.Background()) }()
	testenv.Eventually(t, "agent b knows that a is gone", func() bool { return b.Status(t.Context()).Cluster.Alive == 1 })
	if d := time.Since(began); d > 4*time.Second {
		t.Errorf("member b saw member a leave after %v, want at most 4s because `peer agent` exits after 4.75s", d)
	}
}

// consulPut sends a PUT to a path under /v1/agent/, and returns the status and body.
func consulPut(t *testing.T, a *agent.Agent, path, body string) string {
	t.Helper()
	status, _, text := consulGet(t, a, "agent/"+path, func(r *http.Request) {
		r.Method = http.MethodPut
		r.Body = io.NopCloser(strings.NewReader(body))
		r.ContentLength = int64(len(body))
	})
	return fmt.Sprint(status, " ", text)
}

// Without a token, a Consul client has the same permissions as a client on the agent's own TCP
// port.
func TestConsulWritesEnforceAccessAndOwnership(t *testing.T) {
	t.Parallel()
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.Services = []agent.ServiceConfig{{Name: "fixed", Port: 1, Check: agent.CheckConfig{TTL: time.Hour}}}
	})
	ttl := &api.ServiceCheck{TTLMS: 3_600_000}
	err := errors.Join(
		operatorClient(t, a).Register(t.Context(), "owned", api.Registration{Port: 2, Check: ttl}),
		client(t, a).Register(t.Context(), "drained", api.Registration{Port: 3}),
		operatorClient(t, a).Drain(t.Context(), "drained", "by an operator"))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ path, body, want string }{
		{"service/register", `{"Name":"web","Port":80}`, "200 "},
		{"service/maintenance/web?enable=true", "", "200 "},
		{"service/maintenance/web?enable=false", "", "200 "},
		{"service/deregister/web", "", "200 "},
		{"check/pass/service:fixed", "", "200 "},
		{"service/register", `{"Name":"owned","ID":"owned-2","Port":80}`, "403 "},
		{"service/deregister/owned", "", "403 "},
		{"service/maintenance/owned?enable=true", "", "403 "},
		{"check/register", `{"Name":"c","ServiceID":"owned","TTL":"1h"}`, "403 "},
		{"check/deregister/service:owned", "", "403 "},
		{"service/deregister/fixed", "", "409 "},
		{"service/maintenance/fixed?enable=true", "", "403 "},
		{"service/maintenance/drained?enable=false", "", "403 "},
		{"maintenance?enable=true", "", "403 "},
		{"service/register", `{"Name":"web","Port":80,"Check":{"HTTP":"http://` + a.HTTPAddr() + `/","Method":"POST","Interval":"1s"}}`, "403 "},
		{"service/register", strings.Repeat(" ", 65<<10), "413 "},
	} {
		if got := consulPut(t, a, tt.path, tt.body); !strings.HasPrefix(got, tt.want) {
			t.Errorf("PUT %s: response = %s, want the prefix %s", tt.path, got, tt.want)
		}
	}
	if _, _, body := consulGet(t, a, "agent/checks", nil); strings.Count(body, `"CheckID"`) != 3 || !strings.Contains(body, `"Notes":"by an operator"`) {
		t.Errorf("agent/checks = %s, want 3 checks including the operator's note", body)
	}
	status, _, _ := consulGet(t, a, "agent/service/deregister/drained", func(r *http.Request) {
		r.Method = http.MethodPut
		r.Header.Set("Origin", "https://evil.example")
	})
	if status != http.StatusForbidden {
		t.Errorf("status of a cross-origin PUT = %d, want 403", status)
	}
}

// A client with the token can use maintenance mode to drain and undrain a configured instance.
func TestConsulMaintenanceWithTokenDrainsConfiguredInstance(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := start(t, func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.HTTP.TokenFile = file
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 1}, {Name: "web", ID: "web-2", Port: 2}}
	})
	for _, tt := range []struct {
		enable   string
		eligible int
	}{{"true", 1}, {"false", 2}} {
		got := consulPut(t, a, "service/maintenance/web?token=secret&enable="+tt.enable, "")
		if web, err := operatorClient(t, a).Service(t.Context(), "web", api.ServicesQuery{}); got != "200 " || err != nil || web.Eligible != tt.eligible {
			t.Errorf("PUT maintenance?enable=%s returned %s and left %d instances in rotation, want 200 and %d (Service error: %v)", tt.enable, got, web.Eligible, tt.eligible, err)
		}
	}
}

func TestConsulRegistrationSurvivesARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	edit := func(c *agent.Config) {
		c.Consul.Addr = "127.0.0.1:0"
		c.DataDir = dir
	}
	a := start(t, edit)
	consulPut(t, a, "service/register", `{"Name":"web","Port":80,"Checks":[{"CheckID":"alive","Name":"Alive","Notes":"n","TTL":"1h"},{"TTL":"1h"}]}`)
	consulPut(t, a, "check/warn/alive?note=slow", "")
	consulPut(t, a, "service/maintenance/web?enable=true&reason=deploy", "")
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, _, got := consulGet(t, start(t, edit), "agent/checks", nil)
	for _, want := range []string{
		`"CheckID":"alive","Name":"Alive","Status":"warning","Notes":"n"`,
		`"CheckID":"service:web:2","Name":"Service 'web' check","Status":"critical"`,
		`"Name":"Service Maintenance Mode","Status":"critical","Notes":"deploy"`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("Consul API response after an agent restart = %s, want it to contain %s", got, want)
		}
	}
}
