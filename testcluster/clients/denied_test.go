//go:build linux

package clients_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// confine makes drivers run in new namespaces, after the shell command setUp, in which $0 is peer. They
// have no capabilities, so that file modes can stand in for an SELinux policy.
func (h *host) confine(setUp string) {
	h.wrapper = []string{"unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child"}
	if err := exec.Command(h.wrapper[0], append(h.wrapper[1:], "ip", "link")...).Run(); err != nil {
		testenv.Unavailable(h, "netns", "needs root and ip")
	}
	h.env = nil
	h.wrapper = append(h.wrapper, "sh", "-ec", `mount -t tmpfs none /run; ip link set lo up
		`+setUp+`
		setpriv --inh-caps=-all --bounding-set=-all "$@"`, testenv.Binary(h))
}

// The kernel checks a socket's mode before its type. The old date keeps clients from waiting for a restart.
const denySocket = "install -D -m 0 /dev/null /run/peer/peer.sock; touch -d 2001-01-01 /run/peer /run/peer/*"

func (p *process) wantDenial(want bool) {
	p.t.Helper()
	message := string(must(os.ReadFile(p.stderr)))
	for _, part := range []string{"permission denied", "/run/peer/peer.sock", "SELinux"} {
		if strings.Contains(message, part) != want {
			p.t.Errorf("the error contains %q = %v, want %v: %s", part, !want, want, message)
		}
	}
}

func TestClientsNameADeniedSocket(t *testing.T) {
	inEach(t, []string{"python", "node", "go"}, func(h *host) {
		for setUp, denied := range map[string]bool{
			denySocket: true,
			denySocket + "; export PEER_HTTP_ADDR=/run/peer/peer.sock": true,
			"mkdir -m 0 /run/home; export XDG_RUNTIME_DIR=/run/home":   false,
		} {
			h.confine(setUp)
			p := h.drive("lock", "demo", forMinute, "0", exclusive)
			p.expect("error Unavailable unreachable")
			p.wantDenial(denied)
		}

		// If the port answers, the request reaches the agent, which has no Redis.
		h.confine(agentAtThePort + denySocket)
		p := h.drive("lock", "demo", forMinute, "0", exclusive)
		p.expect(`error \w+ no-redis`)
		p.wantDenial(false)
	})
}

// An agent without Redis stands in for another user's, so the error no-redis shows that it was reached.
const agentAtThePort = `"$0" agent --name a --socket none 2>/dev/null &
	until "$0" health --ready --addr :7980 >/dev/null 2>&1; do sleep 0.1; done
`

// The system's agent leaves this file behind.
const stoppedAgent = "mkdir -p /run/peer; touch -d 2001-01-01 /run/peer/peer.sock.alive"

func TestClientsAvoidThePortOfAStoppedAgent(t *testing.T) {
	inEach(t, []string{"python", "node", "go"}, func(h *host) {
		for setUp, want := range map[string]string{
			stoppedAgent: "error Unavailable unreachable",
			stoppedAgent + "; export PEER_HTTP_ADDR=127.0.0.1:7980": `error \w+ no-redis`,
			stoppedAgent + "; " + denySocket:                        `error \w+ no-redis`,
		} {
			h.confine(agentAtThePort + setUp)
			h.drive("lock", "demo", forMinute, "0", exclusive).expect(want)
		}
	})
}

// The agent at a user's socket stops for good, and another one has the port.
func TestClientThatHasUsedASocketAvoidsThePort(t *testing.T) {
	inEach(t, []string{"python", "node"}, func(h *host) {
		h.confine(agentAtThePort + `export XDG_RUNTIME_DIR=/run/own; mkdir -p /run/own/peer
			"$0" agent --name own --bind 127.0.0.1:0 --http none --socket /run/own/peer/peer.sock 2>/dev/null & own=$!
			until "$0" health --ready --addr /run/own/peer/peer.sock >/dev/null 2>&1; do sleep 0.1; done
			(cd ` + h.dir + `; until test -e stop; do sleep 0.1; done; kill -KILL $own; echo stopped) &`)
		p := h.drive("calls")
		p.call("status", "own")
		h.write("stop", "")
		p.expect("stopped")
		p.call("pick", "error Unavailable unreachable") // it outlasts the time for a restart
		p.call("status", "error Unavailable unreachable")
	})
}

func TestCommandsAvoidThePortOfAStoppedAgent(t *testing.T) {
	inEach(t, []string{"shell"}, func(h *host) {
		h.confine("(unset PEER_CONFIG\n" + agentAtThePort + ")\n" + stoppedAgent)
		for config, want := range map[string]int{
			"":                                69,
			"http: {addr: '0.0.0.0:7980'}":    69,
			"http: {socket: /run/other.sock}": 69,
			"http: {socket: none, addr: '0.0.0.0:7980'}": 0,
		} {
			env := []string{"PEER_CONFIG=" + h.write("peer.yaml", "name: a\n"+config)}
			p := h.start(env, slices.Concat(h.wrapper, []string{testenv.Binary(h), "members"})...)
			<-p.ended
			if got := p.cmd.ProcessState.ExitCode(); got != want {
				h.Errorf("with the configuration %q, peer members exited with status %d, want %d", config, got, want)
			}
		}
	})
}

func TestCommandsNameADeniedSocket(t *testing.T) {
	inEach(t, []string{"shell"}, func(h *host) {
		otherPort := h.write("peer.yaml", "http: {addr: '127.0.0.1:7990'}")
		h.confine(denySocket)
		for command, config := range map[string]string{"members": os.DevNull, "lock a -- true": os.DevNull, "status": otherPort, "lock b -- true": otherPort} {
			p := h.start([]string{"PEER_CONFIG=" + config}, slices.Concat(h.wrapper, []string{testenv.Binary(h)}, strings.Fields(command))...)
			<-p.ended
			if got := p.cmd.ProcessState.ExitCode(); got != 69 {
				h.Errorf("peer %s exited with status %d, want 69", command, got)
			}
			p.wantDenial(true)
		}
	})
}
