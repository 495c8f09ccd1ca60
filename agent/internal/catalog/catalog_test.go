package catalog_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
)

// fakeCluster is a cluster whose View is controlled by the test.
type fakeCluster struct {
	index   uint64
	members map[cluster.Instance]cluster.Member
	view    *cluster.View
}

func newFakeCluster() *fakeCluster {
	t := &fakeCluster{members: map[cluster.Instance]cluster.Member{}}
	t.publish()
	return t
}

func (t *fakeCluster) set(m cluster.Member) {
	t.index++
	m.Index = t.index
	m.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(m.Instance >> 8), byte(m.Instance)}), 7946)
	t.members[m.Instance] = m
}

func (t *fakeCluster) publish() {
	v := &cluster.View{Index: t.index}
	for _, m := range t.members {
		v.Members = append(v.Members, m)
	}
	slices.SortFunc(v.Members, func(a, b cluster.Member) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Instance, b.Instance))
	})
	t.view = v
}

func (t *fakeCluster) catalog() *catalog.Catalog {
	return catalog.New(catalog.Config{
		View: func() *cluster.View { return t.view }, WaitForChange: func(context.Context, uint64) error { return nil },
		CheckSettled: func() error { return nil }, Name: "a", Now: time.Now,
		LocalService: func(string) *api.LocalService { return nil },
	})
}

// formatState formats s as one line, without the indexes.
func formatState(s *catalog.State) string {
	var b strings.Builder
	for _, x := range append(slices.Clone(s.Services), s.Find("")) {
		b.WriteString(formatService(x) + "; ")
	}
	return b.String()
}

func formatService(s *catalog.Service) string {
	var out strings.Builder
	out.WriteString(s.Name + ":")
	for _, e := range s.Endpoints {
		out.WriteString(fmt.Sprintf(" %s#%d/%s %s %s", e.Member.Name, e.Member.Instance, e.Service.Key(), e.Member.State, e.Service.Health+fmt.Sprint(e.Service.Port)))
	}
	return out.String()
}

// An incrementally updated catalog matches one built from scratch, and a service's index changes
// only when the service does.
func TestIncrementalCatalogMatchesRebuiltOne(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	w := newFakeCluster()
	c := w.catalog()
	old := c.State()
	read := map[string]api.ServiceGroup{} // the state of a client that occasionally polls for changes
	for step := range 2000 {
		for range 1 + rng.IntN(3) {
			id := cluster.Instance(1 + rng.IntN(12))
			if rng.IntN(6) == 0 {
				delete(w.members, id)
				w.index++
				continue
			}
			m := cluster.Member{
				Name: string(rune('a' + id%5)), Instance: id, // several agent instances share a name
				Ephemeral: true, // avoids grace periods, which depend on history
				State:     []cluster.State{cluster.Alive, cluster.Alive, cluster.Suspect, cluster.Failed, cluster.Left}[rng.IntN(5)],
			}
			for _, name := range []string{"api", "db", "web"} {
				if rng.IntN(2) == 0 {
					m.Services = append(m.Services, cluster.Service{Name: name, Health: []string{"", "critical"}[rng.IntN(2)]})
				}
				if rng.IntN(4) == 0 { // a second instance, whose ID sorts first
					m.Services = append(m.Services, cluster.Service{Name: name, ID: "a-" + name, Port: uint16(rng.IntN(2))})
				}
			}
			w.set(m)
		}
		w.publish()
		now := c.State()
		fresh := w.catalog().State()
		if got, want := formatState(now), formatState(fresh); got != want {
			t.Fatalf("step %d: the incremental catalog differs from a rebuilt catalog:\ngot  %s\nwant %s", step, got, want)
		}
		for _, name := range []string{"api", "db", "web"} {
			a := old.Find(name)
			b := now.Find(name)
			if a == nil || b == nil {
				continue
			}
			same := formatService(a) == formatService(b)
			if moved := a.Index != b.Index; moved == same {
				t.Fatalf("step %d: %s: index changed = %v, content unchanged = %v; want a new index exactly when the content changes", step, name, moved, same)
			}
		}
		old = now
		if name := []string{"api", "db", "web"}[rng.IntN(3)]; now.Find(name) != nil {
			read[name] = reread(t, c, name, read[name])
		}
	}
}

