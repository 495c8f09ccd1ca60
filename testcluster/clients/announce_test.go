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
)

// health returns the health of all instances of web, joined together.
func (h *host) health() (all string) {
	group, _ := h.client.Service(h.Context(), "web", api.ServicesQuery{})
	for _, instance := range group.Instances {
		all += string(instance.Health)
	}
	return all
}

func (h *host) awaitHealth(want string) {
	h.Helper()
	h.await("the health of web is "+want, func() bool { return h.health() == want })
}

func (h *host) announce() *process {
	h.Helper()
	p := h.drive("announce")
	p.expect("announced")
	return p
}

func TestWorkersShareAnInstance(t *testing.T) {
	inEach(t, packages, func(h *host) {
		workers := []*process{h.announce(), h.announce()}
		must(h.client.Next(h.Context(), api.NextQuery{Service: "web", ServiceTags: []string{"canary"}}))
		for i, want := range []string{"passing", ""} {
			workers[i].input.Close()
			workers[i].expect("closed")
			if got := h.health(); got != want {
				h.Errorf("after worker %d has closed: health = %q, want %q", i, got, want)
			}
			workers[i].exits()
		}
	})
}

func TestAnnouncementLivesAsLongAsItsProcess(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.announce()
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			h.restartAgent(signal)
			h.awaitHealth("passing")
		}
		p.end(syscall.SIGKILL)
		h.awaitHealth("critical")
	})
}

func TestExceptionMarksTheInstanceCritical(t *testing.T) {
	inEach(t, []string{"python", "asyncio"}, func(h *host) {
		h.announce().call("raise", "error LockLost without a fix")
		h.awaitHealth("critical")
	})
}

func TestOptionalAnnouncementStartsWithoutAnAgent(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.agent.end(syscall.SIGTERM)
		p := h.drive("announce", "optional")
		p.expect("announced")
		closedEarly := h.drive("announce", "optional")
		closedEarly.exits()
		closedEarly.expect("announced", "closed")
		h.startAgent()
		h.awaitHealth("passing")
		p.exits()
		if got := h.health(); got != "" {
			h.Errorf("the instance is still listed as %s, want it removed", got)
		}
		if warnings := strings.Count(string(must(os.ReadFile(p.stderr))), "failed to announce"); warnings != 1 {
			h.Errorf("stderr has %d \"failed to announce\" warnings, want 1", warnings)
		}
	})
}

// The process closes its announcement and exits while a request to announce it again is in flight.
// Unless it releases that hold, the agent takes the exit for a crash.
func TestCloseDuringAReconnectRemovesTheInstance(t *testing.T) {
	inEach(t, packages, func(h *host) {
		var holds, releases atomic.Int32
		h.intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if strings.HasSuffix(r.URL.Path, "/release") {
				releases.Add(1)
				return false
			}
			attempt := holds.Add(1)
			if attempt == 1 {
				return refuse(w, api.KindStopping)
			}
			time.Sleep(300 * time.Millisecond) // a slow agent
			return false
		})
		p := h.drive("announce", "optional")
		p.expect("announced")
		h.await("the client reconnects", func() bool { return holds.Load() > 1 })
		p.exits()
		if got := h.health(); got != "" || releases.Load() == 0 {
			h.Errorf("health = %q after %d releases, want the instance released and removed", got, releases.Load())
		}
	})
}

func TestOptionalAnnouncementRegistersIfTheAgentIsRunning(t *testing.T) {
	inEach(t, packages, func(h *host) {
		var full atomic.Bool
		h.intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			return full.Load() && refuse(w, api.KindTooManyStreams)
		})
		h.drive("announce", "optional").expect("announced")
		if got := h.health(); got != "passing" {
			h.Errorf("the call returned while the instance's health was %q, want passing", got)
		}
		full.Store(true)
		h.drive("announce", "optional").expect("error Unavailable too-many-streams")
	})
}
