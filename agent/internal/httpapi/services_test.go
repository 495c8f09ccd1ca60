package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// serviceCalls records the calls to the fake agent's service methods.
type serviceCalls struct {
	mu    sync.Mutex
	lines []string
	err   error
}

func (c *serviceCalls) add(format string, a ...any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines = append(c.lines, fmt.Sprintf(format, a...))
	return c.err
}

func (a *fakeAgent) Report(r api.NextReport) error {
	return a.calls.add("report %s %s %v %g", r.Name, r.Service, r.OK, r.LatencyMS)
}

func (a *fakeAgent) Register(_ context.Context, name string, r api.Registration) error {
	raw, _ := json.Marshal(r)
	return a.calls.add("register %s %s", name, raw)
}

func (a *fakeAgent) Deregister(_ context.Context, name string) error {
	return a.calls.add("deregister %s", name)
}

func (a *fakeAgent) Hold(_ context.Context, name string, _ api.Registration, confirm func(id, lease string) error) error {
	return confirm(name, "secret")
}

func (a *fakeAgent) Release(string, string) {}

func (a *fakeAgent) Send(_ context.Context, r api.SendRequest) (api.Sent, error) {
	return api.Sent{Schema: api.SchemaSent, ID: "68a1d5f142af5ea9.1", Name: r.Name}, nil
}

func (a *fakeAgent) Drain(_ context.Context, service string, r api.DrainRequest) (api.Drain, error) {
	return api.Drain{Service: service, Draining: r.Draining}, a.calls.add("drain %s %v %s", service, r.Draining, r.Reason)
}

func (a *fakeAgent) Tags() api.Tags { return api.Tags{Node: "a", Tags: []api.Tag{}} }

func (a *fakeAgent) ChangeTags(_ context.Context, r api.TagsRequest) (api.Tags, error) {
	return a.Tags(), a.calls.add("tags %v %v", r.Set, r.Unset)
}

func (a *fakeAgent) ReportCheck(_ context.Context, name string, r api.PassRequest) error {
	return a.calls.add("pass %s %s %s", name, r.Health, r.Output)
}

func (a *fakeAgent) ReportOutcomes(name string, o api.Outcomes) error {
	return a.calls.add("outcomes %s %v", name, o.Instances)
}

func (a *fakeAgent) ReportLoad(_ context.Context, name string, r api.LoadRequest) error {
	return a.calls.add("load %s %g", name, r.Load)
}

func (a *fakeAgent) Services() (api.Services, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.catalogCopies++
	return a.services, a.unsettled
}

func (a *fakeAgent) Service(name string, _ uint64) (api.ServiceGroup, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reads++
	for _, g := range a.services.Services {
		if g.Name == name {
			return g, a.unsettled
		}
	}
	return api.ServiceGroup{Name: name, Index: a.services.Index}, a.unsettled
}

func (a *fakeAgent) ServicesChanged(ctx context.Context, name string, index uint64) error {
	return a.await(ctx, func() bool {
		now := a.services.Index
		for _, g := range a.services.Services {
			if g.Name == name {
				now = g.Index
			}
		}
		return now != index
	})
}

// twoServices returns two services: web, which is passing on b and critical on c, and db on b.
func twoServices() api.Services {
	instance := func(id, node, addr string, port uint16, health string, tags ...string) api.ServiceInstance {
		return api.ServiceInstance{
			ID: id, Node: node, Addr: addr, Port: port, Health: api.ServiceHealth(health), Tags: tags, Weight: 1, State: "alive", Eligible: health == "passing",
			NodeTags: map[string]string{"zone": "z1", "rack.id": "7"},
		}
	}
	return api.Services{Schema: api.SchemaServices, SeenBy: "a", Index: 9, Services: []api.ServiceGroup{
		{Name: "db", Index: 4, Eligible: 1, Instances: []api.ServiceInstance{instance("db-1", "b", "10.0.0.2", 5432, "passing")}},
		{Name: "web", Index: 9, Eligible: 1, Tags: []string{"canary"}, Instances: []api.ServiceInstance{
			instance("web", "b", "10.0.0.2", 8080, "passing", "canary"), instance("web", "c", "fd00::3", 8080, "critical"),
		}},
	}}
}

