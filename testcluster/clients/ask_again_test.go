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
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func (p *process) delayMessages() int {
	return strings.Count(string(must(os.ReadFile(p.stderr))), "still waiting for")
}

// Redis has become a replica, so the request cannot queue. The agent asks for it again every 2 s.
func TestLongWaitLogsItsCauseOnceAndContinues(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		h.tellRedis("REPLICAOF", "127.0.0.1", testenv.FreePort())
		p := h.drive("lock", "demo", briefly, noLimit, exclusive)
		h.await("the client logs the delay", func() bool { return p.delayMessages() > 0 })
		time.Sleep(5 * time.Second)
		if got := p.delayMessages(); got != 1 {
			h.Errorf("the client has logged the delay %d times, want once", got)
		}
		h.tellRedis("REPLICAOF", "NO", "ONE")
		p.acquired()
	})
}

// Each driver counts with several calls at once, and with the default time to live.
func TestFrozenProgramIsGrantedALockOnlyOnce(t *testing.T) {
	slow.Full(t)
	inEach(t, allLanguages, func(h *host) {
		gate := must(h.client.Acquire(h.Context(), "counter", api.LockOptions{TTL: time.Minute}))
		p := h.drive("count", h.write("counter", "0"), "1")
		h.awaitWaiters("counter", 2)
		p.suspend()
		check(h.client.Release(h.Context(), gate))
		grants := map[uint64]bool{}
		h.await("the lock is free", func() bool {
			lock := h.lock("counter")
			if lock.Holder != nil {
				grants[lock.Fence] = true
			}
			return lock.Holder == nil && len(lock.Waiters) == 0
		})
		p.signal(syscall.SIGCONT)
		p.expect("counted")
		if count := string(must(os.ReadFile(h.path("counter")))); len(grants) != 1 || count != "2" || p.delayMessages() != 1 {
			h.Errorf("%d grants while frozen, the count %s and %d messages; want 1, 2 and 1", len(grants), count, p.delayMessages())
		}
	})
}
