package consul

import (
	"cmp"
	"io"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// A route is one path of the API. Routes with level Read accept GET, all others PUT.
type route struct {
	pattern    string // {...} at its end stands for the rest of the path
	level      access.Level
	filterType any // a value of the type that ?filter= applies to; nil if it is not supported
	serve      serveFunc
}

// A serveFunc writes the response to a request, or returns an error for writeError.
type serveFunc func(w http.ResponseWriter, r *http.Request, q query) error

// New returns the Consul-compatible API, which serves reads from source and passes writes to
// writes. It calls acquireWaitSlot before a blocking query waits.
func New(source Source, writes WriteHandler, acquireWaitSlot WaitSlotFunc) httpserver.API {
	if writes.Logger == nil {
		writes.Logger = hclog.NewNullLogger()
	}
	writes.shortenedLog = new(httpserver.ClientLog)
	h := &handler{
		source: source, writes: writes, acquireWaitSlot: acquireWaitSlot, indexOffset: uint64(time.Now().UnixMilli()), reads: map[string]*sharedRead{},
	}
	write := writes.withWriteAccess
	h.routes = []route{ // the first match wins
		{registerServicePath, access.Use, nil, write(writes.register)},
		{"/v1/agent/service/deregister/{id}", access.Use, nil, write(writes.deregister)},
		{"/v1/agent/service/maintenance/{id}", access.Use, nil, write(writes.serviceMaintenance)},
		{registerCheckPath, access.Use, nil, write(writes.registerCheck)},
		{"/v1/agent/check/deregister/{id}", access.Use, nil, write(writes.deregisterCheck)},
		{"/v1/agent/check/pass/{id}", access.Use, nil, write(writes.reportCheck(passing))},
		{"/v1/agent/check/warn/{id}", access.Use, nil, write(writes.reportCheck(warning))},
		{"/v1/agent/check/fail/{id}", access.Use, nil, write(writes.reportCheck(critical))},
		{"/v1/agent/check/update/{id}", access.Use, nil, write(writes.updateCheck)},
		{"/v1/agent/maintenance", access.Operate, nil, write(writes.hostMaintenance)},

		{"/v1/agent/service/{id}", access.Read, nil, h.agentService},
		{"/v1/agent/health/service/id/{id}", access.Read, nil, h.agentHealth(true)},
		{"/v1/agent/health/service/name/{service}", access.Read, nil, h.agentHealth(false)},
		{"/v1/agent/services", access.Read, service{}, h.readHandler(h.agentServices)},
		{"/v1/agent/checks", access.Read, check{}, h.readHandler(h.agentChecks)},
		{"/v1/agent/self", access.Read, nil, h.readHandler(h.agentSelf)},
		{"/v1/agent/members", access.Read, member{}, h.readHandler(h.agentMembers)},
		{"/v1/catalog/services", access.Read, catalogEntry{}, h.readHandler(h.catalogServices)},
		{"/v1/catalog/service/{service}", access.Read, catalogEntry{}, h.readHandler(h.catalogService)},
		{"/v1/catalog/nodes", access.Read, node{}, h.readHandler(h.catalogNodes)},
		{"/v1/catalog/node/{node}", access.Read, service{}, h.readHandler(h.catalogNode)},
		{"/v1/catalog/node-services/{node}", access.Read, service{}, h.readHandler(h.nodeServices)},
		{"/v1/catalog/datacenters", access.Read, nil, h.readHandler(h.datacenters)},
		{"/v1/health/service/{service}", access.Read, healthEntry{}, h.readHandler(h.healthService)},
		{"/v1/health/checks/{service}", access.Read, check{}, h.readHandler(h.healthChecks)},
		{"/v1/health/node/{node}", access.Read, check{}, h.readHandler(h.healthNode)},
		{"/v1/health/state/{state}", access.Read, check{}, h.readHandler(h.healthState)},
		{"/v1/status/leader", access.Read, nil, h.readHandler(h.statusLeader)},
		{"/v1/status/peers", access.Read, nil, h.readHandler(h.statusPeers)},
	}
	return httpserver.API{
		MetricPrefix: "peer_consul", Title: "the Consul-compatible endpoint", Handler: h, WriteError: writeError, OnRefused: h.logRefusal,
		Route: func(r *http.Request) httpserver.Route {
			rt, _ := h.findRoute(r.URL.Path)
			return httpserver.Route{Pattern: rt.pattern, Level: rt.level}
		},
		Token: func(r *http.Request) string {
			return cmp.Or(r.Header.Get("X-Consul-Token"), r.URL.Query().Get("token"))
		},
	}
}

// findRoute returns the route for path p and the value of its trailing {variable}. For an
// unknown path the route has no serve function. Clients do not escape slashes and dots in names,
// so the name is taken verbatim; http.ServeMux would redirect "a/../b".
func (h *handler) findRoute(p string) (rt route, name string) {
	for _, p := range []string{p, path.Clean(p)} {
		for _, rt := range h.routes {
			prefix, _, hasVariable := strings.Cut(rt.pattern, "{")
			name, hasPrefix := strings.CutPrefix(p, prefix)
			validSuffix := hasVariable || name == ""
			if hasPrefix && validSuffix {
				return rt, name
			}
		}
	}
	return route{level: access.Read}, ""
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body []byte
	if r.ContentLength != 0 {
		body, _ = io.ReadAll(r.Body) // the server has read it into memory
	}
	if err := h.serve(w, r, body); err != nil {
		h.logRefusal(r, body, err)
		writeError(w, err)
	}
}

// serve validates the method, path and query of r, and calls the handler of its route.
func (h *handler) serve(w http.ResponseWriter, r *http.Request, body []byte) error {
	rt, name := h.findRoute(r.URL.Path)
	allow := "PUT"
	allowed := r.Method == http.MethodPut
	if rt.level == access.Read {
		allow = "GET, HEAD"
		allowed = r.Method == http.MethodGet || r.Method == http.MethodHead
	}
	switch {
	case rt.serve == nil:
		return unknownPathError(r.URL.Path)
	case !allowed:
		w.Header().Set("Allow", allow)
		return statusError(http.StatusMethodNotAllowed, "method %s not allowed: use %s", r.Method, allow)
	case name == "" && strings.HasSuffix(rt.pattern, "}"):
		return statusError(http.StatusBadRequest, "Missing name: want %s", rt.pattern)
	}
	q, err := parseQuery(r, h.source.Datacenter(), rt.filterType)
	if err != nil {
		return err
	}
	q.name = name
	q.body = body
	return rt.serve(w, r, q)
}

// unsupportedPaths lists the parts of Consul's API that peer does not implement: space-separated
// path prefixes below /v1/, and an error message that names an alternative.
var unsupportedPaths = []struct{ prefixes, why string }{
	{"kv txn", "peer has no key-value store; use etcd, Consul or your Redis"},
	{"session", "peer has no sessions; take locks with `peer lock`, and elect leaders with `peer elect`"},
	{"connect agent/connect catalog/connect health/connect health/ingress config discovery-chain", reasonNoMesh},
	{
		"catalog/register catalog/deregister",
		"a host's services can only be changed through that host's agent; use /v1/agent/service/register or deregister there",
	},
	{"acl", "peer has no ACL system; see `peer help security` for its access levels and token"},
	{"query", "peer has no prepared queries; use /v1/health/service with ?passing, ?tag and ?near"},
	{"event", "peer's events are not part of this API; use `peer event` and `peer watch --event`"},
}

// unknownPathError returns a 501 for a path in unsupportedPaths, and a 404 for any other.
func unknownPathError(p string) error {
	if p == "/" || strings.HasPrefix(p+"/", "/ui/") {
		return statusError(http.StatusNotFound,
			"Invalid URL path: this port serves only Consul's API; the status page is at the agent's http.addr, by default http://127.0.0.1:7980/")
	}
	for _, d := range unsupportedPaths {
		for prefix := range strings.FieldsSeq(d.prefixes) {
			// To a key-value client, a 404 would mean that the key does not exist.
			if strings.HasPrefix(p+"/", "/v1/"+prefix+"/") {
				return statusError(http.StatusNotImplemented, "%s", d.why)
			}
		}
	}
	return statusError(http.StatusNotFound, "Invalid URL path: `peer help consul` lists the paths that peer supports")
}
