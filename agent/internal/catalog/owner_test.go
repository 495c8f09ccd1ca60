package catalog_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

const mailShards = 2

// shardOwner returns a member whose candidate for the service mail owns these shards.
func shardOwner(name string, shards ...int) cluster.Member {
	m := cluster.Member{Name: name, Instance: cluster.Instance(name[0]), State: cluster.Alive}
	candidate := cluster.Candidate{Election: "mail", Service: "mail", Port: 80, Shards: mailShards}
	for _, shard := range shards {
		candidate.Owned = append(candidate.Owned, cluster.Claim{Shard: shard, Fence: 7})
		m.Services = append(m.Services, cluster.Service{
			Name: "mail", ID: fmt.Sprint("mail/", shard), Port: uint16(80 + shard), Meta: map[string]string{"shard": fmt.Sprint(shard), "fence": "7"},
		})
	}
	m.Candidates = []cluster.Candidate{candidate}
	return m
}

func TestKeyOfAShardedServiceGoesToItsOwner(t *testing.T) {
	w := newFakeCluster()
	w.set(shardOwner("a", 0))
	w.set(shardOwner("b", 1))
	w.publish()
	c := w.catalog()
	for _, q := range []api.NextQuery{{}, {Explain: true}, {Policy: api.PolicyByKey}, {Policy: api.PolicyByKey, Explain: true}, {Policy: api.PolicyOwner, Explain: true}} {
		q.Service = "mail"
		for i := range 20 {
			q.Key = fmt.Sprint("user ", i)
			want := []string{"a", "b"}[api.ShardOf(q.Key, mailShards)]
			next, err := c.Next(q)
			if err != nil || next.Peers[0].Name != want || q.Explain && next.Explain[0].Name != want {
				t.Fatalf("Next(%+v) = %+v, %v; want the owner %s", q, next, err, want)
			}
		}
	}
	keyless := api.NextQuery{Service: "mail", Policy: api.PolicyByKey, Count: 2}
	if next, err := c.Next(keyless); len(next.Peers) != 2 {
		t.Errorf("Next without a key = %+v, %v; want both instances", next, err)
	}
}

// Member a owns the shard of the key, and changes as the case says. A lookup begins a while later.
func TestLookupWaitsForAShardsOwnerOnlyDuringAHandover(t *testing.T) {
	const never = time.Hour
	released := shardOwner("a")
	withState := func(state cluster.State, cause cluster.Cause) cluster.Member {
		m := shardOwner("a", 0, 1)
		setState(state, cause)(&m)
		return m
	}
	for name, tt := range map[string]struct {
		a                     cluster.Member
		q                     api.NextQuery
		lookupAt, successorAt time.Duration // after the change
		wantOwner             bool
		wantWait              time.Duration
	}{
		"a handover":                {a: released, lookupAt: time.Second, successorAt: 4 * time.Second, wantOwner: true, wantWait: 3 * time.Second},
		"the only agent restarts":   {a: withState(cluster.Left, cluster.CauseLeft), successorAt: time.Second, wantOwner: true, wantWait: time.Second},
		"the only candidate stops":  {a: cluster.Member{Name: "a", Instance: 'a', State: cluster.Alive}, successorAt: time.Second, wantOwner: true, wantWait: time.Second},
		"no successor":              {a: released, lookupAt: time.Second, successorAt: never, wantWait: 4 * time.Second},
		"a lasting outage":          {a: released, lookupAt: 5 * time.Second, successorAt: never},
		"the host goes silent":      {a: withState(cluster.Suspect, cluster.CauseOverdue), successorAt: time.Second},
		"the host fails":            {a: withState(cluster.Failed, cluster.CauseCrashed), successorAt: time.Second},
		"an explanation":            {a: released, q: api.NextQuery{Explain: true}, successorAt: time.Second},
		"the caller excludes it":    {a: shardOwner("a", 0, 1), q: api.NextQuery{Exclude: []string{"a"}}, successorAt: time.Second},
		"only another shard leaves": {a: shardOwner("a", api.ShardOf("anna", mailShards)), successorAt: never, wantOwner: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFakeCluster()
				var c *catalog.Catalog
				change := func(m cluster.Member) {
					w.set(m)
					w.publish()
					c.Observe(w.view)
				}
				successor := time.After(tt.successorAt)
				c = catalog.New(catalog.Config{
					View: func() *cluster.View { return w.view }, CheckSettled: func() error { return nil }, Name: "caller",
					WaitForChange: func(ctx context.Context, _ uint64) error {
						select {
						case <-successor:
							change(shardOwner("b", 0, 1))
						case <-ctx.Done():
						}
						return ctx.Err()
					},
				})
				change(shardOwner("a", 0, 1))
				change(tt.a)
				time.Sleep(tt.lookupAt)
				tt.q.Service = "mail"
				tt.q.Key = "anna"
				began := time.Now()
				next, err := c.Next(tt.q)
				if waited := time.Since(began); (err == nil) != tt.wantOwner || waited != tt.wantWait {
					t.Errorf("Next = %+v, %v after %v; want an owner = %v after %v", next.Peers, err, waited, tt.wantOwner, tt.wantWait)
				}
			})
		})
	}
}
