//go:build linux

package clients_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// runDocs runs each README code block that is written in the host's language. Each program must
// call the sample service and print the fence of the "report" lock.
func (h *host) runDocs() {
	h.startBackends("dev-shards", "live", "dead")[1].kill()
	interpreter := map[string]string{"python": pythonWithLibraries, "node": "node"}[h.language]
	tag := map[string]string{"python": "python", "node": "js"}[h.language]
	for _, program := range h.programsOf("README.md", tag) {
		p := h.start(h.env, interpreter, h.write("program.mjs", program))
		p.exits()
		p.expect("live", ".*fence "+h.tellRedis("GET", "peer:{report}:f"))
	}
}

// programsOf returns the page's code blocks with the given language tag.
func (h *host) programsOf(page, tag string) (programs []string) {
	text := string(must(os.ReadFile(filepath.Join(testenv.ModuleRoot(), page))))
	for _, block := range regexp.MustCompile("(?ms)^```"+tag+"\n(.*?)^```").FindAllStringSubmatch(text, -1) {
		programs = append(programs, block[1])
	}
	if len(programs) == 0 {
		h.Fatalf("%s has no %s", page, tag)
	}
	return programs
}

func TestPythonManualPageProgramsRun(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") }))
		defer web.Close()
		port := netip.MustParseAddrPort(web.Listener.Addr().String()).Port()
		check(h.client.Register(h.Context(), "web", api.Registration{ID: "dead", Port: 1}))
		check(h.client.Register(h.Context(), "web", api.Registration{ID: "live", Port: port}))
		h.env = append(h.env, "PYTHONPATH=../../agent/api/python")

		outputs := [][]string{
			{"serving on port 8000"},
			{"hello"},
			{"hello"},
			{`writing page 0 with fence \d+`, "writing page 1 .*", "writing page 2 .*"},
			{"holding report"},
			{"sending the digest", ""},
			{`relaying with fence \d+`},
			{`calling 127.0.0.1:\d+ with fence \d+`},
		}
		programs := h.programsOf("cmd/peer/manual/python.md", "python")
		programs = slices.DeleteFunc(programs, usesLock("scheduler")) // see period_test.go
		programs = slices.DeleteFunc(programs, watchesMembers)        // see liveness_test.go
		if len(programs) != len(outputs) {
			h.Fatalf("the page has %d programs, and the test knows %d", len(programs), len(outputs))
		}
		for i, program := range programs {
			p := h.start(h.env, pythonFor(program), "-B", h.write("program.py", program))
			p.exits()
			p.expect(outputs[i]...)
		}
	})
}

// pythonFor returns the Python on the PATH, unless the program needs an HTTP library.
func pythonFor(program string) string {
	if regexp.MustCompile(`(?m)^import (requests|httpx)$`).MatchString(program) {
		return pythonWithLibraries
	}
	return "python3"
}

func TestDocumentedClientProgramsRun(t *testing.T) {
	inEach(t, []string{"python", "node"}, func(h *host) {
		source := filepath.Join(testenv.ModuleRoot(), "agent/api", h.language)
		h.env = append(h.env, "PYTHONPATH="+source, "PYTHONDONTWRITEBYTECODE=1")
		check(os.MkdirAll(h.path("node_modules/@peerhq"), 0o700))
		check(os.Symlink(source, h.path("node_modules/@peerhq/client")))
		h.runDocs()
	})
}

// Every installation method yields a package that includes type information and can run the
// documented programs. The test uses no package index, so pip builds with the system's setuptools.
func TestEveryInstallMethodYieldsAWorkingTypedPackage(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	const pip = `/usr/bin/python3 -m pip install -q --no-index --no-build-isolation --target . `
	const typed = `; test -e peerhq/py.typed`
	for name, way := range map[string]struct{ language, script string }{
		"clone":   {"python", pip + `./clone/agent/api/python` + typed},
		"git URL": {"python", pip + `"git+file://$PWD/clone#subdirectory=agent/api/python"` + typed},
		"wheel":   {"python", `"$0/.ci/release-clients" .; ` + pip + `peerhq-*.whl` + typed},
		"tarball": {"node", `"$0/.ci/release-clients" .; echo {} >package.json; npm install --offline --no-audit ./peerhq-client-*.tgz
			test -e node_modules/@peerhq/client/types.d.ts`},
	} {
		t.Run(name, func(t *testing.T) {
			inEach(t, []string{way.language}, func(h *host) {
				const clone = `mkdir -p clone/agent; cp -r "$0/agent/api" clone/agent
					(cd clone; git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test)` + "\n"
				cmd := exec.Command("sh", "-ec", clone+way.script, testenv.ModuleRoot())
				cmd.Dir = h.dir
				if out, err := cmd.CombinedOutput(); err != nil {
					h.Fatalf("the installation command failed: %v\n%s", err, out)
				}
				h.runDocs()
			})
		})
	}
}

func TestPackagesHaveTheVersionOfPeer(t *testing.T) {
	read := func(file string) string { return string(must(os.ReadFile("../../" + file))) }
	version := regexp.MustCompile(`sourceVersion = "v(.*)"`).FindStringSubmatch(read("cmd/peer/internal/cli/cmd_version.go"))[1]
	for file, want := range map[string]string{
		"agent/api/node/package.json":         fmt.Sprintf(`"version": %q`, version),
		"agent/api/python/peerhq/__init__.py": fmt.Sprintf(`__version__ = %q`, strings.Replace(version, "-dev", ".dev0", 1)),
		"agent/api/python/pyproject.toml":     fmt.Sprintf(`version = %q`, strings.Replace(version, "-dev", ".dev0", 1)),
	} {
		if !strings.Contains(read(file), want) {
			t.Errorf("%s lacks %s", file, want)
		}
	}
}

// stopServer sends SIGTERM to one of the manual's servers. Other hosts learn of that a moment later, so
// the server must leave the rotation first, and keep listening for a second.
func (h *host) stopServer(server *process, service string) {
	h.Helper()
	query := api.NextQuery{Service: service}
	addr := fmt.Sprint("127.0.0.1:", must(h.client.Next(h.Context(), query)).Peers[0].Port)
	signalled := time.Now()
	server.signal(syscall.SIGTERM)
	h.await("the server stops listening", func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	listened := time.Since(signalled)
	if _, err := h.client.Next(h.Context(), query); err == nil || listened < time.Second {
		h.Errorf("the port closed after %v, and then Next = %v; want at least 1s, and no instance", listened, err)
	}
	server.exits()
}
