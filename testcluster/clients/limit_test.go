//go:build linux

package clients_test

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// The drivers' command "limited" takes the lock "demo" with a limit. Its CALL is lock, lead or forget,
// and its WORK is one of these:
//
//	hang     ignores the loss, and waits for a line of input
//	obey     waits for the loss
//	extend   calls extend until it gets a line of input
//
// The work then calls extend once more, and prints "held" or "lost". All this happens under a healthy
// lock without a limit, which ends with "bystander released".

// takeOver waits for the lock "demo", and checks that its fence is higher than the old holder's.
func (h *host) takeOver(oldFence uint64) api.Lease {
	h.Helper()
	lease, err := h.client.Acquire(h.Context(), "demo", api.LockOptions{TTL: time.Minute, Wait: patience})
	if err != nil || lease.Fence <= oldFence {
		h.Fatalf("Acquire = fence %d, %v; want a fence above %d", lease.Fence, err, oldFence)
	}
	return lease
}

func (p *process) limitMessages() int {
	return strings.Count(string(must(os.ReadFile(p.stderr))), "held for longer than")
}

func (h *host) replaceHungHolder(slots string) {
	p := h.drive("limited", "lock", "hang", briefly, "200", slots)
	next := h.takeOver(p.acquired())
	h.await("the client warns about the limit", func() bool { return p.limitMessages() == 1 })
	p.send("")
	p.expect("lost", lockLost, "bystander released")
	if got := p.limitMessages(); got != 2 {
		h.Errorf("stderr mentions the time limit %d times, want 2: the warning and the error", got)
	}
	must(h.client.Renew(h.Context(), next)) // the late release has not affected the next holder
}

func TestHungHolderIsReplacedAfterItsTimeLimit(t *testing.T) {
	inEach(t, allLanguages, func(h *host) { h.replaceHungHolder(exclusive) })
}

func TestHungReaderOrSemaphoreHolderIsReplaced(t *testing.T) {
	slow.Full(t)
	inEach(t, allLanguages, func(h *host) {
		for _, slots := range []string{shared, "2"} {
			h.replaceHungHolder(slots)
			must(h.client.ForceRelease(h.Context(), "demo"))
		}
	})
}

func TestHungLeaderCampaignsAgainOnlyAfterItReturns(t *testing.T) {
	slow.Full(t)
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("limited", "lead", "hang", briefly, "200", exclusive)
		next := h.takeOver(p.acquired())
		if got := h.lock("demo").Waiters; len(got) != 0 {
			h.Errorf("waiters while the leader hangs = %v, want none", got)
		}
		p.call("", "lost")
		h.awaitWaiters("demo", 1)
		check(h.client.Release(h.Context(), next))
		p.acquired()
	})
}

func TestUnreleasedLockExpiresAfterItsTimeLimit(t *testing.T) {
	slow.Full(t)
	inEach(t, packages, func(h *host) {
		p := h.drive("limited", "forget", "hang", briefly, "200", exclusive)
		h.takeOver(p.acquired())
		p.call("", "bystander released")
	})
}

// With a TTL of ten minutes, neither a renewal nor an expiry can happen during the test.
func TestJobThatStopsAtItsTimeLimitReleasesTheLockAtOnce(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("limited", "lock", "obey", "600000", "200", exclusive)
		h.takeOver(p.acquired())
		p.expect("lost", lockLost, "bystander released")
	})
}

func TestJobKeepsTheLockByExtendingItsTimeLimit(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("limited", "lock", "extend", forMinute, briefly, exclusive)
		p.acquired()
		time.Sleep(3500 * time.Millisecond)
		p.send("")
		p.expect("held", "bystander released")
	})
}

func TestLockIsLostIfItsTimeLimitExpiresDuringAnAgentRestart(t *testing.T) {
	slow.Full(t)
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("limited", "lock", "hang", "8000", "1500", exclusive)
		fence := p.acquired()
		h.agent.end(syscall.SIGTERM)
		h.await("the client warns about the limit", func() bool { return p.limitMessages() == 1 })
		h.startAgent()
		h.takeOver(fence)
		p.send("")
		p.expect("lost", lockLost, "bystander released")
	})
}

// The limit passes while the first renewal is waiting. That renewal would be due after five seconds.
func TestExpiredTimeLimitCancelsThePendingRenewal(t *testing.T) {
	slow.Full(t)
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("limited", "lock", "hang", "15000", "500", exclusive)
		fence := p.acquired()
		limit := time.Now().Add(500 * time.Millisecond)
		want := h.tellRedis("PEXPIRETIME", "peer:{demo}")
		time.Sleep(6 * time.Second)
		if got := h.tellRedis("PEXPIRETIME", "peer:{demo}"); got != want || strings.HasPrefix(got, "-") {
			h.Errorf("the lock expires at %s, want the unchanged time %s", got, want)
		}
		h.takeOver(fence)
		h.Logf("from the limit to the next holder: %.1f s", time.Since(limit).Seconds())
	})
}

func TestTimeLimitOfZeroIsRejected(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.drive("limited", "lead", "hang", briefly, "0", exclusive).expect("invalid: (at_most|atMost) must be a positive number .*")
	})
}