func TestServiceReadRoutesFilterInstancesAndRejectBadQueries(t *testing.T) {
	a := newFakeAgent()
	a.services = twoServices()
	e := startServer(t, a)
	for target, want := range map[string]string{
		"/v1/services":                         "200 db:b web:b web:c",
		"/v1/services?eligible":                "200 db:b web:b",
		"/v1/services?service_tag=canary":      "200 web:b",
		"/v1/services/web":                     "200 web:b web:c",
		"/v1/services/web?eligible=true":       "200 web:b",
		"/v1/services/wbe":                     "404",
		"/v1/services?eligible=perhaps":        "400",
		"/v1/services?passing":                 "400",
		"/v1/services/web?index=8&wait=1s":     "200 web:b web:c",
		"/v1/services/web?wait=1s":             "400",
		"/v1/services/web?eligible=1&wait=-1s": "400",
	} {
		r := e.get(target)
		var got strings.Builder
		got.WriteString(fmt.Sprint(r.code))
		if r.code == http.StatusOK {
			var doc struct {
				api.ServiceGroup
				Services []api.ServiceGroup
			}
			if err := json.Unmarshal([]byte(r.body), &doc); err != nil {
				t.Fatal(err)
			}
			if strings.HasPrefix(target, "/v1/services/") {
				doc.Services = []api.ServiceGroup{doc.ServiceGroup}
			}
			for _, g := range doc.Services {
				for _, i := range g.Instances {
					got.WriteString(" " + g.Name + ":" + i.Node)
				}
			}
			if strings.Contains(r.body, ":null,\"") && !strings.Contains(r.body, `"rtt_ms":null`) {
				t.Errorf("GET %s: the response contains null: %s", target, r.body)
			}
		}
		if got.String() != want {
			t.Errorf("GET %s = %s, want %s; body: %s", target, got.String(), want, r.body)
		}
		if r.code != 400 && r.header.Get("X-Peer-Index") != "9" {
			t.Errorf("GET %s: X-Peer-Index = %q, want 9", target, r.header.Get("X-Peer-Index"))
		}
	}
	if r := e.get("/v1/services/db"); r.header.Get("X-Peer-Index") != "4" {
		t.Errorf("GET /v1/services/db: X-Peer-Index = %q, want 4", r.header.Get("X-Peer-Index"))
	}
	if r := e.get("/v1/services/wbe"); !strings.Contains(r.body, `did you mean \"web\"?`) {
		t.Errorf("GET /v1/services/wbe = %s, want it to suggest web", r.body)
	}
}

// A blocking read returns only when the requested service changes.
func TestBlockingReadWakesOnlyForItsService(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		a.services = twoServices()
		e := startServer(t, a)
		began := time.Now()
		go func() {
			time.Sleep(3 * time.Second)
			a.change(func(a *fakeAgent) {
				a.services.Services[1].Index = 12
				a.services.Index = 12
			})
			time.Sleep(3 * time.Second)
			a.change(func(a *fakeAgent) {
				a.services.Services[0].Index = 13
				a.services.Index = 13
			})
		}()
		if r := e.get("/v1/services/db?index=4&wait=1m"); r.header.Get("X-Peer-Index") != "13" || time.Since(began) != 6*time.Second {
			t.Errorf("the blocking read returned after %v with index %s, want a return after 6s with index 13", time.Since(began), r.header.Get("X-Peer-Index"))
		}
		began = time.Now()
		if r := e.get("/v1/services/db?index=13&wait=5s"); r.code != 200 || time.Since(began) != 5*time.Second {
			t.Errorf("the blocking read without a change returned after %v with status %d, want 5s and 200", time.Since(began), r.code)
		}
	})
}

