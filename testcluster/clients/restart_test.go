//go:build linux

package clients_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// allowance is how long the clients wait for a restarting agent.
const allowance = 5 * time.Second

// intercept puts a proxy between the agent and any drivers started afterwards. The proxy forwards
// the requests for which handle returns false.
func (h *host) intercept(handle func(http.ResponseWriter, *http.Request) bool) {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = "localhost"
			r.Out.Host = "localhost"
		},
		Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("unix", h.path("peer.sock"))
		}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !handle(w, r) {
			// Without full duplex, a quick response closes the request body while the proxy is
			// still reading it, and the proxy aborts the stream.
			_ = http.NewResponseController(w).EnableFullDuplex()
			proxy.ServeHTTP(w, r)
		}
	}))
	h.Cleanup(server.Close)
	h.env = append(h.env, "PEER_HTTP_ADDR="+server.URL)
}

func refuse(w http.ResponseWriter, kind api.Kind) bool {
	problem := kind.Problem("refused by the test", "none")
	w.WriteHeader(problem.Status)
	_ = json.NewEncoder(w).Encode(problem)
	return true
}

// newCaller returns a driver that is running, but has not yet made a call.
func (h *host) newCaller() *process {
	h.Helper()
	p := h.drive("calls")
	p.call("ready", "ready")
	return p
}

// The only instance is announced on this host, so the restarted agent starts with no instances. The
// second restart begins after the first restart's allowance has run out, and must get a fresh
// allowance, even for a client that has been idle since it failed during the first one.
func TestCallsSucceedAcrossAnAgentRestart(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.announce()
		picker := h.drive("calls")
		picker.call("pick", "8000")
		locker := h.drive("calls")
		locker.call("lock", "locked")
		idler := h.newCaller()
		var nextRestart time.Time
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			newPicker := h.newCaller()
			time.Sleep(time.Until(nextRestart))
			h.agent.end(signal)
			if nextRestart.IsZero() {
				idler.call("status", "error Unavailable unreachable")
			} else {
				idler.send("pick")
			}
			picker.send("pick")
			newPicker.send("pick")
			locker.send("lock")
			h.startAgent()
			picker.expect("8000")
			newPicker.expect("8000")
			locker.expect("locked")
			nextRestart = time.Now().Add(allowance)
		}
		idler.expect("8000")
	})
}

func TestCallsFailAtOnceInAnOutage(t *testing.T) {
	inEach(t, packages, func(h *host) {
		var up atomic.Bool
		var refused atomic.Int32
		h.intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			if up.Load() {
				return false
			}
			refused.Add(1)
			return refuse(w, api.KindStopping)
		})
		p := h.drive("calls")
		wantRepeated := func(situation, call string, want bool) {
			p.call(call, "error Unavailable stopping")
			if attempts := refused.Swap(0); (attempts > 1) != want {
				h.Errorf("%s: the %s call made %d attempts, want retried = %v", situation, call, attempts, want)
			}
		}
		wantRepeated("never reached", "pick", false)
		wantRepeated("never reached", "lock", false)
		up.Store(true)
		p.call("lock", "locked")
		up.Store(false)
		wantRepeated("just stopped", "pick", true)
		wantRepeated("down for long", "pick", false)
		wantRepeated("down for long", "lock", false)
	})
}

func TestOnlySafeCallsAreRepeated(t *testing.T) {
	inEach(t, packages, func(h *host) {
		check(h.client.Register(h.Context(), "web", api.Registration{Port: 81}))
		must(h.client.Acquire(h.Context(), "demo", api.LockOptions{TTL: time.Hour}))
		var cutNext atomic.Bool
		h.intercept(func(http.ResponseWriter, *http.Request) bool {
			if cutNext.Swap(false) {
				panic(http.ErrAbortHandler)
			}
			return false
		})
		p := h.drive("calls")
		p.call("pick", "81")
		for call, want := range map[string]string{
			"pick":       "81",
			"deregister": "error Unavailable cut",
			"lock":       "error Unavailable cut", // not LockTimeout: the lost request may have won the lock
		} {
			cutNext.Store(true)
			p.call(call, want)
		}
	})
}

// A restarted agent knows only some instances at first. A watch must not report the others as gone.
func TestWatchReportsNoFalseRemovalsAfterAnAgentRestart(t *testing.T) {
	inEach(t, packages, func(h *host) {
		lists := [][]uint16{{81, 82}, nil, {81}, {81, 82, 83}}
		var requests atomic.Int32
		h.intercept(func(w http.ResponseWriter, r *http.Request) bool {
			step := int(requests.Add(1)) - 1
			if step >= len(lists) {
				<-r.Context().Done()
				return true
			}
			if lists[step] == nil {
				return refuse(w, api.KindStopping)
			}
			var group api.ServiceGroup
			for _, port := range lists[step] {
				group.Instances = append(group.Instances, api.ServiceInstance{Port: port, Tags: []string{}})
			}
			w.Header().Set("X-Peer-Index", fmt.Sprint(step+1))
			_ = json.NewEncoder(w).Encode(group)
			return true
		})
		h.drive("watch", "web").expect("ports 81 82", "ports 81 82 83")
	})
}
