package catalog_test

import (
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

func TestDampedIsLastResort(t *testing.T) {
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
			t.Errorf("%+v: got %q, %v, want %q", tt.q, got, err, tt.want)
		}
	}
}

// A client that follows the changes learns that a damped instance is needed, although only another
// one has changed.
func TestDampedBecomesEligible(t *testing.T) {
	w := newDampedCluster()
	c := w.catalog()
	before := reread(t, c, "web", api.ServiceGroup{})
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Failed, Services: []cluster.Service{{Name: "web"}}})
	w.publish()
	after := reread(t, c, "web", before)
	if before.Instances[1].Eligible || !after.Instances[1].Eligible || after.Eligible != 1 {
		t.Errorf("before: %+v\nafter: %+v", before, after)
	}
}
