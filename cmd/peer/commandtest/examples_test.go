//go:build linux

package commandtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A backend is a web server whose health a test sets. It answers with its name even while it is
// unhealthy, because the tests only observe where traffic goes.
type backend struct {
	name      string
	port      uint16
	unhealthy atomic.Bool
}

func startBackend(t testing.TB, name string) *backend {
	t.Helper()
	b := &backend{name: name}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/healthz" && b.unhealthy.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/metrics":
			fmt.Fprintln(w, "backend_up 1")
		default:
			fmt.Fprint(w, name)
		}
	}))
	t.Cleanup(s.Close)
	u, err := url.Parse(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil {
		t.Fatal(err)
	}
	b.port = uint16(port)
	return b
}

// announceWeb configures an agent to announce b as the service web, and to check it every second.
func (b *backend) announceWeb(c *agent.Config) {
	c.Services = []agent.ServiceConfig{{
		Name: "web", Port: b.port,
		Check: agent.CheckConfig{HTTP: fmt.Sprintf("http://127.0.0.1:%d/healthz", b.port), Interval: time.Second, Rise: 1, Fall: 1},
	}}
}

// startTwoBackends starts the agents a and b, each with one backend of web. edit configures agent a.
func startTwoBackends(t testing.TB, edit func(*agent.Config)) (at *agent.Agent, a, b *backend) {
	t.Helper()
	a = startBackend(t, "a")
	b = startBackend(t, "b")
	at = startAgent(t, "a", func(c *agent.Config) { a.announceWeb(c); edit(c) })
	startAgent(t, "b", func(c *agent.Config) { c.Join = []string{at.GossipAddr()}; b.announceWeb(c) })
	return at, a, b
}

// requireTool returns the path of an external program, or reports it as unavailable.
func requireTool(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		if path, err = exec.LookPath("/usr/sbin/" + name); err != nil {
			testenv.Unavailable(t, name, "no "+name+" on this machine: its example is not run")
		}
	}
	return path
}

// copyExample copies an example's file into dir, and returns the copy's path. values are pairs of old
// and new text; each old text must occur in the file.
func copyExample(t testing.TB, dir, path string, values ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("../examples", path))
	if err != nil {
		t.Fatal(err)
	}
	s := string(b)
	for i := 0; i < len(values); i += 2 {
		if !strings.Contains(s, values[i]) {
			t.Fatalf("%s does not contain %s", path, values[i])
		}
		s = strings.ReplaceAll(s, values[i], values[i+1])
	}
	fi, err := os.Stat(filepath.Join("../examples", path))
	if err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(dir, filepath.Base(path))
	syscall.ForkLock.RLock() // avoids ETXTBSY if another test forks during the write
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(to, []byte(s), fi.Mode().Perm()); err != nil {
		t.Fatal(err)
	}
	return to
}

// startTool runs a program until the test ends.
func startTool(t testing.TB, path string, args ...string) *process {
	t.Helper()
	p := &process{Cmd: exec.Command(path, args...), t: t, ended: make(chan struct{})}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	p.Stdout = log
	p.Stderr = log
	p.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	t.Cleanup(func() {
		log.Close()
		if b, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("%s says\n%s", filepath.Base(path), b)
		}
	})
	p.start()
	t.Cleanup(func() { _ = syscall.Kill(-p.Process.Pid, syscall.SIGKILL) }) // the whole group, including workers
	return p
}

// respondingBackends returns the distinct responses at addr: backend names, error statuses, or
// "nobody". It sends enough concurrent requests that no backend is missed by chance.
func respondingBackends(addr string) []string {
	out := make([]string, 20)
	var wg sync.WaitGroup
	for i := range out {
		wg.Go(func() {
			out[i] = "nobody"
			if res, err := (&http.Client{Timeout: 5 * time.Second}).Get("http://" + addr + "/"); err == nil {
				b, _ := io.ReadAll(res.Body)
				res.Body.Close()
				out[i] = string(b)
				if res.StatusCode != http.StatusOK {
					out[i] = res.Status
				}
			}
		})
	}
	wg.Wait()
	slices.Sort(out)
	return slices.Compact(out)
}

