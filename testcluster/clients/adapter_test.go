//go:build linux

package clients_test

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// callUntilAllRespond repeats a call until each of the instances, and no other, has responded.
func (h *host) callUntilAllRespond(p *process, call httpCall, ids ...string) {
	h.Helper()
	seen := map[string]bool{}
	h.await(fmt.Sprint(ids, " have all responded"), func() bool {
		seen[p.request(call, "200 ("+strings.Join(ids, "|")+")")] = true
		return len(seen) == len(ids)
	})
}

// callOwnedBy returns a call whose key belongs to the instance, which therefore gets its first try.
func (h *host) callOwnedBy(service string, owner *backend) httpCall {
	for i := 0; ; i++ {
		key := strconv.Itoa(i)
		if must(h.client.Next(h.Context(), api.NextQuery{Service: service, Key: key})).Peers[0].ID == owner.id {
			return httpCall{Client: httpClient{Service: service, Keyed: true}, Headers: map[string]string{"X-User": key}}
		}
	}
}

func TestAdaptersSelectInstancesByTurnTagAndKey(t *testing.T) {
	inEach(t, adapters("go"), func(h *host) {
		h.agentEnv = append(h.agentEnv, "PEER_TAGS=role=web")
		h.restartAgent(syscall.SIGTERM)
		web := h.startBackends("web", "a", "b", "c")
		h.registerBackend("web", web[2], "canary")
		p := h.startAdapter()

		h.callUntilAllRespond(p, httpCall{URL: "http://web/orders?q=a%20b"}, "a", "b", "c")
		if got := web[0].requests()[0]; got.Host != "web" || got.RequestURI != "/orders?q=a%20b" {
			h.Errorf("the instance got the host %q and the target %q, want web and /orders?q=a%%20b", got.Host, got.RequestURI)
		}
		owned := h.callOwnedBy("web", web[1])
		for range 3 {
			p.request(httpCall{Client: httpClient{Tags: []string{"canary"}, HostTags: map[string]string{"role": "web"}}}, "200 c")
			p.request(owned, "200 b")
		}
		h.callUntilAllRespond(p, httpCall{Client: owned.Client}, "a", "b", "c") // without a key
		p.request(httpCall{Client: httpClient{HostTags: map[string]string{"role": "db"}}}, "error .*web.*")
		p.request(httpCall{Client: httpClient{Service: "wbe"}}, "error .*wbe.*")
	})
}

func TestAdaptersKeepCredentialsFromProxiesAndOtherHosts(t *testing.T) {
	inEach(t, adapters(), func(h *host) {
		outside := h.startBackends("outside", "elsewhere")[0] // both the proxy and another host
		elsewhereURL := strings.Replace(outside.URL, "127.0.0.1", "localhost", 1)
		h.env = append(h.env, "http_proxy=http://user:password@"+outside.Listener.Addr().String(), "no_proxy=localhost", "NO_PROXY=localhost")
		web := h.startBackends("web", "a")[0]
		web.behave(func(w http.ResponseWriter, r *http.Request) {
			if to := r.FormValue("to"); to != "" {
				http.SetCookie(w, &http.Cookie{Name: "seen", Value: "1", Path: "/"})
				http.Redirect(w, r, to, http.StatusFound)
				return
			}
			fmt.Fprint(w, r.Host, r.URL.Path, " ", r.Header.Get("Authorization"), " ", r.Header.Get("Cookie"))
		})
		p := h.startAdapter()
		headers := map[string]string{"Authorization": "secret", "Proxy-Authorization": "password", "X-Custom": "kept"}
		get := func(url, want string) { p.request(httpCall{URL: url, Headers: headers}, want) }

		inside := "200 web/in secret seen=1"
		if h.language == "node" {
			inside = "200 web/in secret" // fetch keeps no cookies
		}
		get("http://web/?to=/in", inside)
		get("http://web/?to=http://web/in", inside)
		get("http://webhooks.invalid/", "error .*webhooks.invalid.*")
		get("http://web:8080/", "error .*:8080.*")
		if got := len(outside.requests()); got != 0 {
			h.Fatalf("the proxy got %d requests, want none", got)
		}

		if strings.HasPrefix(h.language, "httpx") { // its client has no other transport
			get("http://web/?to="+elsewhereURL, "error .*mounts=.*")
		} else {
			get("http://web/?to="+elsewhereURL, "200 elsewhere")
			got := outside.requests()[0].Header
			if got.Get("Authorization")+got.Get("Cookie") != "" || got.Get("X-Custom") != "kept" {
				h.Errorf("another host got the headers %v after a redirect, want X-Custom and no credentials", got)
			}
		}
		for _, r := range web.requests() {
			if password := r.Header.Get("Proxy-Authorization"); password != "" {
				h.Errorf("the instance got the proxy's password %q with %s", password, r.URL)
			}
		}
	})
}