// reread applies the service's latest changes to before, and checks the result against a full read.
func reread(t *testing.T, c *catalog.Catalog, name string, before api.ServiceGroup) api.ServiceGroup {
	t.Helper()
	got, err := c.Service(name, before.Index)
	if err != nil {
		t.Fatal(err)
	}
	if got.Since != 0 {
		stay := slices.DeleteFunc(before.Instances, func(i api.ServiceInstance) bool { return slices.Contains(got.Nodes, i.Node) })
		got.Instances = append(stay, got.Instances...)
		slices.SortStableFunc(got.Instances, func(a, b api.ServiceInstance) int { return strings.Compare(a.Node, b.Node) })
		got.Since = 0
		got.Nodes = nil
	}
	want, err := c.Service(name, 0)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%s rebuilt from incremental changes:\ngot  %+v\nwant %+v, %v", name, got, want, err)
	}
	return got
}

// Service health does not affect the rotation of members, and an ineligible instance is dropped by
// the very next query.
func TestSelectionDropsIneligibleInstancesImmediately(t *testing.T) {
	w := newFakeCluster()
	web := []cluster.Service{{Name: "web"}}
	for i, name := range []string{"a", "b", "c"} {
		w.set(cluster.Member{Name: name, Instance: cluster.Instance(i + 1), State: cluster.Alive, Services: web})
	}
	w.publish()
	c := w.catalog()
	turns := func(service string) string {
		var out []string
		for range 3 {
			n, err := c.Next(api.NextQuery{Service: service})
			if err != nil {
				return err.Error()
			}
			out = append(out, n.Peers[0].Name)
		}
		slices.Sort(out)
		return strings.Join(slices.Compact(out), " ")
	}
	if got := turns("") + ", " + turns("web"); got != "a b c, a b c" {
		t.Errorf(`hosts selected by Next (without a service, then for web) = %s; want "a b c, a b c"`, got)
	}
	w.set(cluster.Member{Name: "b", Instance: 2, State: cluster.Suspect, Services: web})
	w.set(cluster.Member{Name: "c", Instance: 3, State: cluster.Alive, Services: []cluster.Service{{Name: "web", Health: "critical"}}})
	w.publish()
	if got := turns("") + ", " + turns("web"); got != "a c, a" {
		t.Errorf(`with host b suspect and web critical on host c: hosts selected by Next (without a service, then for web) = %s; want "a c, a"`, got)
	}
	if s := c.State(); !s.Find("web").AnyEligible() || s.Find("").EligibleCount() != 2 {
		t.Errorf("web in rotation = %v, eligible members = %d; want true and 2", s.Find("web").AnyEligible(), s.Find("").EligibleCount())
	}
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Left, Draining: true, Services: web})
	w.publish()
	if s := c.State(); s.Find("web").AnyEligible() || len(s.Find("web").Endpoints) != 2 {
		t.Errorf("state = %v, want 2 web instances and none eligible", formatState(s))
	}
}

// When most instances in the local zone fail, round robin does not send all traffic to the last
// one. Nearest still prefers the local instance.
func TestFailingZoneDoesNotOverloadLastInstance(t *testing.T) {
	w := newFakeCluster()
	for i, zone := range []string{"x", "x", "x", "x", "y", "y"} {
		s := cluster.Service{Name: "web"}
		if i > 0 && i < 4 {
			s.Health = "critical"
		}
		w.set(cluster.Member{
			Name: string(rune('a' + i)), Instance: cluster.Instance(i + 1), State: cluster.Alive, Self: i == 0,
			Tags: map[string]string{"zone": zone}, Services: []cluster.Service{s},
		})
	}
	w.publish()
	for policy, want := range map[api.Policy]int{api.PolicyRoundRobin: 10, api.PolicyNearest: 30} {
		c := catalog.New(catalog.Config{
			View: func() *cluster.View { return w.view }, CheckSettled: func() error { return nil },
			Name: "a", ZoneTag: "zone", LocalZone: func() string { return "x" }, Now: time.Now,
		})
		got := 0
		for range 30 {
			n, err := c.Next(api.NextQuery{Service: "web", Policy: policy})
			if err != nil {
				t.Fatal(err)
			}
			if n.Peers[0].Name == "a" {
				got++
			}
		}
		if got != want {
			t.Errorf(`%s: member "a" was selected in %d of 30 calls, want %d`, policy, got, want)
		}
	}
}

