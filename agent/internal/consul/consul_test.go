package consul_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/internal/consul"
)

// compactJSON removes the white space from the JSON text s, as in a response.
func compactJSON(t *testing.T, s string) string {
	t.Helper()
	var b bytes.Buffer
	if err := json.Compact(&b, []byte(s)); err != nil {
		t.Fatalf("invalid JSON: %v in %s", err, s)
	}
	return b.String() + "\n"
}

func TestResponsesHaveConsulsJSONFormat(t *testing.T) {
	f := newFakeSource()
	f.set("web",
		f.instanceOn(0, func(i *consul.Instance) {
			i.Tags = []string{"v1"}
			i.Weight = 3
			i.Health = "passing"
		}),
		f.instanceOn(1, func(i *consul.Instance) {
			i.Addr = "10.9.9.9"
			i.Meta = map[string]string{"k": "v"}
			i.Drain.Enabled = true
			i.Node.UnhealthyReason = "the peer is suspect"
		}))
	h := handlerOf(f, unlimitedWaiting)
	const nodeA = `"ID":"e568eafb-7631-b02f-059a-6e373200970d","Node":"a","Address":"10.0.0.1","Datacenter":"peer","TaggedAddresses":{"lan":"10.0.0.1","lan_ipv4":"10.0.0.1","wan":"10.0.0.1","wan_ipv4":"10.0.0.1"}`
	serf := func(node, status, output string) string {
		return fmt.Sprintf(`{"Node":%q,"CheckID":"serfHealth","Name":"Serf Health Status","Status":%q,"Notes":"","Output":%q,"ServiceID":"","ServiceName":"","ServiceTags":[],"Type":""}`, node, status, output)
	}
	checkA := `{"Node":"a","CheckID":"service:web","Name":"Service 'web' check","Status":"passing","Notes":"","Output":"","ServiceID":"web","ServiceName":"web","ServiceTags":["v1"],"Type":""}`
	checkB := `{"Node":"b","CheckID":"_service_maintenance:web","Name":"Service Maintenance Mode","Status":"critical","Notes":"it is draining","Output":"","ServiceID":"web","ServiceName":"web","ServiceTags":[],"Type":"maintenance"}`
	webA := `{"ID":"web","Service":"web","Tags":["v1"],"Address":"","Meta":{},"Port":80,"Weights":{"Passing":3,"Warning":1},"EnableTagOverride":false}`
	for path, want := range map[string]string{
		"catalog/services":    `{"web":["v1"]}`,
		"catalog/datacenters": `["peer"]`,
		"health/service/web?passing": `[{"Node":{` + nodeA + `,"Meta":{"zone":"z0"}},"Service":` + webA +
			`,"Checks":[` + serf("a", "passing", "the peer is alive") + `,` + checkA + `]}]`,
		"health/service/nope": `[]`,
		"health/checks/web":   `[` + checkA + `,` + checkB + `]`,
		"health/checks/nope":  `[]`,
		"health/node/a":       `[` + serf("a", "passing", "the peer is alive") + `,` + checkA + `]`,
		"health/node/nope":    `[]`,
		"catalog/service/web?node-meta=zone:z0": `[{` + nodeA + `,"NodeMeta":{"zone":"z0"},"ServiceKind":"","ServiceID":"web","ServiceName":"web","ServiceTags":["v1"],
			"ServiceAddress":"","ServiceWeights":{"Passing":3,"Warning":1},"ServiceMeta":{},"ServicePort":80,"ServiceEnableTagOverride":false}]`,
		"catalog/service/nope":         `[]`,
		"catalog/node/a":               `{"Node":{` + nodeA + `,"Meta":{"zone":"z0"}},"Services":{"web":` + webA + `}}`,
		"catalog/node/nope":            `null`,
		"catalog/node-services/a":      `{"Node":{` + nodeA + `,"Meta":{"zone":"z0"}},"Services":[` + webA + `]}`,
		"catalog/node-services/nope":   `{"Node":null,"Services":[]}`,
		"agent/services":               `{"web":` + webA + `}`,
		"agent/checks":                 `{"service:web":` + checkA + `}`,
		"catalog/nodes?node-meta=a:b":  `[]`,
		"health/state/critical":        `[` + checkB + `]`,
		"status/leader":                `"10.0.0.1:7946"`,
		"status/peers":                 `["10.0.0.1:7946","10.0.0.2:7946","10.0.0.3:7946"]`,
		"health/service/web?tag=v2":    `[]`,
		"catalog/services?dc=peer":     `{"web":["v1"]}`,
		"catalog/services?what=x":      `{"web":["v1"]}`,
		"catalog/services?stale=&ns=":  `{"web":["v1"]}`,
		"health/state/warning?pretty=": `[]`,
	} {
		if r := get(t, h, path); r.status != 200 || r.body != compactJSON(t, want) {
			t.Errorf("GET %s returned status %d and the body\n%swant status 200 and\n%s", path, r.status, r.body, compactJSON(t, want))
		}
	}
	var all []struct {
		Service struct{ Address string }
		Checks  []struct{ CheckID, Status, Output string }
	}
	if err := json.Unmarshal([]byte(get(t, h, "health/service/web").body), &all); err != nil || len(all) != 2 {
		t.Fatalf("health/service/web = %v, %v; want 2 instances", all, err)
	}
	if b := fmt.Sprint(all[1]); b != "{{10.9.9.9} [{serfHealth critical the peer is suspect} {_service_maintenance:web critical }]}" {
		t.Errorf("b's instance = %s, want 10.9.9.9 with critical serfHealth and maintenance checks", b)
	}
	var self map[string]map[string]any
	if err := json.Unmarshal([]byte(get(t, h, "agent/self").body), &self); err != nil || self["Config"]["Datacenter"] != "peer" || self["Config"]["NodeName"] != "a" {
		t.Errorf(`GET agent/self = %v, %v; want datacenter "peer" and node "a"`, self, err)
	}
	if c := self["Config"]; c["Version"] != "1.8.0" || c["PeerVersion"] != "1.2.3" {
		t.Errorf("agent/self Config = %v, want Version 1.8.0 (for Nomad) and PeerVersion 1.2.3", c)
	}
	r := get(t, h, "catalog/nodes")
	if r.header.Get("X-Consul-KnownLeader") != "true" || r.header.Get("X-Consul-LastContact") != "0" {
		t.Errorf("headers: %v, want X-Consul-KnownLeader true and X-Consul-LastContact 0", r.header)
	}
}

