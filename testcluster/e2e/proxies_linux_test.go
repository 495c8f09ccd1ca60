package e2e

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
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// The application's response times.
const (
	fastResponse = 10 * time.Millisecond // long enough for requests to be in flight during a crash
	slowResponse = time.Second
)

// TestProxiesLoseNoRequest sends requests through the shipped examples, unchanged, and through
// agent/balance. The agents have default timings. A request may fail only if it was in flight when
// its instance died; proxy.unexpectedFailures has the exceptions. The test prints the table of
// failed and delayed requests.
func TestProxiesLoseNoRequest(t *testing.T) {
	slow.Full(t)
	t.Run("steady", func(t *testing.T) {
		testcluster.Namespaces(t, func(w *World) {
			s := startWebSite(w)
			s.measure("a rolling restart", fastResponse, 3, func() { deploy(w, s.apps) })
			s.measure("the application crashes", fastResponse, 3, func() {
				s.crash(func() {})
				s.victim.listen()
			})
			s.measure("kill -9 of a host's processes", fastResponse, 3, func() {
				s.crash(s.victim.node.Kill)
				s.revive()
			})
			s.measure("power loss", fastResponse, 2, s.powerOff)
			s.measure("a rolling restart beside the dead host", fastResponse, 2, func() { deploy(w, s.apps[:2]) })
			s.measure("Redis is down, and a host returns", fastResponse, 3, func() {
				w.Redis.Kill()
				s.revive()
			})
		})
	})
	t.Run("burst", func(t *testing.T) {
		testcluster.Namespaces(t, func(w *World) {
			s := startWebSite(w)
			s.burst()
			s.measure("power loss after a burst", fastResponse, 2, s.powerOff)
		})
	})
	t.Run("slow", func(t *testing.T) {
		testcluster.Namespaces(t, func(w *World) {
			s := startWebSite(w)
			s.measure("a rolling restart of a slow application", slowResponse, 3, func() { deploy(w, s.apps) })
			s.measure("power loss with a slow application", slowResponse, 2, s.powerOff)
		})
	})
}

// A webSite is three instances of web behind all the proxies.
type webSite struct {
	w       *World
	apps    []*webApp
	victim  *webApp
	proxies []*proxy

	// These describe the victim's crash during the current measurement, and are zero without one.
	crashedAt       time.Time
	lostConnections int
}

// startWebSite starts the site. Each of edits is a shell command that runs in the copy of each proxy's example.
func startWebSite(w *World, edits ...string) *webSite {
	w.StartRedis()
	var apps []*webApp
	var seeds []string
	for i := range 3 {
		// The recipes run in a PID namespace, where root is an operator only through its group.
		n := w.Start(testcluster.Spec{Name: fmt.Sprint("web", i), Redis: true, Join: seeds, Env: []string{"PEER_ACCESS_OPERATOR_GROUP=0"}})
		seeds = append(seeds, n.Addr())
		apps = append(apps, startWebApp(w, n))
	}
	return &webSite{w: w, apps: apps, victim: apps[2], proxies: startProxies(w, seeds, edits)}
}

// crash kills the victim, and waits until its check or gossip has taken it out of rotation.
func (s *webSite) crash(killAgent func()) {
	killAgent()
	s.lostConnections = s.victim.crash()
	s.crashedAt = time.Now()
	awaitWebInstances(s.w, s.apps[0], 2)
	s.w.Sleep(3 * time.Second)
}

func (s *webSite) powerOff() { s.crash(s.victim.node.PowerOff) }

func (s *webSite) revive() {
	s.victim.listen()
	s.victim.node.Restart(nil)
}

// burst fills the connection pool of each proxy with 30 concurrent requests for each instance.
func (s *webSite) burst() {
	var requests sync.WaitGroup
	for _, p := range s.proxies {
		for range 30 * len(s.apps) {
			requests.Go(func() {
				if _, err := p.ask(http.MethodGet, "", slowResponse); err != nil {
					s.w.Errorf("a request in the burst through %s failed: %v", p.name, err)
				}
			})
		}
	}
	requests.Wait()
}

