package webapps

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// edit replaces text in the host's copy of the example.
func (h *host) edit(file, from, to string) {
	path := filepath.Join(h.dir, file)
	text, err := os.ReadFile(path)
	must(h.w.TB, err)
	if !strings.Contains(string(text), from) {
		h.w.Fatalf("%s does not contain %s", file, from)
	}
	must(h.w.TB, os.WriteFile(path, []byte(strings.Replace(string(text), from, to, 1)), 0o600))
}

// The new release crashes while it loads. The reload must fail, so that it goes to no other host.
func TestReloadFailsWithAReleaseThatCannotStart(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *testcluster.World) {
		s := startHosts(w, 1, nil)
		h := s.hosts[0]
		h.edit("app.py", "import httpx", "import missing")
		h.edit("app.cjs", `require("express")`, `require("missing")`)
		for _, svc := range services {
			if output, err := h.shell(readmeLine(w.TB, h.dir, svc.reload)).CombinedOutput(); err == nil {
				w.Errorf("the reload of %s succeeded, want a failure:\n%s", svc.name, output)
			}
		}
		found, err := h.Client().Service(w.Context(), fastapi.name, api.ServicesQuery{})
		if err != nil || len(found.Instances) != 1 || !found.Instances[0].Draining {
			w.Errorf("the instances of fastapi are %+v, %v; want one that is drained", found.Instances, err)
		}
	})
}

// In the new release, the job needs a second lock, which the leader holds.
func TestScheduledJobLogsALockTimeoutOfItsOwn(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *testcluster.World) {
		s := startHosts(w, 1, nil)
		h := s.hosts[0]
		h.edit("app.py", `record("job", period)`, `await agent.lock("fastapi/leader", wait=0).acquire()`)
		h.edit("app.cjs", `record("job", period)`, `agent.acquire("express/leader", { wait: 0 })`)
		for _, svc := range services {
			h.run(svc.reload)
		}
		for _, svc := range services {
			s.await(svc.name+" logs the failed job", func() error {
				output, _ := os.ReadFile(filepath.Join(h.dir, svc.name+".out"))
				if !strings.Contains(string(output), "failed to run the job") {
					return fmt.Errorf("the output is %q", output)
				}
				return nil
			})
		}
	})
}