// Every listed service name must be readable, or Traefik drops all its routes. Clients do not
// escape slashes or dots.
func TestServiceNamesWithSlashesOrDotsAreReadable(t *testing.T) {
	for _, name := range []string{"shop/db", "/", "/a", "a/", "a//b", ".", "..", "a/../..", "50%?#"} {
		f := newFakeSource()
		f.set(name, f.instanceOn(0, nil))
		for _, path := range []string{"health/service/", "catalog/service/", "agent/service/"} {
			path += (&url.URL{Path: name}).EscapedPath()
			if r := get(t, handlerOf(f, unlimitedWaiting), path); r.status != 200 || !strings.Contains(r.body, `ID":"`+name+`"`) {
				t.Errorf("GET %s = %d %s, want 200 and a body that lists the instance", path, r.status, r.body)
			}
		}
	}
}

// As in Consul, ?passing omits instances with a warning or on an unhealthy node.
func TestPassingParameterOmitsUnhealthyInstances(t *testing.T) {
	f := newFakeSource()
	f.set("web",
		f.instanceOn(0, func(i *consul.Instance) { i.Health = "warning" }),
		f.instanceOn(1, func(i *consul.Instance) { i.Health = "passing"; i.Node.UnhealthyReason = "the peer is failed" }),
		f.instanceOn(2, nil))
	h := handlerOf(f, unlimitedWaiting)
	for query, want := range map[string]int{"": 3, "?passing": 1, "?passing=1": 1, "?passing=false": 3, "?passing=true&tag=x": 0} {
		if n := strings.Count(get(t, h, "health/service/web"+query).body, `"Service":{`); n != want {
			t.Errorf("query %q returned %d instances, want %d", query, n, want)
		}
	}
}

