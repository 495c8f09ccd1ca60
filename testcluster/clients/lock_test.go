//go:build linux

package clients_test

import (
	"fmt"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const lockLost = "error LockLost lock-lost"

// The test uses a fence above JavaScript's safe integer range, and a lock name that needs escaping.
func TestWaitersLeaveTheQueueOnTimeoutInterruptOrGrant(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		const name, lastFence = "../a b/ü?", 1 << 53
		first := h.drive("lock", name, forMinute, noLimit, exclusive)
		if fence := first.acquired(); fence != h.lock(name).Fence {
			h.Errorf("the client reports the fence %d, want the fence of %+v", fence, h.lock(name))
		}
		h.drive("lock", name, forMinute, "100", exclusive).expect("error LockTimeout lock-held")
		h.awaitWaiters(name, 0)

		interrupted := h.drive("lock", name, forMinute, noLimit, exclusive)
		h.awaitWaiters(name, 1)
		next := h.drive("lock", name, forMinute, noLimit, exclusive)
		h.awaitWaiters(name, 2)
		interrupted.signal(syscall.SIGINT)
		interrupted.expect("aborted")
		h.awaitWaiters(name, 1)

		h.tellRedis("SET", "peer:{"+name+"}:f", fmt.Sprint(uint64(lastFence)*128))
		first.end(syscall.SIGKILL)
		if fence := next.acquired(); fence < lastFence || fence != h.lock(name).Fence {
			h.Errorf("the client reports the fence %d, want the fence of %+v", fence, h.lock(name))
		}
		next.release()
		if lock := h.lock(name); lock.Holder != nil {
			h.Errorf("lock after the release = %+v, want no holder", lock)
		}
		next.exits()
	})
}

func TestSemaphoreQueuesHoldersBeyondItsSlots(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		first := h.drive("lock", "demo", forMinute, "0", "2")
		h.drive("lock", "demo", forMinute, "0", "2").acquired()
		first.acquired()
		third := h.drive("lock", "demo", forMinute, noLimit, "2")
		h.awaitWaiters("demo", 1)
		first.release()
		third.acquired()
	})
}

func TestSharedLockAdmitsReadersAndExcludesAWriter(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		h.drive("lock", "demo", forMinute, "0", shared).acquired()
		h.drive("lock", "demo", forMinute, "0", shared).acquired()
		h.drive("lock", "demo", forMinute, "0", exclusive).expect("error LockTimeout lock-held")
	})
}

// The agent restarts while the job runs. The job must still run only once per period, even though
// the new agent never saw the request that set the period.
func TestJobRunsOncePerPeriodAcrossAnAgentRestart(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		first := h.drive("once", "job", "600000")
		first.expect("running job")
		h.restartAgent(syscall.SIGKILL)
		first.release()
		first.exits()
		h.drive("once", "job", "600000").expect("error LockTimeout lock-held")
		h.drive("once", "other", "600000").expect("running other")
	})
}

// A grant that takes longer than the period must not run the job, because another host may already
// have run it for that period.
func TestJobIsSkippedIfAcquiringTakesLongerThanItsPeriod(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.intercept(func(http.ResponseWriter, *http.Request) bool {
			time.Sleep(600 * time.Millisecond)
			return false
		})
		h.drive("once", "job", "500").expect("error Unavailable timeout")
	})
}

func TestWaiterRequeuesIfItsGrantExpiresUnread(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		first := must(h.client.Acquire(h.Context(), "demo", api.LockOptions{TTL: time.Minute}))
		p := h.drive("lock", "demo", briefly, noLimit, exclusive)
		h.awaitWaiters("demo", 1)
		p.suspend()
		check(h.client.Release(h.Context(), first))
		last := must(h.client.Acquire(h.Context(), "demo", api.LockOptions{Wait: patience, TTL: time.Minute}))
		p.signal(syscall.SIGCONT)
		h.awaitWaiters("demo", 1)
		check(h.client.Release(h.Context(), last))
		if fence := p.acquired(); fence <= last.Fence {
			h.Errorf("fence = %d, want it above the previous fence %d", fence, last.Fence)
		}
		p.release()
	})
}

func TestBatchOfLocksIsFullyReleased(t *testing.T) {
	inEach(t, packages, func(h *host) {
		h.drive("batch", "300").expect("300 held")
		if left := h.tellRedis("KEYS", "peer:{order/*}"); left != "" {
			h.Errorf("these locks were not released: %s", left)
		}
	})
}

