package httpapi_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// timeUntilClosed returns how long the server keeps c open when nothing is sent.
func timeUntilClosed(t *testing.T, r io.Reader) time.Duration {
	t.Helper()
	began := time.Now()
	if _, err := io.Copy(io.Discard, r); err != nil && !errors.Is(err, io.ErrClosedPipe) {
		t.Fatalf("reading until the server closes the connection failed: %v", err)
	}
	return time.Since(began)
}

func TestIncompleteRequestTimesOut(t *testing.T) {
	tests := []struct {
		name, text string
		after      time.Duration
	}{
		{"nothing", "", 5 * time.Second},
		{"half a line", "GET /li", 5 * time.Second},
		{"half a header", "GET /livez HTTP/1.1\r\nHost: localhost\r\nX: ", 5 * time.Second},
		{"half a body", "POST /v1/join HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{", 10 * time.Second},
		{"a body that nobody reads", "POST /v1/join HTTP/1.1\r\nHost: evil\r\nContent-Length: 100\r\n\r\n{", 10 * time.Second},
		{"idle", "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", 60 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				e := startServer(t, newFakeAgent())
				_, r := e.dialRaw(tt.text)
				// net/http sometimes waits half a second before closing a connection.
				if d := timeUntilClosed(t, r); d < tt.after || d > tt.after+time.Second {
					t.Errorf("the connection stayed open for %v, want %v", d, tt.after)
				}
			})
		})
	}
}

func TestHugeHeaderIsRefused(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent())
		for size, want := range map[int]string{15 << 10: "200", 17 << 10: "431"} {
			c, r := e.dialRaw("GET /livez HTTP/1.1\r\nHost: localhost\r\n")
			go io.WriteString(c, "X: "+strings.Repeat("x", size)+"\r\n\r\n") // the server stops reading an oversized header
			line, err := r.ReadString('\n')
			if err != nil || !strings.Contains(line, want) {
				t.Errorf("GET /livez with a %d-byte header: status line %q, error %v; want status %s", size, line, err, want)
			}
			c.Close()
		}
	})
}

func TestBlockingReadReturnsOnChangeOrTimeout(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		e := startServer(t, a)
		timed := func(target string) (testResponse, time.Duration) {
			began := time.Now()
			got := e.get(target)
			return got, time.Since(began)
		}
		for _, target := range []string{"/v1/members", "/v1/members?index=2", "/v1/members?index=9", "/v1/members?index=3&wait=0s"} {
			if got, d := timed(target); got.code != 200 || d != 0 {
				t.Errorf("GET %s = %d after %v, want 200 immediately", target, got.code, d)
			}
		}
		for target, want := range map[string]time.Duration{
			"/v1/members?index=3":                        30 * time.Second,
			"/v1/members?index=3&wait=7s":                7 * time.Second,
			"/v1/members?index=3&wait=10m":               10 * time.Minute, // longer than the write time-out
			"/v1/members/b?index=3&wait=2s":              2 * time.Second,
			"/v1/members?index=3&wait=1500ms&state=left": 1500 * time.Millisecond,
		} {
			got, d := timed(target)
			if got.code != 200 || d != want || got.header.Get("X-Peer-Index") != "3" {
				t.Errorf("GET %s returned status %d and index %s after %v, want 200 and index 3 after %v", target, got.code, got.header.Get("X-Peer-Index"), d, want)
			}
		}
		time.AfterFunc(4*time.Second, func() { a.emit("failed", "b failed") })
		if got, d := timed("/v1/members?index=3&wait=1m"); d != 4*time.Second || got.header.Get("X-Peer-Index") != "4" {
			t.Errorf("read blocked until a change returned index %s after %v, want index 4 after 4s", got.header.Get("X-Peer-Index"), d)
		}
		// The histogram counts only the four reads that did not block.
		if m := e.get("/metrics").body; !strings.Contains(m, `peer_http_request_seconds_count{route="GET /v1/members"} 4`+"\n") {
			t.Errorf("want the latency histogram to count only the 4 non-blocking reads, got %s", grep(m, "request_seconds_count"))
		}
	})
}

