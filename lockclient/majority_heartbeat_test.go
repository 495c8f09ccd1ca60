package lockclient_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

const heartbeatKey = "peer:term:heartbeat"

// keepSyncing makes p count that many full syncs after each interval, until stop is called.
func (p *fakePrimary) keepSyncing(syncs int, interval time.Duration) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			p.change(func() { p.fullSyncs += syncs })
			select {
			case <-time.After(interval):
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

func TestReplicaThatKeepsSyncingCostsOnePause(t *testing.T) {
	for _, servers := range []int{3, 5} {
		for name, tt := range map[string]struct {
			syncs    int
			interval time.Duration
		}{
			"faster than a round trip": {1, 20 * time.Millisecond},
			"once between two checks":  {1, 2500 * time.Millisecond},
			"in bursts":                {5, 12 * time.Second},
		} {
			t.Run(fmt.Sprintf("%d servers/%s", servers, name), func(t *testing.T) {
				withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
					p.setReplicas(servers / 2)
					setTerm(w, servers, -time.Hour)
					c := w.Client("a", majorityOf(servers))
					bystander := locktest.Hold(t, c, "other")
					w.Redis.Slow(50 * time.Millisecond)
					defer p.keepSyncing(tt.syncs, tt.interval)()
					time.Sleep(w.TTL + 3*time.Second) // the pause, and the check that begins it
					for i := range 5 {
						if _, err := c.TryAcquire(t.Context(), fmt.Sprint(i)); err != nil {
							t.Fatalf("TryAcquire %d after the pause = %v, want nil", i, err)
						}
						time.Sleep(5 * time.Second)
					}
					if !bystander.Valid() {
						t.Errorf("the lock that was held throughout has ended: %v", bystander.Err())
					}
				})
			})
		}
	}
}

// A failing replica has started the heartbeat. The primary then loses its majority, which returns by a
// full sync.
func TestFormerPrimaryWaitsAlthoughItHasAHeartbeat(t *testing.T) {
	for name, isolate := range map[string]func(p *fakePrimary){
		"its replicas are gone": func(p *fakePrimary) { p.replicas = 0 },
		"they are still listed": func(p *fakePrimary) {
			p.replicas = 0
			p.listed = []string{"port=2,state=online,offset=1,lag=0"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				c := w.Client("a", majorityOf(3))
				p.change(func() { p.fullSyncs += 9 })
				locktest.Hold(t, c, "first").Release(t.Context())
				p.change(func() { isolate(p) })
				time.Sleep(9 * time.Second)
				p.change(func() {
					p.replicas = 1
					p.listed = nil
					p.fullSyncs++
				})
				if _, err := c.TryAcquire(t.Context(), "second"); causeOf(err) != lockclient.CauseNewPrimary {
					t.Errorf("TryAcquire = %v, want a pause", err)
				}
			})
		})
	}
}

func TestHeartbeatExistsOnlyForAnHourAfterUnexplainedSyncs(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a", majorityOf(3))
		p.change(func() { p.fullSyncs++ })
		locktest.Hold(t, c, "first")
		if w.Admin().Exists(t.Context(), heartbeatKey).Val() != 0 {
			t.Error("the reboot of one replica has started a heartbeat, want none")
		}
		p.change(func() { p.fullSyncs += 9 })
		time.Sleep(time.Minute)
		if left := w.Admin().PTTL(t.Context(), heartbeatKey).Val(); left.Round(time.Minute) != 59*time.Minute {
			t.Errorf("a minute after the last sync, the heartbeat has %v left, want 59m", left)
		}
	})
}