func TestHolderReportsLossAfterAForcedRelease(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("lock", "demo", "600000", noLimit, exclusive) // no renewal is due during the test
		p.acquired()
		h.forceRelease("demo")
		p.expect("lost", lockLost)
	})
}

func TestHolderReportsLossBeforeExpiryIfTheAgentHangs(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		p := h.drive("lock", "demo", "10000", noLimit, exclusive)
		p.acquired()
		h.agent.suspend()
		p.expect("lost")
		if h.tellRedis("EXISTS", "peer:{demo}") != "1" {
			h.Error("the lock expired in Redis before its holder reported the loss")
		}
		p.expect(lockLost)
	})
}

func TestRedisOutageFailsNewLocksAndExpiresOnlyShortLeases(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		long := h.drive("lock", "long", forMinute, noLimit, exclusive)
		long.acquired()
		short := h.drive("lock", "short", briefly, noLimit, exclusive)
		short.acquired()
		h.redis.Cut()
		h.drive("lock", "new", forMinute, noLimit, exclusive).expect("error Unavailable redis")
		short.expect("lost", lockLost)
		h.redis.Heal()
		h.await("Redis is back", func() bool { return h.lock("long").Holder != nil })
		long.release()
	})
}

func TestHolderAndWaiterSurviveAgentRestarts(t *testing.T) {
	inEach(t, allLanguages, func(h *host) {
		const ttl = 9 * time.Second
		p := h.drive("lock", "demo", fmt.Sprint(ttl.Milliseconds()), noLimit, exclusive)
		fence := p.acquired()
		waiter := h.drive("lock", "demo", briefly, noLimit, exclusive)
		h.awaitWaiters("demo", 1)
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			h.restartAgent(signal)
			time.Sleep(ttl / 2)
		}
		if lock := h.lock("demo"); lock.Holder == nil || lock.Fence != fence {
			h.Errorf("lock = %+v, want it held with the fence %d", lock, fence)
		}
		p.release()
		waiter.acquired()
	})
}

func TestUnreferencedLockStaysHeldUntilTheProcessExits(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.drive("abandon")
		fence := p.acquired()
		time.Sleep(time.Second)
		if lock := h.lock("demo"); lock.Holder == nil || lock.Fence != fence {
			h.Errorf("the lock after a garbage collection: %+v, want it still held with the same fence", lock)
		}
		p.exits()
		h.await("the lock is free", func() bool { return h.lock("demo").Holder == nil })
	})
}

func TestPausedHolderReportsLossWhenItResumes(t *testing.T) {
	inEach(t, packages, func(h *host) {
		p := h.drive("block")
		p.acquired()
		next := must(h.client.Acquire(h.Context(), "demo", api.LockOptions{Wait: patience, TTL: time.Minute}))
		p.signal(syscall.SIGCONT)
		p.expect("lost", lockLost)
		must(h.client.Renew(h.Context(), next))
	})
}

func TestForkedChildNeitherHoldsNorReleasesTheParentsLock(t *testing.T) {
	inEach(t, []string{"python"}, func(h *host) {
		parent := h.drive("fork")
		fence := parent.acquired()
		parent.expect("child False True True", lockLost)
		if lock := h.lock("demo"); lock.Holder == nil || lock.Fence != fence {
			h.Errorf("the lock after the child has left the block: %+v, want it still held with the same fence", lock)
		}
		parent.end(syscall.SIGKILL)
		h.await("the lock is free while the child lives", func() bool { return h.lock("demo").Holder == nil })
	})
}

func TestLockedCounterLosesNoIncrement(t *testing.T) {
	inEach(t, []string{"all"}, func(h *host) {
		const times, workers = 20, 9
		file := h.write("counter", "0")
		gate := must(h.client.Acquire(h.Context(), "counter", api.LockOptions{TTL: time.Minute}))
		const script = `for i in $(seq $2); do "$0" lock counter -- sh -c 'n=$(cat "$0"); printf $((n + 1)) >"$0"' "$1"; done; echo counted`
		all := []*process{h.start(h.agentEnv, "sh", "-ec", script, testenv.Binary(h), file, fmt.Sprint(times))}
		for _, language := range allLanguages {
			h.language = language
			all = append(all, h.drive("count", file, fmt.Sprint(times)))
		}
		h.awaitWaiters("counter", workers)
		check(h.client.Release(h.Context(), gate))
		for _, p := range all {
			p.expect("counted")
		}
		if got := string(must(os.ReadFile(file))); got != fmt.Sprint(times*workers) {
			h.Errorf("the counter is %s, want %d", got, times*workers)
		}
	})
}
