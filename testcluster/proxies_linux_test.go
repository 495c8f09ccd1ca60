package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

// TestProxiesLoseNoRequest sends steady requests through the shipped examples, unchanged, and through
// agent/balance. All have their default timings. A request may fail only on a connection that an
// instance had accepted before it died. The test prints the table of failed requests.
func TestProxiesLoseNoRequest(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *World) {
		w.StartRedis()
		var apps []*webApp
		var seeds []string
		for i := range 3 {
			n := w.Start(testcluster.Spec{Name: fmt.Sprint("web", i), Redis: true, Join: seeds})
			seeds = append(seeds, n.Addr())
			apps = append(apps, startWebApp(w, n))
		}
		proxies := startProxies(w, seeds)
		victim := apps[2]
		// An instance that crashes is noticed by its check, and a host by gossip.
		crash := func(killAgent func()) int {
			killAgent()
			connections := victim.crash()
			awaitWebInstances(w, apps[0], 2)
			w.Sleep(3 * time.Second)
			return connections
		}
		revive := func() {
			victim.listen()
			victim.node.Restart(nil)
		}
		for _, event := range []struct {
			name   string
			happen func() (mayFail int)
			after  []*webApp
		}{
			{"a rolling restart", func() int { deploy(w, apps); return 0 }, apps},
			{"the application crashes", func() int { defer victim.listen(); return crash(func() {}) }, apps},
			{"kill -9 of a host's processes", func() int { defer revive(); return crash(victim.node.Kill) }, apps},
			{"power loss", func() int { return crash(victim.node.PowerOff) }, apps[:2]},
			{"a rolling restart beside the dead host", func() int { deploy(w, apps[:2]); return 0 }, apps[:2]},
			{"Redis is away, and a host returns", func() int { w.Redis.Kill(); revive(); return 0 }, apps},
		} {
			ctx, stop := context.WithCancel(w.Context())
			var load sync.WaitGroup
			for _, p := range proxies {
				load.Go(func() { p.sendSteadily(ctx) })
			}
			w.Sleep(time.Second)
			mayFail := event.happen()
			for _, p := range proxies {
				p.awaitAnswersOf(w, len(event.after))
			}
			stop()
			load.Wait()
			var cells []string
			var failures []error
			for _, p := range proxies {
				cells = append(cells, fmt.Sprintf("%s %d of %d", p.name, len(p.failures), p.sent))
				failures = append(failures, p.failures...)
			}
			w.Logf("%s: %s", event.name, strings.Join(cells, ", "))
			if len(failures) > mayFail {
				w.Errorf("%s: %d requests may fail, and these did: %v", event.name, mayFail, errors.Join(failures...))
			}
		}
	})
}

func awaitWebInstances(w *World, observer *webApp, want int) {
	w.Helper()
	w.Eventually(time.Minute, fmt.Sprint(want, " instances are in rotation"), func() error {
		w.Sleep(100 * time.Millisecond)
		if got := instancesByList(w, observer.node, "web", ""); len(got) != want {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
}

// deploy runs the example of a rolling restart, and returns when each of apps has restarted once.
func deploy(w *World, apps []*webApp) {
	if _, stderr, code := apps[0].node.Run("event", "restart-web"); code != 0 {
		w.Fatal(stderr)
	}
	for _, app := range apps {
		select {
		case <-app.restarted:
		case <-time.After(2 * time.Minute):
			w.Fatalf("%s was not restarted", app.node.Name)
		}
	}
	awaitWebInstances(w, apps[0], len(apps))
}

// A proxy is one way to the service web, with the results of the last sendSteadily.
type proxy struct {
	name, url string
	transport http.RoundTripper

	mu       sync.Mutex
	sent     int
	failures []error
}

// startProxies starts each proxy on a host of its own, with the commands of its README.
func startProxies(w *World, seeds []string) (proxies []*proxy) {
	var n *Node
	for _, name := range []string{"haproxy", "nginx", "traefik"} {
		if _, err := exec.LookPath(name); err != nil {
			testenv.Unavailable(w.TB, name, "no "+name+" on the PATH")
		}
		n = w.Start(testcluster.Spec{Name: name, Redis: true, Join: seeds, Env: []string{"PEER_DNS_ADDR=127.0.0.1:8600", "PEER_CONSUL_ADDR=127.0.0.1:8500"}})
		example := copyExampleTo(w, n, name)
		if name == "nginx" {
			example.run("NGINX_COMMAND=")
			w.Eventually(time.Minute, "the upstreams are written", func() error {
				_, err := os.Stat(filepath.Join(example.dir, "web.conf"))
				return err
			})
		}
		example.run(name + " -")
		host := n
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return host.Dial(ctx, network, "127.0.0.1:8000")
		}
		proxies = append(proxies, &proxy{name: name, url: "http://web.localhost/", transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}})
	}
	watch, err := balance.Start(balance.Config{Service: "web", Client: n.Client()})
	noError(w, err)
	w.Cleanup(func() { watch.Close() })
	transport := balance.NewTransport(watch)
	namespace := namespaceOf(n)
	transport.Base = &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return testenv.Inside(namespace, func() (net.Conn, error) { return balance.DialContext(ctx, network, addr) })
	}}
	proxies = append(proxies, &proxy{name: "agent/balance", url: "http://web/", transport: transport})
	for _, p := range proxies {
		p.awaitAnswersOf(w, len(seeds))
	}
	return proxies
}

// ask sends one request, and returns the host that has answered it.
func (p *proxy) ask(method, body string) (string, error) {
	req, _ := http.NewRequest(method, p.url, strings.NewReader(body))
	resp, err := (&http.Client{Transport: p.transport, Timeout: 15 * time.Second}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	host, echo, _ := strings.Cut(string(answer), " ")
	if resp.StatusCode != http.StatusOK || echo != body {
		return "", errors.Join(err, fmt.Errorf("%s: %s", method, resp.Status))
	}
	return host, err
}

// sendSteadily sends 50 requests a second, a quarter of them POST, until ctx ends.
func (p *proxy) sendSteadily(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	p.failures = nil
	for p.sent = 0; retry.Sleep(ctx, 20*time.Millisecond); p.sent++ {
		method, body := http.MethodGet, ""
		if p.sent%4 == 0 {
			method, body = http.MethodPost, "order"
		}
		requests.Go(func() {
			if _, err := p.ask(method, body); err != nil {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.failures = append(p.failures, fmt.Errorf("%s: %w", p.name, err))
			}
		})
	}
}

// awaitAnswersOf waits until so many hosts have answered through p.
func (p *proxy) awaitAnswersOf(w *World, hosts int) {
	w.Helper()
	seen := map[string]bool{}
	w.Eventually(time.Minute, fmt.Sprint(p.name, " reaches ", hosts, " hosts"), func() error {
		w.Sleep(50 * time.Millisecond)
		host, err := p.ask(http.MethodGet, "")
		if err == nil {
			seen[host] = true
		}
		if len(seen) < hosts {
			return errors.Join(err, fmt.Errorf("only %v", seen))
		}
		return nil
	})
}