// awaitBackends waits until exactly the wanted backends respond at addr.
func awaitBackends(t testing.TB, addr string, want ...string) {
	t.Helper()
	var got []string
	for end := time.Now().Add(60 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		got = respondingBackends(addr)
		if slices.Equal(got, want) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the traffic goes to %q, want %q", got, want)
		}
	}
}

// assertBackendsStay checks that exactly the wanted backends respond at addr for the duration d.
func assertBackendsStay(t testing.TB, addr string, d time.Duration, want ...string) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if got := respondingBackends(addr); !slices.Equal(got, want) {
			t.Fatalf("the traffic goes to %q, want %q all the time", got, want)
		}
	}
}

// assertFollowsHealth checks that the proxy at addr drops b while it is unhealthy, and then restores it.
func assertFollowsHealth(t *testing.T, addr string, b *backend) {
	t.Helper()
	awaitBackends(t, addr, "a", "b")
	b.unhealthy.Store(true)
	awaitBackends(t, addr, "a")
	b.unhealthy.Store(false)
	awaitBackends(t, addr, "a", "b")
}

// haproxyExample copies the example configuration to a new directory, applying the given
// replacements. The returned function ask sends a command to HAProxy's stats socket.
func haproxyExample(t testing.TB, agentDNS, addr string, values ...string) (cfg string, ask func(command string) string) {
	t.Helper()
	dir := testenv.ShortDir(t)
	socket := filepath.Join(dir, "haproxy.sock")
	cfg = copyExample(t, dir, "haproxy/haproxy.cfg", append(values, "127.0.0.1:8600", agentDNS, "127.0.0.1:8000", addr,
		"defaults\n", "global\n    stats socket unix@"+socket+"\n\ndefaults\n")...)
	return cfg, func(command string) string {
		c, err := net.Dial("unix", socket)
		if err != nil {
			return err.Error()
		}
		defer c.Close()
		if _, err := io.WriteString(c, command+"\n"); err != nil {
			return err.Error()
		}
		b, _ := io.ReadAll(c)
		return string(b)
	}
}

func TestExampleHAProxyRoutesToRegisteredInstances(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	haproxy := requireTool(t, "haproxy")
	at, a, b := startTwoBackends(t, func(c *agent.Config) { c.DNS.Addr = "127.0.0.1:0" })
	addr := freeAddr()
	cfg, _ := haproxyExample(t, at.DNSAddr(), addr, "hold other      1h", "hold other 0s") // the variant described in the example's README
	startTool(t, haproxy, "-db", "-f", cfg)
	awaitBackends(t, addr, "a", "b")
	a.unhealthy.Store(true)
	b.unhealthy.Store(true)
	awaitBackends(t, addr, "503 Service Unavailable")
	b.unhealthy.Store(false)
	awaitBackends(t, addr, "b")
	// A newly started HAProxy does not fail requests that arrive before its first DNS lookup.
	addr = freeAddr()
	cfg, _ = haproxyExample(t, at.DNSAddr(), addr)
	startTool(t, haproxy, "-db", "-f", cfg)
	for got := []string{"nobody"}; slices.Contains(got, "nobody"); { // until HAProxy is listening
		got = respondingBackends(addr)
		if slices.Contains(got, "503 Service Unavailable") {
			t.Fatal("HAProxy returned 503 right after it started, want a backend's response")
		}
	}
}

