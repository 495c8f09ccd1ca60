package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster"
)

// One of three servers keeps its port open but stops working. The test prints how many requests
// fail until the server's check takes it out of rotation.
func TestProxiesAvoidABrokenServer(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *World) {
		s := startRecipes(w)
		breakVictim := func(name string, fault *atomic.Bool) {
			s.underLoad(name, 100*time.Millisecond, 300*time.Millisecond, 3, func() {
				fault.Store(true)
				awaitWebInstances(w, s.apps[0], 2)
				w.Sleep(3 * time.Second)
				fault.Store(false)
			})
		}
		breakVictim("status 500", &s.victim.failing)
		breakVictim("frozen", &s.victim.frozen)
		for _, p := range s.proxies {
			limit := p.sent / 8
			if p.name == "traefik" || p.name == "caddy" {
				limit = p.sent / 2 // these send a third of the requests to the server until its check fails
			}
			if len(p.failures) > limit {
				w.Errorf("%s lost %d of %d requests to a frozen server, want at most %d", p.name, len(p.failures), p.sent, limit)
			}
		}
	})
}

// A killed server looks idle, so a proxy that prefers idle servers can spend all of a request's
// retries on it. While one server is up, no GET or POST that is sent after the kill fails.
func TestProxiesRetryPastAKilledServer(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *World) {
		s := startRecipes(w)
		for _, app := range s.apps {
			// Keep killed servers in rotation, so that the result depends on the proxies alone.
			// A --fall above the default turns the port watch off.
			app.register("--fall", "4", "--interval", "1h")
			awaitWebHealth(w, app.node, api.HealthPassing)
		}
		kill := func(name string, hosts int, victims ...*webApp) {
			for _, p := range s.proxies {
				p.awaitAnswersOf(w, hosts)
			}
			for _, app := range victims {
				app.crash()
			}
			w.Sleep(100 * time.Millisecond) // a request that races with the close of an idle connection counts as in flight
			s.underLoad(name, 25*time.Millisecond, 300*time.Millisecond, 1, func() { w.Sleep(2 * time.Second) })
			for _, p := range s.proxies {
				if len(p.failures) > 0 {
					w.Errorf("%s: %s lost %d of %d requests, want none; the first: %v", name, p.name, len(p.failures), p.sent, p.failures[0])
				}
			}
			for _, app := range victims {
				app.listen()
			}
		}
		kill("two of three killed", 3, s.apps[1], s.victim)

		if _, stderr, code := s.apps[1].node.Run("drain"); code != 0 {
			w.Fatal(stderr)
		}
		awaitWebInstances(w, s.apps[0], 2)
		w.Sleep(3 * time.Second) // the proxies poll every second
		kill("one drained and one killed", 2, s.victim)
	})
}

// Some requests fail on every instance. No proxy repeats such a POST, and other requests succeed,
// even if they take longer than the check's timeout.
func TestProxiesIsolateFailingRequests(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *World) {
		s := startRecipes(w)
		var slowRequests sync.WaitGroup
		defer slowRequests.Wait()
		for _, p := range s.proxies {
			slowRequests.Go(func() {
				if _, err := p.ask(http.MethodPost, "order", 6*time.Second); err != nil {
					w.Errorf("a slow POST through %s: %v, want success", p.name, err)
				}
			})
			const rounds = 12
			for range rounds {
				for _, body := range []string{abortBody, errorBody, "order"} {
					_, err := p.ask(http.MethodPost, body, 0)
					if wantError := body != "order"; (err != nil) != wantError {
						w.Errorf("POST %q through %s: error = %v, want failed = %t", body, p.name, err, wantError)
					}
				}
			}
			var received int32
			for _, app := range s.apps {
				received += app.aborted.Swap(0)
			}
			if received != rounds {
				w.Errorf("%s delivered %d aborted POSTs, want %d", p.name, received, rounds)
			}
		}
	})
}

// A canary with a low weight is usually idle, so plain least connections would give it a third of
// the requests. Only the HAProxy and nginx examples use the weights of instances.
func TestProxiesHonourWeights(t *testing.T) {
	slow.Full(t)
	testcluster.Namespaces(t, func(w *World) {
		s := startWebSite(w)
		for i, weight := range []string{"10", "10", "1"} {
			s.apps[i].register("--weight", weight)
			awaitWebHealth(w, s.apps[i].node, api.HealthPassing)
		}
		for _, p := range s.proxies {
			if p.name != "haproxy" && p.name != "nginx" {
				continue
			}
			w.Eventually(time.Minute, p.name+" applies the new weights", func() error {
				var canary atomic.Int32
				var callers sync.WaitGroup
				for range 3 {
					callers.Go(func() {
						for range 100 {
							if host, _ := p.ask(http.MethodGet, "", fastResponse); host == s.victim.node.Name {
								canary.Add(1)
							}
						}
					})
				}
				callers.Wait()
				if n := canary.Load(); n == 0 || n > 60 {
					return fmt.Errorf("the canary got %d of 300 requests, want 1 to 60", n)
				}
				return nil
			})
		}
	})
}

// startRecipes starts a site that has the Caddy example in place of agent/balance.
func startRecipes(w *World) *webSite {
	if _, err := exec.LookPath("caddy"); err != nil {
		testenv.Unavailable(w.TB, "caddy", "no caddy on the PATH")
	}
	s := startWebSite(w)
	n := w.Start(testcluster.Spec{Name: "caddy", Redis: true, Join: []string{s.apps[0].node.Addr()}, Env: []string{"PEER_DNS_ADDR=127.0.0.1:8600"}})
	recipe := findRecipe(w, "../../cmd/peer/examples/caddy/Caddyfile", `(?s).+`)
	dir := testenv.ShortDir(w.TB)
	noError(w, os.WriteFile(filepath.Join(dir, "Caddyfile"), []byte(recipe), 0o600))
	typeLine(w, startShell(w, n, dir), "XDG_CONFIG_HOME=$PWD XDG_DATA_HOME=$PWD caddy run </dev/null &")
	caddy := proxyOn(w, n)
	caddy.awaitAnswersOf(w, len(s.apps))
	s.proxies = slices.DeleteFunc(s.proxies, func(p *proxy) bool { return p.name == "agent/balance" })
	s.proxies = append(s.proxies, caddy)
	return s
}