// underLoad runs event while each proxy gets one request per interval, waits until each proxy
// reaches hostsAfter hosts, and logs what happened to the requests.
func (s *webSite) underLoad(name string, interval, responseTime time.Duration, hostsAfter int, event func()) {
	ctx, stop := context.WithCancel(s.w.Context())
	var load sync.WaitGroup
	for _, p := range s.proxies {
		load.Go(func() { p.sendSteadily(ctx, interval, responseTime) })
	}
	s.w.Sleep(time.Second + responseTime)
	event()
	for _, p := range s.proxies {
		p.awaitAnswersOf(s.w, hostsAfter)
	}
	stop()
	load.Wait()
	for _, p := range s.proxies {
		s.w.Logf("%s: %s: %d sent, %d failed, %d delayed; longest delay %.1f s", name, p.name, p.sent, len(p.failures), p.delayed, p.longestDelay.Seconds())
	}
}

// measure runs event at 50 requests a second, and checks that only requests in flight fail.
func (s *webSite) measure(name string, responseTime time.Duration, hostsAfter int, event func()) {
	s.crashedAt = time.Time{}
	s.lostConnections = 0
	s.underLoad(name, 20*time.Millisecond, responseTime, hostsAfter, event)

	var failures []failedRequest
	for _, p := range s.proxies {
		failures = append(failures, p.failures...)
		if unexpected := p.unexpectedFailures(s.crashedAt); len(unexpected) > 0 {
			s.w.Errorf("%s: %s lost %d requests that were not in flight: %v", name, p.name, len(unexpected), unexpected)
		}
	}
	if len(failures) > s.lostConnections {
		s.w.Errorf("%s: want at most %d failed requests, got: %v", name, s.lostConnections, failures)
	}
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

// deploy runs the rolling restart example, and waits until every app has restarted once.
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
	// The last host holds the lock while it watches the new version, and would react to the next event.
	if _, stderr, code := apps[0].node.Run("lock", "restart-web", "--", "true"); code != 0 {
		w.Fatal(stderr)
	}
	awaitWebInstances(w, apps[0], len(apps))
}

// A proxy forwards requests to the web service, and stores the results of the last sendSteadily.
type proxy struct {
	name, url string
	transport http.RoundTripper

	mu           sync.Mutex
	sent         int
	failures     []failedRequest
	delayed      int // successful requests that took at least noticeableDelay longer than the application
	longestDelay time.Duration
}

// noticeableDelay is half of the shortest connect timeout in the examples.
const noticeableDelay = 500 * time.Millisecond

type failedRequest struct {
	method string
	sentAt time.Time
	err    error
}

func (f failedRequest) String() string { return f.err.Error() }

// unexpectedFailures returns the failed requests that were sent after a crash, except for those that
// p is documented to lose on idle connections.
func (p *proxy) unexpectedFailures(crashedAt time.Time) []failedRequest {
	later := slices.DeleteFunc(slices.Clone(p.failures), func(f failedRequest) bool { return f.sentAt.Before(crashedAt) })
	switch p.name {
	case "haproxy", "nginx", "traefik":
		// The examples keep idle connections for about 50 ms, in which at most three requests are sent.
		if len(later) <= 3 {
			return nil
		}
	case "agent/balance":
		// agent/balance retries other methods, but cannot know whether a POST reached the server.
		return slices.DeleteFunc(later, func(f failedRequest) bool { return f.method == http.MethodPost })
	}
	return later
}