func TestServiceWritesAreValidatedAndForwarded(t *testing.T) {
	const json = "Content-Type: application/json"
	for _, c := range []struct {
		method, target, body string
		code                 int
		want                 string
	}{
		{"PUT", "/v1/services/web", `{"port":8080,"check":{"tcp":"127.0.0.1:8080"}}`, 200, `register web {"port":8080,"check":{"tcp":"127.0.0.1:8080"}}`},
		{"PUT", "/v1/services/web", `{"port":8080,"wait":0}`, 400, ""},
		{"PUT", "/v1/services/web", `{"port":65536}`, 400, ""},
		{"PUT", "/v1/services/web", `{"port":-1}`, 400, ""},
		{"PUT", "/v1/services/web", `{"port":"8080"}`, 400, ""},
		{"PUT", "/v1/services/web?force", `{"port":1}`, 400, ""},
		{"DELETE", "/v1/services/web", "", 200, "deregister web"},
		{"PUT", "/v1/services/web/pass", "", 200, "pass web  "},
		{"PUT", "/v1/services/web/pass", `{"health":"warning","output":"slow"}`, 200, "pass web warning slow"},
		{"PUT", "/v1/services/web/load", `{"load":0.5}`, 200, "load web 0.5"},
		{"PUT", "/v1/services/web/load", `{"load":0}`, 200, "load web 0"},
		{"POST", "/v1/services/web/outcomes", `{"instances":[{"node":"b","id":"web","requests":9,"failed":3}]}`, 200, "outcomes web [{b web 9 3}]"},
		{"PUT", "/v1/services/web/load", `{}`, 400, ""},
		{"PUT", "/v1/services/web/load", `{"load":"much"}`, 400, ""},
		{"PUT", "/v1/services/web/drain", `{"draining":true,"reason":"new kernel"}`, 200, "drain web true new kernel"},
		{"PUT", "/v1/services/web/drain", `{"draining":false}`, 200, "drain web false "},
		{"PUT", "/v1/drain", `{"draining":true}`, 200, "drain  true "},
		{"PUT", "/v1/drain", `{"reason":"x"}`, 400, ""},
		{"PATCH", "/v1/tags", `{"set":{"a":"1"},"unset":["b"]}`, 200, "tags map[a:1] [b]"},
		{"PATCH", "/v1/tags", `{"set":{"a":"1"},"unset":["a"]}`, 400, ""},
		{"PATCH", "/v1/tags", `{}`, 400, ""},
		{"PUT", "/v1/services/web/drain", "", 400, ""},
		{"POST", "/v1/next/report", `{"name":"b","service":"web","ok":false,"latency_ms":1.5}`, 200, "report b web false 1.5"},
		{"POST", "/v1/next/report", `{"name":"b"}`, 400, ""},
		{"POST", "/v1/services", `{}`, 405, ""},
	} {
		a := newFakeAgent()
		e := startServer(t, a)
		if r := e.do(e.http, c.method, c.target, c.body, json); r.code != c.code {
			t.Errorf("%s %s with body %s: status = %d, want %d; response: %s", c.method, c.target, c.body, r.code, c.code, r.body)
		}
		if got := strings.Join(a.calls.lines, "; "); got != c.want {
			t.Errorf("%s %s with body %s: call forwarded to the agent = %q, want %q", c.method, c.target, c.body, got, c.want)
		}
		want := http.StatusUnsupportedMediaType
		bareDelete := c.method == http.MethodDelete && c.body == ""
		if c.code == http.StatusMethodNotAllowed || bareDelete {
			want = c.code // another content type would not help, or none is needed
		}
		if r := e.do(e.http, c.method, c.target, c.body); r.code != want {
			t.Errorf("%s %s without the JSON content type: status = %d, want %d", c.method, c.target, r.code, want)
		}
	}
	a := newFakeAgent()
	a.calls.err = api.NewProblem(409, api.KindServiceFixed, "no", "yes")
	if r := startServer(t, a).do(startServer(t, a).local, "DELETE", "/v1/services/web", ""); r.code != 409 {
		t.Errorf("DELETE status = %d, want the agent's 409", r.code)
	}
}