// After a service's last instance is deregistered, HAProxy stops sending it traffic.
func TestExampleHAProxyDropsTheLastInstance(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	haproxy := requireTool(t, "haproxy")
	b := startBackend(t, "b")
	at := startAgent(t, "a", func(c *agent.Config) { c.DNS.Addr = "127.0.0.1:0" })
	client := agentClient(t, at)
	if err := client.Register(t.Context(), "web", api.Registration{ID: "web", Addr: "127.0.0.1", Port: b.port}); err != nil {
		t.Fatal(err)
	}
	addr := freeAddr()
	cfg, _ := haproxyExample(t, at.DNSAddr(), addr)
	startTool(t, haproxy, "-db", "-f", cfg)
	awaitBackends(t, addr, "b")
	if err := client.Deregister(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	gone := time.Now()
	awaitBackends(t, addr, "503 Service Unavailable")
	if took := time.Since(gone); took > 20*time.Second {
		t.Errorf("the deregistered instance got traffic for %v, want at most 20s", took)
	}
}

// No request fails while HAProxy reloads, while the agent is down, or while the restarted agent has
// yet to rejoin the cluster.
func TestExampleHAProxyReloadsWithoutFailingRequests(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	haproxy := requireTool(t, "haproxy")
	at, _, _ := startTwoBackends(t, func(c *agent.Config) { c.DNS.Addr = freeAddr() })
	addr := freeAddr()
	dns := at.DNSAddr()
	cfg, ask := haproxyExample(t, dns, addr, " 1s", " 100ms") // ten times as many lookups
	dir := filepath.Dir(cfg)
	startTool(t, haproxy, "-W", "-db", "-p", filepath.Join(dir, "haproxy.pid"), "-f", cfg)
	readme, err := os.ReadFile("../examples/haproxy/README.md")
	if err != nil {
		t.Fatal(err)
	}
	reload := regexp.MustCompile(`(?m)^kill .*$`).FindString(string(readme))
	awaitBackends(t, addr, "a", "b")
	worker := func() string { return regexp.MustCompile(`(?m)^Pid: \d+$`).FindString(ask("show info")) }
	before := worker()
	for end := time.Now().Add(20 * time.Second); worker() == before || worker() == ""; {
		if time.Now().After(end) {
			t.Fatal("HAProxy does not reload")
		}
		cmd := exec.Command("/bin/sh", "-c", reload) // HAProxy may miss an early signal
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || reload == "" {
			t.Fatalf("the reload command %q failed: %v: %s", reload, err, out)
		}
		assertBackendsStay(t, addr, time.Second, "a", "b")
	}
	if err := at.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	seed, err := net.Listen("tcp", "127.0.0.1:0") // never answers
	if err != nil {
		t.Fatal(err)
	}
	defer seed.Close()
	startAgent(t, "a", func(c *agent.Config) {
		c.DNS.Addr = dns
		c.Join = []string{seed.Addr().String()}
	})
	assertBackendsStay(t, addr, 2*time.Second, "a", "b")
}

// With anywhere from 5 to 500 instances, HAProxy discovers all of them and its server list stays
// stable.
func TestExampleHAProxyFindsManyInstances(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	haproxy := requireTool(t, "haproxy")
	// HAProxy connects to every instance, so they have loopback addresses and ports that this test owns.
	ports := []uint16{startBackend(t, "a").port, startBackend(t, "b").port}
	for _, n := range []int{5, 20, 200, 500} {
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			at := startAgent(t, "a", func(c *agent.Config) {
				c.DNS.Addr = "127.0.0.1:0"
				for i := range n {
					c.Services = append(c.Services, agent.ServiceConfig{
						ID: fmt.Sprintf("web-%d", i), Name: "web", Port: ports[i%2], Addr: fmt.Sprintf("127.1.%d.%d", i/500, 1+i/2%250), // two on each host
					})
				}
			})
			cfg, ask := haproxyExample(t, at.DNSAddr(), freeAddr(), "server-template web 20", fmt.Sprintf("server-template web %d", n))
			startTool(t, haproxy, "-db", "-f", cfg)
			addressed := func() string {
				servers := regexp.MustCompile(`(?m)^\d+ web \d+ web\d+ (127\.1\.\S+) `).FindAllStringSubmatch(ask("show servers state web"), -1)
				var out []string
				for _, s := range servers {
					out = append(out, s[1])
				}
				return fmt.Sprint(len(servers), out)
			}
			all := strconv.Itoa(n) + " "
			testenv.Eventually(t, "HAProxy lists all instances", func() bool { return strings.HasPrefix(addressed(), all) })
			first := addressed()
			for range 3 { // wait through three more DNS lookups
				time.Sleep(time.Second)
				if now := addressed(); now != first {
					t.Fatalf("HAProxy's server list changed although no instance did:\n%s\n%s", first, now)
				}
			}
		})
	}
}

