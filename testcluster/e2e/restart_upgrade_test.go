package e2e

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// startSlowEndpoint serves a health check that takes as long as delay says, and returns its URL.
func startSlowEndpoint(w *World, ip string, delay *atomic.Int64) string {
	addr := netip.MustParseAddrPort(ip + ":80")
	listener, err := w.Net().Host(ip).Listen(addr)
	noError(w, err)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(time.Duration(delay.Load())):
		case <-r.Context().Done():
		}
	})}
	go func() { _ = server.Serve(listener) }()
	w.Cleanup(func() { server.Close() })
	return "http://" + addr.String() + "/"
}

// timeUntilReady polls n's readiness, and returns how long the check named services has failed.
func timeUntilReady(w *World, n *Node) time.Duration {
	began := time.Now()
	for {
		health, _ := n.Client().Ready(w.Context())
		if !slices.ContainsFunc(health.Checks, func(c api.Check) bool { return c.Name == "services" }) {
			return time.Since(began).Round(time.Second)
		}
		if health.OK {
			w.Fatal("the agent is ready although the check named services is listed")
		}
		w.Sleep(100 * time.Millisecond)
	}
}

func TestRestartedAgentIsReadyAfterTheFirstProbeOfWhatWasInRotation(t *testing.T) {
	const hangs = time.Hour
	for name, tt := range map[string]struct{ before, after, timeout, want time.Duration }{
		"a slow endpoint":            {4 * time.Second, 4 * time.Second, 5 * time.Second, 4 * time.Second},
		"a quick one":                {0, 0, 5 * time.Second, 0},
		"the probe fails":            {0, hangs, 5 * time.Second, 5 * time.Second},
		"the probe takes too long":   {0, hangs, 20 * time.Second, 10 * time.Second},
		"it was out of rotation too": {hangs, hangs, 5 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				var delay atomic.Int64
				delay.Store(int64(tt.before))
				check := agent.CheckConfig{HTTP: startSlowEndpoint(w, "10.5.0.1", &delay), Interval: 20 * time.Second, Timeout: tt.timeout}
				bystander := w.Start(testcluster.Spec{Name: "a", Config: func(c *agent.Config) { c.Services = []agent.ServiceConfig{{Name: "web", Port: 80}} }})
				n := w.Start(testcluster.Spec{Name: "b", Join: []string{bystander.Addr()}, Config: func(c *agent.Config) {
					c.Services = []agent.ServiceConfig{{Name: "web", Port: 80, Check: check}}
				}})
				if took := timeUntilReady(w, n); took != 0 {
					w.Errorf("a first start waited %v for its services, want no wait", took)
				}
				w.Sleep(time.Minute)
				n.Stop()
				delay.Store(int64(tt.after))
				n.Restart(nil)
				if took := timeUntilReady(w, n); took != tt.want {
					w.Errorf("a restart waited %v for its services, want %v", took, tt.want)
				}
			})
		})
	}
}

// A leader's service is a last resort while its agent is stopped, unless the leader has stopped first.
func TestLeadersServiceOutlastsItsAgentOnlyIfItStillLeads(t *testing.T) {
	for name, stillLeads := range map[string]bool{"it leads": true, "it has just stopped": false} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				nodes := startGraceCluster(w)
				ctx, cancel := context.WithCancel(w.Context())
				defer cancel()
				campaign, err := nodes[2].Client().Stand(ctx, "queue", api.Candidacy{
					ID: "one", Service: &api.ElectedService{Name: "queue", Port: 5432}, Owned: []api.Owned{{Fence: 7}}, State: &api.CandidateState{},
				})
				noError(w, err)
				defer campaign.Close()
				var want []string
				if stillLeads {
					w.Sleep(3 * time.Second)
					want = []string{nodes[2].Name}
				} else {
					campaign.Close() // so soon after the last announcement that the next one is still pending
					w.Sleep(time.Millisecond)
				}
				nodes[2].Stop()
				w.AllSee(nodes[:2], nodes[2].Name, "left", time.Second)
				if got := instancesByNext(w, nodes[0], "queue", ""); !slices.Equal(got, want) {
					w.Errorf("after the agent has stopped, the service is on %v, want %v", got, want)
				}
				if stillLeads {
					checkSelected(w, nodes[:2], "queue", "", nodes[2].Name)
				}
				w.Sleep(5 * time.Second)
				if got := instancesByNext(w, nodes[0], "queue", ""); len(got) > 0 {
					w.Errorf("after the restart window, the service is on %v, want nowhere", got)
				}
			})
		})
	}
}
