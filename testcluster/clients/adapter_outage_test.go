//go:build linux

package clients_test

import (
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestAdaptersKeepCallingWhileTheAgentIsDead(t *testing.T) {
	inEach(t, adapters("go"), func(h *host) {
		web := h.startBackends("web", "a", "b", "c")
		owned := h.callOwnedBy("web", web[0])
		p := h.startAdapter()
		p.request(owned, "200 a")
		p.request(httpCall{}, "200 .")

		h.agent.end(syscall.SIGKILL)
		web[0].kill()
		web[1].behave(respondWith(http.StatusServiceUnavailable))
		for range 30 {
			p.request(httpCall{}, "200 c")
		}
		if h.language != "go" { // which has its own ring and selector
			p.request(owned, "error .*the agent at .*")
			if got := strings.Count(string(must(os.ReadFile(p.stderr))), "using the last known instances"); got != 1 {
				h.Errorf("the outage was logged %d times, want once", got)
			}
		}

		h.startAgent()
		h.startBackends("web", "new")
		h.await("the adapter follows the agent again", func() bool { return p.request(httpCall{}, "200 .*") == "200 new" })
	})
}

func TestAdaptersAskAFrozenAgentOnlyOnceASecond(t *testing.T) {
	inEach(t, adapters(), func(h *host) {
		h.startBackends("web", "a")
		var frozen atomic.Bool
		var questions atomic.Int64
		h.intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if !frozen.Load() {
				return false
			}
			if r.Method == http.MethodGet {
				questions.Add(1)
				<-r.Context().Done()
			}
			return true
		})
		p := h.startAdapter()
		p.request(httpCall{}, "200 a")
		frozen.Store(true)
		began := time.Now()
		for range 30 {
			p.request(httpCall{}, "200 a")
		}
		if limit := 1 + int64(time.Since(began).Seconds()); questions.Load() > limit {
			h.Errorf("30 calls asked the frozen agent %d times, want at most %d", questions.Load(), limit)
		}
	})
}

func TestAdaptersDoNotUndoADrainWhileTheAgentIsDown(t *testing.T) {
	inEach(t, adapters(), func(h *host) {
		h.startBackends("web", "a")
		var down atomic.Bool
		h.intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			return down.Load() && refuse(w, api.KindTooManyStreams) // an error that no call waits for
		})
		p := h.startAdapter()
		p.request(httpCall{}, "200 a")
		check(h.client.Drain(h.Context(), "web", "a test"))
		h.await("the adapter sees the drain", func() bool { return p.request(httpCall{}, "200 a|error .*drain.*") != "200 a" })
		down.Store(true)
		p.request(httpCall{}, "error .*refused by the test.*")
	})
}

// Each step is a time in seconds, a command, and after ">" what it prints. See testdata/memory.py.
var memoryScenarios = map[string]string{
	"answers are repeated in turn": `
		0 answer a b c; 0.1 answer b c a; 0.2 answer a c b
		1 recall > b c a; 1 recall > a c b; 1 recall > a b c; 1 recall > b c a`,
	"only the last second counts": `
		0 answer drained; 0.5 answer a; 1.2 answer b
		300 recall > b a; 300 recall > a b`,
	"no peer clears the answers": `
		0 answer a; 0.1 answer; 0.2 recall >; 0.2 ready > false
		0.3 answer b; 0.4 recall > b`,
	"a failed instance comes last for ten seconds": `
		0 answer a b; 1 failed a; 10.9 recall > b a; 11.1 recall > a b`,
	"an instance is forgotten after ten minutes without a success": `
		0 answer a b c; 500 responded 200 a; 500 responded 404 b
		599 recall > a b c; 601 recall > a; 1099 recall > a; 1101 recall >`,
	"one call a second asks, and one warns": `
		0 answer a; 0 ask > true; 1 absent > true; 1.5 ask > false; 2.1 ask > true; 2.2 ask > false
		2.3 absent > false; 3.4 answer a; 3.4 ask > true; 3.5 absent > true`,
	"an idle process first waits for the agent": `
		0 ready > false; 0 answer a; 4.9 ready > true; 5.1 ready > false; 10 absent > true; 100 ready > true`,
}

func TestAdapterMemoryFollowsItsRules(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for language, driver := range map[string][]string{"python": {"python3", "-uB", "testdata/memory.py"}, "node": {"node", "testdata/memory.mjs"}} {
		t.Run(language, func(t *testing.T) {
			h := &host{T: t, dir: t.TempDir()}
			p := h.start([]string{"PYTHONPATH=../../agent/api/python"}, driver...)
			for name, scenario := range memoryScenarios {
				for step := range strings.SplitSeq(strings.ReplaceAll("0 reset"+scenario, "\n", ";"), ";") {
					command, want, _ := strings.Cut(strings.TrimSpace(step), " >")
					if got := p.call(command, ".*"); got != "done"+want {
						t.Errorf("%s: %q printed %q, want %q", name, command, got, "done"+want)
					}
				}
			}
		})
	}
}
