package lockclient_test

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Full syncs begin before a grant, or during its WAIT. The grant counts only if enough replicas have
// needed none.
func TestTermContinuesOnlyIfEnoughReplicasNeededNoFullSync(t *testing.T) {
	const (
		loading = "port=2,state=send_bulk,offset=0,lag=0"
		silent  = "port=2,state=online,offset=1,lag=2"
		gone    = "port=2,state=online,offset=1,lag=9"
	)
	for name, tt := range map[string]struct {
		servers, present, fullSyncs int
		listed                      []string
		want                        lockclient.Cause
	}{
		"one of two replicas has synced":          {3, 2, 1, nil, ""},
		"one of two is still loading":             {3, 1, 1, []string{loading}, ""},
		"both have synced":                        {3, 2, 2, nil, lockclient.CauseNewPrimary},
		"one has synced, and one is loading":      {3, 1, 2, []string{loading}, lockclient.CauseNewPrimary},
		"that one loads over two connections":     {3, 1, 2, []string{loading, loading}, lockclient.CauseNewPrimary},
		"the only replica has synced":             {3, 1, 1, nil, lockclient.CauseNewPrimary},
		"one has synced, and one is long gone":    {3, 1, 1, []string{gone}, lockclient.CauseNewPrimary},
		"one has synced, and one may have left":   {3, 1, 1, []string{silent}, lockclient.CauseReadOnly},
		"two of four have synced":                 {5, 4, 2, nil, ""},
		"three of four have synced":               {5, 4, 3, nil, lockclient.CauseNewPrimary},
		"two of three have synced":                {4, 3, 2, nil, ""},
		"two servers cannot replace each other":   {2, 1, 1, nil, ""},
		"the statistics were reset, with no sync": {3, 1, -5, nil, ""},
	} {
		for _, when := range []string{"before", "during the WAIT"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
					p.change(func() {
						p.replicas = tt.servers - 1
						p.fullSyncs = 5
					})
					setTerm(w, tt.servers, -time.Hour) // without notes, as v0.14.0 stores it
					c := w.Client("a", majorityOf(tt.servers))
					if _, err := c.TryAcquire(t.Context(), "first"); err != nil {
						t.Fatalf("TryAcquire under a record of v0.14.0 = %v, want no pause", err)
					}
					time.Sleep(time.Second) // the client's first check of the term is over
					sync := func() {
						p.replicas = tt.present
						p.fullSyncs += tt.fullSyncs
						p.listed = tt.listed
					}
					if when == "before" {
						p.change(sync)
					} else {
						p.change(func() { p.onWait = sync })
					}
					_, err := c.TryAcquire(t.Context(), "second")
					if causeOf(err) != tt.want || (err == nil) != (tt.want == "") {
						t.Errorf("TryAcquire = %v, want the cause %q", err, tt.want)
					}
					c.Close()
				})
			})
		}
	}
}

// The replicas lag, so a grant is withdrawn. The next primary has that grant, but not its withdrawal.
func TestUnconfirmedGrantIsWithdrawnFromTheNextPrimary(t *testing.T) {
	for _, replicas := range []int{0, 1} {
		t.Run(fmt.Sprintf("%d replicas", replicas), func(t *testing.T) {
			withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
				const key = "peer:{job}"
				c := w.Client("a", majorityOf(3), func(cfg *lockclient.Config) { cfg.TTL = time.Minute })
				setTerm(w, 3, -time.Hour)
				bystander := locktest.Hold(t, c, "other")
				p.setReplicas(0)
				replicated := make(chan string, 1)
				time.AfterFunc(500*time.Millisecond, func() { replicated <- w.Admin().Get(t.Context(), key).Val() })
				if _, err := c.TryAcquire(t.Context(), "job"); !errors.Is(err, lockclient.ErrNotReplicated) {
					t.Fatalf("TryAcquire = %v, want ErrNotReplicated", err)
				}
				grant := <-replicated
				if grant == "" {
					t.Fatal("Redis had no grant during the WAIT")
				}
				time.Sleep(5 * time.Second)
				w.Admin().Set(t.Context(), key, grant, time.Minute)
				p.promote()
				p.setReplicas(replicas)
				time.Sleep(3 * time.Second)
				if left := w.Admin().Get(t.Context(), key).Val(); left != "" {
					t.Errorf("the next primary still has the grant %q", left)
				}
				p.setReplicas(1)
				if _, err := c.TryAcquire(t.Context(), "job"); causeOf(err) != lockclient.CauseNewPrimary {
					t.Errorf("TryAcquire at the next primary = %v, want a free lock that is paused", err)
				}
				if err := bystander.Renew(t.Context()); err != nil {
					t.Errorf("Renew of another lock = %v, want nil", err)
				}
			})
		})
	}
}

func TestWithdrawalsWaitInSilenceForAMajority(t *testing.T) {
	withPrimary(t, func(t *testing.T, w locktest.Env, p *fakePrimary) {
		c := w.Client("a", majorityOf(3))
		p.setReplicas(0)
		commandsInTenSeconds := func() int {
			time.Sleep(5 * time.Second)
			server := w.Redis.(*testredis.Simulated).Mini()
			before := server.CommandCount()
			time.Sleep(10 * time.Second)
			return server.CommandCount() - before
		}
		idle := commandsInTenSeconds()
		var requests sync.WaitGroup
		for i := range 50 {
			requests.Go(func() {
				if _, err := c.TryAcquire(t.Context(), strconv.Itoa(i)); !errors.Is(err, lockclient.ErrNotReplicated) {
					t.Errorf("TryAcquire = %v, want ErrNotReplicated", err)
				}
			})
		}
		requests.Wait()
		if got := commandsInTenSeconds(); got > 2*idle {
			t.Errorf("Redis ran %d commands after 50 failed requests, want about %d, as before them", got, idle)
		}
	})
}
