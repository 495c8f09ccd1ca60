package agent_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// startWithMetricsPort starts an agent with metrics.addr, and returns the port's address too.
func startWithMetricsPort(t *testing.T, edit func(*agent.Config)) (a *agent.Agent, addr string) {
	t.Helper()
	a = start(t, func(c *agent.Config) {
		c.Metrics.Addr = "localhost:0"
		c.Seams.Listen = func(_ context.Context, network, at string) (net.Listener, error) {
			if at != c.Metrics.Addr {
				return net.Listen(network, at)
			}
			l, err := net.Listen(network, "127.0.0.1:0")
			if err == nil {
				addr = l.Addr().String()
			}
			return l, err
		}
		if edit != nil {
			edit(c)
		}
	})
	return a, addr
}

// askPort sends a request such as "GET /metrics" to addr, and follows no redirect. header has
// alternating names and values.
func askPort(t *testing.T, addr, request string, header ...string) (resp *http.Response, body string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	req.Host = req.Header.Get("Host")
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	resp, err = transport.RoundTrip(req)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	return resp, string(raw)
}

func TestMetricsPortServesOnlyMetricsAndProbes(t *testing.T) {
	t.Parallel()
	const token = "0123456789abcdef0123456789abcdef"
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	a, addr := startWithMetricsPort(t, func(c *agent.Config) { c.HTTP.TokenFile = tokenFile })

	if resp, _ := askPort(t, a.HTTPAddr(), "GET /metrics"); resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("the local endpoint's /metrics without the token = %s, want 401", resp.Status)
	}
	resp, body := askPort(t, addr, "GET /metrics", "Host", "a.example.net")
	for _, want := range []string{"\npeer_members{", "\npeer_http_streams 0", `peer_http_requests_total{code="401",route="GET /metrics"} 1`} {
		if !strings.Contains(body, want) {
			t.Errorf("GET /metrics = %s without %q:\n%s", resp.Status, want, body)
		}
	}
	if socket := resp.Header.Get(api.SocketHeader); socket != "" {
		t.Errorf("the response names the socket %s, want no such header", socket)
	}
	for request, want := range map[string]int{
		"GET /livez": 200, "HEAD /readyz": 200,
		"GET /": 404, "GET /page.json": 404, "GET /v1/status": 404, "GET /v1/config": 404, "GET /openapi.json": 404,
		"GET /debug/pprof/": 404, "GET /metrics/": 404, "GET /metrics/../v1/status": 404,
		"POST /metrics": 405, "POST /v1/leave": 405,
	} {
		resp, body := askPort(t, addr, request, "Authorization", "Bearer "+token, "Content-Type", "application/json")
		if resp.StatusCode != want {
			t.Errorf("%s with the token = %s %q, want %d", request, resp.Status, body, want)
		}
	}
}

func TestMetricsPortProbesReturnOnlyTheirVerdict(t *testing.T) {
	t.Parallel()
	_, ready := startWithMetricsPort(t, nil)
	_, notReady := startWithMetricsPort(t, func(c *agent.Config) {
		c.Redis.URL = "unix://" + filepath.ToSlash(filepath.Join("/", "no", "such.sock"))
		c.Ready.RequireRedis = true
	})
	for _, tt := range []struct{ addr, path, want string }{
		{ready, "/readyz", "200 ready\n"},
		{notReady, "/readyz", "503 not ready\n"},
		{notReady, "/livez", "200 live\n"},
	} {
		for _, query := range []string{"", "?verbose", "?verbose=maybe", "?other=1"} {
			for _, accept := range []string{"*/*", "application/json"} {
				resp, body := askPort(t, tt.addr, "GET "+tt.path+query, "Accept", accept)
				if got := fmt.Sprint(resp.StatusCode, " ", body); got != tt.want {
					t.Errorf("GET %s%s, accepting %s = %q, want %q", tt.path, query, accept, got, tt.want)
				}
			}
		}
	}
}

