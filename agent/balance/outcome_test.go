package balance_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
)

// The Transport reports each peer's failures and latencies to the selector.
func TestTransportReportsFailuresAndLatency(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		slow := func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(40 * time.Millisecond)
			answer(200)(w, r)
		}
		half := func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "100")
			io.WriteString(w, "half")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
		f := newTestService(t, nil, slow, nil, half, slow, slow, slow)
		var broken int
		for range 12 {
			if _, err := f.get(); err != nil {
				broken++
				if !errors.Is(err, io.ErrUnexpectedEOF) {
					t.Error(err)
				}
			}
		}
		if broken != 1 {
			t.Errorf("%d responses were truncated, want only 1 before the failing peer is avoided", broken)
		}
		for name, cools := range map[string]bool{"a": false, "b": true, "c": true, "d": false} {
			s := f.standing(name)
			if (s.Strikes == 1) != cools || (s.Tier == selector.Cooling) != cools {
				t.Errorf("state of peer %s = %+v; want (cooling down after 1 recorded failure) = %v", name, s, cools)
			}
			if !cools && s.Latency != 40*time.Millisecond {
				t.Errorf("peer %s: latency %v, want 40ms", name, s.Latency)
			}
		}
		f.checkNoLeaks()
	})
}

// A request counts as load until the caller has finished with the response body.
func TestRequestCountsAsLoadUntilBodyIsDone(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, func(c *balance.Config) { c.Policy = selector.LeastLoaded }, answer(200), answer(200))
		first, err := f.tr.RoundTrip(request("GET", nil))
		if err != nil {
			t.Fatal(err)
		}
		busy := first.Header.Get("Peer")
		if got := f.standing(busy).Load; got != 1 {
			t.Errorf("load with an open response body = %d, want 1", got)
		}
		for range 5 {
			if body, err := f.get(); err != nil || body == "200 by "+busy {
				t.Errorf("GET = %q, %v; want a response from the idle peer", body, err)
			}
		}
		first.Body.Close()
		f.checkNoLeaks()
	})
}

// A request is not retried after its context ends. An expired deadline counts as a failure of the
// peer, but a cancellation does not.
func TestRequestIsNotRetriedAfterContextEnds(t *testing.T) {
	for name, c := range map[string]struct {
		ctx     func() (context.Context, context.CancelFunc)
		handler http.HandlerFunc
		err     error
		blamed  bool
		hits    int
	}{
		"cancelled before": {func() (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			return ctx, cancel
		}, hang, context.Canceled, false, 0},
		"cancelled": {func() (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(time.Second, cancel)
			return ctx, cancel
		}, hang, context.Canceled, false, 1},
		"deadline": {func() (context.Context, context.CancelFunc) {
			return context.WithTimeout(context.Background(), time.Second)
		}, hang, context.DeadlineExceeded, true, 1},
		"cancelled while the answer comes": {func() (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(time.Second, cancel)
			return ctx, cancel
		}, func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, "half")
			w.(http.Flusher).Flush()
			hang(w, r)
		}, context.Canceled, false, 1},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newTestService(t, nil, c.handler, c.handler)
			ctx, cancel := c.ctx()
			defer cancel()
			closed := &closeCounter{Reader: strings.NewReader("body")}
			req := request("PUT", closed).WithContext(ctx)
			req.GetBody = func() (io.ReadCloser, error) { return http.NoBody, nil }
			_, err := f.send(req)
			if !errors.Is(err, c.err) {
				t.Errorf("request error = %v, want %v", err, c.err)
			}
			var tried *balance.TriedError
			if errors.As(err, &tried) && len(tried.Tries) != 1 {
				t.Errorf("the request was retried after its context ended, want 1 attempt; error: %v", err)
			}
			synctest.Wait()
			if hits := f.takeHits(); len(hits) != c.hits {
				t.Errorf("requests received = %q, want %d", hits, c.hits)
			}
			if got := f.standing("a").Strikes+f.standing("b").Strikes > 0; got != c.blamed {
				t.Errorf("the request was recorded as a peer failure = %v, want %v", got, c.blamed)
			}
			if closed.n.Load() != 1 {
				t.Errorf("the request's body was closed %d times, want once", closed.n.Load())
			}
			f.checkNoLeaks()
		})
	}
}