func TestNextRouteReturnsPlainTextOnRequest(t *testing.T) {
	a := newFakeAgent()
	a.next = func(httpapi.NextQuery) (api.Next, error) {
		return api.Next{Peers: []api.NextPeer{{Name: "b", Addr: "10.0.0.2", Port: 8080}, {Name: "c", Addr: "fd00::3", Port: 81}}}, nil
	}
	e := startServer(t, a)
	const text = "10.0.0.2:8080\n[fd00::3]:81\n"
	for _, c := range []struct {
		target, accept string
		text           bool
	}{
		{"/v1/next", "", false},
		{"/v1/next?format=text", "", true},
		{"/v1/next?format=json", "Accept: text/plain", false},
		{"/v1/next", "Accept: text/plain", true},
		{"/v1/next", "Accept: text/plain;q=0.9, */*", true},
		{"/v1/next", "Accept: application/json, text/plain;q=0.5", false},
		{"/v1/next", "Accept: */*", false},
	} {
		r := e.get(c.target, c.accept)
		if (r.body == text) != c.text || strings.HasPrefix(r.header.Get("Content-Type"), "text/plain") != c.text {
			t.Errorf("GET %s with header %q: Content-Type %s, body %q; want (response is plain text) = %v", c.target, c.accept, r.header.Get("Content-Type"), r.body, c.text)
		}
	}
	if r := e.get("/v1/next?format=xml"); r.code != 400 {
		t.Errorf("GET /v1/next?format=xml: status = %d, want 400", r.code)
	}
	a.next = func(q httpapi.NextQuery) (api.Next, error) {
		if !q.Explain || fmt.Sprint(q.ServiceTags) != "[a,b]" { // splitting is left to the catalog
			t.Errorf(`query passed to the agent = %+v, want Explain set and the single service tag "a,b"`, q)
		}
		return api.Next{Explain: []api.Standing{{Name: "b", Rank: -1, Why: "draining"}}}, nil
	}
	if r := e.get("/v1/next?explain&service=web&service_tag=a,b"); r.code != 200 || !strings.Contains(r.body, "draining") {
		t.Errorf("explain with no eligible instance = %d %s, want 200 with the reason", r.code, r.body)
	}
}

const wantPrometheusTargets = `[{"targets":["10.0.0.2:5432"],"labels":{"__meta_peer_eligible":"true","__meta_peer_health":"passing","__meta_peer_node":"b","__meta_peer_service":"db","__meta_peer_service_id":"db-1","__meta_peer_service_tags":",,","__meta_peer_status":"alive","__meta_peer_tag_rack_id":"7","__meta_peer_tag_zone":"z1","__meta_peer_zone":"z1"}}]
`

func TestPrometheusDiscoveryListsInstancesAsTargets(t *testing.T) {
	a := newFakeAgent()
	a.services = twoServices()
	e := startServer(t, a)
	r := e.get("/v1/sd/prometheus?service=db", "Accept: application/json", "X-Prometheus-Refresh-Interval-Seconds: 60")
	if r.code != 200 || r.header.Get("Content-Type") != "application/json" || r.body != wantPrometheusTargets {
		t.Errorf("targets of db = %d %s %s, want 200 application/json %s", r.code, r.header.Get("Content-Type"), r.body, wantPrometheusTargets)
	}
	if r := e.get("/v1/sd/prometheus?service=nobody"); r.code != 200 || r.body != "[]\n" {
		t.Errorf("targets of an unknown service = %d %s, want 200 []", r.code, r.body)
	}
	var groups []struct{ Targets []string }
	if err := json.Unmarshal([]byte(e.get("/v1/sd/prometheus").body), &groups); err != nil || fmt.Sprint(groups) != "[{[10.0.0.2:5432]} {[10.0.0.2:8080]} {[[fd00::3]:8080]}]" {
		t.Errorf("targets of all services = %v, %v; want db and both web instances", groups, err)
	}
}