func TestTakenMetricsPortIsReportedByStartAndDoctor(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg := agent.DefaultConfig()
	cfg.Name = "a"
	cfg.Bind = "127.0.0.1:0"
	cfg.HTTP.Addr = "127.0.0.1:0"
	cfg.Metrics.Addr = l.Addr().String()
	a, err := agent.Start(cfg)
	if err == nil {
		a.Kill()
	}
	if want := "Config.Metrics.Addr: " + cfg.Metrics.Addr + " is in use"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("Start = %v, want an error containing %q", err, want)
	}
	d := agent.Diagnose(t.Context(), agent.Sources{Environ: []string{
		"PEER_BIND=127.0.0.1:0", "PEER_HTTP_ADDR=127.0.0.1:0", "PEER_METRICS_ADDR=" + cfg.Metrics.Addr,
	}})
	if !slices.ContainsFunc(d.Findings, func(f api.Finding) bool { return f.Code == "port" && strings.HasPrefix(f.Text, "metrics.addr: ") }) {
		t.Errorf(`findings = %+v, want a "port" finding for metrics.addr`, d.Findings)
	}
}

func TestStopClosesTheMetricsPort(t *testing.T) {
	t.Parallel()
	var port *closeRecorder
	a := start(t, func(c *agent.Config) {
		c.HTTP.Addr = "localhost:0"
		c.Metrics.Addr = "127.0.0.1:0"
		c.Seams.Listen = func(_ context.Context, network, addr string) (net.Listener, error) {
			l, err := net.Listen(network, addr)
			if addr != c.Metrics.Addr || err != nil {
				return l, err
			}
			port = &closeRecorder{Listener: l}
			return port, nil
		}
	})
	if err := a.Stop(t.Context()); err != nil || !port.closed.Load() {
		t.Errorf("Stop = %v, port closed = %v; want nil and true", err, port.closed.Load())
	}
}

type closeRecorder struct {
	net.Listener
	closed atomic.Bool
}

func (l *closeRecorder) Close() error {
	l.closed.Store(true)
	return l.Listener.Close()
}

// In real time, a busy machine can take longer to open the connections than the agent waits for a request. It then
// closes the first ones for their silence, and never needs to evict one.
func TestMetricsPortClientsDoNotUseTheLocalConnections(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		const limit, extra, addr = 256, 20, "127.0.0.1:9180"
		n := w.Start(testcluster.Spec{Name: "a", Config: func(c *agent.Config) { c.Metrics.Addr = addr }})
		var idle []net.Conn
		for range limit + extra {
			c, err := n.Dial(w.Context(), "tcp", addr)
			if err != nil {
				w.Fatal(err)
			}
			defer c.Close()
			idle = append(idle, c)
		}
		scraper := &http.Transport{DialContext: n.Dial}
		defer scraper.CloseIdleConnections()
		resp, err := (&http.Client{Transport: scraper, Timeout: time.Second}).Get("http://" + addr + "/metrics")
		if err != nil || resp.StatusCode != http.StatusOK {
			w.Fatalf("a scrape among idle connections = %v, %v; want 200 within a second", resp, err)
		}
		resp.Body.Close()
		for i, wantOpen := range map[int]bool{0: false, extra: false, extra + 1: true} {
			_ = idle[i].SetReadDeadline(time.Now().Add(time.Millisecond))
			if _, err := io.ReadAll(idle[i]); errors.Is(err, os.ErrDeadlineExceeded) != wantOpen {
				w.Errorf("reading the idle connection %d = %v, want it to be open: %v", i, err, wantOpen)
			}
		}
		resp, err = scraper.RoundTrip(httptest.NewRequestWithContext(w.Context(), "GET", "http://127.0.0.1:7980/metrics", nil))
		if err != nil || resp.Close {
			w.Fatalf("a scrape of the local endpoint = %v, %v; want its connection to stay in the pool", resp, err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		pooledOnly := regexp.MustCompile(`\npeer_http_connections \d\n`).Match(body)
		if !pooledOnly || !strings.Contains(string(body), "\npeer_limit_reached_total{limit=\"connections\"} 0\n") {
			w.Errorf("the local endpoint's metrics count the idle connections or a limit, want neither:\n%s", body)
		}
	})
}