// startProxies starts each proxy on a host of its own, with the commands of its README.
func startProxies(w *World, seeds, edits []string) (proxies []*proxy) {
	var n *Node
	for _, name := range []string{"haproxy", "nginx", "traefik"} {
		if _, err := exec.LookPath(name); err != nil {
			testenv.Unavailable(w.TB, name, "no "+name+" on the PATH")
		}
		n = w.Start(testcluster.Spec{Name: name, Redis: true, Join: seeds, Env: []string{"PEER_DNS_ADDR=127.0.0.1:8600", "PEER_CONSUL_ADDR=127.0.0.1:8500"}})
		example := copyExampleTo(w, n, name)
		for _, edit := range edits {
			typeLine(w, example.shell, edit)
		}
		if name == "nginx" {
			example.run("NGINX_COMMAND=")
			w.Eventually(time.Minute, "the upstreams are written", func() error {
				_, err := os.Stat(filepath.Join(example.dir, "web.conf"))
				return err
			})
		}
		example.run(name + " -")
		proxies = append(proxies, proxyOn(w, n))
	}
	watch, err := balance.Start(balance.Config{Service: "web", Client: n.Client()})
	noError(w, err)
	w.Cleanup(func() { watch.Close() })
	transport := balance.NewTransport(watch)
	namespace := namespaceOf(n)
	// Use the same pool size as the default Base transport.
	transport.Base = &http.Transport{MaxIdleConnsPerHost: 32, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return testenv.Inside(namespace, func() (net.Conn, error) { return balance.DialContext(ctx, network, addr) })
	}}
	proxies = append(proxies, &proxy{name: "agent/balance", url: "http://web/", transport: transport})
	for _, p := range proxies {
		p.awaitAnswersOf(w, len(seeds))
	}
	return proxies
}

// proxyOn returns a client for the proxy that n is named after.
func proxyOn(w *World, n *Node) *proxy {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return n.Dial(ctx, network, "127.0.0.1:8000")
	}
	// HAProxy reuses idle backend connections only for keep-alive clients. Keep-alive is off
	// for nginx, because a reload closes idle client connections, which would race with a POST.
	client := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 100, IdleConnTimeout: 10 * time.Second, DisableKeepAlives: n.Name == "nginx"}
	w.Cleanup(client.CloseIdleConnections)
	return &proxy{name: n.Name, url: "http://web.localhost/", transport: client}
}

// ask sends one request, and returns the name of the host that served it.
func (p *proxy) ask(method, body string, responseTime time.Duration) (string, error) {
	req, _ := http.NewRequest(method, p.url+"?sleep="+responseTime.String(), strings.NewReader(body))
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

// sendSteadily sends one request per interval, a quarter of them POST, until ctx ends.
func (p *proxy) sendSteadily(ctx context.Context, interval, responseTime time.Duration) {
	var requests sync.WaitGroup
	defer requests.Wait()
	p.failures = nil
	p.delayed = 0
	p.longestDelay = 0
	for p.sent = 0; retry.Sleep(ctx, interval); p.sent++ {
		method, body := http.MethodGet, ""
		if p.sent%4 == 0 {
			method, body = http.MethodPost, "order"
		}
		requests.Go(func() {
			sentAt := time.Now()
			_, err := p.ask(method, body, responseTime)
			delay := time.Since(sentAt) - responseTime
			p.mu.Lock()
			defer p.mu.Unlock()
			switch {
			case err != nil:
				p.failures = append(p.failures, failedRequest{method, sentAt, fmt.Errorf("%s: %w", p.name, err)})
			case delay >= noticeableDelay:
				p.delayed++
				p.longestDelay = max(p.longestDelay, delay)
			}
		})
	}
}

// awaitAnswersOf waits until the given number of hosts have responded through p.
func (p *proxy) awaitAnswersOf(w *World, hosts int) {
	w.Helper()
	seen := map[string]bool{}
	w.Eventually(time.Minute, fmt.Sprint(p.name, " reaches ", hosts, " hosts"), func() error {
		w.Sleep(50 * time.Millisecond)
		host, err := p.ask(http.MethodGet, "", fastResponse)
		if err == nil {
			seen[host] = true
		}
		if len(seen) < hosts {
			return errors.Join(err, fmt.Errorf("only %v", seen))
		}
		return nil
	})
}
