package balance_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster"
)

// An instance's reported load reaches every agent and Watch, and expires when the reports stop.
func TestReportedLoadPropagatesAndExpires(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := webHosts(w, 6, nil)
		client := nodes[0].Client()
		web := startWatch(w, nodes[0], balance.Config{Service: "web", Policy: selector.LeastLoaded})
		before, err := client.Service(w.Context(), "web", api.ServicesQuery{})
		if err != nil {
			w.Fatal(err)
		}
		knows := func(n *testcluster.Node, load float64) error {
			g, err := n.Client().Service(w.Context(), "web", api.ServicesQuery{})
			for _, i := range g.Instances {
				if i.Node == "p5" && i.Load != nil && *i.Load == load {
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("%s does not know", n.Name))
		}
		reportLoads := func(load float64) {
			for _, n := range nodes {
				l := 0.5
				if n == nodes[5] {
					l = load
				}
				if err := n.Client().SetLoad(w.Context(), "web", l); err != nil {
					w.Fatal(err)
				}
			}
		}
		reportLoads(3)
		took := w.Eventually(20*time.Second, "all know that p5 is busy", func() error {
			var errs []error
			for _, n := range nodes {
				errs = append(errs, knows(n, 3))
			}
			return errors.Join(errs...)
		})
		w.Logf("all know after %v", took)
		w.Sleep(5 * time.Second)
		if got := countPicks(w, web, 600); got["p5"] != 0 || got["p1"] < 60 {
			w.Errorf("picks = %v, want none for the busy p5 and at least 60 for p1", got)
		}
		after, err := client.Service(w.Context(), "web", api.ServicesQuery{})
		if err != nil || after.Index != before.Index {
			w.Errorf("a load report moved the index from %d to %d (error %v), want it unchanged", before.Index, after.Index, err)
		}
		w.Sleep(40 * time.Second)
		if knows(nodes[0], 3) == nil {
			w.Error("the load report still applies after 40s, want it expired")
		}
		if got := countPicks(w, web, 600); got["p5"] < 60 {
			w.Errorf("picks after the load expired = %v, want at least 60 for p5", got)
		}
	})
}
