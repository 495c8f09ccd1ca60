//go:build linux

package clients_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The driver forks without running Python's fork hooks, as uWSGI does. The child must not inherit
// or release the parent's lock.
func TestForkWithoutHooksKeepsTheParentsLock(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		p := h.drive("fork-without-hooks")
		fence := p.acquired()
		p.expect("parent's False", "shared 0", "own True", lockLost)
		if lock := h.lock("demo"); lock.Holder == nil || lock.Fence != fence {
			h.Errorf("the lock after the child has left the block: %+v, want it still held with the same fence", lock)
		}
	})
}

// Calls must not import modules lazily. If a process forks while another thread is importing a
// module, the child hangs as soon as it needs that module.
func TestPythonCallsDoNotImportModulesLazily(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		h.drive("late-imports").expect(`imported \[\]`)
		h.intercept(func(http.ResponseWriter, *http.Request) bool { return false }) // over TCP
		h.drive("late-imports").expect(`imported \[\]`)
	})
}

func TestPythonAgentObjectCanBePickled(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) { h.drive("pickled").expect("shared 0 of 1") })
}

func TestGrantOfAnotherLockIsRejected(t *testing.T) {
	inEach(t, packages, func(h *host) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"name":"other","lease":"r1","fence":1,"ttl_ms":60000,"expires_in_ms":60000,"elapsed_ms":0}`)
		}))
		defer server.Close()
		h.env = []string{"PEER_HTTP_ADDR=" + server.URL}
		h.drive("lock", "demo", forMinute, "0", exclusive).expect("error Unavailable bad-answer")
	})
}
