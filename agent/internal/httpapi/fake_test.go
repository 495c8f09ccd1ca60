package httpapi_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// fakeAgent is an agent whose state is controlled by the test. Its methods block wherever a real
// agent's methods would.
type fakeAgent struct {
	mu      sync.Mutex
	changed chan struct{} // closed and replaced on every change
	status  api.Status
	members api.Members
	locks   api.Locks
	reads   int // counts reads of the members and of single services

	catalogCopies int
	*feed.Feed
	ready  bool
	checks []api.Check
	live   error
	left   int

	services  api.Services
	unsettled error
	calls     serviceCalls
	keys      fakeKeys

	next    func(httpapi.NextQuery) (api.Next, error)
	lock    func(context.Context) (api.Locks, error)
	join    func(context.Context, []string) api.JoinResult
	locking fakeLocks
	leaving error
}

func newFakeAgent() *fakeAgent {
	a := &fakeAgent{changed: make(chan struct{}), ready: true, Feed: feed.New("this", feed.DefaultCapacity, time.Now)}
	a.status = api.Status{
		AsOf:    time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC),
		Verdict: api.Verdict{OK: true, Text: "3 of 3 peers alive"},
		Node:    api.StatusNode{Name: "a", Version: "1.0.0", State: "alive", Mode: "agent"},
		Cluster: api.StatusCluster{Size: 3, Alive: 3, HeartbeatLimitMS: 2000},
		Locks:   api.StatusLocks{Backend: api.LockBackend{Kind: "redis", Addr: "127.0.0.1:6379", Up: true}},
	}
	for i, name := range []string{"a", "b", "c"} {
		a.members.Members = append(a.members.Members, api.Member{
			Name: name, Instance: fmt.Sprintf("%016x", i+1), Addr: fmt.Sprintf("10.0.0.%d:7946", i+1),
			Self: name == "a", State: "alive", Eligible: true, Version: "1.0.0",
			Since: a.status.AsOf.Add(-time.Hour), Tags: map[string]string{"zone": "z" + name},
		})
	}
	a.members.Index = 3
	return a
}

// change calls f to modify the agent's state, and wakes all blocked calls.
func (a *fakeAgent) change(f func(*fakeAgent)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(a)
	close(a.changed)
	a.changed = make(chan struct{})
}

// emit adds an event and increments the index of the member list.
func (a *fakeAgent) emit(typ api.EventType, text string) {
	a.Add(api.Event{Type: typ, Text: text})
	a.change(func(a *fakeAgent) {
		a.members.Index++
		a.status.Events.Seq++
	})
}

// Status shadows the embedded feed's Status method.
func (a *fakeAgent) StatusWithoutScan() api.Status { return a.Status(context.Background()) }

func (a *fakeAgent) Status(context.Context) api.Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

func (a *fakeAgent) Members() api.Members {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reads++
	return a.members
}