func TestExampleTraefikRoutesToRegisteredInstances(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	traefik := requireTool(t, "traefik")
	a := startBackend(t, "a")
	b := startBackend(t, "b")
	other := startAgent(t, "b", b.announceWeb)
	consul := freeAddr()
	begin := func() *agent.Agent {
		return startAgent(t, "a", func(c *agent.Config) {
			c.Join = []string{other.GossipAddr()}
			c.Consul.Addr = consul
			a.announceWeb(c)
		})
	}
	at := begin()
	addr := freeAddr()
	cfg := copyExample(t, t.TempDir(), "traefik/traefik.yaml", "retry.yaml", "../examples/traefik/retry.yaml",
		"127.0.0.1:8500", consul, "127.0.0.1:8000", addr, "{{ .Name }}.localhost", "127.0.0.1")
	startTool(t, traefik, "--configFile="+cfg)
	awaitBackends(t, addr, "a", "b")
	// Traefik picks up changes again soon after its agent returns, however long the agent was down.
	if err := at.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	assertBackendsStay(t, addr, 6*time.Second, "a", "b")
	begin()
	b.unhealthy.Store(true)
	back := time.Now()
	awaitBackends(t, addr, "a")
	if took := time.Since(back); took > 10*time.Second {
		t.Errorf("Traefik updated %v after its agent was back, want at most 10s", took)
	}
}

