package lockclient_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// callsOf returns the line of INFO commandstats for a command.
func callsOf(command string, calls int) string {
	return fmt.Sprintf("cmdstat_%s:calls=%d,usec=90,usec_per_call=9.00\r\n", command, calls)
}

// startHeartbeat returns a client whose term has a confirmed heartbeat, and is old enough to grant locks.
func startHeartbeat(t *testing.T, w locktest.Env, p *fakePrimary, commandStats string) *lockclient.Client {
	c := w.Client("a", majorityOf(3))
	p.change(func() {
		p.commandStats = commandStats
		p.fullSyncs += 9
	})
	locktest.Hold(t, c, "first").Release(t.Context())
	return c
}

// Sentinel replaces the primary and chooses it again while its heartbeat is still confirmed. The remaining
// replica returns by a full sync.
func TestPrimaryThatIsPromotedAgainWaitsAlthoughItHasAHeartbeat(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after string        // INFO commandstats
		syncAfter     time.Duration // from the promotion
	}{
		"by SLAVEOF":                {after: callsOf("slaveof", 1)},
		"by REPLICAOF":              {before: callsOf("slaveof", 1), after: callsOf("slaveof", 1) + callsOf("replicaof", 1)},
		"for the second time":       {before: callsOf("slaveof", 1), after: callsOf("slaveof", 2)},
		"after CONFIG RESETSTAT":    {before: callsOf("slaveof", 2), after: callsOf("slaveof", 1)},
		"a check precedes the sync": {after: callsOf("slaveof", 1), syncAfter: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				c := startHeartbeat(t, w, p, tt.before)
				p.change(func() {
					p.replicas = 0
					p.commandStats = tt.after
				})
				time.Sleep(tt.syncAfter)
				p.change(func() {
					p.replicas = 1
					p.fullSyncs++
				})
				if _, err := c.TryAcquire(t.Context(), "second"); causeOf(err) != lockclient.CauseNewPrimary {
					t.Errorf("TryAcquire = %v, want a pause", err)
				}
			})
		})
	}
}

// The stored count is still that of the previous primary.
func TestPromotionsOfAnotherServerDoNotCount(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := startHeartbeat(t, w, p, callsOf("slaveof", 1))
		w.Admin().Set(t.Context(), "peer:term:promotions", "f00d|2|9", 0)
		p.change(func() {
			p.commandStats = callsOf("slaveof", 2)
			p.replicas = 1
			p.fullSyncs++
		})
		if err := takeFreeLock(t, c); causeOf(err) != lockclient.CauseNewPrimary {
			t.Errorf("TryAcquire = %v, want a pause", err)
		}
	})
}

// Nobody asks for a lock after the promotion, so only a check can begin the pause.
func TestPauseAfterASecondPromotionRunsOutWithoutARequest(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := startHeartbeat(t, w, p, "")
		p.change(func() {
			p.commandStats = callsOf("slaveof", 1)
			p.replicas = 1
			p.fullSyncs++
		})
		time.Sleep(w.TTL + 3*time.Second) // the pause, and the check that begins it
		if _, err := c.TryAcquire(t.Context(), "second"); err != nil {
			t.Errorf("TryAcquire after the pause = %v, want nil", err)
		}
	})
}

func TestRepeatedPromotionOfAHealthyPrimaryCausesNoPause(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := startHeartbeat(t, w, p, "")
		for _, calls := range []int{1, 2, 3, 0} { // the last follows CONFIG RESETSTAT
			p.change(func() { p.commandStats = callsOf("replicaof", calls) })
			if err := takeFreeLock(t, c); err != nil {
				t.Fatalf("after %d calls of REPLICAOF, TryAcquire = %v, want nil", calls, err)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestHeartbeatCoversSyncsWhileThePromotionsAreUnchanged(t *testing.T) {
	for name, commandStats := range map[string]string{
		"earlier promotions":     callsOf("slaveof", 2) + callsOf("replicaof", 1),
		"an empty section":       "",
		"an unsupported section": "ERR section (commandstats) is not supported",
	} {
		t.Run(name, func(t *testing.T) {
			withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				c := startHeartbeat(t, w, p, commandStats)
				p.change(func() { p.fullSyncs += 9 })
				if err := takeFreeLock(t, c); err != nil {
					t.Errorf("TryAcquire = %v, want nil", err)
				}
			})
		})
	}
}

func takeFreeLock(t *testing.T, c *lockclient.Client) error {
	l, err := c.TryAcquire(t.Context(), "free")
	if err != nil {
		return err
	}
	return l.Release(t.Context())
}
