package compat_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/testcluster"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
)

// A syncingPrimary poses as a primary with one healthy replica. Its clock moves only in outlastPause, so a
// busy machine cannot let its heartbeat lapse.
type syncingPrimary struct {
	*miniredis.Miniredis
	t                     *testing.T
	now                   time.Time
	fullSyncs, promotions atomic.Int64
}

func startSyncingPrimary(t *testing.T, dump redisDump) *syncingPrimary {
	p := &syncingPrimary{Miniredis: dump.restore(t, 0), t: t, now: dump.Time}
	p.Server().SetPreHook(func(c *server.Peer, command string, _ ...string) (answered bool) {
		switch command {
		case "INFO":
			c.WriteBulk(fmt.Sprintf("master_replid:%s\r\nsync_full:%d\r\ncmdstat_slaveof:calls=%d,usec=9\r\n"+
				"slave0:ip=192.0.2.1,port=6379,state=online,offset=1,lag=0\r\n", dump.ReplicationID, p.fullSyncs.Load(), p.promotions.Load()))
		case "WAIT":
			c.WriteInt(1)
		default:
			return false
		}
		return true
	})
	return p
}

// awaitKey waits until the value of key contains text.
func (p *syncingPrimary) awaitKey(key, text string) {
	p.t.Helper()
	var value string
	if !eventually(func() bool { value, _ = p.Get(key); return strings.Contains(value, text) }) {
		p.t.Fatalf("%s = %q, want it to contain %q", key, value, text)
	}
}

// outlastPause waits until a term begins at the present time. It then moves the clock past the time to live
// of the test's locks, and waits until the heartbeat is confirmed again.
func (p *syncingPrimary) outlastPause() {
	p.t.Helper()
	p.awaitKey(termKey, fmt.Sprint(" ", p.now.UnixMilli()))
	p.now = p.now.Add(time.Minute)
	p.SetTime(p.now)
	p.awaitKey(heartbeatKey, fmt.Sprintf("|%d|0|%[1]d", p.now.UnixMilli()))
}

// An agent of v0.16.0 shares the heartbeat, but knows nothing of the count of promotions. Neither agent may
// keep ending the other's term, and ours must notice a promotion even if the old agent sees it first.
func TestAgentSharesTheHeartbeatWithV0160(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	primary := startSyncingPrimary(t, readDump(t, filepath.Join("testdata", "v0.16.0", majorityDir)))
	primary.promotions.Store(1) // the old agent has not stored this count, which costs one pause
	start := func(binary string) *agent {
		p := peer(binary)
		return p.start(t, p.agentDir(t, majorityConfig), "a", storedIP, "--redis", "redis://"+primary.Addr())
	}
	locks := 0
	take := func(a *agent) answer {
		locks++
		return a.ask(fmt.Sprintf(`POST /v1/locks/l%d {"wait_ms":0,"ttl_ms":30000}`, locks))
	}
	current := start(testenv.Binary(t))
	old := start(testcluster.ReleaseNamed("v0.16.0").Binary(t))
	wantNoMorePauses := func(when string) {
		t.Helper()
		primary.outlastPause()
		for round, a := range []*agent{old, current, current, old} {
			a.await("GET /v1/locks")
			primary.fullSyncs.Add(5)
			if got := take(a); got.status/100 != 2 {
				t.Fatalf("%s, lock %d beside a failing replica = %d %s, want a grant", when, round, got.status, got.text)
			}
		}
	}
	wantNoMorePauses("after the upgrade")

	current.kill()
	primary.promotions.Add(1)
	primary.awaitKey(notesKey, fmt.Sprintf("|%d|%[1]d|", primary.fullSyncs.Add(1)))
	current = start(testenv.Binary(t))
	current.await("GET /v1/locks")
	if got := take(current); at(got.json, "redis", "cause") != "new primary" {
		t.Fatalf("a lock after a promotion whose sync the old agent has covered = %d %s, want a pause", got.status, got.text)
	}
	wantNoMorePauses("after the promotion")
}