func TestExampleNginxRoutesToRegisteredInstances(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	nginx := requireTool(t, "nginx")
	requireTool(t, "jq")
	r := testredis.StartAny(t)
	at, _, b := startTwoBackends(t, func(*agent.Config) {})
	dir, err := os.MkdirTemp("", "peer-nginx-") // nginx's workers run as another user, and need access
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	addr := freeAddr()
	conf := copyExample(t, dir, "nginx/nginx.conf", "127.0.0.1:8000", addr, "auto", "1")
	copyExample(t, dir, "nginx/reload-nginx")
	upstreams := filepath.Join(dir, "web.conf")
	readme, err := os.ReadFile("../examples/nginx/README.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`(?m)^NGINX_COMMAND=.* peer watch .*$`).FindString(string(readme))
	w := peerWatch(t, at, r)
	w.Path = "/bin/sh"
	w.Args = []string{"sh", "-c", "exec env " + command}
	w.Dir = dir
	w.Env = append(w.Env, "PATH="+os.Getenv("PATH")+":"+filepath.Dir(nginx))
	w.start()
	testenv.Eventually(t, "the upstreams are written", func() bool { _, err := os.Stat(upstreams); return err == nil })
	startTool(t, nginx, "-p", dir, "-c", conf, "-g", "daemon off;")
	awaitBackends(t, addr, "a", "b")
	if _, err := os.Stat(filepath.Join(dir, "temp")); err != nil {
		t.Errorf("nginx uses the system's temporary directories, want its own: %v", err)
	}
	// An instance whose host name does not resolve is skipped without affecting the other
	// instances.
	if err := agentClient(t, at).Register(t.Context(), "web", api.Registration{ID: "lost", Addr: "lost.invalid", Port: 80}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the script says what it left out", func() bool { return strings.Contains(w.errOut.String(), "does not resolve: lost.invalid") })
	assertFollowsHealth(t, addr, b)
	_ = w.Process.Signal(syscall.SIGTERM)
	w.code()
}

func TestReloadNginxScriptWritesTheUpstreamList(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	requireTool(t, "jq")
	dir := t.TempDir()
	script := copyExample(t, dir, "nginx/reload-nginx")
	file := filepath.Join(dir, "web.conf")
	for _, tt := range []struct{ name, instances, want string }{
		{"a warning beside another", `{"addr":"10.0.0.1","health":"warning"},{"addr":"10.0.0.2","health":""}`, "least_conn 10.0.0.1 backup 10.0.0.2 10.0.0.2 backup"},
		{"different weights", `{"addr":"10.0.0.1","weight":1},{"addr":"10.0.0.2","weight":9}`, "10.0.0.1 10.0.0.1 backup 10.0.0.2 10.0.0.2 backup"},
		{"a zone", `{"addr":"fe80::1%eth0"},{"addr":"::2"}`, "least_conn [::2] [::2] backup"},
		{"only a warning", `{"addr":"10.0.0.1","health":"warning"}`, "least_conn 10.0.0.1 10.0.0.1 backup"},
		{"no name resolves", `{"addr":"lost.invalid"}`, "least_conn 10.0.0.1 10.0.0.1 backup"},
		{"nobody", ``, "127.0.0.1"},
	} {
		cmd := exec.Command(script, file)
		cmd.Env = append(os.Environ(), "NGINX_COMMAND=true", "PEER_WATCH_SERVICE=web")
		cmd.Stdin = strings.NewReader(`{"instances":[` + tt.instances + `]}`)
		out, _ := cmd.CombinedOutput()
		upstream, _ := os.ReadFile(file)
		words := regexp.MustCompile(`least_conn|backup|\S+\.\w+|\[.*\]`).FindAllString(string(upstream), -1)
		if got := strings.Join(words, " "); got != tt.want {
			t.Errorf("%s: reload-nginx wrote %q, want %q; it said %s", tt.name, got, tt.want, out)
		}
	}
}

// The ExecStart command in the example systemd unit works.
func TestExampleSystemdUnitHasAWorkingExecStart(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../examples/nginx/peer-watch-web.service")
	if err != nil {
		t.Fatal(err)
	}
	start := regexp.MustCompile(`(?m)^ExecStart=/usr/bin/peer (.*) web -- /\S+/reload-nginx \S+$`).FindSubmatch(unit)
	if start == nil {
		t.Fatal("the unit has no matching ExecStart line")
	}
	at, _, _ := startTwoBackends(t, func(*agent.Config) {})
	ran := filepath.Join(t.TempDir(), "ran")
	startTool(t, "peer", append(strings.Fields(strings.Replace(string(start[1]), "/etc/peer/peer.yaml", emptyFile(t), 1)),
		"--addr", at.HTTPAddr(), "--redis", "redis://"+testredis.StartAny(t).Addr(), "web", "--", "touch", ran)...)
	testenv.Eventually(t, "COMMAND is run", func() bool { _, err := os.Stat(ran); return err == nil })
}

// scrapedTargets returns the web targets that Prometheus at addr scrapes successfully, each
// formatted as "JOB NODE HEALTH".
func scrapedTargets(t testing.TB, addr string) []string {
	t.Helper()
	var doc struct {
		Data struct {
			ActiveTargets []struct {
				Labels           map[string]string
				DiscoveredLabels map[string]string
				ScrapeURL        string
				Health           string
			}
		}
	}
	res, err := http.Get("http://" + addr + "/api/v1/targets?state=active")
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(&doc); err != nil {
		return nil
	}
	var out []string
	for _, x := range doc.Data.ActiveTargets {
		if x.Health == "up" && x.Labels["service"] == "web" {
			out = append(out, strings.TrimSpace(x.Labels["job"]+" "+x.Labels["node"]+" "+x.DiscoveredLabels["__meta_peer_health"]))
		}
	}
	slices.Sort(out)
	return out
}

// awaitTargets waits until Prometheus at addr scrapes exactly the wanted targets.
func awaitTargets(t *testing.T, addr string, want ...string) {
	t.Helper()
	var got []string
	for end := time.Now().Add(60 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		got = scrapedTargets(t, addr)
		if slices.Equal(got, want) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("Prometheus scrapes %q, want %q", got, want)
		}
	}
}

// countSeries returns how many time series Prometheus at addr has for a query, -1 if it does
// not answer.
func countSeries(addr, query string) int {
	res, err := http.Get("http://" + addr + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return -1
	}
	defer res.Body.Close()
	var doc struct{ Data struct{ Result []any } }
	if err := json.NewDecoder(res.Body).Decode(&doc); err != nil {
		return -1
	}
	return len(doc.Data.Result)
}

func startPrometheus(t *testing.T, cfg string) (addr string) {
	t.Helper()
	addr = freeAddr()
	startTool(t, requireTool(t, "prometheus"), "--config.file="+cfg, "--storage.tsdb.path="+filepath.Join(t.TempDir(), "data"), "--web.listen-address="+addr)
	return addr
}

func TestExamplePrometheusDiscoversItsTargets(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	requireTool(t, "prometheus")
	at, _, b := startTwoBackends(t, func(*agent.Config) {})
	addr := startPrometheus(t, copyExample(t, t.TempDir(), "prometheus/prometheus.yml", "127.0.0.1:7980", at.HTTPAddr(), "15s", "1s"))
	awaitTargets(t, addr, "peer a passing", "peer b passing")
	b.unhealthy.Store(true)
	awaitTargets(t, addr, "peer a passing", "peer b critical")
	b.unhealthy.Store(false)
	awaitTargets(t, addr, "peer a passing", "peer b passing")
	// The changes in b's health must not have created new time series.
	if n := countSeries(addr, `count_over_time(up{service="web"}[1h])`); n != 2 {
		t.Errorf("Prometheus has %d time series for two instances, want 2", n)
	}
}

func TestExamplePrometheusWithConsulDiscoveryFindsTargets(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	binary, err := os.ReadFile(requireTool(t, "prometheus"))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(binary), "prometheus/discovery/consul") { // Debian's build leaves the package out
		testenv.Unavailable(t, "consul_sd", "this Prometheus was built without consul_sd_configs: that example is not run")
	}
	at, _, b := startTwoBackends(t, func(c *agent.Config) { c.Consul.Addr = "127.0.0.1:0" })
	cfg := copyExample(t, t.TempDir(), "prometheus/consul.yml", "127.0.0.1:8500", at.ConsulAddr(), "15s", "1s")
	addr := startPrometheus(t, cfg)
	awaitTargets(t, addr, "consul a", "consul b")
	b.unhealthy.Store(true)
	awaitTargets(t, addr, "consul a")
	b.unhealthy.Store(false)
	awaitTargets(t, addr, "consul a", "consul b")
}