// await blocks until done returns true. It calls done with a.mu held.
func (a *fakeAgent) await(ctx context.Context, done func() bool) error {
	for {
		a.mu.Lock()
		ok := done()
		changed := a.changed
		a.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (a *fakeAgent) MembersChanged(ctx context.Context, index uint64) error {
	return a.await(ctx, func() bool { return a.members.Index > index })
}

func (a *fakeAgent) Next(q httpapi.NextQuery) (api.Next, error) {
	if a.next == nil {
		return api.Next{Policy: "round_robin", Peers: []api.NextPeer{{Name: "b"}}}, nil
	}
	return a.next(q)
}

func (a *fakeAgent) Locks(ctx context.Context, _ string, _ int) (api.Locks, error) {
	if a.lock != nil {
		return a.lock(ctx)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.locks, nil
}

func (a *fakeAgent) Join(ctx context.Context, addrs []string) api.JoinResult {
	if a.join != nil {
		return a.join(ctx, addrs)
	}
	return api.JoinResult{Joined: addrs}
}

func (a *fakeAgent) Forget(name string) (api.Forgotten, error) {
	if name != "gone" {
		return api.Forgotten{}, api.NewProblem(404, api.KindNoMember, "nobody is called "+name, "")
	}
	return api.Forgotten{Members: []api.ForgottenMember{{Name: name}}}, nil
}

func (a *fakeAgent) Leave() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.left++
	return a.leaving
}

func (a *fakeAgent) Ready() (bool, []api.Check) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ready, a.checks
}

func (a *fakeAgent) Live() error { return a.live }

func (a *fakeAgent) Diagnose(ctx context.Context, name string) (api.Diagnosis, error) {
	if name == "silent" {
		<-ctx.Done()
	}
	if name == "nobody" {
		return api.Diagnosis{}, api.NewProblem(404, api.KindNoMember, "nobody is called "+name, "")
	}
	return api.Diagnosis{SeenBy: "a", Members: []api.MemberWays{{Name: "b", Status: &api.Status{}}}, Redis: &api.RedisOutcome{}}, nil
}

// fullAgent combines the interfaces that make up an httpapi.Agent.
type fullAgent interface {
	httpapi.StateReader
	httpapi.Picker
	httpapi.Services
	httpapi.Registry
	httpapi.Locks
	httpapi.Feed
	httpapi.HostAdmin
	httpapi.Admin
	httpapi.Doctor
}

func toAgent(a fullAgent) httpapi.Agent {
	metrics, _ := a.(prometheus.Gatherer)
	return httpapi.Agent{Metrics: metrics, View: a, Picker: a, Services: a, Registry: a, Locks: a, History: fakeHistory{}, Records: fakeRecords{}, Crontabs: fakeCrontabs{}, Feed: a, Answers: fakeAnswers{}, Host: a, Admin: a, Doctor: a, Elections: fakeElections{}, Jobs: fakeJobs{}, Suspensions: fakeSuspensions{}, Alerts: fakeAlerts{}}
}

// fakeElections has no elections. The election routes are tested in package agent.
type fakeElections struct{ httpapi.Elections }

func (fakeElections) SetStates([]api.ShardSet) {}

func (fakeElections) Shards() (api.Shards, error) {
	return api.Shards{Elections: []api.ShardSet{}}, nil
}

// memListener is a listener for in-memory connections. They support deadlines like network
// connections, and work under simulated time.
type memListener struct {
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newMemListener() *memListener {
	return &memListener{conns: make(chan net.Conn), done: make(chan struct{})}
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *memListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7980} }

func (l *memListener) dial(ctx context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- addrConn{server, l.Addr()}:
		return client, nil
	case <-l.done:
		return nil, errors.New("connection refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// addrConn is a pipe that reports its listener's address as LocalAddr.
type addrConn struct {
	net.Conn
	addr net.Addr
}

func (c addrConn) LocalAddr() net.Addr { return c.addr }

// testServer is a Server under test, with its listeners and clients.
type testServer struct {
	t      testing.TB
	server *httpapi.Server
	tcp    *memListener
	socket *memListener
	http   *http.Client
	local  *http.Client // through the socket
}

// startServer serves the agent on in-memory listeners, after applying each function in set to the
// configuration.
func startServer(t testing.TB, a fullAgent, set ...func(*httpserver.Config)) *testServer {
	t.Helper()
	e := &testServer{t: t, tcp: newMemListener(), socket: newMemListener()}
	cfg := httpserver.Config{TCP: e.tcp, Socket: e.socket, Addr: "127.0.0.1:7980", Version: "1.0.0"}
	for _, f := range set {
		f(&cfg)
	}
	s, err := httpapi.Start(cfg, toAgent(a))
	if err != nil {
		t.Fatalf("httpapi.Start failed: %v", err)
	}
	e.server = s
	e.http = clientOf(e.tcp)
	e.local = clientOf(e.socket)
	t.Cleanup(e.close)
	return e
}

func clientOf(l *memListener) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return l.dial(ctx) },
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (e *testServer) close() {
	e.http.CloseIdleConnections()
	e.local.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := e.server.Close(ctx); err != nil {
		e.t.Errorf("closing the server failed: %v", err)
	}
}

// testResponse is a response with its whole body.
type testResponse struct {
	code   int
	header http.Header
	body   string
}

// do sends one request; headers are "Name: value".
func (e *testServer) do(c *http.Client, method, target, body string, headers ...string) testResponse {
	e.t.Helper()
	var r io.Reader
	if body != "" {
		r = strings.NewReader(body)
	}
	req, err := http.NewRequest(method, "http://localhost:7980"+target, r)
	if err != nil {
		e.t.Fatalf("building the request %s %s failed: %v", method, target, err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if name == "" {
			continue
		}
		if name == "Host" {
			req.Host = value
			continue
		}
		req.Header.Set(name, value)
	}
	resp, err := c.Do(req)
	if err != nil {
		e.t.Fatalf("the request %s %s failed: %v", method, target, err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		e.t.Fatalf("reading the response to %s %s failed: %v", method, target, err)
	}
	return testResponse{resp.StatusCode, resp.Header, string(raw)}
}

func (e *testServer) get(target string, headers ...string) testResponse {
	e.t.Helper()
	return e.do(e.http, http.MethodGet, target, "", headers...)
}

// dialRaw opens a connection and writes text on it.
func (e *testServer) dialRaw(text string) (net.Conn, *bufio.Reader) {
	e.t.Helper()
	c, err := e.tcp.dial(e.t.Context())
	if err != nil {
		e.t.Fatalf("connecting to the test server failed: %v", err)
	}
	e.t.Cleanup(func() { c.Close() })
	if _, err := io.WriteString(c, text); err != nil {
		e.t.Fatalf("writing the raw request failed: %v", err)
	}
	return c, bufio.NewReader(c)
}
