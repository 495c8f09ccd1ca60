package balance_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
)

func TestTransportSpreadsRequestsRoundRobin(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, nil, answer(200), answer(200), answer(404))
		for range 9 {
			if _, err := f.get(); err != nil {
				t.Fatal(err)
			}
		}
		hits := f.takeHits()
		slices.Sort(hits)
		expect(t, "nine requests", strings.Join(hits, ","), "a GET,a GET,a GET,b GET,b GET,b GET,c GET,c GET,c GET")
		f.checkNoLeaks()
	})
}

// Peers see the original host and path, and the caller's request is not modified.
func TestTransportPreservesHostAndURL(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		show := func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/moved" {
				http.Redirect(w, r, "/here", http.StatusFound)
				return
			}
			fmt.Fprintf(w, "%s %s", r.Host, r.URL)
		}
		f := newTestService(t, nil, show, show)
		req := request("GET", nil)
		before := fmt.Sprint(req.URL, req.Host, req.Header)
		resp, err := f.tr.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		b, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		expect(t, "by default", string(b), "web /path?q=1")
		if resp.Request != req || fmt.Sprint(req.URL, req.Host, req.Header) != before {
			t.Errorf("the caller's request was modified or replaced: response URL %v, request URL %v", resp.Request.URL, req.URL)
		}
		req.Host = "shop.example.com"
		body, _ := f.send(req)
		expect(t, "with a Host", body, "shop.example.com /path?q=1")
		req.Host = ""
		body, _ = f.send(req)
		expect(t, "without a Host", body, "web /path?q=1")
		req = request("GET", nil)
		req.URL.Host = "WEB"
		if _, err := f.send(req); err != nil {
			t.Error(err)
		}
		f.tr.Services = map[string]*balance.Watch{"Web": f.web} // a capitalized service name
		for _, host := range []string{"Web", "web"} {
			req.URL.Host = host
			if _, err := f.send(req); err != nil {
				t.Errorf("request to host %s for the service Web failed: %v", host, err)
			}
		}

		c := http.Client{Transport: f.tr}
		r, err := c.Get("http://web/moved")
		if err != nil {
			t.Fatal(err)
		}
		b, _ = io.ReadAll(r.Body)
		r.Body.Close()
		expect(t, "after a redirect", string(b), "web /here")
		expect(t, "final URL", r.Request.URL.String(), "http://web/here")

		f.takeHits()
		closed := &closeCounter{Reader: strings.NewReader("x")}
		req = request("PUT", closed)
		req.URL.Host = "web:80"
		if _, err := f.send(req); err == nil || !strings.Contains(err.Error(), "leave it out") || closed.n.Load() != 1 {
			t.Errorf("request to web:80 = %v, want advice to omit the port, and the body closed once", err)
		}
		// A request without a URL fails, even if a Watch is registered under the empty name.
		f.tr.Services[""] = f.web
		req = request("GET", nil)
		req.URL = nil
		if _, err := f.send(req); err == nil || len(f.takeHits()) != 0 {
			t.Errorf("request without a URL = %v, want an error and nothing sent", err)
		}
		// A request to any other host passes through without load balancing.
		req = request("GET", nil)
		req.URL.Host = "10.1.0.1"
		body, err = f.send(req)
		if err != nil || body != "web /path?q=1" || f.takeHits()[0] != "a GET" {
			t.Errorf(`request to an IP address = %q, %v; want it sent directly to peer "a"`, body, err)
		}
		f.checkNoLeaks()
	})
}

// An invalid request is neither retried nor counted as a failure of the peer.
func TestInvalidRequestIsNotRetriedOrBlamedOnPeer(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, nil, answer(200), answer(200))
		f.tr.Base = f.tr.Base.(countingTransport).RoundTripper
		bad := request("GET", nil)
		bad.Header["Bad Name"] = []string{"x"}
		torn := request("PUT", io.MultiReader(strings.NewReader("half"), failingReader{}))
		torn.ContentLength = 100
		again := request("PUT", failingReader{})
		again.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(failingReader{}), nil }
		for name, req := range map[string]*http.Request{"a header": bad, "a body": torn, "a body with GetBody": again} {
			var tried *balance.TriedError
			if _, err := f.send(req); !errors.As(err, &tried) || len(tried.Tries) != 1 {
				t.Errorf("request with an invalid %s: error = %v, want a *TriedError with 1 attempt", name, err)
			}
		}
		synctest.Wait()
		for _, s := range f.web.Explain(selector.Want{}) {
			if s.Strikes != 0 || s.Load != 0 {
				t.Errorf("peer %s = %+v, want no recorded failures and no load", s.ID, s)
			}
		}
		time.Sleep(time.Second) // Go 1.27's server sleeps for 500 ms after an unfinished body, and must end in the bubble
	})
}

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errors.New("no such disk") }