// Each alert fires in a test of its own, and none fires in a healthy cluster.
func TestExampleAlertsFireOnFaultsButNotInAHealthyCluster(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	cmd := exec.Command(requireTool(t, "promtool"), "test", "rules", "alerts_test.yml")
	cmd.Dir = "../examples/prometheus"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the alert tests failed: %v: %s", err, out)
	}
}

// Every dashboard query returns data from a real Prometheus that scrapes an agent.
func TestExampleDashboardQueriesAllReturnData(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	requireTool(t, "prometheus")
	r := testredis.StartAny(t)
	at := startAgent(t, "a", func(c *agent.Config) {
		c.Redis.URL = "redis://" + r.Addr()
		c.DNS.Addr = "127.0.0.1:0"
	})
	// Two panels have data only while an instance is critical and a job has failed.
	if code, _, said := runInProcess(t, nil, "services", "register", "web", "--port", "1", "--ttl", "1h", "--addr", at.HTTPAddr()); code != 0 {
		t.Fatal(said)
	}
	peerLock(t, r, "--expect=1h", "backup", "--", "false").run()
	cfg := filepath.Join(t.TempDir(), "prometheus.yml")
	text := fmt.Sprintf("global: {scrape_interval: 1s}\nscrape_configs: [{job_name: peer-agent, static_configs: [{targets: [%q]}]}]\n", at.HTTPAddr())
	if err := os.WriteFile(cfg, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	addr := startPrometheus(t, cfg)
	raw, err := os.ReadFile("../examples/prometheus/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(raw, &board); err != nil || len(board.Panels) < 10 {
		t.Fatalf("the dashboard has %d panels (error %v), want at least 10", len(board.Panels), err)
	}
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			testenv.Eventually(t, p.Title+": "+q.Expr, func() bool { return countSeries(addr, q.Expr) > 0 })
		}
	}
}

