//go:build linux

package clients_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func (p *process) expectServices() {
	p.t.Helper()
	p.expect("a alive a", `81 81 82 82 \[::1\]:82`, "two", "error NoPeer no-match")
	p.exits()
}

func TestClientsRegisterAndDiscoverServices(t *testing.T) {
	inEach(t, allLanguages, func(h *host) { h.drive("services").expectServices() })
}

func TestClientsPickOnlyEligibleInstancesByPolicy(t *testing.T) {
	inEach(t, packages, func(h *host) {
		for _, instance := range []api.Registration{
			{ID: "one", Port: 81},
			{ID: "two", Port: 82},
			{ID: "unhealthy", Port: 83, Check: &api.ServiceCheck{TTLMS: 600_000}},
			{ID: "drained", Port: 84, Draining: true},
		} {
			check(h.client.Register(h.Context(), "web", instance))
		}
		owner := must(h.client.Next(h.Context(), api.NextQuery{Service: "web", Policy: "by_key", Key: "user"})).Peers[0]
		p := h.drive("calls")
		p.call("instances", "81 82")
		if first, second := p.call("pick", "81 82|82 81"), p.call("pick", "81 82|82 81"); first == second {
			h.Errorf("two pick calls both returned the order %s, want different orders", first)
		}
		for range 2 {
			p.call("by_key", fmt.Sprint(owner.Port))
		}
		p.call("bad-policy", "error PeerError bad-request")
	})
}

func TestRegistrationExpires(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.drive("calls").call("register-expiring", "registered")
		h.awaitHealth("")
	})
}

func TestBadTokenFileIsExplained(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.env = append(h.env, "PEER_HTTP_TOKEN_FILE="+h.write("token", ""))
		h.drive("calls").call("explain", "ok") // the socket needs no token
		h.intercept(func(w http.ResponseWriter, _ *http.Request) bool { return refuse(w, api.KindUnauthorized) })
		p := h.drive("calls")
		p.call("explain", ".*token file .* is empty.*")
		h.write("token", "\xff\xfea\x00b\x00")
		p.call("explain", ".*save it as UTF-8.*")
	})
}

func TestWatchesContinueAcrossAnAgentRestart(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		members := h.drive("watch-members")
		web := h.drive("watch", "web")
		members.expect("a alive")
		web.expect("ports")
		check(h.client.Register(h.Context(), "web", api.Registration{ID: "one", Port: 81}))
		web.expect("ports 81")
		h.restartAgent(syscall.SIGKILL)
		check(h.client.Register(h.Context(), "web", api.Registration{ID: "two", Port: 82}))
		web.expect("ports 81 82")

		seed := must(h.client.Member(h.Context(), "a")).Addr
		b := h.start(nil, testenv.Binary(h), "agent", "--name=b", "--bind=127.0.0.1:0", "--http=none", "--socket="+h.path("b.sock"), "--join="+seed)
		members.expect("a alive b alive")
		b.end(syscall.SIGTERM)
		members.expect("a alive b left")
	})
}

func TestClientsConnectOverTCPWithTokenAndTLS(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		addr := "127.0.0.1:" + testenv.FreePort()
		token := "PEER_HTTP_TOKEN_FILE=" + h.write("token", "0123456789abcdef0123456789abcdef\r\n")
		h.agentEnv = append(h.agentEnv, "PEER_HTTP_ADDR="+addr, token)
		h.restartAgent(syscall.SIGTERM)
		h.env = append(h.env, "PEER_HTTP_ADDR="+addr, "PEER_HTTP_TOKEN_FILE="+h.write("wrong", strings.Repeat("w", 32)))
		h.drive("services").expect("error PeerError unauthorized")
		h.env = append(h.env, token)
		h.drive("services").expectServices()

		cert := h.path("cert")
		key := h.path("key")
		h.start(nil, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
			"-keyout", key, "-out", cert, "-subj", "/CN=agent", "-addext", "subjectAltName=IP:127.0.0.1").exits()
		h.agentEnv = append(h.agentEnv, "PEER_HTTP_TLS_CERT_FILE="+cert, "PEER_HTTP_TLS_KEY_FILE="+key, "PEER_HTTP_TLS_CLIENT_CA_FILE="+cert)
		h.restartAgent(syscall.SIGTERM)
		h.env = append(h.env, "PEER_HTTP_ADDR=https://"+addr, "PEER_HTTP_CERT_FILE="+cert, "PEER_HTTP_KEY_FILE="+key)
		h.drive("services").expect("error Unavailable unreachable")
		h.env = append(h.env, "PEER_HTTP_CA_FILE="+cert)
		holder := h.drive("lock", "demo", forMinute, noLimit, exclusive)
		holder.acquired()
		waiter := h.drive("lock", "demo", forMinute, noLimit, exclusive)
		h.awaitWaiters("demo", 1)
		waiter.signal(syscall.SIGINT)
		waiter.expect("aborted")
		h.awaitWaiters("demo", 0)
		holder.release()
	})
}

// The client does not have the agent's HTTP token, so it can succeed only by finding the agent's
// Unix socket.
func TestClientsFindTheAgentsUnixSocket(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		h.wrapper = []string{"unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child"}
		if err := exec.Command(h.wrapper[0], append(h.wrapper[1:], "ip", "link")...).Run(); err != nil {
			testenv.Unavailable(h, "netns", "needs root and ip")
		}
		h.wrapper = append(h.wrapper, "sh", "-ec", `mount -t tmpfs none /run; ip link set lo up; mkdir -p /run/user/0/peer
			PEER_HTTP_TOKEN_FILE=$TOKEN "$0" agent --name a $FLAGS &
			until "$0" health --ready >&2; do sleep 0.1; done; "$@"`, testenv.Binary(h))
		for _, flags := range []string{"--http=none", "--http=none --socket=/run/user/0/peer/peer.sock", "--socket=/run/elsewhere"} {
			h.env = []string{"FLAGS=" + flags, "TOKEN=" + h.write("token", strings.Repeat("t", 32))}
			h.drive("services").expectServices()
		}
	})
}

func TestClientsRejectMalformedResponses(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		for _, answer := range []func(io.Writer){
			func(w io.Writer) { fmt.Fprint(w, "Content-Length: 200\r\n\r\n", `{"type":"acquired","fence":1`) },
			func(w io.Writer) { fmt.Fprint(w, "\r\n<html>") },
			func(w io.Writer) { // an endless body
				spaces := bytes.Repeat([]byte(" "), 1<<20)
				for _, err := fmt.Fprint(w, "\r\n"); err == nil; {
					_, err = w.Write(spaces)
				}
			},
		} {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n")
				answer(conn)
			}))
			h.env = []string{"PEER_HTTP_ADDR=" + server.URL}
			h.drive("lock", "demo", forMinute, "0", exclusive).expect("error Unavailable (bad-answer|cut|unreachable)")
			server.Close()
		}
		h.env = []string{"PEER_HTTP_ADDR=" + h.path("missing")}
		h.drive("lock", "demo", forMinute, "0", exclusive).expect("error Unavailable unreachable")
	})
}
