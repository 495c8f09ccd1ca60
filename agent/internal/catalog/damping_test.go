package catalog_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// newDampedCluster returns a cluster in which a is alive and b is damped.
func newDampedCluster() *fakeCluster {
	w := newFakeCluster()
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Alive, Services: []cluster.Service{{Name: "web", Health: "warning"}}})
	w.set(cluster.Member{
		Name: "b", Instance: 2, State: cluster.Suspect, Cause: cluster.CauseDamped, Tags: map[string]string{"zone": "y"},
		Services: []cluster.Service{
			{Name: "web", Tags: []string{"canary"}},
			{Name: "db"},
			{Name: "broken", Health: "critical"},
			{Name: "old", Draining: true},
			{Name: "work", ID: "work/0", Port: 80, Meta: map[string]string{"shard": "0", "fence": "7"}},
		},
		Candidates: []cluster.Candidate{{Election: "work", Service: "work", Port: 80, Shards: 1, Owned: []cluster.Claim{{Fence: 7}}}},
	})
	w.publish()
	return w
}

func TestFlappingHostIsSelectedOnlyAsLastResort(t *testing.T) {
	c := newDampedCluster().catalog()
	for _, tt := range []struct {
		q    api.NextQuery
		want string
	}{
		{api.NextQuery{}, "a"},
		{api.NextQuery{Tags: map[string]string{"zone": "y"}}, "b"},
		{api.NextQuery{Service: "web"}, "a"},
		{api.NextQuery{Service: "web", ServiceTags: []string{"canary"}}, "b"},
		{api.NextQuery{Service: "web", Exclude: []string{"a"}}, "b"},
		{api.NextQuery{Service: "db"}, "b"},
		{api.NextQuery{Service: "db", Key: "k"}, "b"},
		{api.NextQuery{Service: "db", Policy: api.PolicyNearest}, "b"},
		{api.NextQuery{Service: "db", Explain: true}, "b"},
		{api.NextQuery{Service: "work", Key: "k", Policy: api.PolicyOwner}, "b"},
		{api.NextQuery{Service: "broken"}, ""},
		{api.NextQuery{Service: "old"}, ""},
	} {
		tt.q.Count = 2
		next, err := c.Next(tt.q)
		var names []string
		for _, p := range next.Peers {
			names = append(names, p.Name)
		}
		if got := strings.Join(names, " "); got != tt.want {
			t.Errorf("Next(%+v) selected %q, %v; want %q", tt.q, got, err, tt.want)
		}
	}
}

// When the last live instance fails, the incremental update also marks the damped instance as
// eligible.
func TestInstanceOnFlappingHostBecomesEligibleWhenLastHealthyOneFails(t *testing.T) {
	w := newDampedCluster()
	c := w.catalog()
	before := reread(t, c, "web", api.ServiceGroup{})
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Failed, Services: []cluster.Service{{Name: "web"}}})
	w.publish()
	after := reread(t, c, "web", before)
	if before.Instances[1].Eligible || !after.Instances[1].Eligible || after.Eligible != 1 {
		t.Errorf("service before the healthy host failed: %+v\nafter: %+v\nwant the instance on the flapping host to become the only eligible instance", before, after)
	}
}

// The agent's own host is suspect. A key is still routed to the shard that this host owns.
func TestHostSuspectedOfFailureStillRoutesKeysToItsOwnShard(t *testing.T) {
	const key = "k"
	own := api.ShardOf(key, 2)
	owner := func(m cluster.Member, shard int) cluster.Member {
		number := strconv.Itoa(shard)
		m.Services = []cluster.Service{{Name: "work", ID: "work/" + number, Port: uint16(80 + shard), Meta: map[string]string{"shard": number, "fence": "7"}}}
		m.Candidates = []cluster.Candidate{{Election: "work", Service: "work", Port: 80, Shards: 2, Owned: []cluster.Claim{{Shard: shard, Fence: 7}}}}
		return m
	}
	for _, other := range []cluster.State{cluster.Alive, cluster.Failed} {
		w := newFakeCluster()
		w.set(owner(cluster.Member{Name: "a", Instance: 1, State: cluster.Suspect, Self: true}, own))
		w.set(owner(cluster.Member{Name: "b", Instance: 2, State: other}, 1-own))
		w.publish()
		c := w.catalog()
		next, err := c.Next(api.NextQuery{Service: "work", Key: key})
		if err != nil || next.Policy != api.PolicyOwner || next.Peers[0].Name != "a" {
			t.Errorf(`Next by key while member "b" is %s = %+v, %v; want member "a", which owns the shard`, other, next, err)
		}
		if listed := reread(t, c, "work", api.ServiceGroup{}).Instances[0]; !listed.Eligible || listed.Damped {
			t.Errorf(`while member "b" is %s: listed instance = %+v, want it eligible and not marked as flapping (damped)`, other, listed)
		}
	}
}
