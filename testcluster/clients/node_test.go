//go:build linux

package clients_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// inNodeProject runs a scenario on a host whose directory has the installed package, the files of
// testdata/node and the programs of the manual page.
func inNodeProject(t *testing.T, scenario func(*host)) {
	inEach(t, []string{"node"}, func(h *host) {
		check(os.CopyFS(h.dir, os.DirFS("testdata/node")))
		check(os.CopyFS(h.path("node_modules/@peerhq/client"), os.DirFS("../../agent/api/node")))
		h.write("package.json", "{}")
		for name, text := range nodePagePrograms() {
			h.write(name, text)
		}
		scenario(h)
	})
}

// nodePagePrograms returns the programs of the manual page by the file name in their first line.
func nodePagePrograms() map[string]string {
	programs := map[string]string{}
	page := string(must(os.ReadFile("../../cmd/peer/manual/node.md")))
	for _, rest := range strings.Split(page, "```js\n")[1:] {
		text, _, _ := strings.Cut(rest, "```")
		comment, _, _ := strings.Cut(text, "\n")
		programs[strings.TrimPrefix(comment, "// ")] = text
	}
	return programs
}

func (h *host) toolPath(name string) string {
	path, err := exec.LookPath(name)
	if err != nil {
		testenv.Unavailable(h, name, "no "+name+" on the PATH: see .ci/install.sh")
	}
	return path
}

// runTool runs a command in the host's directory, and fails the test unless it succeeds.
func (h *host) runTool(name string, args ...string) {
	h.Helper()
	cmd := exec.Command("timeout", append([]string{"--signal=KILL", "420", h.toolPath(name)}, args...)...)
	cmd.Dir = h.dir
	cmd.Env = slices.Concat(testenv.CleanEnv(), h.env, []string{"TMPDIR=" + h.dir})
	if out, err := cmd.CombinedOutput(); err != nil {
		h.Errorf("running %s %s failed: %v\n%s", name, args, err, out)
	}
}

func TestNodePackageLoadsAndSupportsSignalsAndBatches(t *testing.T) {
	inNodeProject(t, func(h *host) { h.runTool("node", "package.mjs") })
}

// withoutProxy is for programs that call fetch themselves. Unlike our client, a recent Node's fetch
// uses the dead proxy in the drivers' environment.
const withoutProxy = "http_proxy="

func TestNodeClientHandlesSignals(t *testing.T) {
	inNodeProject(t, func(h *host) { h.runTool("env", withoutProxy, "node", "signals.mjs") })
}

func TestNodeFetcherBehavesLikeFetch(t *testing.T) {
	inNodeProject(t, func(h *host) { h.runTool("node", "fetcher.mjs") })
}

func TestNodeBatchKeepsItsLocks(t *testing.T) {
	inNodeProject(t, func(h *host) { h.runTool("node", "busy.mjs", testenv.Binary(h)) })
}

func TestNodeThreadRenewsInSpiteOfTrouble(t *testing.T) {
	inNodeProject(t, func(h *host) {
		var programs []*process
		for _, trouble := range []string{"removed-directory", "failed-thread", "address-limit", "tight-address-limit"} {
			programs = append(programs, h.start(h.env, "env", "--chdir", h.dir, "node", "thread.mjs", trouble))
		}
		for _, p := range programs {
			p.expect("kept")
			p.exits()
		}
	})
}

func TestNodeManualPageProgramsRun(t *testing.T) {
	inNodeProject(t, func(h *host) {
		unused := nodePagePrograms()
		run := func(name string) *process {
			delete(unused, name)
			return h.start(append(h.env, "HOST=127.0.0.1", "PORT=0"), "node", h.path(name))
		}
		server := run("server.cjs")
		h.awaitHealth("passing")
		deadPort := uint16(must(strconv.Atoi(testenv.FreePort())))
		check(h.client.Register(h.Context(), "web", api.Registration{ID: "dead", Port: deadPort}))
		for range 2 {
			run("call.mjs").expect(`hello from \d+`)
		}
		check(h.client.Deregister(h.Context(), "dead"))
		h.stopServer(server, "web")
		h.awaitHealth("")

		delete(unused, "publish.mjs") // signals.mjs imports it
		delete(unused, "hosts.mjs")   // see liveness_test.go
		run("acquire.mjs").expect(`{"name":"report","fence":"\d+","held":true}`)
		for _, want := range []string{"sending", "skipped"} {
			job := run("digest.mjs")
			job.expect(want)
			job.exits()
		}

		leader := run("leader.mjs")
		leader.expect("polling the outbox")
		standby := run("leader.mjs")
		h.awaitWaiters("outbox", 1)
		leader.signal(syscall.SIGTERM)
		leader.exits()
		standby.expect("polling the outbox")

		h.write("scheduler.mjs", strings.Replace(unused["scheduler.mjs"], "PERIOD = 60_000", "PERIOD = 250", 1))
		scheduler := run("scheduler.mjs")
		scheduler.expect(`sending the digest for \d+`)
		run("scheduler.mjs")
		h.awaitWaiters("scheduler", 1)

		elsewhere := []string{"orders.cjs"}
		if left := slices.Sorted(maps.Keys(unused)); !slices.Equal(left, elsewhere) {
			h.Errorf("the manual's programs that were not run = %s, want only that of the Jest test: %s", left, elsewhere)
		}
	})
}

// startDev starts peer dev at the address in the host's environment, and waits until it is ready.
func (h *host) startDev() {
	h.start(append(h.env, "TMPDIR="+h.dir), testenv.Binary(h), "dev", "--nodes", "1")
	h.start(h.env, "sh", "-c", `until "$0" health --ready; do sleep 0.1; done`, testenv.Binary(h)).exits()
}

