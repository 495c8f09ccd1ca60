//go:build linux

package clients_test

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestAdaptersRepeatOnlySafeRequests(t *testing.T) {
	const (
		repeated = "200 good.*"
		failed   = `error .*service .*\(127.0.0.1:\d+\): .*`
	)
	busy := respondWith(http.StatusServiceUnavailable)
	cases := []struct {
		name, method, header string
		stream               bool
		fault                http.HandlerFunc // nil: the port is closed
		want                 string
	}{
		{name: "unsent-post", method: "POST", want: repeated},
		{name: "unsent-stream", method: "POST", stream: true, want: repeated},
		{name: "sent-post", method: "POST", fault: hangUp, want: failed},
		{name: "sent-patch", method: "PATCH", fault: hangUp, want: failed},
		{name: "busy-post", method: "POST", fault: busy, want: "503 refused"},
		{name: "post-with-key", method: "POST", header: "Idempotency-Key", fault: hangUp, want: repeated},
		{name: "post-with-x-key", method: "POST", header: "X-Idempotency-Key", fault: busy, want: repeated},
		{name: "sent-put", method: "PUT", fault: hangUp, want: repeated},
		{name: "sent-stream", method: "PUT", stream: true, fault: hangUp, want: failed},
		{name: "bad-gateway", method: "PUT", fault: respondWith(http.StatusBadGateway), want: repeated},
		{name: "gateway-timeout", method: "PUT", fault: respondWith(http.StatusGatewayTimeout), want: repeated},
		{name: "server-error", method: "PUT", fault: respondWith(http.StatusInternalServerError), want: "500 refused"},
	}
	inEach(t, adapters("go"), func(h *host) {
		p := h.startAdapter()
		for _, tt := range cases {
			instances := h.startBackends(tt.name, "bad-"+tt.name, "good-"+tt.name)
			bad := instances[0]
			good := instances[1]
			bad.behave(tt.fault)
			if tt.fault == nil {
				bad.kill()
			}
			call := h.callOwnedBy(tt.name, bad)
			call.Method = tt.method
			call.Body = "one order"
			call.Stream = tt.stream
			if tt.header != "" {
				call.Headers[tt.header] = "7"
			}
			h.Log(tt.name)
			p.request(call, tt.want)

			got := good.requests()
			if tt.want != repeated && len(got) > 0 {
				h.Errorf("%s: the request was sent to a second instance", tt.name)
			}
			if tt.want == repeated && (len(got) != 1 || got[0].body != call.Body) {
				h.Errorf("%s: the second instance got %v, want one request with the whole body", tt.name, got)
			}
		}
	})
}

// All 20 requests have one key, so all are in flight at the instance that fails.
func TestAdaptersFailNoGetWhenOneOfThreeInstancesFails(t *testing.T) {
	const inFlight = 20
	faults := []string{"kill", "freeze"}
	if slow.FullEnabled() {
		faults = append(faults, "busy", "restart")
	}
	inEach(t, adapters("go"), func(h *host) {
		for _, fault := range faults {
			victim := h.startBackends(fault, fault+"-victim", fault+"-a", fault+"-b")[0]
			call := h.callOwnedBy(fault, victim)
			if fault == "freeze" {
				call.Client.TimeoutMS = 3000
			}
			strike := make(chan struct{})
			victim.behave(func(w http.ResponseWriter, r *http.Request) {
				select {
				case <-strike:
					w.WriteHeader(http.StatusServiceUnavailable)
				case <-r.Context().Done():
				}
			})
			p := h.startAdapter() // with a full budget
			for range inFlight {
				p.send(call.String())
			}
			if fault != "freeze" {
				h.await("all requests are in flight", func() bool { return len(victim.requests()) == inFlight })
			}
			switch fault {
			case "kill":
				victim.kill()
			case "busy":
				close(strike)
			case "restart":
				victim.kill()
				victim.behave(nil)
				victim.listen(victim.Listener.Addr().String())
				victim.Start()
			}
			for range inFlight {
				p.expect("200 " + fault + "-[ab]")
			}
			if fault == "restart" {
				h.await("the new server gets requests", func() bool { return p.request(call, "200 .*") == "200 restart-victim" })
			}
			p.exits()
		}
	})
}

func TestAdaptersLimitRetriesWhenAllInstancesFail(t *testing.T) {
	const calls, saved = 50, 21
	inEach(t, adapters("go"), func(h *host) {
		web := h.startBackends("web", "a", "b", "c")
		for _, b := range web {
			b.behave(respondWith(http.StatusServiceUnavailable))
		}
		began := time.Now()
		p := h.startAdapter()
		for range calls {
			p.request(httpCall{}, "503 refused")
		}
		retries := len(web[0].requests()) + len(web[1].requests()) + len(web[2].requests()) - calls
		earned := (calls + int(time.Since(began).Seconds())) / 10
		if retries < saved+calls/10-1 || retries > saved+earned {
			h.Errorf("%d calls were retried %d times, want %d times and once more for every ten calls or seconds", calls, retries, saved)
		}

		for _, b := range web {
			b.behave(hangUp)
		}
		spent := regexp.MustCompile("not retried.* because too many requests are failing")
		h.await("an error names the budget", func() bool { return spent.MatchString(p.request(httpCall{Method: "PUT", Body: "x"}, "error .*")) })

		// A refused connection costs no budget.
		for _, b := range web {
			b.kill()
		}
		allRefused := regexp.MustCompile(`(a \(127.0.0.1:\d+\): [^;]*(?i:refused|failed).*){3}`)
		h.await("an error lists three tries", func() bool { return allRefused.MatchString(p.request(httpCall{}, "error .*")) })
	})
}

// Go's Transport reports to a selector of its own, which its package tests.
func TestAdaptersReportEachTryToTheAgent(t *testing.T) {
	inEach(t, adapters(), func(h *host) {
		p := h.startAdapter()
		for _, tt := range []struct {
			id              string
			behavior        http.HandlerFunc
			keyed           bool
			strike, latency bool
		}{
			{id: "healthy", latency: true},
			{id: "not-found", behavior: respondWith(http.StatusNotFound)},
			{id: "broken", behavior: respondWith(http.StatusInternalServerError), strike: true},
			{id: "broken-with-key", behavior: respondWith(http.StatusInternalServerError), keyed: true},
			{id: "busy-with-key", behavior: respondWith(http.StatusServiceUnavailable), keyed: true, strike: true},
			{id: "silent", behavior: hangUp, strike: true},
			{id: "cut", behavior: cutBody, strike: true},
		} {
			b := h.startBackends("web", tt.id)[0]
			b.behave(tt.behavior)
			h.registerBackend("web", b, tt.id)
			if !tt.strike { // a reported success must clear this
				check(h.client.Report(h.Context(), api.NextReport{Service: "web", Name: "a", ID: tt.id}))
			}
			call := httpCall{Client: httpClient{Tags: []string{tt.id}, Keyed: tt.keyed}, Headers: map[string]string{"X-User": "anna"}}
			h.await(fmt.Sprintf("the agent knows the outcome at %+v", tt), func() bool {
				p.request(call, `\d+ .*|error .*`)
				got := h.standing(tt.id)
				return (got.Strikes > 0) == tt.strike && (got.LatencyMS != nil) == tt.latency
			})
		}
	})
}
