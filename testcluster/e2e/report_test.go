package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// Callers on some hosts report that one of a host's two instances fails. The last host calls nobody.
func TestReportsFromThreeHostsEjectAnInstanceEverywhere(t *testing.T) {
	for callers, want := range map[int][]string{2: {"bad", "good"}, 3: {"good"}} {
		testcluster.Virtual(t, func(w *World) {
			nodes := w.StartMany(4)
			w.Whole(nodes, 5*time.Second)
			server := nodes[0]
			noError(w, server.Client().Register(w.Context(), "web", api.Registration{ID: "bad", Port: 81}))
			noError(w, server.Client().Register(w.Context(), "web", api.Registration{ID: "good", Port: 82}))
			w.Sleep(time.Second)
			for range 25 {
				for _, n := range nodes[:callers] {
					noError(w, n.Client().Report(w.Context(), api.NextReport{Name: server.Name, Service: "web", ID: "bad"}))
					noError(w, n.Client().Report(w.Context(), api.NextReport{Name: server.Name, Service: "web", ID: "good", OK: true}))
				}
				w.Sleep(200 * time.Millisecond)
			}
			next, err := nodes[3].Client().Next(w.Context(), api.NextQuery{Service: "web", Count: 2})
			noError(w, err)
			var got []string
			for _, peer := range next.Peers {
				got = append(got, peer.ID)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				w.Errorf("after reports from %d hosts, Next on another host = %v, want %v", callers, got, want)
			}
		})
	}
}
