//go:build linux

package clients_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func (h *host) forceRelease(name string) {
	h.await("the agent has subscribed to Redis", func() bool { return h.redis.Listeners() == 1 })
	must(h.client.ForceRelease(h.Context(), name))
}

func TestLeaderCampaignsAgainAfterAFailureOrLockLoss(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.drive("lead", "db")
		p.acquired()
		p.call("fail", "ended")
		p.acquired()
		h.forceRelease("db")
		p.expect("ended")
		p.acquired()
		p.input.Close()
		p.expect("ended", "released")
		p.exits()
	})
}

func TestLeaderOutlastsOutages(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.drive("lead", "db")
		p.acquired()
		h.redis.Cut()
		h.agent.end(syscall.SIGKILL)
		p.expect("ended")
		h.startAgent()
		h.redis.Heal()
		p.acquired()
	})
}

func TestClientLeadAndPeerElectAreMutuallyExclusive(t *testing.T) {
	inEach(t, packages, func(h *host) {
		leader := h.drive("lead", "db")
		leader.acquired()
		elect := h.start(h.agentEnv, testenv.Binary(h), "elect", "db", "--", "sh", "-c", "echo elected; exec sleep 600")
		h.awaitWaiters("db", 1)
		leader.signal(syscall.SIGINT)
		leader.expect("ended", "aborted")
		elect.expect("elected")

		standby := h.drive("lead", "db")
		h.awaitWaiters("db", 1)
		standby.signal(syscall.SIGINT)
		standby.expect("aborted")
		h.awaitWaiters("db", 0)
	})
}

func TestLeadRefusesABadName(t *testing.T) {
	inEach(t, packages, func(h *host) {
		for _, name := range []string{"a\nb", strings.Repeat("x", 100_000)} {
			h.drive("lead", name).expect("error PeerError bad-request")
		}
	})
}

func TestLeaderStopsWhileSuspendedAndReturnsAfterTheResume(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.drive("lead", "db")
		p.acquired()
		operator := func(command string) {
			h.start(h.agentEnv, testenv.Binary(h), command, "--addr=unix://"+h.path("peer.sock"), "db").expect(strings.TrimSuffix(command, "e") + "ed db")
		}
		operator("suspend")
		p.expect("ended")
		stopped := must(h.client.Acquire(h.Context(), "db", api.LockOptions{Wait: time.Minute}))
		check(h.client.Release(h.Context(), stopped))
		operator("resume")
		if fence := p.acquired(); fence <= stopped.Fence {
			h.Errorf("the leader has started with the fence %d while it was suspended, want one above %d", fence, stopped.Fence)
		}
		p.input.Close()
		p.expect("ended", "released")
	})
}