func TestNearParameterSortsByRTT(t *testing.T) {
	f := newFakeSource()
	f.nodes[1].RTT = 5 * time.Millisecond
	f.nodes[2].RTT = 2 * time.Millisecond
	f.set("web", f.instanceOn(1, nil), f.instanceOn(2, nil), f.instanceOn(0, nil))
	h := handlerOf(f, unlimitedWaiting)
	for path, want := range map[string]string{
		"health/service/web":              "b c a",
		"health/service/web?near=_agent":  "a c b",
		"health/service/web?near=a":       "a c b",
		"health/service/web?near=b":       "b c a", // distances from b are unknown
		"catalog/service/web?near=_agent": "a c b",
		"catalog/nodes":                   "a b c",
		"catalog/nodes?near=_agent":       "a c b",
	} {
		var got []string
		for s := range strings.SplitSeq(get(t, h, path).body, `"Node":"`) {
			if !strings.Contains(s, "Address") || strings.HasPrefix(s, "[") {
				continue
			}
			got = append(got, s[:1])
		}
		if g := strings.Join(got, " "); g != want {
			t.Errorf("GET %s: node order = %s, want %s", path, g, want)
		}
	}
}

// Before it has joined, an agent returns an error rather than an incomplete list of services.
func TestReadsFailBeforeJoin(t *testing.T) {
	f := newFakeSource()
	f.set("web", f.instanceOn(0, nil))
	h := handlerOf(f, unlimitedWaiting)
	f.why = errors.New("none of 2 seeds answers")
	for _, path := range []string{"health/service/web", "health/service/web?index=7", "catalog/services", "catalog/nodes", "health/state/any"} {
		r := get(t, h, path)
		if r.status != 503 || r.body != "No cluster leader: none of 2 seeds answers\n" || r.header.Get("X-Consul-KnownLeader") != "false" {
			t.Errorf(`GET %s before the agent joined = %d %s, want 503 "No cluster leader"`, path, r.status, r.body)
		}
	}
	if r := get(t, h, "status/leader"); r.body != "\"\"\n" {
		t.Errorf("status/leader = %s, want an empty string", r.body)
	}
	if r := get(t, h, "agent/self"); r.status != 200 {
		t.Errorf("GET agent/self = %d, want 200", r.status)
	}
	f.why = nil
	if r := get(t, h, "health/service/web"); r.status != 200 {
		t.Errorf("status after the join = %d, want 200", r.status)
	}
}

func TestInvalidOrUnsupportedRequestsAreRejected(t *testing.T) {
	h := handlerOf(newFakeSource(), unlimitedWaiting)
	for path, want := range map[string]string{
		"catalog/nodes?index=x":              "400 Invalid index",
		"catalog/nodes?index=-1":             "400 Invalid index",
		"catalog/nodes?index=1&wait=soon":    "400 Invalid wait time",
		"catalog/nodes?index=1&wait=-5s":     "400 Invalid wait time",
		"health/service/web?passing=perhaps": "400 Invalid value for ?passing",
		"health/service/web?filter=(":        "400 Failed to create filter:",
		"health/service/web?filter=Port==1":  "400 Failed to create filter:",
		"catalog/nodes?filter=((((((((((((":  "400 Failed to create filter: it is nested too deeply", // must not take exponential time
		"status/peers?filter=Port==1":        "400 Invalid query: filters are not supported",
		"health/service/web?ns=other":        "400 Invalid query: ns",
		"health/service/web?dc=east":         "500 No path to datacenter",
		"health/service/web?%":               "400 Invalid query",
		"kv/some/key":                        "501 peer has no key-value store",
		"session/list":                       "501 peer has no sessions; take locks with",
		"agent/connect/ca/roots":             "501 peer has no service mesh",
		"kvetch":                             "404 Invalid URL path",
		"catalog/service/":                   "400 Missing name",
		"agent/check/pass/service:web":       "405 method GET not allowed: use PUT",
	} {
		r := get(t, h, path)
		if got := fmt.Sprint(r.status, " ", r.body); !strings.HasPrefix(got, want) || r.header.Get("X-Consul-Index") != "" {
			t.Errorf("GET %s = %s, want the prefix %s and no X-Consul-Index header", path, got, want)
		}
	}
	for _, path := range []string{"/v1/catalog/nodes", "/v1/agent/service/web"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodPut, path, strings.NewReader("{}")))
		if w.Code != http.StatusMethodNotAllowed || w.Header().Get("Allow") != "GET, HEAD" {
			t.Errorf(`PUT %s returned status %d and Allow %q, want 405 and Allow "GET, HEAD"`, path, w.Code, w.Header().Get("Allow"))
		}
	}
}