// The certificate of httptest is valid for example.com and for the instance's address, but not for web.
func TestAdaptersCheckCertificatesAgainstTheServicesName(t *testing.T) {
	languages := []string{"requests", "node"}
	if hasNewestLibraries {
		languages = adapters()
	}
	inEach(t, languages, func(h *host) {
		var ca string
		for _, service := range []string{"example.com", "web"} {
			b := h.newBackend(service)
			b.StartTLS()
			h.registerBackend(service, b)
			ca = h.write("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.Certificate().Raw})))
		}
		p := h.startAdapter()
		p.request(httpCall{Client: httpClient{Service: "example.com", CA: ca}, URL: "https://example.com/"}, "200 example.com")
		p.request(httpCall{Client: httpClient{CA: ca}, URL: "https://web/"}, "error .*(?i:hostname).*")
	})
}

func TestForkedAdapterOpensItsOwnConnections(t *testing.T) {
	inEach(t, blockingAdapters(), func(h *host) {
		h.startBackends("web", "a")[0].behave(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })
		p := h.startAdapter()
		parents := p.request(httpCall{}, "200 .*")
		p.request(httpCall{}, parents)
		p.call("fork", "forked")
		if childs := p.request(httpCall{}, "200 .*"); childs == parents {
			h.Errorf("the child used its parent's connection: %s", childs)
		}
	})
}

// The application calls the service while it is imported, so preloaded workers inherit open connections.
// It fails a request that gets the response to another one.
func TestAdaptersWorkUnderGunicorn(t *testing.T) {
	slow.Full(t)
	workers := map[string]string{"sync": "--preload", "threads": "--preload --threads=4", "gevent": "--worker-class=gevent", "preloaded gevent": "--preload --worker-class=gevent"}
	inEach(t, slices.Sorted(maps.Keys(workers)), func(h *host) {
		web := h.startBackends("web", "a", "b", "dead")
		for _, b := range web {
			b.behave(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) })
		}
		web[2].kill()
		addr := "127.0.0.1:" + testenv.FreePort()
		h.env = append(h.env, "LIBRARIES="+strings.Join(blockingAdapters(), " "))
		root := testenv.ModuleRoot()
		line := []string{
			"env", "-C", h.dir, "PYTHONPATH=" + root + "/agent/api/python:" + root + "/testcluster/clients/testdata", // gunicorn writes to its directory
			pythonWithLibraries, "-m", "gunicorn", "relay_app", "--config=python:relay_app_config", "--workers=2", "--bind=" + addr,
		}
		h.startPythonServer(append(line, strings.Fields(workers[h.language])...)...).expect("ready", "ready")
		h.getConcurrently("http://"+addr, 40)

		users := map[any]string{} // the process of each connection
		for _, r := range slices.Concat(web[0].requests(), web[1].requests()) {
			connection := [2]any{r.RemoteAddr, r.Context().Value(http.LocalAddrContextKey)}
			pid := path.Dir(r.URL.Path)
			if other, used := users[connection]; used && other != pid {
				h.Fatalf("the processes %s and %s share the connection %v", other, pid, connection)
			}
			users[connection] = pid
		}
	})
}