func TestWaitingClientsDoNotBlockOtherRequests(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		e := startServer(t, a, withConnPool(1), func(c *httpserver.Config) { c.ReadWaiters = 500 })
		var wg sync.WaitGroup
		began := time.Now()
		waited := make(chan time.Duration, 1000)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		opened := make(chan int, 1030)
		for range 1030 {
			wg.Go(func() {
				req, _ := http.NewRequestWithContext(ctx, "GET", "http://localhost/v1/events", nil)
				resp, err := e.http.Do(req)
				if err != nil {
					t.Errorf("GET /v1/events failed: %v", err)
					return
				}
				defer resp.Body.Close()
				opened <- resp.StatusCode
				io.Copy(io.Discard, resp.Body) // ends with ctx
			})
		}
		for range 512 { // exceeds the connection limit, and the waiter limit by 12
			wg.Go(func() {
				if r := e.get("/v1/members?index=3&wait=1m"); r.code != 200 || r.header.Get("X-Peer-Index") != "3" {
					t.Errorf("the blocking GET /v1/members returned status %d and index %s, want 200 and index 3", r.code, r.header.Get("X-Peer-Index"))
				}
				waited <- time.Since(began)
			})
		}
		synctest.Wait()
		if got := e.get("/livez"); got.code != 200 {
			t.Errorf("GET /livez = %d, want 200", got.code)
		}
		count := map[int]int{}
		for range len(opened) {
			count[<-opened]++
		}
		if count[200] != 1024 || count[503] != 6 {
			t.Errorf("event stream requests by status = %v, want 1024 with status 200 and 6 with status 503", count)
		}
		cancel()
		wg.Wait()
		close(waited)
		count = map[int]int{}
		for d := range waited {
			count[int(d.Seconds())]++
		}
		if count[60] != 500 || count[1] != 12 {
			t.Errorf("number of reads by seconds waited = %v, want 500 reads at 60s and 12 reads at 1s", count)
		}
		// The stream slots are free again.
		got := e.do(e.http, "HEAD", "/v1/events", "")
		if got.code != 200 {
			t.Errorf("status of a new stream after the others ended = %d, want 200", got.code)
		}
	})
}

// Readers that wait for the same change share one response.
func TestBlockedReadersShareOneResponse(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		a.services = twoServices()
		e := startServer(t, a)
		for _, tt := range []struct {
			target, now string
			change      func(*fakeAgent)
		}{
			{"/v1/members/b?wait=5m&index=3", "4", func(a *fakeAgent) { a.members.Index++; a.reads = 0 }},
			{"/v1/services/web?index=9&wait=5m", "10", func(a *fakeAgent) { a.services.Services[1].Index = 10; a.reads = 0 }},
		} {
			var wg sync.WaitGroup
			for range 300 {
				wg.Go(func() {
					if r := e.get(tt.target); r.code != 200 || r.header.Get("X-Peer-Index") != tt.now {
						t.Errorf("GET %s returned status %d and index %s, want 200 and index %s", tt.target, r.code, r.header.Get("X-Peer-Index"), tt.now)
					}
				})
			}
			synctest.Wait()
			a.change(tt.change)
			wg.Wait()
			a.mu.Lock()
			if a.reads != 1 {
				t.Errorf("GET %s: the agent was queried %d times for 300 clients, want once", tt.target, a.reads)
			}
			a.mu.Unlock()
		}
	})
}

// A thousand stalled clients do not delay a probe by more than a second, wherever they stall.
func TestStalledClientsStarveNobody(t *testing.T) {
	const head = " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
	for name, says := range map[string]string{
		"half a header":                "GET /",
		"no body":                      "POST /v1/join" + head + "Content-Length: 9\r\n\r\n",
		"no body for an unknown route": "POST /x" + head + "Content-Length: 9\r\n\r\n",
		"a body that is refused":       "GET /livez" + head + "Content-Length: 9\r\n\r\n",
		"half a chunk":                 "POST /v1/join" + head + "Transfer-Encoding: chunked\r\n\r\n9\r\n{",
		"an answer that nobody reads":  "GET /livez" + head + "\r\n",
		"a 100 that nobody reads":      "POST /v1/join" + head + "Expect: 100-continue\r\nContent-Length: 9\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				e := startServer(t, newFakeAgent(), withConnPool(100))
				began := time.Now()
				for i := range 1000 {
					c, err := e.tcp.dial(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					defer c.Close()
					if !strings.HasSuffix(name, "nobody reads") {
						go io.Copy(io.Discard, c)
					}
					go io.WriteString(c, says) // the write blocks or fails if the connection is evicted
					if i%100 != 0 {
						continue
					}
					e.http.CloseIdleConnections()
					if got := e.get("/livez"); got.code != 200 || time.Since(began) > time.Second {
						t.Fatalf("GET /livez with %d stalled clients = %d after %v, want 200 within 1s", i, got.code, time.Since(began))
					}
				}
				synctest.Wait()
				time.Sleep(40 * time.Second)
				synctest.Wait()
				if m := e.get("/metrics").body; !strings.Contains(m, "peer_http_connections 1\n") {
					t.Errorf("want 1 connection after the stalled ones timed out, got %s", grep(m, "peer_http_conn"))
				}
			})
		})
	}
}

