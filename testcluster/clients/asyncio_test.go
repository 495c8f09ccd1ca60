//go:build linux

package clients_test

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

var asyncio = []string{"asyncio"}

func TestThousandWaitingTasksCanBeCancelledOrServed(t *testing.T) {
	inEach(t, asyncio, func(h *host) {
		gate := must(h.client.Acquire(h.Context(), "demo", api.LockOptions{TTL: time.Hour}))
		p := h.drive("crowd", "1000")
		h.awaitWaiters("demo", 1000)
		p.call("cancel half", "responsive")
		h.awaitWaiters("demo", 500)
		check(h.client.Release(h.Context(), gate))
		p.expect("500 served")
	})
}

func TestCancellationLeavesNoLock(t *testing.T) {
	inEach(t, asyncio, func(h *host) {
		h.drive("cancel-everywhere").expect("cancelled")
		h.await("all locks are free", func() bool { return h.tellRedis("KEYS", "peer:{order/*}") == "" })
	})
}

func TestLockLossDoesNotSuppressTaskCancellation(t *testing.T) {
	inEach(t, asyncio, func(h *host) {
		p := h.drive("cancel-during-loss")
		p.acquired()
		h.forceRelease("demo")
		p.expect("aborted")
	})
}

func TestClosedEventLoopEndsTheLockOfABlockOnly(t *testing.T) {
	inEach(t, asyncio, func(h *host) {
		p := h.start(append(h.env, "PYTHONPATH=../../agent/api/python"), "python3", "-uB", "testdata/closed_loop.py")
		h.takeOver(p.acquired())
		p.release()
	})
}
