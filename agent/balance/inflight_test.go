package balance_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/memnet"
)

// Peer a suffers a fault while serving requests that take a minute. If its host is down, the
// requests are aborted within seconds. Otherwise they run to completion.
func TestInFlightRequestsAbortOnlyIfHostIsDown(t *testing.T) {
	const cut, requests = "its host is down", 30 // more than the retry budget
	powerOff := func(h *memnet.Host, _ *http.Server) { h.PowerOff() }
	stop := func(_ *memnet.Host, s *http.Server) { go s.Shutdown(context.Background()) }
	for _, c := range []struct {
		name, method, path string
		before             bool // inject the fault before the requests start
		fault              func(*memnet.Host, *http.Server)
		becomes            string // a's new entry in the agent's list; see instance
		want               string
	}{
		{name: "power off, GET", fault: powerOff, becomes: "a?", want: "by b"},
		{name: "power off, POST", method: "POST", fault: powerOff, becomes: "a?", want: cut},
		{name: "power off, stream", path: "stream", fault: powerOff, becomes: "a?", want: cut},
		{name: "black-holed dial, POST", method: "POST", before: true, fault: powerOff, becomes: "a?", want: "by b"},
		{name: "only the agent fails", method: "POST", becomes: "a?", want: "by a"},
		{name: "only the agent fails, stream", path: "stream", becomes: "a?", want: "by a"},
		{name: "the agent fails, the instance stops gracefully", fault: stop, becomes: "a?", want: "by a"},
		{name: "drained", method: "POST", becomes: "a!", want: "by a"},
		{name: "deregistered", fault: stop, becomes: "z", want: "by a"},
	} {
		for _, h2 := range []bool{false, true} {
			bubble(t, fmt.Sprint(c.name, "/h2=", h2), func(t *testing.T) {
				var protocols http.Protocols
				protocols.SetHTTP1(!h2)
				protocols.SetUnencryptedHTTP2(h2)
				f := &testService{fakeAgent: newFakeAgent(t, "a=10.1.0.1:80"), trafficLog: &trafficLog{}}
				serve := func(name, addr string, takes time.Duration) *http.Server {
					l, err := f.net.Host(addr).ListenContext(t.Context(), "tcp", ":80")
					if err != nil {
						t.Fatal(err)
					}
					s := &http.Server{ErrorLog: discardLog, Protocols: &protocols, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
						if r.URL.Path == "/stream" {
							w.(http.Flusher).Flush()
						}
						after(takes, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "by "+name) })(w, r)
					})}
					go s.Serve(l)
					t.Cleanup(func() { s.Close() })
					return s
				}
				a := serve("a", "10.1.0.1", time.Minute)
				serve("b", "10.1.0.2", 0)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				base := &http.Transport{Protocols: &protocols, DialContext: f.host.DialContext}
				defer base.CloseIdleConnections()
				f.web = f.watch(nil)
				f.tr = balance.NewTransport(f.web)
				f.tr.OwnBudget()
				f.tr.Base = countingTransport{base, f.trafficLog}
				if c.before {
					c.fault(f.net.Host("10.1.0.1"), a)
				}
				began := time.Now()
				var wg sync.WaitGroup
				for range requests {
					wg.Go(func() {
						req, _ := http.NewRequestWithContext(ctx, cmp.Or(c.method, "GET"), "http://web/"+c.path, nil)
						got, err := f.send(req)
						if err != nil {
							got = err.Error()
						}
						took := time.Since(began)
						gaveUpLate := c.want != "by a" && took > 4*time.Second
						if !strings.HasSuffix(got, c.want) || gaveUpLate {
							t.Errorf("the request returned %q after %v, want the suffix %q (within 4s if aborted)", got, took, c.want)
						}
					})
				}
				time.Sleep(time.Second)
				if c.fault != nil && !c.before {
					c.fault(f.net.Host("10.1.0.1"), a)
				}
				f.set(c.becomes+"=10.1.0.1:80", "b=10.1.0.2:80")
				wg.Wait()
				f.checkNoLeaks()
				if n := f.web.InFlight(); n != 0 {
					t.Errorf("InFlight() = %d, want 0", n)
				}
				f.net.Host("10.1.0.1").Restart() // resets the remaining connections
				time.Sleep(5 * time.Minute)
			})
		}
	}
}