// As in Consul, ?filter= applies to the fields of the response.
func TestFilterAppliesToResponseFields(t *testing.T) {
	f := newFakeSource()
	f.set("web",
		f.instanceOn(0, func(i *consul.Instance) {
			i.Tags = []string{"v1"}
			i.Health = "passing"
			i.Port = 81
		}),
		f.instanceOn(1, func(i *consul.Instance) {
			i.Tags = []string{"v2"}
			i.Health = "critical"
			i.Meta = map[string]string{"k": "v"}
		}))
	f.set("db", f.instanceOn(0, nil))
	h := handlerOf(f, unlimitedWaiting)
	for _, tt := range []struct{ path, filter, want string }{
		{"health/service/web", `Checks.Status != passing`, "b"},
		{"health/service/web", `"v1" in Service.Tags and Node.Meta.zone == z0`, "a"},
		{"health/service/web", `Service.Meta.k == v`, "b"},
		{"health/checks/web", `Status == critical`, "b"},
		{"health/node/b", `ServiceName == web`, "b"},
		{"health/state/any", `ServiceName == web and Status == passing`, "a"},
		{"catalog/service/web", `ServicePort == 81`, "a"},
		{"catalog/nodes", `Meta.zone == z1`, "b"},
		{"agent/members", `Name matches "^b"`, "b"},
	} {
		var got []map[string]any
		r := get(t, h, tt.path+"?filter="+url.QueryEscape(tt.filter))
		if err := json.Unmarshal([]byte(r.body), &got); err != nil || len(got) != 1 || !strings.Contains(r.body, `":"`+tt.want+`"`) {
			t.Errorf("GET %s with filter %s = %d %s, want a single result containing %s", tt.path, tt.filter, r.status, r.body, tt.want)
		}
	}
	for _, tt := range []struct{ path, filter, want string }{
		{"catalog/services", `ServiceTags contains "v2"`, `{"web":["v2"]}`},
		{"catalog/node/a", `Service == cache`, `"Services":{}}`},
		{"catalog/node-services/a", `Service == cache`, `"Services":[]}`},
		{"agent/services", `Service == cache`, `{}`},
		{"agent/checks", `Status == critical`, `{}`},
	} {
		if r := get(t, h, tt.path+"?filter="+url.QueryEscape(tt.filter)); !strings.HasSuffix(r.body, tt.want+"\n") {
			t.Errorf("GET %s with filter %s = %d %s, want the suffix %s", tt.path, tt.filter, r.status, r.body, tt.want)
		}
	}
}

// If two nodes share a name, lookups return the one in rotation. The agent routes still show the
// local services.
func TestDuplicateNodeNameResolvesToHealthyNode(t *testing.T) {
	f := newFakeSource()
	f.nodes[0].UnhealthyReason = "another live peer has its name"
	f.nodes[1].Name = "a"
	f.set("mine", f.instanceOn(0, func(i *consul.Instance) { i.ID = "mine" }))
	f.set("other", f.instanceOn(1, func(i *consul.Instance) { i.ID = "other" }))
	h := handlerOf(f, unlimitedWaiting)
	for _, tt := range []struct{ path, want, not string }{
		{"catalog/node/a", `"Address":"10.0.0.2"`, "mine"},
		{"catalog/node-services/a", "other", "mine"},
		{"health/node/a", "passing", "critical"},
		{"agent/services", "mine", "other"},
	} {
		if got := get(t, h, tt.path).body; !strings.Contains(got, tt.want) || strings.Contains(got, tt.not) {
			t.Errorf("GET %s = %s, want it to contain %s and not %s", tt.path, got, tt.want, tt.not)
		}
	}
}
