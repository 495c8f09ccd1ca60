//go:build linux

package clients_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/slow"
)

var guides = []string{"python", "node"}

// A webServer is an instance of web on the test's host.
type webServer struct {
	delay    atomic.Int64 // a time.Duration
	requests atomic.Int64 // without health checks
}

// startWeb registers a server with the check that the manual recommends. It responds to everything
// but that check with status.
func (h *host) startWeb(id string, status int, delay time.Duration) *webServer {
	s := &webServer{}
	s.delay.Store(int64(delay))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			s.requests.Add(1)
			w.WriteHeader(status)
		}
		retry.Sleep(r.Context(), time.Duration(s.delay.Load()))
	}))
	h.Cleanup(server.Close)
	check(h.client.Register(h.Context(), "web", api.Registration{
		ID: id, Port: netip.MustParseAddrPort(server.Listener.Addr().String()).Port(),
		Check: &api.ServiceCheck{HTTP: server.URL + "/health", IntervalMS: 2000, TimeoutMS: 5000},
	}))
	h.await(id+" is in rotation", func() bool { return h.standing(id).Rank >= 0 })
	return s
}

func (h *host) standing(id string) api.Standing {
	all := must(h.client.Next(h.Context(), api.NextQuery{Service: "web", Explain: true})).Explain
	return all[slices.IndexFunc(all, func(s api.Standing) bool { return s.ID == id })]
}

// startCaller runs the guide's recipe for calling a service. Each line of input starts a call, which
// prints "ok" or "failed" when it ends.
func (h *host) startCaller(policy string) *process {
	if h.language == "node" {
		recipe, _, _ := strings.Cut(nodePagePrograms()["call.mjs"], "\nconst response")
		recipe = strings.NewReplacer(
			"@peerhq/client", must(filepath.Abs("../../agent/api/node/index.js")),
			"timeout:", fmt.Sprintf("policy: %q, timeout:", policy)).Replace(recipe)
		return h.start(h.env, "node", h.write("caller.mjs", recipe+`
import { createInterface } from "node:readline";
createInterface({ input: process.stdin }).on("line", async () => {
  const response = await web("/").catch(console.error);
  console.log(response?.status === 200 ? "ok" : "failed");
});`))
	}
	recipe, _, _ := strings.Cut(h.programsOf("cmd/peer/manual/python.md", "python")[1], "\nprint(")
	recipe = strings.Replace(recipe, "timeout=", fmt.Sprintf("policy=%q, timeout=", policy), 1)
	return h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), pythonWithLibraries, "-B", h.write("caller.py", recipe+`
import concurrent.futures, os, sys
threads = concurrent.futures.ThreadPoolExecutor(64)
for _ in sys.stdin:
    call = threads.submit(lambda: session.get("http://web/").raise_for_status())
    call.add_done_callback(lambda call: os.write(1, b"failed\n" if call.exception() else b"ok\n"))`))
}

func TestReportNeverFailsItsCaller(t *testing.T) {
	inEach(t, guides, func(h *host) {
		check(h.client.Register(h.Context(), "web", api.Registration{Port: 8000}))
		program := map[string][]string{"python": {"python3", "-B", "testdata/report.py"}, "node": {"node", "testdata/report.mjs"}}[h.language]
		h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), append(program, fmt.Sprint(h.agent.cmd.Process.Pid))...).exits()
		if got := h.standing("web").Strikes; got != 0 {
			h.Errorf("failures counted after reports about instances that were never picked = %d, want 0", got)
		}
	})
}

func TestRecipeReportsEachInstanceOfAHostSeparately(t *testing.T) {
	inEach(t, guides, func(h *host) {
		h.startWeb("broken", http.StatusInternalServerError, 0)
		h.startWeb("healthy", http.StatusOK, 0)
		refusing := h.startWeb("refusing", http.StatusNotFound, 0)
		caller := h.startCaller("round_robin")
		h.await("broken has a strike, and healthy a latency", func() bool {
			caller.call("", "ok|failed")
			return refusing.requests.Load() >= 3 && h.standing("broken").Strikes > 0 && h.standing("healthy").LatencyMS != nil
		})
		if got := h.standing("refusing"); got.Strikes != 0 || got.LatencyMS != nil {
			h.Errorf("outlier state after 404 responses = %+v, want no failure and no latency recorded", got)
		}
	})
}

