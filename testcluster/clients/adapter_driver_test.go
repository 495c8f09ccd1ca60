//go:build linux

package clients_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
)

// pythonWithLibraries is an interpreter that has requests, httpx and pytest. .ci/newest sets the
// variable to the newest and the oldest Python, each with the newest libraries.
var pythonWithLibraries = cmp.Or(os.Getenv("PEER_TEST_PYTHON"), "/usr/bin/python3")

// hasNewestLibraries is false for Debian's Python, which lacks httpx2 and has httpx 0.23.
var hasNewestLibraries = os.Getenv("PEER_TEST_PYTHON") != ""

// blockingAdapters returns the names of Python's adapters that do not use asyncio.
func blockingAdapters() []string {
	if hasNewestLibraries {
		return []string{"requests", "httpx", "httpx2"}
	}
	return []string{"requests", "httpx"}
}

// adapters returns the names of the adapters for Python and Node, and those in more. The gate leaves out
// the blocking httpx, which shares nearly all its code with the one for asyncio.
func adapters(more ...string) []string {
	names := append(more, "httpx-asyncio", "node")
	if hasNewestLibraries {
		names = append(names, "httpx2-asyncio")
	}
	if slow.FullEnabled() {
		return append(names, blockingAdapters()...)
	}
	return append(names, "requests")
}

// An httpCall is a line of input for an adapter's driver. The driver starts it at once, and prints
// "STATUS BODY" when it ends, or "error MESSAGE" for an error of the HTTP library.
type httpCall struct {
	Client  httpClient        `json:"client"`
	Method  string            `json:"method"` // default: GET
	URL     string            `json:"url"`    // default: the service's root
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
	Stream  bool              `json:"stream,omitempty"` // the body can be read only once
}

// httpClient has the options of an adapter. Calls with equal options share one.
type httpClient struct {
	Service   string            `json:"service"` // default: web
	Tags      []string          `json:"tags,omitempty"`
	HostTags  map[string]string `json:"host_tags,omitempty"`
	Policy    string            `json:"policy,omitempty"`
	Keyed     bool              `json:"keyed,omitempty"` // the header X-User is the key
	TimeoutMS int64             `json:"timeout_ms"`      // for each try; default: longer than patience
	CA        string            `json:"ca,omitempty"`    // a file; with it, the adapter uses https
}

func (c httpCall) String() string {
	c.Client.Service = cmp.Or(c.Client.Service, "web")
	c.Client.TimeoutMS = cmp.Or(c.Client.TimeoutMS, 2*patience.Milliseconds())
	c.Method = cmp.Or(c.Method, http.MethodGet)
	c.URL = cmp.Or(c.URL, "http://"+c.Client.Service+"/")
	return string(must(json.Marshal(c)))
}

// startAdapter starts the driver of the adapter that the host's language names.
func (h *host) startAdapter() *process {
	switch h.language {
	case "go":
		return h.drive("adapter")
	case "node":
		return h.start(h.env, "node", "testdata/adapter.mjs")
	}
	return h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), pythonWithLibraries, "-B", "testdata/adapter.py", h.language)
}

// request makes a call, and returns the line that the driver prints for it.
func (p *process) request(call httpCall, pattern string) string {
	p.t.Helper()
	return p.call(call.String(), pattern)
}

// driveAdapter is the driver for Go's agent/balance.
func driveAdapter(ctx context.Context, agent *api.Client) {
	clients := map[string]*http.Client{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var call httpCall
		check(json.Unmarshal(lines.Bytes(), &call))
		options := fmt.Sprint(call.Client)
		if clients[options] == nil {
			clients[options] = newBalancingClient(ctx, agent, call.Client)
		}
		client := clients[options]
		go func() { fmt.Println(sendCall(ctx, client, call)) }()
	}
}