// BenchmarkChange updates one instance of a service that runs on every member.
func BenchmarkChange(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprintf("members=%d", n), func(b *testing.B) {
			w := newFakeCluster()
			for i := range n {
				w.set(cluster.Member{
					Name: fmt.Sprintf("host-%05d", i), Instance: cluster.Instance(i + 1), State: cluster.Alive,
					Tags: map[string]string{"zone": "a"}, Services: []cluster.Service{{Name: "web", Port: 80}},
				})
			}
			w.publish()
			views := [2]*cluster.View{w.view}
			m := w.view.Members[n/2]
			m.Services = []cluster.Service{{Name: "web", Port: 80, Health: "critical"}}
			w.set(m)
			w.publish()
			views[1] = w.view
			c := w.catalog()
			c.State()
			index := w.index
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				index++ // each new View marks that member as changed
				v := *views[i%2]
				v.Index = index
				v.Members[n/2].Index = index
				w.view = &v
				if s := c.State(); s.Index != index {
					b.Fatalf("State().Index = %d, want %d", s.Index, index)
				}
			}
		})
	}
}

// An excluded member's picks are spread evenly over the others, and Explain reports matching
// shares.
func TestSelectionStaysEvenWhenMembersAreExcluded(t *testing.T) {
	w := newFakeCluster()
	for i := range 4 {
		w.set(cluster.Member{Name: fmt.Sprint("n", i), Instance: cluster.Instance(1 + i), State: cluster.Alive})
	}
	w.publish()
	c := w.catalog()
	q := api.NextQuery{Exclude: []string{"n1"}}
	got := map[string]int{}
	for range 24 {
		n, err := c.Next(q)
		if err != nil {
			t.Fatal(err)
		}
		got[n.Peers[0].Name]++
	}
	if want := map[string]int{"n0": 8, "n2": 8, "n3": 8}; !maps.Equal(got, want) {
		t.Errorf("selection counts = %v, want %v", got, want)
	}
	q.Explain = true
	n, err := c.Next(q)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range n.Explain {
		if want := float64(got[x.Name]) / 24; x.Share != want {
			t.Errorf("member %s: traffic share in Explain = %v, want %v", x.Name, x.Share, want)
		}
	}
}

func TestCountsOfPartlyBrokenService(t *testing.T) {
	for _, tt := range []struct {
		name       string
		state      cluster.State
		third      cluster.Service // beside a passing and a critical instance
		ratio      float64
		inRotation int
	}{
		{"unchecked", cluster.Alive, cluster.Service{Name: "web"}, 1.0 / 3, 2},
		{"critical", cluster.Alive, cluster.Service{Name: "web", Health: "critical"}, 2.0 / 3, 1},
		{"on standby", cluster.Alive, cluster.Service{Name: "web", Health: "warning"}, 1.0 / 3, 1},
		{"drained", cluster.Alive, cluster.Service{Name: "web", Health: "critical", Draining: true}, 1.0 / 3, 1},
		{"on a failed host", cluster.Failed, cluster.Service{Name: "web", Health: "critical"}, 0.5, 1},
	} {
		w := newFakeCluster()
		w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Alive, Services: []cluster.Service{{Name: "web", Health: "passing"}}})
		w.set(cluster.Member{Name: "b", Instance: 2, State: cluster.Alive, Services: []cluster.Service{{Name: "web", Health: "critical"}}})
		w.set(cluster.Member{Name: "c", Instance: 3, State: tt.state, Services: []cluster.Service{tt.third}})
		w.publish()
		s := w.catalog().State().Find("web")
		if s.CriticalRatio() != tt.ratio || s.InRotationCount() != tt.inRotation {
			t.Errorf("third instance %s: ratio %v with %d in rotation, want %v with %d", tt.name, s.CriticalRatio(), s.InRotationCount(), tt.ratio, tt.inRotation)
		}
	}
}