func TestAllInstancesAreOfferedIfAllFail(t *testing.T) {
	inEach(t, guides, func(h *host) {
		servers := map[string]*webServer{}
		for _, id := range []string{"a", "b", "c"} {
			servers[id] = h.startWeb(id, http.StatusServiceUnavailable, 0)
		}
		caller := h.startCaller("round_robin")
		for range 10 {
			caller.call("", "failed")
		}
		for id, s := range servers {
			if got := s.requests.Load(); got != 10 {
				h.Errorf("server %s received %d requests, want 10", id, got)
			}
		}
	})
}

func TestListsOfferASlowInstanceIfNoOtherIsLeft(t *testing.T) {
	inEach(t, guides, func(h *host) {
		instances := h.startBackends("web", "slow", "healthy")
		late := instances[0]
		probe := &api.ServiceCheck{HTTP: late.URL, IntervalMS: 1000, TimeoutMS: 500, Rise: 1, Fall: 1}
		check(h.client.Register(h.Context(), "web", api.Registration{ID: late.id, Port: late.port(), Check: probe}))
		h.await("the new check has passed", func() bool { return len(late.requests()) > 0 && h.standing(late.id).Rank >= 0 })
		late.behave(func(_ http.ResponseWriter, r *http.Request) { retry.Sleep(r.Context(), time.Second) })
		h.await("the instance is slow", func() bool {
			all := must(h.client.Service(h.Context(), "web", api.ServicesQuery{})).Instances
			return slices.ContainsFunc(all, func(i api.ServiceInstance) bool { return i.Slow })
		})

		watch := h.drive("watch", "web")
		watch.expect(fmt.Sprint("ports ", instances[1].port()))
		check(h.client.Deregister(h.Context(), "healthy"))
		watch.expect(fmt.Sprint("ports ", late.port()))
		h.drive("calls").call("instances", fmt.Sprint(late.port()))
	})
}

func TestFastestPolicyAvoidsASlowInstance(t *testing.T) {
	slow.Full(t)
	inEach(t, guides, func(h *host) {
		h.startWeb("a", http.StatusOK, 10*time.Millisecond)
		h.startWeb("b", http.StatusOK, 10*time.Millisecond)
		sluggish := h.startWeb("c", http.StatusOK, time.Second)
		caller := h.startCaller("fastest")
		for range 200 {
			caller.call("", "ok")
		}
		got := sluggish.requests.Load()
		h.Logf("the slow instance got %d of 200 calls", got)
		if got > 30 {
			h.Errorf("the slow instance got %d of 200 calls, want less than half of its share", got)
		}
	})
}

// One of three servers freezes under ten calls a second, until its check takes it out of rotation.
func TestDocumentedCallerSurvivesAHungServer(t *testing.T) {
	slow.Full(t)
	inEach(t, guides, func(h *host) {
		const responseTime = 300 * time.Millisecond
		h.startWeb("a", http.StatusOK, responseTime)
		h.startWeb("b", http.StatusOK, responseTime)
		frozen := h.startWeb("c", http.StatusOK, responseTime)
		caller := h.startCaller("round_robin")
		tick := time.Tick(100 * time.Millisecond)
		const calls = 300
		for i := range calls {
			if i == 40 {
				frozen.delay.Store(int64(time.Hour))
				frozen.requests.Store(0)
			}
			caller.send("")
			<-tick
		}
		for range calls {
			caller.expect("ok")
		}
		h.Logf("%s: %d calls were slow, because they tried the frozen server first", h.language, frozen.requests.Load())
	})
}
