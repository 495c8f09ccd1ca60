package balance_test

import (
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/memnet"
)

// fakeAgent serves an agent's API for one service, web, and injects the faults that a test asks
// for. It runs in a synctest bubble.
type fakeAgent struct {
	t    testing.TB
	net  *memnet.Net
	host *memnet.Host

	mu        sync.Mutex
	server    *http.Server
	instance  string
	index     uint64
	peers     []string // NAME or NAME=HOST:PORT
	joined    string   // status of the "joined" check
	changed   chan struct{}
	requests  map[string]int                                    // request counts by kind
	intercept func(w http.ResponseWriter, r *http.Request) bool // returns true if it handled the request
}

// newFakeAgent returns a running fakeAgent.
func newFakeAgent(t testing.TB, peers ...string) *fakeAgent {
	n := memnet.New(1, memnet.Link{})
	a := &fakeAgent{
		t: t, net: n, host: n.Host("10.0.0.1"), instance: "1", index: 7,
		peers: peers, joined: "pass", changed: make(chan struct{}), requests: map[string]int{},
	}
	a.up()
	t.Cleanup(a.down)
	return a
}

// up starts the agent's HTTP server.
func (a *fakeAgent) up() {
	a.t.Helper()
	l, err := a.host.ListenContext(a.t.Context(), "tcp", "127.0.0.1:7980")
	if err != nil {
		a.t.Fatal(err)
	}
	s := &http.Server{Handler: a}
	a.mu.Lock()
	a.server = s
	a.mu.Unlock()
	go func() { _ = s.Serve(l) }()
}

// down stops the server and closes all connections.
func (a *fakeAgent) down() {
	a.mu.Lock()
	s := a.server
	a.mu.Unlock()
	_ = s.Close()
}

// change runs f to change the agent's state, and wakes the blocked readers.
func (a *fakeAgent) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	close(a.changed)
	a.changed = make(chan struct{})
}

// set replaces the peers.
func (a *fakeAgent) set(peers ...string) {
	a.change(func() { a.peers = peers; a.index++ })
}

// all returns the peers that were set last.
func (a *fakeAgent) all() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.peers
}

// restart simulates a restart of the agent, with a new instance ID, index and peers.
func (a *fakeAgent) restart(instance string, index uint64, peers ...string) {
	a.down()
	a.mu.Lock()
	a.instance = instance
	a.index = index
	a.peers = peers
	a.mu.Unlock()
	a.up()
}

// requestCount returns the number of requests of the given kind: status, read or wait.
func (a *fakeAgent) requestCount(kind string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.requests[kind]
}

func (a *fakeAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	badHandler := a.intercept
	kind := "read"
	if r.URL.Path == "/v1/status" {
		kind = "status"
	} else if n, _ := strconv.ParseUint(r.URL.Query().Get("index"), 10, 64); n == a.index {
		kind = "wait"
	}
	a.requests[kind]++
	changed := a.changed
	a.mu.Unlock()
	if badHandler != nil && badHandler(w, r) {
		return
	}
	if kind == "wait" {
		d, _ := time.ParseDuration(r.URL.Query().Get("wait"))
		select {
		case <-changed:
		case <-time.After(d):
		case <-r.Context().Done():
			return
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	var doc any
	switch r.URL.Path {
	case "/v1/status":
		doc = api.Status{
			Schema: api.SchemaStatus, Node: api.StatusNode{Name: "a", Instance: a.instance},
			Checks: []api.Check{{Name: "joined", Status: api.CheckResult(a.joined), Text: "joined: " + a.joined}},
		}
	case "/v1/services/web":
		w.Header().Set("X-Peer-Index", strconv.FormatUint(a.index, 10))
		if len(a.peers) == 0 {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			doc = api.NewProblem(http.StatusNotFound, api.KindNoService, "", "")
			break
		}
		g := api.ServiceGroup{Name: "web", Index: a.index}
		for _, p := range a.peers {
			g.Instances = append(g.Instances, instance(p))
		}
		doc = g
	default:
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(doc)
}

// instance parses NAME or NAME=HOST:PORT. A "!" after the name means that the instance is out of
// rotation, and a "?" means that its member has failed.
func instance(s string) api.ServiceInstance {
	name, at, ok := strings.Cut(s, "=")
	if !ok {
		at = "10.1.0.1:80"
	}
	host, port, _ := net.SplitHostPort(at)
	n, _ := strconv.Atoi(port)
	name, unhealthy := strings.CutSuffix(name, "!")
	name, failed := strings.CutSuffix(name, "?")
	state := api.StateAlive
	if failed {
		state = api.StateFailed
	}
	return api.ServiceInstance{
		Node: name, Addr: host, Port: uint16(n), Tags: []string{"v1"}, Weight: 1, State: state, Eligible: !unhealthy && !failed,
		NodeTags: map[string]string{"zone": "z-" + name},
	}
}

// watch starts a Watch that follows the web service through this agent.
func (a *fakeAgent) watch(edit func(*balance.Config)) *balance.Watch {
	a.t.Helper()
	client, err := api.NewClient("127.0.0.1:7980", api.WithDialer(a.host.DialContext))
	if err != nil {
		a.t.Fatal(err)
	}
	cfg := balance.Config{Service: "web", Client: client, Seed: "test"}
	if edit != nil {
		edit(&cfg)
	}
	return start(a.t, cfg, client.Close)
}

func start(t testing.TB, cfg balance.Config, after func()) *balance.Watch {
	t.Helper()
	w, err := balance.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		w.Close()
		if after != nil {
			after()
		}
	})
	return w
}

// names returns the names of the peers in w's view, in order.
func names(w *balance.Watch) string {
	var out []string
	for _, p := range w.View().Peers {
		out = append(out, p.Name)
	}
	return strings.Join(out, " ")
}

// peer starts a peer with the given name and handler on its own host. It returns a description to
// pass to set.
func (a *fakeAgent) peer(name string, h http.Handler) string {
	a.t.Helper()
	host := a.net.Host("10.1.0." + strconv.Itoa(1+int(name[0]-'a')))
	l, err := host.ListenContext(a.t.Context(), "tcp", ":80")
	if err != nil {
		a.t.Fatal(err)
	}
	s := &http.Server{Handler: h, ErrorLog: discardLog}
	go func() { _ = s.Serve(l) }()
	a.t.Cleanup(func() { _ = s.Close() })
	return name + "=" + host.String() + ":80"
}

// refusingPeer returns the description of a peer that refuses connections.
func (a *fakeAgent) refusingPeer(name string) string {
	return name + "=" + a.net.Host("10.1.0."+strconv.Itoa(1+int(name[0]-'a'))).String() + ":80"
}

// discardLog is a logger that discards its output.
var discardLog = log.New(io.Discard, "", 0)

// oneList returns a handler that imitates an agent with a fixed list of one peer.
func oneList(hostPort string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/status":
			_ = json.NewEncoder(w).Encode(api.Status{Schema: api.SchemaStatus, Node: api.StatusNode{Instance: "1"}})
		case r.URL.Query().Get("index") == "1":
			<-r.Context().Done()
		default:
			_ = json.NewEncoder(w).Encode(api.ServiceGroup{Name: "web", Index: 1, Instances: []api.ServiceInstance{instance("a=" + hostPort)}})
		}
	}
}