func TestNodeClientWorksUnderJest(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		h.env = []string{"PEER_HTTP_ADDR=127.0.0.1:" + testenv.FreePort()}
		const keepsErrors = `test("errors", () => expect(new LockTimeout()).toBeInstanceOf(require("@peerhq/client").PeerError));`
		h.write("mocked.test.cjs", h.testingPageFile("js", "mocked.test.cjs")+keepsErrors)
		h.runTool("jest", "mocked.test.cjs")
		h.startDev()
		h.runTool("jest", "orders.test.cjs")
		h.runTool("jest", "--env=jsdom", "--runInBand", "orders.test.cjs", "jsdom.test.cjs")
	})
}

func TestNodeClientWorksWithHTTPMocks(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		h.env = []string{"PEER_HTTP_ADDR=127.0.0.1:" + testenv.FreePort(), "NODE_PATH=" + os.Getenv("NODE_PATH")}
		h.startDev()
		for _, library := range []string{"nock", "msw"} {
			if err := exec.Command("node", "-e", "require.resolve(process.argv[1])", library).Run(); err != nil {
				testenv.Unavailable(h, library, "no "+library+" in NODE_PATH: see .ci/install.sh")
			}
			h.runTool("node", "intercepted.mjs", library)
		}
	})
}

// A bundle has none of the package's files beside it, and its functions may have been rewritten.
func TestBundledNodeClientKeepsItsLockWhileBlocked(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		for format, output := range map[string]string{"cjs": "out/app.cjs", "esm": "out/app.mjs"} {
			h.runTool("esbuild", "blocked.mjs", "--bundle", "--platform=node", "--minify", "--keep-names", "--format="+format, "--outfile="+output)
			h.runTool("node", output)
		}
	})
}

func TestNodeClientWorksWithTypeScript(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		h.write("typed.mts", string(must(os.ReadFile(h.path("typed.ts")))))
		const common = "--strict --skipDefaultLibCheck --target es2022 --lib es2022,dom,esnext.disposable "
		for _, mode := range []struct{ flags, output string }{
			{"--module commonjs typed.ts", "typed.js"},
			{"--module node16 typed.ts", "typed.js"},
			{"--module nodenext typed.mts", "typed.mjs"},
			{"--module esnext --moduleResolution bundler typed.mts", "typed.mjs"},
		} {
			h.runTool("tsc", strings.Fields(common+mode.flags)...)
			p := h.start(h.env, "node", h.path(mode.output))
			p.expect("8000 report true", "leading", "0 instances")
			p.exits()
		}
		// The type declarations also compile in a project that lacks Symbol.asyncDispose.
		h.runTool("tsc", "--strict", "--skipDefaultLibCheck", "--noEmit", "--target", "es2020", "node_modules/@peerhq/client/types.d.ts")
	})
}

// runIsolated runs a shell script, with arg as $0, in its own namespaces. Its processes exit with
// the test and have no outside network access.
func (h *host) runIsolated(script, arg string) {
	h.Helper()
	namespaces := []string{"--net", "--pid", "--mount-proc", "--fork", "--kill-child"}
	if err := exec.Command("unshare", append(namespaces, "ip", "link")...).Run(); err != nil {
		testenv.Unavailable(h, "netns", "needs root and ip")
	}
	h.runTool("unshare", append(namespaces, "sh", "-ec", "ip link set lo up; "+script, arg)...)
}

func TestNodeClientWorksUnderNextJS(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		check(os.CopyFS(h.dir, os.DirFS("../../cmd/peer/examples/nextjs")))
		h.env = append(h.env, "NEXT_TELEMETRY_DISABLED=1", "HOME="+h.dir, "NODE_USE_ENV_PROXY=0")
		// The bundler does not follow symbolic links that lead out of the project.
		h.runIsolated(`for name in $(ls "$0"); do
				mkdir "node_modules/$name"
				mount --bind "$0/$name" "node_modules/$name"
			done
			node nextjs.mjs`, filepath.Join(h.toolPath("next"), "../.."))
		h.awaitHealth("")
	})
}

func TestNodeClientWorksUnderPM2(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		h.write("touch", "") // without this file, pm2 checks for updates at its first start
		h.env = append(h.env, "PM2_HOME="+h.dir, "PM2_DISABLE_VERSION_CHECK=true", "PM2_NO_INTERACTION=true",
			"HOST=127.0.0.1", "PORT=8000", "NODE_USE_ENV_PROXY=0")
		page := string(must(os.ReadFile("../../cmd/peer/manual/node.md")))
		h.env = append(h.env, "START="+regexp.MustCompile(`(?m)^    pm2 (start .*)`).FindStringSubmatch(page)[1])
		respond := regexp.MustCompile(`response\.end\(.*?\)`)
		h.write("server.cjs", respond.ReplaceAllString(nodePagePrograms()["server.cjs"], "setTimeout(() => $0, 1000)"))
		h.agent.end(syscall.SIGTERM) // its check could not reach the server in the namespace
		h.env = append(h.env, "PEER="+testenv.Binary(h), "PEER_CONFIG="+os.DevNull)
		h.runIsolated(`PEER_HTTP_ADDR=none "$PEER" agent --bind=127.0.0.1:7946 --socket="$PWD/peer.sock" --data-dir="$PWD/inner" &
			until "$PEER" health --ready; do sleep 0.1; done
			node reload.mjs "$0"`, h.toolPath("pm2"))
	})
}

func TestNodeTakesThousandsOfLocks(t *testing.T) {
	slow.Full(t)
	inNodeProject(t, func(h *host) {
		h.runTool("node", "batch.mjs")
		if left := strings.Fields(h.tellRedis("KEYS", "peer:{order/*}")); len(left) > 0 {
			h.Errorf("%d locks were not released", len(left))
		}
	})
}
