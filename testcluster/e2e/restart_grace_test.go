package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/testcluster"
)

// startGraceCluster starts three members. p0 and p2 run web, and p2's instance is tagged canary.
// Only p2 runs db.
func startGraceCluster(w *World) (nodes []*Node) {
	for i, services := range [][]agent.ServiceConfig{
		{{Name: "web", Port: 80}},
		nil,
		{{Name: "web", Port: 80, Tags: []string{"canary"}}, {Name: "db", Port: 5432}},
	} {
		spec := testcluster.Spec{Name: fmt.Sprint("p", i), Config: func(c *agent.Config) {
			c.Services = services
			c.Consul.Addr = dampingConsulAddr
		}}
		if i > 0 {
			spec.Join = []string{nodes[0].Addr()}
		}
		nodes = append(nodes, w.Start(spec))
	}
	w.Whole(nodes, 5*time.Second)
	w.Sleep(3 * time.Second)
	return nodes
}

// countByConsul fetches a list from the Consul API, and returns its length and its X-Consul-Index.
func countByConsul(w *World, n *Node, path string) (count int, index string) {
	client := http.Client{Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + dampingConsulAddr + path)
	noError(w, err)
	defer resp.Body.Close()
	var entries []any
	noError(w, json.NewDecoder(resp.Body).Decode(&entries))
	return len(entries), resp.Header.Get("X-Consul-Index")
}

// An agent stops and stays down. Its instances remain a last resort for five seconds. When that
// grace period ends, blocking queries must wake up even though no member has changed.
func TestStoppedAgentsInstancesAreALastResort(t *testing.T) {
	for _, tt := range []struct {
		state     string
		end       func(*Node)
		inCatalog int // instances of web in Consul's catalog, which lists failed members
	}{{"left", (*Node).Stop, 1}, {"failed", (*Node).Kill, 2}} {
		t.Run(tt.state, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				nodes := startGraceCluster(w)
				others := nodes[:2]
				watch, err := balance.Start(balance.Config{Service: "db", Client: nodes[1].Client()})
				noError(w, err)
				defer watch.Close()
				start := time.Now()
				tt.end(nodes[2])
				w.AllSee(others, "p2", tt.state, time.Second)
				checkSelected(w, others, "db", "", "p2")
				checkSelected(w, others, "web", "", "p0")
				checkSelected(w, others, "web", "canary", "p2")
				w.Rotation(nodes[0], others)
				if got, _ := countByConsul(w, nodes[0], "/v1/catalog/service/web"); got != tt.inCatalog {
					w.Errorf("Consul's catalog has %d instances of web, want %d", got, tt.inCatalog)
				}
				_, err = watch.Next()
				noError(w, err)

				_, index := countByConsul(w, nodes[0], "/v1/health/service/db?passing")
				count, _ := countByConsul(w, nodes[0], "/v1/health/service/db?passing&wait=20s&index="+index)
				if took := time.Since(start); count != 0 || took.Round(time.Second) != 5*time.Second {
					w.Errorf("the blocking query returned %d instances after %v, want none after 5s", count, took)
				}
				w.Sleep(200 * time.Millisecond)
				if p, err := watch.Next(); err == nil {
					w.Errorf("the watch still selects %s", p.Name)
				}
				checkSelected(w, others, "web", "canary", "")
			})
		})
	}
}

// An agent restarts without web and with a critical check for db. The other agents keep both
// instances as a last resort, even though nothing queried them while the agent was down.
func TestInstancesStayALastResortAfterTheirAgentRestarts(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		nodes := startGraceCluster(w)
		nodes[2].Stop()
		nodes[2].Restart(func(s *testcluster.Spec) {
			s.Config = func(c *agent.Config) {
				c.Services = []agent.ServiceConfig{{Name: "db", Port: 5432, Check: agent.CheckConfig{TTL: time.Minute}}}
			}
		})
		w.Sleep(time.Second)
		checkSelected(w, nodes[:2], "db", "", "p2")
		checkSelected(w, nodes[:2], "web", "", "p0")
		checkSelected(w, nodes[:2], "web", "canary", "p2")
		if got, _ := countByConsul(w, nodes[0], "/v1/health/state/critical"); got != 1 {
			w.Errorf("Consul's API lists %d critical checks, want 1", got)
		}
		noError(w, nodes[2].Client().Drain(w.Context(), "db", ""))
		w.Sleep(500 * time.Millisecond)
		checkSelected(w, nodes[:2], "db", "", "")
	})
}

