package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

const dampingConsulAddr = "127.0.0.1:8500"

// pauseTwice pauses all the nodes twice, each time for long enough that a single paused node would
// leave rotation. The nodes pause and resume at intervals of lag.
func pauseTwice(w *World, lag time.Duration, nodes ...*Node) {
	for range 2 {
		w.Sleep(8 * time.Second)
		for _, n := range nodes {
			n.Pause()
			w.Sleep(lag)
		}
		w.Sleep(2500 * time.Millisecond)
		for _, n := range nodes {
			n.Resume()
			w.Sleep(lag)
		}
	}
}

// instancesByNext and the functions after it return the hosts that n selects for a service and an
// optional tag.
func instancesByNext(w *World, n *Node, service, tag string) (hosts []string) {
	next, _ := n.Client().Next(w.Context(), api.NextQuery{Service: service, ServiceTags: strings.Fields(tag), Count: 10})
	for _, p := range next.Peers {
		hosts = append(hosts, p.Name)
	}
	return hosts
}

func instancesByList(w *World, n *Node, service, tag string) (hosts []string) {
	g, err := n.Client().Service(w.Context(), service, api.ServicesQuery{Eligible: true, Tag: tag})
	noError(w, err)
	for _, i := range g.Instances {
		hosts = append(hosts, i.Node)
	}
	return hosts
}

func instancesByBalance(w *World, n *Node, service, tag string) (hosts []string) {
	views := make(chan balance.View, 16)
	watch, err := balance.Start(balance.Config{Service: service, Tags: strings.Fields(tag), Client: n.Client(), OnChange: func(v balance.View) { views <- v }})
	noError(w, err)
	defer watch.Close()
	for _, p := range (<-views).Peers {
		hosts = append(hosts, p.Name)
	}
	return hosts
}

func instancesByConsul(w *World, n *Node, service, tag string) (hosts []string) {
	client := http.Client{Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
	resp, err := client.Get(strings.TrimSuffix("http://"+dampingConsulAddr+"/v1/health/service/"+service+"?passing&tag="+tag, "&tag="))
	noError(w, err)
	defer resp.Body.Close()
	var entries []struct{ Node struct{ Node string } }
	noError(w, json.NewDecoder(resp.Body).Decode(&entries))
	for _, e := range entries {
		hosts = append(hosts, e.Node.Node)
	}
	return hosts
}

// checkSelected checks that every discovery API on each node selects the hosts in want.
func checkSelected(w *World, nodes []*Node, service, tag, want string) {
	w.Helper()
	for way, ask := range map[string]func(*World, *Node, string, string) []string{
		"next": instancesByNext, "list": instancesByList, "balance": instancesByBalance, "Consul": instancesByConsul,
	} {
		for _, n := range nodes {
			if got := strings.Join(slices.Sorted(slices.Values(ask(w, n, service, tag))), " "); got != want {
				w.Errorf("lookup by %s on %s for the service %s and tag %q = %q, want %q", way, n.Name, service, tag, got, want)
			}
		}
	}
}

// A damped host's instances are selected only if there are no others. With ten members, three are
// not the damped host's watch partners, and learn only by gossip that it is responding again.
func TestFlappingHostIsSelectedOnlyAsALastResort(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		services := map[int][]agent.ServiceConfig{
			0: {{Name: "web", Port: 80}},
			9: {{Name: "web", Port: 80, Tags: []string{"canary"}}, {Name: "db", Port: 5432}, {Name: "old", Port: 81}},
		}
		var nodes []*Node
		for i := range 10 {
			spec := testcluster.Spec{Name: fmt.Sprint("p", i), Config: func(c *agent.Config) {
				c.Services = services[i]
				c.Consul.Addr = dampingConsulAddr
			}}
			if i > 0 {
				spec.Join = []string{nodes[0].Addr()}
			}
			nodes = append(nodes, w.Start(spec))
		}
		w.Whole(nodes, 5*time.Second)
		bystander := nodes[0]
		damped := nodes[9]
		noError(w, damped.Client().Drain(w.Context(), "old", ""))
		start := time.Now()

		pauseTwice(w, 0, damped)
		w.Sleep(1500 * time.Millisecond)
		checkSelected(w, nodes, "db", "", "p9")
		checkSelected(w, nodes, "web", "", "p0")
		checkSelected(w, nodes, "web", "canary", "p9")
		checkSelected(w, nodes, "old", "", "")
		w.Rotation(bystander, nodes[:9])
		if s := w.Status(bystander); s.Verdict.OK || len(s.Services.Down) > 0 || !strings.Contains(s.Verdict.Text, "p9 suspect: damped") {
			w.Errorf("Status has Verdict = %+v and Services.Down = %v, want the problem \"p9 suspect: damped\" and no service down", s.Verdict, s.Services.Down)
		}

		noError(w, bystander.Client().Drain(w.Context(), "web", ""))
		w.Sleep(time.Second)
		checkSelected(w, nodes, "web", "", "p9")

		damped.Pause()
		w.Sleep(testcluster.Detection(len(nodes)))
		checkSelected(w, nodes[:9], "db", "", "")
		damped.Resume()
		w.Sleep(1500 * time.Millisecond)
		checkSelected(w, nodes, "db", "", "p9")

		w.Whole(nodes, 32*time.Second)
		w.Unharmed(start, damped)
	})
}