func grep(text, word string) string {
	var out []string
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, word) {
			out = append(out, line)
		}
	}
	return strings.Join(out, "")
}

func TestIdleConnectionsDoNotDelayProbes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent(), withConnPool(256))
		for range 256 {
			_, r := e.dialRaw("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if line, err := r.ReadString('\n'); err != nil || !strings.Contains(line, "200") {
				t.Fatalf("GET /livez = %q, %v; want 200", line, err)
			}
			go io.Copy(io.Discard, r)
		}
		time.Sleep(time.Second)
		began := time.Now()
		if got := e.get("/livez"); got.code != 200 || time.Since(began) > 0 {
			t.Errorf("GET /livez among idle connections = %d after %v, want 200 immediately", got.code, time.Since(began))
		}
	})
}

func TestDoctorRequestsDoNotDelayProbes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent(), withConnPool(0))
		for range 256 {
			_, r := e.dialRaw("GET /v1/doctor?name=silent HTTP/1.1\r\nHost: localhost\r\n\r\n")
			go io.Copy(io.Discard, r)
		}
		time.Sleep(time.Second)
		began := time.Now()
		if got := e.get("/livez"); got.code != 200 || time.Since(began) > 0 {
			t.Errorf("GET /livez = %d after %v, want 200 immediately", got.code, time.Since(began))
		}
	})
}

func TestBusyConnectionsDoNotDelayProbes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent(), withConnPool(256))
		const request = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
		var clients sync.WaitGroup
		for range 256 {
			c, r := e.dialRaw(request)
			clients.Go(func() {
				for range 40 {
					resp, err := http.ReadResponse(r, nil)
					if err != nil {
						t.Errorf("reading a response on a busy connection failed: %v", err)
						return
					}
					_, _ = io.Copy(io.Discard, resp.Body)
					if resp.Close {
						return
					}
					time.Sleep(50 * time.Millisecond)
					_, _ = io.WriteString(c, request)
				}
			})
		}
		time.Sleep(time.Second + time.Millisecond)
		began := time.Now()
		if got := e.get("/livez"); got.code != 200 || time.Since(began) > 50*time.Millisecond {
			t.Errorf("GET /livez among busy connections = %d after %v, want 200 within 50ms", got.code, time.Since(began))
		}
		clients.Wait()
	})
}

// A connection that has just sent its headers is not evicted as idle.
func TestConnectionAwaitingBodyIsNotEvicted(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent(), withConnPool(0))
		first, r := e.dialRaw("POST /v1/join")
		time.Sleep(time.Second)
		for range 255 {
			e.dialRaw("GET /")
		}
		time.Sleep(time.Second)
		_, _ = io.WriteString(first, " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n")
		synctest.Wait()
		e.get("/livez") // on a new connection
		go io.WriteString(first, "{}")
		readResponse(t, r)
	})
}

func withConnPool(size int) func(*httpserver.Config) {
	return func(c *httpserver.Config) { c.Conns = access.NewPool(size) }
}

// readResponse reads a response, and discards its body.
func readResponse(t *testing.T, r *bufio.Reader) *http.Response {
	t.Helper()
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp
}

// Many clients connect at once and wait before sending a request. All are served, but those that do
// not fit in the pool get "Connection: close".
func TestBurstOfInitiallyIdleConnectionsIsServed(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const pooled = 1000
		e := startServer(t, newFakeAgent(), withConnPool(pooled))
		var conns [pooled + 10]io.Writer
		var readers [len(conns)]*bufio.Reader
		for i := range conns {
			conns[i], readers[i] = e.dialRaw("")
		}
		time.Sleep(3 * time.Second)
		for i, c := range conns {
			_, _ = io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if resp := readResponse(t, readers[i]); resp.StatusCode != 200 || resp.Close != (i >= pooled) {
				t.Fatalf("GET /livez on connection %d: status %d, Response.Close = %v; want 200, and Close only for connections beyond the pool size", i, resp.StatusCode, resp.Close)
			}
		}
	})
}

func TestStalledUploadsAreBounded(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent(), withConnPool(1000))
		large := strings.Repeat(" ", 9000)
		for range 512 {
			_, r := e.dialRaw("POST /x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 60000\r\n\r\n" + large)
			go io.Copy(io.Discard, r)
		}
		synctest.Wait()
		for body, want := range map[string]int{large: 503, "{}": 404} {
			if got := e.do(e.local, "POST", "/x", body); got.code != want {
				t.Errorf("POST of %d bytes while other uploads are stalled: status = %d, want %d", len(body), got.code, want)
			}
		}
		time.Sleep(11 * time.Second)
		if got := e.do(e.local, "POST", "/x", large); got.code != 404 {
			t.Errorf("large POST to an unknown path after the stalled uploads timed out: status = %d, want 404", got.code)
		}
	})
}

