//go:build linux

package clients_test

import (
	"syscall"
	"testing"
	"time"
)

// The drivers' command "busy" takes the lock "demo" with a TTL of 3 s and the given limit. It then
// blocks, without running its event loop, until the given file exists or the lock is lost. With
// an empty file name it blocks for ever, and never looks at the lock.

func TestBlockingCodeKeepsItsLockAcrossAnAgentRestart(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.drive("busy", h.path("gate"), forMinute)
		fence := p.acquired()
		time.Sleep(3500 * time.Millisecond)
		h.restartAgent(syscall.SIGTERM)
		time.Sleep(3500 * time.Millisecond)
		if lock := h.lock("demo"); lock.Holder == nil || lock.Fence != fence {
			h.Errorf("lock = %+v, want it held with the fence %d", lock, fence)
		}
		h.write("gate", "")
		p.expect("held", "released")
	})
}

func TestBlockingCodeSeesTheLossOfItsLock(t *testing.T) {
	inEach(t, packages, func(h *host) {
		forced := h.drive("busy", h.path("gate"), forMinute)
		forced.acquired()
		h.forceRelease("demo")
		forced.expect("lost", lockLost)

		cutOff := h.drive("busy", h.path("gate"), forMinute)
		cutOff.acquired()
		h.redis.Cut()
		cutOff.expect("lost", lockLost)
	})
}

func TestTimeLimitFreesTheLockOfCodeThatBlocksForEver(t *testing.T) {
	inEach(t, packages, func(h *host) { h.takeOver(h.drive("busy", "", "1000").acquired()) })
}

func TestAsyncioRenewsInItsOwnLoopIfNoThreadCanStart(t *testing.T) {
	inEach(t, asyncio, func(h *host) { h.drive("without-threads").expect("held True") })
}
