//go:build linux

package commandtest

import (
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// The help texts hard-code these defaults, so only a behavioural test can detect a change to them.

func TestLockAndElectTTLDefaultsTo15Seconds(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	locks := lockClient(t, r)
	peerLock(t, r, "lock", "--", "sleep", "600").start()
	peerElect(t, r, "elect", "--", "sleep", "600").start()
	for _, name := range []string{"lock", "elect"} {
		testenv.Eventually(t, name+" is held", func() bool { return inspect(t, locks, name).Holder != nil })
		if ttl := inspect(t, locks, name).TTL; ttl != 15*time.Second {
			t.Errorf("peer %s holds its lock for %v, want 15s", name, ttl)
		}
	}
}

func TestLockGracePeriodDefaultsTo5Seconds(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	// COMMAND is killed, and leaves behind a child that ignores TERM, so the child survives for the
	// full grace period.
	p := peerLock(t, testredis.StartAny(t), "demo", "--", "sh", "-c", `trap '' TERM; sleep 600 & kill -9 $$`)
	start := time.Now()
	if code := p.run(); code != 137 {
		t.Fatalf("peer lock: exit status %d, want 137: %s", code, &p.errOut)
	}
	if took := time.Since(start); took < 5*time.Second {
		t.Errorf("the child was killed after %v, want a grace of 5s", took)
	}
}
