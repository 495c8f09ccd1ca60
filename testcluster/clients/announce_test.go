//go:build linux

package clients_test

import (
	"syscall"
	"testing"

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
				h.Errorf("after worker %d has closed: got %q, want %q", i, got, want)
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

func TestExceptionEndsAnAnnouncementAsACrash(t *testing.T) {
	inEach(t, []string{"python", "asyncio"}, func(h *host) {
		h.announce().call("raise", "error LockLost without a fix")
		h.awaitHealth("critical")
	})
}
