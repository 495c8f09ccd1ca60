package catalog_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

func TestSlowInstanceIsSelectedOnlyIfNoOtherIsLeft(t *testing.T) {
	slow := func(name string, tags ...string) cluster.Service {
		return cluster.Service{Name: name, Health: "critical", Slow: true, Tags: tags}
	}
	drained := slow("drained")
	drained.Draining = true
	w := newFakeCluster()
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Alive, Services: []cluster.Service{
		{Name: "web", Health: "warning"}, slow("busy"), {Name: "mixed", Health: "critical"},
	}})
	w.set(cluster.Member{Name: "b", Instance: 2, State: cluster.Alive, Services: []cluster.Service{
		slow("web", "canary"), slow("busy"), slow("mixed"), slow("flapping"), drained,
	}})
	w.set(cluster.Member{Name: "c", Instance: 3, State: cluster.Suspect, Cause: cluster.CauseDamped, Services: []cluster.Service{{Name: "flapping"}}})
	w.set(cluster.Member{Name: "d", Instance: 4, State: cluster.Failed, Services: []cluster.Service{slow("gone")}})
	w.publish()
	c := w.catalog()
	for _, tt := range []struct {
		q    api.NextQuery
		want string
		isUp bool
	}{
		{api.NextQuery{Service: "web"}, "a", true},
		{api.NextQuery{Service: "web", ServiceTags: []string{"canary"}}, "b", true},
		{api.NextQuery{Service: "web", Exclude: []string{"a"}}, "b", true},
		{api.NextQuery{Service: "flapping"}, "c", true},
		{api.NextQuery{Service: "busy"}, "a b", false},
		{api.NextQuery{Service: "busy", Key: "k", Explain: true}, "a b", false},
		{api.NextQuery{Service: "mixed"}, "b", false},
		{api.NextQuery{Service: "drained"}, "", false},
		{api.NextQuery{Service: "gone"}, "", false},
	} {
		tt.q.Count = 3
		next, err := c.Next(tt.q)
		var names []string
		for _, p := range next.Peers {
			names = append(names, p.Name)
		}
		slices.Sort(names)
		if got := strings.Join(names, " "); got != tt.want {
			t.Errorf("Next(%+v) selected %q, %v; want %q", tt.q, got, err, tt.want)
		}
		if isUp := c.State().Find(tt.q.Service).AnyEligible(); isUp != tt.isUp {
			t.Errorf("AnyEligible of %s = %v, want %v", tt.q.Service, isUp, tt.isUp)
		}
	}
	for name, want := range map[string]bool{"web": false, "busy": true} {
		group, _ := c.Service(name, 0)
		if i := group.Instances[1]; !i.Slow || i.Damped || i.Eligible != want {
			t.Errorf("instance of %s on b = %+v, want it slow, not damped, and eligible = %v", name, i, want)
		}
	}
}