// With no peers, a request fails immediately unless Transport.Wait is set.
func TestRequestWithoutPeersFailsUnlessWaitIsSet(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, nil, answer(200))
		a := f.refusingPeer("a")
		f.set()
		synctest.Wait()
		closed := &closeCounter{Reader: strings.NewReader("x")}
		var none *balance.NoPeersError
		if _, err := f.send(request("PUT", closed)); !errors.As(err, &none) || !errors.Is(err, selector.ErrNoPeers) || closed.n.Load() != 1 {
			t.Errorf("PUT without peers = %v, want a *NoPeersError and the body closed once", err)
		}
		f.tr.Wait = 10 * time.Second
		began := time.Now()
		if _, err := f.get(); !errors.As(err, &none) || errors.Is(err, context.DeadlineExceeded) || time.Since(began) != 10*time.Second {
			t.Errorf("GET with Wait = %v after %v, want a *NoPeersError after 10s", err, time.Since(began))
		}
		time.AfterFunc(5*time.Second, func() { f.set(a) })
		began = time.Now()
		if body, err := f.get(); err != nil || body != "200 by a" || time.Since(began) != 5*time.Second {
			t.Errorf("GET with Wait = %q, %v after %v; want 200 from peer a after 5s", body, err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f.set()
		synctest.Wait()
		if _, err := f.send(request("GET", nil).WithContext(ctx)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("GET with a deadline = %v, want context.DeadlineExceeded", err)
		}
		f.checkNoLeaks()

		// A request made right after startup waits for the first view.
		f.set(a)
		f.down()
		w := f.watch(nil)
		tr := balance.NewTransport(w)
		tr.Base = f.tr.Base
		time.AfterFunc(time.Second, f.up)
		resp, err := tr.RoundTrip(request("GET", nil))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		f.down()
		tr = balance.NewTransport(f.watch(nil))
		began = time.Now()
		if _, err := tr.RoundTrip(request("GET", nil)); !errors.As(err, &none) || none.Agent == nil || time.Since(began) != 5*time.Second {
			t.Errorf("RoundTrip = %v after %v, want a *NoPeersError with the agent's error after 5s", err, time.Since(began))
		}
		f.up()
	})
}

// After a protocol upgrade, the caller can both read from and write to the connection.
func TestUpgradedConnectionIsReadWrite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, nil, func(w http.ResponseWriter, r *http.Request) {
			c, rw, err := http.NewResponseController(w).Hijack()
			if err != nil {
				return
			}
			defer c.Close()
			io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			b := make([]byte, 4)
			io.ReadFull(rw, b)
			c.Write(bytes.ToUpper(b))
		})
		req := request("GET", nil)
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", "echo")
		resp, err := f.tr.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		if got := f.standing("a").Load; got != 1 {
			t.Errorf("load with an upgraded connection = %d, want 1", got)
		}
		io.WriteString(resp.Body.(io.Writer), "ping")
		b, err := io.ReadAll(resp.Body)
		if string(b) != "PING" || err != nil {
			t.Errorf("read from the upgraded connection = %q, %v; want PING", b, err)
		}
		resp.Body.Close()
		f.checkNoLeaks()
	})
}

// The default base transport works over real sockets, and uses the service name as the TLS server
// name.
func TestDefaultTransportUsesServiceAsTLSName(t *testing.T) {
	plain := httptest.NewServer(answer(200))
	defer plain.Close()
	names := make(chan string, 10)
	secure := httptest.NewUnstartedServer(answer(200))
	secure.Config.ErrorLog = discardLog
	secure.TLS = &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		names <- h.ServerName
		return nil, nil
	}}
	secure.StartTLS()
	defer secure.Close()
	for scheme, s := range map[string]*httptest.Server{"http": plain, "https": secure} {
		agent := httptest.NewServer(oneList(s.Listener.Addr().String()))
		defer agent.Close()
		w := start(t, balance.Config{Service: "web", Agent: agent.URL}, nil)
		tr := balance.NewTransport(w)
		tr.Attempts = 1
		resp, err := (&http.Client{Transport: tr}).Get(scheme + "://web/")
		if scheme == "http" {
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		} else if got := <-names; got != "web" || err == nil || !strings.Contains(err.Error(), "certificate") {
			t.Errorf(`TLS server name = %q, error %v; want the name "web" and a certificate error`, got, err)
		}
		tr.CloseIdleConnections()
		w.Close()
	}
}

// Concurrent requests run while peers join, leave and fail. Every request succeeds, and nothing
// leaks.
func TestRequestsSucceedWhileViewsChange(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := newTestService(t, func(c *balance.Config) { c.Policy = selector.LeastLoaded }, answer(200), nil, answer(503), answer(200), reset, answer(200))
		f.tr.Attempts = 6
		all := f.all()
		var sending sync.WaitGroup
		for range 8 {
			sending.Go(func() {
				for range 50 {
					f.tr.RefillBudget() // the churn keeps resetting cool-downs, so retries are frequent
					if body, err := f.send(request("PUT", strings.NewReader("body"))); err != nil || !strings.HasPrefix(body, "200") {
						t.Errorf("PUT = %q, %v; want 200", body, err)
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		for i := range 100 {
			// Remove a different peer each time, but never a.
			f.set(slices.Delete(slices.Clone(all), 1+i%5, 2+i%5)...)
			time.Sleep(time.Millisecond)
		}
		sending.Wait()
		f.checkNoLeaks()
	})
}