func TestALargeBodyIsRefusedBeforeItIsSent(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		e := startServer(t, newFakeAgent())
		began := time.Now()
		_, r := e.dialRaw("POST /v1/join HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 65537\r\n\r\n")
		if line, err := r.ReadString('\n'); err != nil || !strings.Contains(line, "413") || time.Since(began) > 0 {
			t.Errorf("response to an oversized Content-Length = %q, %v after %v; want 413 immediately", line, err, time.Since(began))
		}
	})
}

func TestBusyConnectionsAreNotEvicted(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		release := make(chan struct{})
		a.next = func(httpapi.NextQuery) (api.Next, error) {
			<-release
			return api.Next{Peers: []api.NextPeer{{Name: "b"}}}, nil
		}
		e := startServer(t, a, withConnPool(0))
		var wg sync.WaitGroup
		codes := make(chan int, 300)
		for range 300 {
			wg.Go(func() { codes <- e.get("/v1/next").code })
		}
		synctest.Wait()
		close(release)
		wg.Wait()
		for range 300 {
			if c := <-codes; c != 200 {
				t.Fatalf("one of 300 concurrent requests returned status %d, want 200", c)
			}
		}
	})
}

func TestCloseEndsStreamsAndFinishesRequests(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		slow := make(chan struct{})
		a.next = func(httpapi.NextQuery) (api.Next, error) {
			<-slow
			return api.Next{Peers: []api.NextPeer{{Name: "b"}}}, nil
		}
		e := startServer(t, a)
		resp, err := e.http.Get("http://localhost/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		var blocked, next testResponse
		var blockedFor, streamFor time.Duration
		began := time.Now()
		wg.Go(func() { blocked = e.get("/v1/members?index=3&wait=5m"); blockedFor = time.Since(began) })
		wg.Go(func() { next = e.get("/v1/next") })
		wg.Go(func() {
			if _, err := io.Copy(io.Discard, resp.Body); err != nil { // the stream must end cleanly
				t.Errorf("the stream did not end cleanly: %v", err)
			}
			streamFor = time.Since(began)
			resp.Body.Close()
		})
		time.Sleep(time.Second)
		time.AfterFunc(2*time.Second, func() { close(slow) })
		if err := e.server.Close(t.Context()); err != nil {
			t.Errorf("closing the server failed: %v", err)
		}
		wg.Wait()
		if blocked.code != 200 || blockedFor > 2*time.Second {
			t.Errorf("blocking read returned status %d after %v, want 200 as soon as Close begins", blocked.code, blockedFor)
		}
		if streamFor > 2*time.Second {
			t.Errorf("stream ended after %v, want at most 2s", streamFor)
		}
		if next.code != 200 {
			t.Errorf("status of a request in progress during Close = %d, want 200", next.code)
		}
		if d := time.Since(began); d < 3*time.Second || d > 4*time.Second {
			t.Errorf("Close returned at %v, want 3s to 4s, when the last request ended", d)
		}
		if _, err := e.http.Get("http://localhost/livez"); err == nil {
			t.Error("GET /livez succeeded after Close, want an error")
		}
		if err := e.server.Close(t.Context()); err != nil {
			t.Errorf("the second Close of the server = %v, want nil", err)
		}
	})
}

func TestCloseAbortsRequestsAtItsDeadline(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a := newFakeAgent()
		var ended atomic.Bool
		a.lock = func(ctx context.Context) (api.Locks, error) {
			<-ctx.Done() // block like a stalled Redis until the request ends
			time.Sleep(300 * time.Millisecond)
			ended.Store(true)
			return api.Locks{}, ctx.Err()
		}
		s, tcp := serveOnly(t, a)
		c := clientOf(tcp)
		var wg sync.WaitGroup
		wg.Go(func() {
			if resp, err := c.Get("http://localhost/v1/locks"); err == nil {
				resp.Body.Close()
				t.Error("the hung request got a response, want its connection closed")
			}
		})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		if err := s.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close = %v, want context.DeadlineExceeded", err)
		}
		if d := time.Since(began); d != 2300*time.Millisecond || !ended.Load() {
			t.Errorf("Close took %v, hung request ended = %v; want Close to take 2.3s and to end the request", d, ended.Load())
		}
		wg.Wait()
		c.CloseIdleConnections()
	})
}

func serveOnly(t *testing.T, a fullAgent) (*httpapi.Server, *memListener) {
	t.Helper()
	tcp := newMemListener()
	s, err := httpapi.Start(httpserver.Config{TCP: tcp}, toAgent(a))
	if err != nil {
		t.Fatal(err)
	}
	return s, tcp
}