// Both http.Client.Timeout and TryTimeout produce errors whose Timeout method returns true.
func TestTimeoutErrorsImplementTimeout(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, nil, hang)
		c := http.Client{Transport: f.tr, Timeout: time.Second}
		_, err := c.Get("http://web/")
		var timeout interface{ Timeout() bool }
		if !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Errorf("Get with Client.Timeout = %v, want an error whose Timeout() is true", err)
		}
		f.tr.TryTimeout = time.Second
		c.Timeout = 0
		_, err = c.Get("http://web/")
		if !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Errorf("Get with TryTimeout = %v, want an error whose Timeout() is true", err)
		}
	})
}

// TryTimeout limits the wait for a hung peer, but does not cut off a slow response body.
func TestPerAttemptTimeoutAppliesToHungPeerButNotToSlowBody(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		slowBody := func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, "200 ")
			w.(http.Flusher).Flush()
			time.Sleep(10 * time.Second)
			io.WriteString(w, "at last")
		}
		f := newTestService(t, nil, hang, slowBody, slowBody)
		f.tr.TryTimeout = time.Second
		for range 3 {
			began := time.Now()
			body, err := f.get()
			if err != nil || body != "200 at last" || time.Since(began) > 12*time.Second {
				t.Errorf("GET = %q, %v after %v; want the whole slow body within 12s", body, err, time.Since(began))
			}
		}
		if f.standing("a").Strikes == 0 {
			t.Error("the hung peer has no recorded failures, want at least 1")
		}
		hits := strings.Join(f.takeHits(), ",")
		if strings.Count(hits, "a GET") > 2 {
			t.Errorf(`requests received = %s, want at most 2 at the hung peer "a"`, hits)
		}
		f.checkNoLeaks()
	})
}

// If the dial times out, nothing has been sent, so even a POST is retried on another peer.
func TestPostIsRetriedAfterDialTimeout(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, nil, nil, answer(200))
		f.net.Isolate(f.net.Host("10.1.0.1"))
		f.tr.Base = f.tr.Base.(countingTransport).RoundTripper
		f.tr.TryTimeout = time.Second
		for range 2 {
			body := io.NopCloser(strings.NewReader("body"))
			if got, err := f.send(request("POST", body)); err != nil || got != "200 by b" {
				t.Errorf("POST = %q, %v; want 200 from peer b", got, err)
			}
		}
		expect(t, "requests received", strings.Join(f.takeHits(), ","), "b POST body,b POST body")
		if f.standing("a").Strikes != 1 {
			t.Errorf("unreachable peer a = %+v, want 1 recorded failure (Strikes)", f.standing("a"))
		}
	})
}

// Closing a response body in the middle of a read does not count as a failure of the peer.
func TestClosingBodyMidReadIsNotAPeerFailure(t *testing.T) {
	peer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		hang(w, r)
	}))
	peer.EnableHTTP2 = true
	peer.StartTLS()
	t.Cleanup(peer.Close)
	agent := httptest.NewServer(oneList(peer.Listener.Addr().String()))
	t.Cleanup(agent.Close)
	w := start(t, balance.Config{Service: "web", Agent: agent.URL}, nil)
	tr := balance.NewTransport(w)
	tr.Base = peer.Client().Transport
	c := http.Client{Transport: tr}
	blamed := 0
	for range 100 {
		resp, err := c.Get("https://web/")
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() { defer close(done); _, _ = io.Copy(io.Discard, resp.Body) }()
		time.Sleep(2 * time.Millisecond)
		resp.Body.Close()
		<-done
		if w.Explain(selector.Want{})[0].Strikes > 0 {
			blamed++
		}
	}
	if blamed > 0 {
		t.Errorf("%d of 100 streams that the caller closed count as failures of the peer", blamed)
	}
}