func newBalancingClient(ctx context.Context, agent *api.Client, options httpClient) *http.Client {
	config := balance.Config{Client: agent, Service: options.Service, Tags: options.Tags, MemberTags: options.HostTags}
	if options.Keyed {
		config.Policy = selector.ByKey
	}
	watch := must(balance.Start(config))
	check(watch.Ready(ctx))
	transport := balance.NewTransport(watch)
	transport.TryTimeout = time.Duration(options.TimeoutMS) * time.Millisecond
	if options.Keyed {
		transport.Key = func(r *http.Request) string { return r.Header.Get("X-User") }
	}
	return &http.Client{Transport: transport}
}

func sendCall(ctx context.Context, client *http.Client, call httpCall) string {
	var body io.Reader = strings.NewReader(call.Body)
	if call.Stream {
		body = io.MultiReader(body)
	}
	request := must(http.NewRequestWithContext(ctx, call.Method, call.URL, body))
	for name, value := range call.Headers {
		request.Header.Set(name, value)
	}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Sprint("error ", err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return fmt.Sprint("error ", err)
	}
	return fmt.Sprintf("%d %s", response.StatusCode, text)
}

// A backend is an instance of a service. It records its requests, and responds with its id.
type backend struct {
	*httptest.Server
	id string

	mu       sync.Mutex
	received []receivedRequest
	behavior http.HandlerFunc // if set, it responds instead
}

type receivedRequest struct {
	*http.Request
	body string
}

// newBackend returns a backend that is not yet started.
func (h *host) newBackend(id string) *backend {
	b := &backend{id: id}
	b.listen("127.0.0.1:" + testenv.FreePort()) // no other test takes this port after a kill
	h.Cleanup(func() {
		b.kill()
		b.Close()
	})
	return b
}

// listen waits for the port, because a process that another test is starting has a copy of each socket
// until its exec, including the one with which FreePort has probed.
func (b *backend) listen(addr string) {
	var listener net.Listener
	var err error
	testenv.Poll(patience, time.Millisecond, func() bool {
		listener, err = net.Listen("tcp", addr)
		return err == nil
	})
	b.Server = &httptest.Server{Listener: must(listener, err), Config: &http.Server{Handler: b}}
}

// startBackends starts and registers an instance of service for each id.
func (h *host) startBackends(service string, ids ...string) (all []*backend) {
	for _, id := range ids {
		b := h.newBackend(id)
		b.Start()
		h.registerBackend(service, b)
		all = append(all, b)
	}
	return all
}

// registerBackend gives the instance a check that always passes, and that turns the port watch off. The
// agent therefore keeps offering it when its port is closed, as it does for a moment after a crash.
func (h *host) registerBackend(service string, b *backend, tags ...string) {
	registration := api.Registration{ID: b.id, Port: b.port(), Tags: tags, Check: &api.ServiceCheck{TCP: h.redis.Addr(), Rise: 1, Fall: 4}}
	check(h.client.Register(h.Context(), service, registration))
	h.await(b.id+" is in rotation", func() bool {
		group, _ := h.client.Service(h.Context(), service, api.ServicesQuery{Eligible: true})
		return slices.ContainsFunc(group.Instances, func(i api.ServiceInstance) bool { return i.ID == b.id })
	})
}

func (b *backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	b.received = append(b.received, receivedRequest{r, string(body)})
	behavior := b.behavior
	b.mu.Unlock()
	if behavior == nil {
		fmt.Fprint(w, b.id)
		return
	}
	behavior(w, r)
}

func (b *backend) port() uint16 { return netip.MustParseAddrPort(b.Listener.Addr().String()).Port() }

func (b *backend) behave(behavior http.HandlerFunc) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.behavior = behavior
}

func (b *backend) requests() []receivedRequest {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.received)
}

// kill closes all connections, and returns when the port refuses new ones.
func (b *backend) kill() {
	b.Listener.Close()
	testenv.Poll(patience, time.Millisecond, func() bool {
		conn, err := net.Dial("tcp", b.Listener.Addr().String())
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	b.CloseClientConnections()
}

func respondWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, "refused")
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func cutBody(w http.ResponseWriter, r *http.Request) {
	fmt.Fprint(w, "half")
	_ = http.NewResponseController(w).Flush()
	hangUp(w, r)
}
