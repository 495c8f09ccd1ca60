//go:build linux

package clients_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestPythonClientWorksUnderWSGIServers(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	const (
		gunicorn = "gunicorn wsgi_app --config python:wsgi_app --preload --workers 2 --bind ADDR"
		uwsgi    = "uwsgi_python3 --module wsgi_app --master --processes 2 --http-socket ADDR"
	)
	for _, server := range []struct {
		name    string
		command string
		// noThreads means that no thread runs between requests, so an idle worker cannot announce itself again.
		noThreads bool
		// leadsAtImport means that the client's threads are already running when the server forks.
		leadsAtImport bool
	}{
		{name: "gunicorn-sync", command: gunicorn},
		{name: "gunicorn-gthread", command: gunicorn + " --threads 4"},
		{name: "gunicorn-gevent", command: gunicorn + " --worker-class gevent"},
		{name: "uwsgi", command: uwsgi, noThreads: true},
		{name: "uwsgi-enable-threads", command: uwsgi + " --enable-threads"},
		{name: "gunicorn-early-leader", command: gunicorn, leadsAtImport: true},
		{name: "uwsgi-early-leader", command: uwsgi + " --enable-threads --py-call-uwsgi-fork-hooks", leadsAtImport: true},
	} {
		t.Run(server.name, func(t *testing.T) {
			inEach(t, []string{"python"}, func(h *host) {
				addr := "127.0.0.1:" + testenv.FreePort()
				h.env = append(h.env, "COUNTER="+h.path("counter"), fmt.Sprint("LEAD_AT_IMPORT=", server.leadsAtImport))
				p := h.startPythonServer(strings.Fields(strings.Replace(server.command, "ADDR", addr, 1))...)
				p.expect("ready", "ready")
				h.checkWSGIApp(addr)

				p.signal(syscall.SIGHUP)
				p.expect("ready", "ready")
				h.checkWSGIApp(addr)

				if !server.noThreads {
					h.restartAgent(syscall.SIGTERM)
					h.awaitHealth("passing")
				}
				p.killWithWorkers()
				h.awaitHealth("critical")
			})
		})
	}
}

func TestClientWarnsIfUsedBeforeUWSGIForksWithoutHooks(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	const warning = " was called before uWSGI forked.*--py-call-uwsgi-fork-hooks.*"
	warned := []string{"announce" + warning, "lead" + warning, "leading"}
	silent := []string{"leading"}
	for name, tt := range map[string]struct {
		options string
		want    []string
	}{
		"master":     {"--module early_app --master", warned},
		"no master":  {"--module early_app --processes 2", warned},
		"fork hooks": {"--module early_app --master --py-call-uwsgi-fork-hooks", silent},
		"lazy apps":  {"--module early_app --master --lazy-apps", silent},
		"mule":       {"--mule=testdata/early_app.py --master", silent},
	} {
		t.Run(name, func(t *testing.T) {
			inEach(t, []string{"python"}, func(h *host) {
				line := "uwsgi_python3 --enable-threads --socket " + h.path("uwsgi.sock") + " " + tt.options
				h.startPythonServer(strings.Fields(line)...).expect(tt.want...)
			})
		})
	}
}

func (h *host) checkWSGIApp(addr string) {
	h.Helper()
	h.write("counter", "0")
	h.getConcurrently("http://"+addr+"/slow", 2)
	h.getConcurrently("http://"+addr+"/count", 40)
	if got := string(must(os.ReadFile(h.path("counter")))); got != "40" {
		h.Errorf("the counter is %s after 40 requests, want 40", got)
	}
	if got := h.health(); got != "passing" {
		h.Errorf("got the health %q, want one passing instance", got)
	}
}

func (h *host) getConcurrently(url string, count int) {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	var requests sync.WaitGroup
	for range count {
		requests.Go(func() {
			response, err := client.Get(url)
			if err != nil {
				h.Error(err)
				return
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				h.Errorf("GET %s = %s, want 200", url, response.Status)
			}
		})
	}
	requests.Wait()
}

// startPythonServer starts a program in a process group of its own, so that its workers end with the test.
func (h *host) startPythonServer(line ...string) *process {
	if _, err := exec.LookPath(line[0]); err != nil {
		testenv.Unavailable(h, line[0], "no "+line[0]+" on the PATH")
	}
	env := slices.Concat(h.env, []string{"PYTHONPATH=../../agent/api/python:testdata", "PYTHONDONTWRITEBYTECODE=1"})
	p := h.start(env, append([]string{"setsid"}, line...)...)
	h.Cleanup(p.killWithWorkers)
	return p
}

func (p *process) killWithWorkers() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }
