//go:build linux

package clients_test

import (
	"bytes"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const testingPage = "cmd/peer/manual/testing.md"

// testingPageFile returns the page's code block whose first line contains name.
func (h *host) testingPageFile(tag, name string) string {
	programs := h.programsOf(testingPage, tag)
	return programs[slices.IndexFunc(programs, regexp.MustCompile("^.*"+name).MatchString)]
}

// nodeSetUp returns what the page's table says for a test runner.
func nodeSetUp(runner string) string {
	page := must(os.ReadFile("../../" + testingPage))
	return string(regexp.MustCompile(`\| ` + runner + "[ 0-9]*\\| `(.*)`").FindSubmatch(page)[1])
}

// writeNodeShop writes the Node fixture, and two test files with the given text.
func (h *host) writeNodeShop(extension, tests string) {
	check(os.CopyFS(h.path("node_modules/@peerhq/client"), os.DirFS("../../agent/api/node")))
	h.write("package.json", "{}")
	for _, name := range []string{"peer-dev.cjs", "peer-setup.mjs"} {
		h.write(name, h.testingPageFile("js", name))
	}
	h.write("a.test."+extension, tests)
	h.write("b.test."+extension, tests)
}

// pytestCommand writes the page's configuration, and returns the command that runs pytest.
func (h *host) pytestCommand() string {
	h.write("pytest.ini", h.testingPageFile("ini", "pytest.ini"))
	return pythonWithLibraries + " -m pytest -W error::ResourceWarning"
}

// runners has a function for each test runner. It adds the page's fixture to testdata/shop, and returns
// a command that runs the tests with two workers, and the pattern of its summary.
var runners = map[string]func(*host) (command, summary string){
	"pytest-xdist": func(h *host) (string, string) {
		return h.pytestCommand() + " -n 2", "10 passed"
	},
	"pytest-django": func(h *host) (string, string) {
		h.write("settings.py", `INSTALLED_APPS = ["shop"]`) // Django imports it before any conftest.py
		return "DJANGO_SETTINGS_MODULE=settings " + h.pytestCommand() + " -n 2", `(?s)settings: settings.*10 passed`
	},
	"node:test": func(h *host) (string, string) {
		h.writeNodeShop("mjs", `import * as runner from "node:test"; import tests from "./shop.cjs"; tests(runner);`)
		return nodeSetUp("node:test") + " --test-concurrency=2", "pass 12"
	},
	"Vitest": func(h *host) (string, string) {
		h.writeNodeShop("mjs", `import * as runner from "vitest"; import tests from "./shop.cjs"; tests(runner);`)
		h.write("skipped.test.mjs", `import { test } from "vitest"; test.skip("runs no hooks", () => {});`)
		h.write("vitest.config.mjs", "export default { test: { "+nodeSetUp("Vitest")+" } };")
		return h.toolPath("vitest") + " run --maxWorkers=2 --testTimeout=30000", "12 passed"
	},
	"Jest": func(h *host) (string, string) {
		h.writeNodeShop("cjs", `require("./shop.cjs")(globalThis);`)
		h.write("skipped.test.cjs", `test.skip("runs no hooks", () => {});`)
		h.write("jest.config.cjs", "module.exports = { "+nodeSetUp("Jest")+" };")
		return h.toolPath("jest") + " --maxWorkers=2 --testTimeout=30000", "12 passed"
	},
	"go": func(h *host) (string, string) {
		const header = `package shop; import ("bufio"; "os"; "os/exec"; "strings"; "testing"; "github.com/peerhq/peer/agent/api");`
		fixture := h.write("fixture_test.go", header+h.testingPageFile("go", "startAgent"))
		return "go test -C " + testenv.ModuleRoot() + " -count=1 -parallel=2 " + fixture + " " + h.path("shop_test.go"), "^ok"
	},
}

// The host's agent and Redis stand for the real ones, and the environment points to both.
func TestFixturesKeepTestsAwayFromTheRealAgent(t *testing.T) {
	slow.Full(t)
	inEach(t, slices.Sorted(maps.Keys(runners)), func(h *host) {
		check(os.CopyFS(h.dir, os.DirFS("testdata/shop")))
		command, summary := runners[h.language](h)
		h.intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			h.Errorf("the real agent received %s %s", r.Method, r.URL)
			return false
		})
		run := func(peerScript string) ([]byte, error) {
			check(os.Chmod(h.write("peer", "#!/bin/sh\n"+peerScript), 0o700))
			cmd := exec.Command("timeout", "--signal=KILL", "300", "sh", "-c", command)
			cmd.Dir = h.dir
			cmd.Env = slices.Concat(testenv.CleanEnv(), h.env, []string{
				"PEER_REDIS_URL=redis://" + h.redis.Addr(), "PEER_REDIS_MAJORITY_OF=3",
				"PATH=" + h.dir + ":" + os.Getenv("PATH"), "TMPDIR=" + h.dir, "NO_COLOR=1",
				"PYTHONPATH=" + filepath.Join(testenv.ModuleRoot(), "agent/api/python"), "PYTHONDONTWRITEBYTECODE=1",
			})
			return cmd.CombinedOutput()
		}

		out, err := run(`[ $1 != dev ] || echo $$ >>"$TMPDIR/pids"; exec ` + testenv.Binary(h) + ` "$@"`)
		if err != nil || !regexp.MustCompile(summary).Match(out) {
			h.Fatalf("%s: %v, want %q:\n%s", command, err, summary, out)
		}
		pids := strings.Fields(string(must(os.ReadFile(h.path("pids")))))
		if len(pids) < 2 {
			h.Errorf("peer dev was started %d times, want at least once for each worker", len(pids))
		}
		h.await("no peer dev is left", func() bool { return !slices.ContainsFunc(pids, isRunning) })

		out, err = run("echo out of ports >&2; exit 1")
		if err == nil || !bytes.Contains(out, []byte("out of ports")) {
			h.Errorf("with a broken peer dev: %v, want a failure that shows the cause:\n%s", err, out)
		}
		// Every agent tests Redis and records its term when it starts.
		ownKeys := []string{"peer:{peer doctor}:f", "peer:term", "peer:term:notes", "peer:term:fence"}
		for key := range strings.Lines(h.tellRedis("KEYS", "*")) {
			if key = strings.TrimSpace(key); !slices.Contains(ownKeys, key) {
				h.Errorf("the real Redis has the key %q, want only those of its agent", key)
			}
		}
	})
}

func TestPytestPluginIsolatesTestsAndLeavesNoAgent(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		check(os.CopyFS(h.dir, os.DirFS("testdata/shop")))
		check(os.Chmod(h.write("peer", "#!/bin/sh\necho $$ >>pids; exec "+testenv.Binary(h)+` "$@"`), 0o700))
		run := func(command, want string) {
			h.Helper()
			cmd := exec.Command("timeout", "--signal=KILL", "300", "sh", "-c", command)
			cmd.Dir = h.dir
			cmd.Env = slices.Concat(testenv.CleanEnv(), h.env, []string{
				"PATH=" + h.dir + ":" + os.Getenv("PATH"), "TMPDIR=" + h.dir,
				"PYTHONPATH=" + filepath.Join(testenv.ModuleRoot(), "agent/api/python"), "PYTHONDONTWRITEBYTECODE=1",
			})
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
				h.Errorf("the output of %s lacks %q:\n%s", command, want, out)
			}
		}
		run(pythonWithLibraries+" -m pytest -k lost_lock", "fixture 'peer_dev' not found")
		conftest := h.write("conftest.py", `pytest_plugins = ["peerhq.testing"]`)
		run(pythonWithLibraries+" -m pytest", "add `-p peerhq.testing` to addopts")
		check(os.Remove(conftest))

		run(h.pytestCommand(), "10 passed")
		h.write("killed.py", "import os\ndef test_killed(): os.kill(os.getpid(), 9)")
		run(h.pytestCommand()+" killed.py; echo status $?", "status 137")
		pids := strings.Fields(string(must(os.ReadFile(h.path("pids")))))
		if len(pids) != 2 {
			h.Errorf("peer dev was started %d times, want once for each of the two runs with the plugin", len(pids))
		}
		h.await("no peer dev is left", func() bool { return !slices.ContainsFunc(pids, isRunning) })
		if keys := h.tellRedis("KEYS", "*digest*"); keys != "" {
			h.Errorf("the real Redis has the tests' keys %q", keys)
		}
	})
}

func isRunning(pid string) bool {
	_, err := os.Readlink("/proc/" + pid + "/exe") // a zombie has none
	return err == nil
}

func TestPythonMockOfTheTestingPageRuns(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		program := h.write("mocked.py", h.testingPageFile("python", "mocked.py"))
		h.start([]string{"PYTHONPATH=../../agent/api/python"}, "python3", "-B", program).expect("409")
	})
}

func TestPythonIgnoresFreezegunOutsideLinux(t *testing.T) {
	slow.Full(t)
	inEach(t, []string{"python"}, func(h *host) {
		h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), "/usr/bin/python3", "-B", "testdata/frozen_clock.py").expect("held True")
	})
}