// The script retries a failed restart, so that the instance does not stay drained.
func TestRollingRestartRetriesAFailedRestart(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "curl")
	web := startBackend(t, "a")
	a := startAgent(t, "a", web.announceWeb)
	socket := "PEER_HTTP_ADDR=unix://" + a.Socket()
	testenv.Eventually(t, "web is in rotation", func() bool {
		code, _, _ := runInProcess(t, []string{socket}, "services", "--eligible", "web")
		return code == 0
	})
	dir := t.TempDir()
	restart := putFile(t, dir, "restart", `test -e "$0.tried" || ! touch "$0.tried"`) // fails once
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, copyExample(t, dir, "rolling-restart/restart-web"))
	cmd.Env = append(os.Environ(), socket, "PAUSE=0.1", "MIN_HEALTHY=0", "RESTART=sh "+restart, fmt.Sprintf("HEALTH=http://127.0.0.1:%d/healthz", web.port))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the restart script failed: %v: %s", err, out)
	}
}

// The script restarts a local instance that is already out of rotation. It restarts nothing if
// another instance is, or might be, out of rotation.
func TestRollingRestartChecksOtherInstancesFirst(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "curl")
	web := startBackend(t, "a")
	a := startAgent(t, "a", web.announceWeb)
	drainWeb(t, a, false)
	dir := t.TempDir()
	restarts := func(path string) bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, copyExample(t, dir, "rolling-restart/restart-web"))
		cmd.Env = append(os.Environ(), "PATH="+path, "PEER_HTTP_ADDR=unix://"+a.Socket(), "PAUSE=0.1", "MIN_HEALTHY=0", "RESTART=echo restarted",
			fmt.Sprintf("HEALTH=http://127.0.0.1:%d/healthz", web.port))
		out, _ := cmd.CombinedOutput()
		return strings.Contains(string(out), "restarted")
	}
	if !restarts(os.Getenv("PATH")) {
		t.Error("the script did not restart an instance that is already out of rotation")
	}
	if _, out, _ := runInProcess(t, []string{"PEER_HTTP_ADDR=" + a.HTTPAddr()}, "services", "-o", "json", "web"); !strings.Contains(out, `"draining":true`) {
		t.Errorf("the script undid the operator's drain, want the instance still draining: %s", out)
	}
	// Simulate an agent that has not joined yet: listing services fails, but draining works.
	syscall.ForkLock.RLock() // copyExample explains the lock
	err := os.WriteFile(filepath.Join(dir, "peer"), []byte("#!/bin/sh\ntest $1 != services || exit 69\n"), 0o700)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	if restarts(dir + ":" + os.Getenv("PATH")) {
		t.Error("the script restarted the instance without knowing the state of the others")
	}
	drainWeb(t, startAgent(t, "b", func(c *agent.Config) { c.Join = []string{a.GossipAddr()}; web.announceWeb(c) }), false)
	testenv.Eventually(t, "b is seen draining", func() bool {
		_, out, _ := runInProcess(t, []string{"PEER_HTTP_ADDR=" + a.HTTPAddr()}, "services", "-o", "json", "web")
		return strings.Count(out, `"draining":true`) == 2
	})
	if restarts(os.Getenv("PATH")) {
		t.Error("the script restarted the instance while another was out of rotation")
	}
}