func TestPrometheusSDZoneLabelFollowsZoneTag(t *testing.T) {
	for tag, want := range map[string]string{"": "by default", "az": "eu-1a", "missing": ""} {
		a := newFakeAgent()
		a.services = twoServices()
		a.services.Services[0].Instances[0].NodeTags = map[string]string{"zone": "by default", "az": "eu-1a"}
		all := toAgent(a)
		all.ZoneTag = tag
		s, err := httpapi.Start(httpserver.Config{TCP: newMemListener()}, all)
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		s.ServeAs(w, httptest.NewRequest(http.MethodGet, "http://localhost/v1/sd/prometheus?service=db", nil), access.Caller{}, false)
		if err := s.Close(t.Context()); err != nil || !strings.Contains(w.Body.String(), `"__meta_peer_zone":"`+want+`"`) {
			t.Errorf("with zone_tag %q: Prometheus targets = %s, Close error = %v; want the label __meta_peer_zone = %q", tag, w.Body, err, want)
		}
	}
}

// If two keys map to the same label, the same key always wins. Otherwise each refresh would create
// new time series.
func TestPrometheusSDLabelCollisionIsDeterministic(t *testing.T) {
	a := newFakeAgent()
	a.services = twoServices()
	for i := range a.services.Services {
		for j := range a.services.Services[i].Instances {
			both := map[string]string{"rack-id": "dash", "rack_id": "underscore"}
			a.services.Services[i].Instances[j].NodeTags = both
			a.services.Services[i].Instances[j].Meta = both
		}
	}
	e := startServer(t, a)
	for range 20 {
		body := e.get("/v1/sd/prometheus?service=db").body
		if !strings.Contains(body, `_tag_rack_id":"underscore"`) || !strings.Contains(body, `_meta_rack_id":"underscore"`) {
			t.Fatalf("targets = %s, want the rack_id labels to come from the key with an underscore", body)
		}
	}
}

// promtool can read the service discovery response.
func TestPromtoolAcceptsServiceDiscoveryResponse(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		testenv.Unavailable(t, "promtool", "no promtool on the PATH (Debian: prometheus): whether Prometheus reads the service discovery is not tested")
	}
	a := newFakeAgent()
	a.services = twoServices()
	front := serveOnLoopback(t, a)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	config := "scrape_configs:\n- job_name: peer\n  http_sd_configs:\n  - url: " + front + "/v1/sd/prometheus\n  relabel_configs:\n  - source_labels: [__meta_peer_node, __meta_peer_service]\n    separator: /\n    target_label: instance\n"
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(promtool, "check", "service-discovery", "--timeout=10s", file, "peer").CombinedOutput()
	if err != nil {
		t.Fatalf("promtool check service-discovery failed: %v\n%s", err, out)
	}
	for _, want := range []string{`"__address__": "10.0.0.2:5432"`, `"__address__": "[fd00::3]:8080"`, `"instance": "c/web"`, `"instance": "b/db"`} {
		if !strings.Contains(string(out), want) {
			t.Errorf("promtool does not show %s:\n%s", want, out)
		}
	}
}

// serveOnLoopback serves a on a free loopback port, for programs outside of this
// process.
func serveOnLoopback(t *testing.T, a fullAgent) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := httpapi.Start(httpserver.Config{TCP: l, Addr: l.Addr().String()}, toAgent(a))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	return "http://" + l.Addr().String()
}

func TestWatchOfAnAbsentServiceDoesNotCopyTheCatalog(t *testing.T) {
	for target, want := range map[string]int{"/v1/services/wbe": 1, "/v1/services/wbe?index=1": 0} {
		a := newFakeAgent()
		a.services = twoServices()
		r := startServer(t, a).get(target)
		hints := strings.Count(r.body, "did you mean")
		a.change(func(a *fakeAgent) {
			if r.code != http.StatusNotFound || a.catalogCopies != want || hints != want {
				t.Errorf("GET %s: status %d, %d copies of the catalog and %d hints; want 404 and %d of each", target, r.code, a.catalogCopies, hints, want)
			}
		})
	}
}