// A drain takes effect even if the agent stops immediately afterwards.
func TestDrainJustBeforeAgentStopTakesEffect(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		nodes := startGraceCluster(w)
		noError(w, nodes[2].Client().Drain(w.Context(), "web", ""))
		noError(w, nodes[2].Client().Drain(w.Context(), "db", ""))
		nodes[2].Stop()
		w.AllSee(nodes[:2], "p2", "left", time.Second)
		if got := instancesByNext(w, nodes[0], "db", ""); len(got) > 0 {
			w.Errorf("selected the drained instance on %v", got)
		}
	})
}

// All agents restart together, so none of them remembers db. A pick waits for the service to
// appear.
func TestPickWaitsForTheServiceAfterTheLocalAgentRestarts(t *testing.T) {
	testcluster.Virtual(t, func(w *World) {
		nodes := startGraceCluster(w)
		for _, n := range nodes {
			n.Stop()
		}
		nodes[0].Restart(nil)
		nodes[1].Restart(nil)
		w.Sleep(500 * time.Millisecond)
		picked := make(chan []string, 1)
		go func() { picked <- instancesByNext(w, nodes[0], "db", "") }()
		w.Sleep(time.Second)
		nodes[2].Restart(nil)
		if got := <-picked; !slices.Equal(got, []string{"p2"}) {
			w.Errorf("Next after the restart selected %v, want the instance on \"p2\"", got)
		}
	})
}

// p2 stops for good, and p0 restarts. A lookup on p0 that finds nothing waits only if it would have
// found something just before the restart.
func TestPickAfterOwnRestartWaitsOnlyForRecentServices(t *testing.T) {
	stopLater := func(n *Node) {
		time.Sleep(15 * time.Second)
		n.Stop()
	}
	for name, tt := range map[string]struct {
		stop  func(*Node)
		query api.NextQuery
		want  time.Duration
	}{
		"recent service":               {(*Node).Stop, api.NextQuery{Service: "db"}, 3 * time.Second},
		"recent service after a kill":  {(*Node).Kill, api.NextQuery{Service: "db"}, 3 * time.Second},
		"recent tag":                   {(*Node).Stop, api.NextQuery{Service: "web", ServiceTags: []string{"canary"}}, 3 * time.Second},
		"retired service":              {stopLater, api.NextQuery{Service: "db"}, 0},
		"unknown service":              {(*Node).Stop, api.NextQuery{Service: "cache"}, 0},
		"unknown service after a kill": {(*Node).Kill, api.NextQuery{Service: "cache"}, 0},
		"unknown tag":                  {(*Node).Stop, api.NextQuery{Service: "web", ServiceTags: []string{"blue"}}, 0},
		"unknown host tag":             {(*Node).Stop, api.NextQuery{Service: "web", Tags: map[string]string{"zone": "b"}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				nodes := startGraceCluster(w)
				nodes[2].Stop()
				tt.stop(nodes[0])
				start := time.Now()
				nodes[0].Restart(nil)
				w.Sleep(300 * time.Millisecond)
				for range 2 {
					_, err := nodes[0].Client().Next(w.Context(), tt.query)
					if took := time.Since(start); err == nil || took.Round(time.Second) != tt.want {
						w.Errorf("Next(%+v) = %v at %v after the restart, want an error at %v", tt.query, err, took, tt.want)
					}
				}
			})
		})
	}
}
