//go:build linux

package commandtest

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// The new version is in a crash loop that the agents' checks have not noticed. The rollout pauses
// at the first host and leaves its instance drained, then continues once the version is fixed.
func TestRollingRestartStopsAtACrashingVersion(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "curl")
	r := testredis.StartAny(t)
	web := startBackend(t, "web")
	var fixed atomic.Bool
	var requests atomic.Int32
	newVersion := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		n := requests.Add(1)
		if n%3 == 0 && !fixed.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(newVersion.Close)
	restarted := newLineLog(t)
	restart := putFile(t, t.TempDir(), "restart", "echo $1 >>"+restarted.path)
	helpExample := findLines(t, "testdata/help/peer-watch.txt", ` +peer watch (--event restart-web .* -- \./.*)`)[0]
	var seeds []string
	sockets := map[string]string{}
	for _, name := range []string{"a", "b"} {
		host := startAgent(t, name, func(c *agent.Config) {
			c.Join = seeds
			web.announceWeb(c)
		})
		seeds = []string{host.GossipAddr()}
		sockets[name] = "PEER_HTTP_ADDR=unix://" + host.Socket()
		w := peerWatch(t, host, r, strings.Fields(helpExample)...)
		w.Dir = "../examples/rolling-restart"
		w.Env = append(w.Env, sockets[name], "PAUSE=0", "MIN_HEALTHY=2", "RESTART=sh "+restart+" "+name, "HEALTH="+newVersion.URL)
		w.start()
		awaitSubscriber(t, host)
	}
	inRotation := func(observer string) int {
		_, out, _ := runInProcess(t, []string{sockets[observer]}, "services", "--eligible", "-o", "addr", "web")
		return len(strings.Fields(out))
	}
	testenv.Eventually(t, "both are in rotation", func() bool { return inRotation("a") == 2 && inRotation("b") == 2 })
	if code, _, text := runInProcess(t, []string{sockets["a"]}, "event", "restart-web"); code != 0 {
		t.Fatal(text)
	}

	testenv.Eventually(t, "the new version has crashed twice, or spread", func() bool { return requests.Load() >= 6 || len(restarted.lines()) > 1 })
	hosts := restarted.lines()
	if len(hosts) != 1 {
		t.Fatalf("restarted hosts = %v, want exactly one", hosts)
	}
	if n := inRotation(hosts[0]); n != 1 {
		t.Errorf("%d instances are in rotation, want only the old version", n)
	}

	fixed.Store(true)
	testenv.Eventually(t, "the second host is restarted", func() bool { return len(restarted.lines()) == 2 })
	testenv.Eventually(t, "all instances are back in rotation", func() bool { return inRotation(restarted.lines()[1]) == 2 })
}

// The other host's instance is in the warning state, as it would be after a crash. The script then
// restarts the local instance only if that instance is unhealthy too.
func TestRollingRestartWaitsWhileAnotherInstanceHasAWarning(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "curl")
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(web.Close)
	services := []agent.ServiceConfig{{Name: "web", Port: 8080, Check: agent.CheckConfig{TTL: time.Hour}}}
	local := startAgent(t, "a", func(c *agent.Config) { c.Services = services })
	other := startAgent(t, "b", func(c *agent.Config) {
		c.Join = []string{local.GossipAddr()}
		c.Services = services
	})
	socket := "PEER_HTTP_ADDR=unix://" + local.Socket()
	report := func(host *agent.Agent, name string, health api.ServiceHealth) {
		if err := agentClient(t, host).Pass(t.Context(), "web", api.PassRequest{Health: health}); err != nil {
			t.Fatal(err)
		}
		want := name + " is " + string(health)
		testenv.Eventually(t, want, func() bool {
			_, out, _ := runInProcess(t, []string{socket}, "services", "-o", "template={{range .instances}}{{.node}} is {{.health}} {{end}}", "web")
			return strings.Contains(out, want)
		})
	}
	for _, tt := range []struct {
		local, other api.ServiceHealth
		want         string
	}{
		{api.HealthPassing, api.HealthPassing, "restarted"},
		{api.HealthPassing, api.HealthWarning, "not now: web is out of rotation on b."},
		{api.HealthWarning, api.HealthWarning, "restarted"},
		{api.HealthCritical, api.HealthWarning, "restarted"},
	} {
		report(local, "a", tt.local)
		report(other, "b", tt.other)
		cmd := exec.CommandContext(t.Context(), "../examples/rolling-restart/restart-web")
		cmd.Env = append(os.Environ(), socket, "PAUSE=0", "MIN_HEALTHY=0", "RESTART=echo restarted", "HEALTH="+web.URL)
		out, _ := cmd.CombinedOutput()
		if !strings.Contains(string(out), tt.want) {
			t.Errorf("local instance %s, other instance %s: restart-web printed %q, want %q", tt.local, tt.other, out, tt.want)
		}
	}
}
