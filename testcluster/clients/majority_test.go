//go:build linux

package clients_test

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// leadTTL is the time to live of the drivers' lead.
const leadTTL = 5 * time.Second

// A replicatedHost is a host whose agent uses three Redis servers with redis.majority_of.
type replicatedHost struct {
	*host
	servers *testredis.Replicated
}

// withMajority restarts h's agent on three servers, whose first pause has passed.
func withMajority(h *host) replicatedHost {
	r := replicatedHost{h, testredis.StartReplicated(h.T)}
	h.agentEnv = append(h.agentEnv, "PEER_REDIS_URL=redis://"+r.servers.Addr(), "PEER_REDIS_MAJORITY_OF=3")
	h.agentEnv = append(h.agentEnv, "PEER_ALONE_AFTER=1ms") // or a lone host with a new Redis waits for members that dial it
	h.restartAgent(syscall.SIGTERM)
	h.await("the agent has recorded the term", func() bool { return len(r.term()) == 3 })
	r.tellPrimary("SET", "peer:term", fmt.Sprint(r.term()[0], " 3 ", time.Now().Add(-time.Hour).UnixMilli()))
	return r
}

func (h replicatedHost) tellPrimary(words ...string) string {
	return string(must(exec.Command("redis-cli", append([]string{"-u", "redis://" + h.servers.Addr()}, words...)...).Output()))
}

// term returns the record of the term: its id, the number of servers, and its beginning in ms.
func (h replicatedHost) term() []string { return strings.Fields(h.tellPrimary("GET", "peer:term")) }

// awaitPause waits until the promoted replica has a majority, and so has begun its term.
func (h replicatedHost) awaitPause() {
	h.Helper()
	h.await("the new primary has begun its term", func() bool {
		term := h.term()
		return len(term) == 3 && strings.Contains(h.tellPrimary("INFO", "replication"), "master_replid:"+term[0])
	})
}

// wantWaited checks that fence, which is the time of a grant, follows the promotion by at least ttl.
func (h replicatedHost) wantWaited(fence uint64, promoted time.Time, ttl time.Duration) {
	h.Helper()
	if waited := time.UnixMicro(int64(fence)).Sub(promoted); waited < ttl {
		h.Errorf("the lock was granted %v after the promotion, want at least its time to live of %v", waited, ttl)
	}
}

func (h replicatedHost) wantCause(operation string, err error, want lockclient.Cause) {
	h.Helper()
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Redis == nil || p.Redis.Cause != string(want) {
		h.Errorf("%s = %v, want the cause %q", operation, err, want)
	}
}

func TestLeasesNeedAMajorityAndWaitForANewPrimary(t *testing.T) {
	inEach(t, []string{"go"}, func(plain *host) {
		h := withMajority(plain)
		ctx := h.Context()
		options := api.LockOptions{TTL: time.Minute, Resumable: true}
		lease := must(h.client.Acquire(ctx, "demo", options))
		h.restartAgent(syscall.SIGKILL)
		must(h.client.Renew(ctx, lease)) // resumes the hold

		h.servers.CutReplicas()
		_, err := h.client.Renew(ctx, lease)
		h.wantCause("Renew without a majority", err, lockclient.CauseReadOnly)
		h.restartAgent(syscall.SIGKILL)
		_, err = h.client.Renew(ctx, lease)
		h.wantCause("a resume without a majority", err, lockclient.CauseReadOnly)
		_, err = h.client.Acquire(ctx, "other", options)
		h.wantCause("Acquire without a majority", err, lockclient.CauseReadOnly)

		h.servers.Promote()
		h.awaitPause()
		_, err = h.client.Acquire(ctx, "other", options)
		h.wantCause("Acquire on the new primary", err, lockclient.CauseNewPrimary)
	})
}

func TestHolderStopsWithoutAMajorityAndNextOneOutlastsThePause(t *testing.T) {
	slow.Full(t)
	inEach(t, allLanguages, func(plain *host) {
		h := withMajority(plain)
		holder := h.drive("lock", "demo", briefly, noLimit, exclusive)
		holder.acquired()
		h.servers.CutReplicas()
		holder.expect("lost")

		promoted := time.Now()
		h.servers.Promote()
		h.awaitPause()
		ttl := must(time.ParseDuration(briefly + "ms"))
		next := h.drive("lock", "other", briefly, noLimit, exclusive)
		time.Sleep(ttl / 2)
		h.tellPrimary("FLUSHALL") // a second pause, so that the request waits for longer than its time to live
		h.wantWaited(next.acquired(), promoted, ttl)
	})
}

func TestLeadAndWatchStopWithoutAMajorityAndRunAgainAfterThePause(t *testing.T) {
	slow.Full(t)
	inEach(t, append([]string{"watch"}, packages...), func(plain *host) {
		h := withMajority(plain)
		var p *process
		if h.language == "watch" {
			p = h.start(h.env, testenv.Binary(h), "watch", "--members", "--lock=db", "--ttl="+leadTTL.String(), "--",
				"sh", "-c", `trap 'echo ended; exit 1' TERM; echo acquired $PEER_LOCK_FENCE; sleep 600 & wait`)
		} else {
			p = h.drive("lead", "db")
		}
		p.acquired()
		h.servers.CutReplicas()
		p.expect("ended")

		promoted := time.Now()
		h.servers.Promote()
		h.wantWaited(p.acquired(), promoted, leadTTL)
	})
}
