//go:build linux

package clients_test

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const (
	recipeWorkers = 3
	startsLeading = `leading with fence \d+`
	stopsLeading  = "stopped leading"
)

func TestGunicornRecipeSurvivesWorkerRecycling(t *testing.T) {
	slow.Full(t)
	inEach(t, []string{"python"}, func(h *host) {
		p, url := h.startGunicornRecipe("--max-requests=3")
		h.requestUntilReplaced(url, h.awaitCandidates())
		p.expect(stopsLeading, startsLeading)

		// These requests use up several generations of workers, which must boot without an agent.
		h.agent.end(syscall.SIGTERM)
		h.getConcurrently(url, 20)
		h.startAgent()
		h.awaitShop()
		h.awaitCandidates()
	})
}

func TestGunicornRecipeCallsAService(t *testing.T) {
	slow.Full(t)
	inEach(t, []string{"python"}, func(h *host) {
		h.startBackends("web", "live", "dead")[1].kill()
		_, url := h.startGunicornRecipe("--preload")
		h.getConcurrently(strings.Replace(url, "/health", "/orders", 1), 20)
	})
}

func TestGunicornRecipeReloadsAndStops(t *testing.T) {
	slow.Full(t)
	inEach(t, []string{"python"}, func(h *host) {
		p, url := h.startGunicornRecipe()
		old := h.awaitCandidates()
		p.signal(syscall.SIGHUP)
		h.requestUntilReplaced(url, old)
		p.expect(stopsLeading, startsLeading)

		h.awaitShop()
		h.stopServer(p, "shop")
		rest := must(io.ReadAll(p.lines))
		if !regexp.MustCompile("^(" + stopsLeading + "\n" + startsLeading + "\n)*" + stopsLeading + "\n$").Match(rest) {
			h.Errorf("the leaders overlapped or were cut off:\n%s", rest)
		}
		if left := h.shop(); len(left) != 0 {
			h.Errorf("the instance is still listed: %+v", left)
		}
		h.await("the lock is free", func() bool { return h.lock("outbox").Holder == nil })
	})
}

// startGunicornRecipe runs the gunicorn example on a free loopback port, and waits until
// the application is serving and one worker is the leader.
func (h *host) startGunicornRecipe(options ...string) (p *process, url string) {
	if err := exec.Command(pythonWithLibraries, "-c", "import flask, gunicorn, requests").Run(); err != nil {
		testenv.Unavailable(h, "flask", "needs python3-flask, python3-requests and gunicorn")
	}
	port := testenv.FreePort()
	onLoopback := strings.NewReplacer("8000", port, "0.0.0.0", "127.0.0.1")
	for _, name := range []string{"app.py", "gunicorn.conf.py"} {
		source := must(os.ReadFile("../../cmd/peer/examples/gunicorn/" + name))
		h.write(name, onLoopback.Replace(string(source)))
	}
	check(os.Symlink(filepath.Join(testenv.ModuleRoot(), "agent/api/python/peerhq"), h.path("peerhq")))
	// With these timeouts, gunicorn cannot hide a hanging worker by killing it.
	line := []string{"env", "-C", h.dir, pythonWithLibraries, "-m", "gunicorn", "--timeout=600", "--graceful-timeout=600"}
	p = h.startPythonServer(append(line, options...)...)
	p.expect(startsLeading)
	h.awaitShop()
	return p, "http://127.0.0.1:" + port + "/health"
}

// candidates returns the process ids of the workers that lead or wait to lead.
func (h *host) candidates() (pids []int) {
	lock := h.lock("outbox")
	if lock.Holder != nil {
		pids = append(pids, lock.Holder.PID)
	}
	for _, waiter := range lock.Waiters {
		pids = append(pids, waiter.PID)
	}
	return pids
}

func (h *host) awaitCandidates() (pids []int) {
	h.Helper()
	h.await("all workers campaign", func() bool {
		pids = h.candidates()
		return len(pids) == recipeWorkers
	})
	return pids
}

// requestUntilReplaced sends requests until the old workers have exited. The instance must stay listed meanwhile.
// Its health is ignored, because its check can time out on a busy machine.
func (h *host) requestUntilReplaced(url string, old []int) {
	h.Helper()
	h.await("the old workers exit", func() bool {
		h.getConcurrently(url, recipeWorkers)
		if got := h.shop(); len(got) != 1 {
			h.Fatalf("instances of the service \"shop\" = %+v, want exactly one", got)
		}
		return !slices.ContainsFunc(old, func(pid int) bool { return syscall.Kill(pid, 0) == nil })
	})
	h.awaitCandidates()
}

func (h *host) shop() []api.ServiceInstance {
	group, _ := h.client.Service(h.Context(), "shop", api.ServicesQuery{})
	return group.Instances
}

func (h *host) awaitShop() {
	h.Helper()
	h.await("shop is in rotation", func() bool {
		_, err := h.client.Next(h.Context(), api.NextQuery{Service: "shop"})
		return err == nil
	})
}
