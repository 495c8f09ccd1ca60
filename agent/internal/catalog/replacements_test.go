package catalog_test

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

func TestReplacementsListsOnlyHealthyInstancesWithMatchingTags(t *testing.T) {
	web := cluster.Service{Name: "web", Port: 80, Health: "passing", Tags: []string{"primary"}}
	for name, tt := range map[string]struct {
		change func(*cluster.Member)
		want   int
	}{
		"passing":          {func(*cluster.Member) {}, 1},
		"unchecked":        {func(m *cluster.Member) { m.Services[0].Health = "" }, 1},
		"host name":        {func(m *cluster.Member) { m.Services[0].Addr = "b.example" }, 1},
		"further tag":      {func(m *cluster.Member) { m.Services[0].Tags = []string{"v2", "primary"} }, 1},
		"different tag":    {func(m *cluster.Member) { m.Services[0].Tags = []string{"replica"} }, 0},
		"warning":          {func(m *cluster.Member) { m.Services[0].Health = "warning" }, 0},
		"critical":         {func(m *cluster.Member) { m.Services[0].Health = "critical" }, 0},
		"drained":          {func(m *cluster.Member) { m.Services[0].Draining = true }, 0},
		"host only":        {func(m *cluster.Member) { m.Services[0].Local = true }, 0},
		"host drained":     {func(m *cluster.Member) { m.Draining = true }, 0},
		"host failed":      {func(m *cluster.Member) { m.State = cluster.Failed }, 0},
		"agent restarting": {func(m *cluster.Member) { m.State = cluster.Left }, 0},
		"host damped": {func(m *cluster.Member) {
			m.State = cluster.Suspect
			m.Cause = cluster.CauseDamped
		}, 0},
	} {
		w := newFakeCluster()
		w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Alive, Self: true, Services: []cluster.Service{web}})
		other := cluster.Member{Name: "b", Instance: 2, State: cluster.Alive, Services: []cluster.Service{web}}
		w.set(other)
		w.publish()
		c := w.catalog()
		c.Observe(w.view)
		other.Services = []cluster.Service{web}
		tt.change(&other)
		w.set(other)
		w.publish()
		if got := c.Replacements(web); len(got) != tt.want {
			t.Errorf("%s: Replacements = %v, want %d instances", name, got, tt.want)
		}
	}
}

// Two agents stop, and one of their instances had a closed port. The other instance is preferred.
func TestPassingInstanceIsPreferredToWarningAfterBothAgentsStop(t *testing.T) {
	w := newFakeCluster()
	c := w.catalog()
	for _, state := range []cluster.State{cluster.Alive, cluster.Left} {
		w.set(cluster.Member{Name: "b", Instance: 2, State: state, Services: []cluster.Service{{Name: "web", Health: "warning"}}})
		w.set(cluster.Member{Name: "c", Instance: 3, State: state, Services: []cluster.Service{{Name: "web", Health: "passing"}}})
		w.publish()
		for range 4 {
			if got, err := c.Next(api.NextQuery{Service: "web"}); err != nil || got.Peers[0].Name != "c" {
				t.Errorf(`while the members are %s: Next = %v, %v; want the passing instance on member "c"`, state, got.Peers, err)
			}
		}
	}
}