func TestClusterWideFaultMarksNoMemberAsFlapping(t *testing.T) {
	slow.Simulation(t)
	loseTwice := func(w *World, nodes []*Node) {
		for range 2 {
			w.Sleep(20 * time.Second)
			w.Lose(nodes, nodes, 0.7)
			w.Sleep(15 * time.Second)
			w.Heal()
		}
		w.Sleep(15 * time.Second) // time for each member to measure that its links have recovered
	}
	for name, trouble := range map[string]func(*World, []*Node){
		"pause":           func(w *World, nodes []*Node) { pauseTwice(w, 0, nodes...) },
		"staggered pause": func(w *World, nodes []*Node) { pauseTwice(w, 100*time.Millisecond, nodes...) },
		"packet loss":     loseTwice,
	} {
		t.Run(name, func(t *testing.T) {
			if name == "packet loss" {
				slow.Search(t)
			}
			testcluster.Virtual(t, func(w *World) {
				nodes := w.StartMany(5)
				w.Whole(nodes, 5*time.Second)
				trouble(w, nodes)
				w.Logf("converged after %v", w.Whole(nodes, 5*time.Second))
			})
		})
	}
}

// A host that most others cannot hear is suspect even in its own view, but still selects its own
// instance.
func TestSuspectHostPicksItsOwnInstance(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		nodes := w.StartMany(6)
		w.Whole(nodes, 10*time.Second)
		host := w.Start(testcluster.Spec{Name: "own", Join: []string{nodes[0].Addr()}, Config: func(c *agent.Config) { c.Consul.Addr = dampingConsulAddr }})
		noError(w, host.Client().Register(w.Context(), "web", api.Registration{Port: 80}))
		w.Sleep(10 * time.Second)
		w.CutOneWay([]*Node{host}, nodes[2:])
		w.Sleep(15 * time.Second)
		w.Eventually(10*time.Second, "the host is suspect in its own view", func() error {
			if members, _ := w.Members(host); members["own"].State != api.StateSuspect {
				return fmt.Errorf("it is %s", members["own"].State)
			}
			return nil
		})
		for i, ask := range []func(*World, *Node, string, string) []string{instancesByNext, instancesByList, instancesByBalance, instancesByConsul} {
			if got := ask(w, host, "web", ""); !slices.Equal(got, []string{"own"}) {
				w.Errorf("lookup method %d returned %v, want only the local instance \"own\"", i, got)
			}
		}
		if got := instancesByNext(w, nodes[0], "web", ""); len(got) > 0 {
			w.Errorf("Next on another host returned %v, want no instance", got)
		}
	})
}
