package balance_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
)

// testService is a service with scripted peers, and a client for it.
type testService struct {
	*fakeAgent
	web *balance.Watch
	tr  *balance.Transport
	*trafficLog
}

// trafficLog records the requests and response bodies of a test.
type trafficLog struct {
	mu   sync.Mutex
	hits []string // NAME METHOD BODY, as the peers saw them

	opened, closed atomic.Int64 // counts of response bodies
}

func (l *trafficLog) record(s string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hits = append(l.hits, s)
}

// takeHits returns the requests that the peers have received since the last call.
func (l *trafficLog) takeHits() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.hits
	l.hits = nil
	return out
}

// countingTransport counts the response bodies that its base returns.
type countingTransport struct {
	http.RoundTripper
	*trafficLog
}

func (c countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.RoundTripper.RoundTrip(r)
	if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
		c.opened.Add(1)
		resp.Body = &countedBody{ReadCloser: resp.Body, closed: &c.closed}
	}
	return resp, err
}

type countedBody struct {
	io.ReadCloser
	once   sync.Once
	closed *atomic.Int64
}

func (b *countedBody) Close() error {
	b.once.Do(func() { b.closed.Add(1) })
	return b.ReadCloser.Close()
}

// newTestService starts one peer per handler, named a, b, c and so on. A peer with a nil handler
// refuses connections.
func newTestService(t *testing.T, edit func(*balance.Config), handlers ...http.HandlerFunc) *testService {
	t.Helper()
	f := &testService{fakeAgent: newFakeAgent(t), trafficLog: &trafficLog{}}
	var peers []string
	for i, h := range handlers {
		name := string(rune('a' + i))
		if h == nil {
			peers = append(peers, f.refusingPeer(name))
			continue
		}
		peers = append(peers, f.peer(name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			f.record(strings.TrimSpace(name + " " + r.Method + " " + string(body)))
			w.Header().Set("Peer", name)
			h(w, r)
		})))
	}
	f.set(peers...)
	f.web = f.watch(edit)
	if err := f.web.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.tr = balance.NewTransport(f.web)
	f.tr.OwnBudget()
	plain := &http.Transport{DialContext: f.host.DialContext}
	t.Cleanup(plain.CloseIdleConnections)
	f.tr.Base = countingTransport{plain, f.trafficLog}
	return f
}

func answer(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "%d by %s", status, w.Header().Get("Peer"))
	}
}

// after returns a handler that waits for d and then calls h.
func after(d time.Duration, h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(d):
			h(w, r)
		case <-r.Context().Done():
		}
	}
}

func reset(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// send sends req and returns the response body.
func (f *testService) send(req *http.Request) (string, error) {
	resp, err := f.tr.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return string(b), err
}

func (f *testService) get() (string, error) { return f.send(request("GET", nil)) }

func request(method string, body io.Reader) *http.Request {
	r, err := http.NewRequest(method, "http://web/path?q=1", body)
	if err != nil {
		panic(err)
	}
	return r
}

// standing returns the selector's state for the named peer.
func (f *testService) standing(name string) selector.Standing[*balance.Peer] {
	f.t.Helper()
	for _, s := range f.web.Explain(selector.Want{}) {
		if s.ID == name {
			return s
		}
	}
	f.t.Fatalf("Explain lists no peer named %s", name)
	return selector.Standing[*balance.Peer]{}
}

// checkNoLeaks fails the test if a response body is still open, or if a request still counts as in
// flight.
func (f *testService) checkNoLeaks() {
	f.t.Helper()
	o := f.opened.Load()
	c := f.closed.Load()
	if o != c {
		f.t.Errorf("%d response bodies were opened and %d closed, want all closed", o, c)
	}
	for _, s := range f.web.Explain(selector.Want{}) {
		if s.Load != 0 {
			f.t.Errorf("%s has %d requests in flight, want 0", s.ID, s.Load)
		}
	}
}

func bubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { testenv.Bubble(t, f) })
}

// closeCounter counts how often it is closed.
type closeCounter struct {
	io.Reader
	n atomic.Int64
}

func (c *closeCounter) Close() error {
	c.n.Add(1)
	return nil
}

// keyOf returns a key for which the selector ranks the peers in the given order.
func keyOf(w *balance.Watch, order string) string {
	for i := 0; ; i++ {
		key := fmt.Sprint(i)
		var got []string
		for p := range w.Selector().Order(selector.Want{Key: key}) {
			got = append(got, p.Name)
		}
		if strings.HasPrefix(strings.Join(got, " "), order) {
			return key
		}
	}
}
