package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/testcluster"
)

func TestTopListsProblemsFirst(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		client := w.Start(testcluster.Spec{Name: "p0"}).Client()
		neverPassed := &api.ServiceCheck{TTLMS: 60_000}
		for _, r := range []api.Registration{
			{ID: "a1"}, {ID: "b1", Draining: true}, {ID: "c1"}, {ID: "c2", Check: neverPassed}, {ID: "d1", Check: neverPassed},
		} {
			r.Port = 80
			if err := client.Register(w.Context(), r.ID[:1], r); err != nil {
				w.Fatal(err)
			}
		}
		var table output.Table
		err := topTabs[1].draw(w.Context(), client, "", &table)
		want := []string{"SERVICE", "d1", "c2", "c1", "a1", "b1"}
		shows := func(line output.Line, word string) bool { return strings.Contains(line.Text, word) }
		if got := table.Lines(); err != nil || !slices.EqualFunc(got, want, shows) {
			w.Errorf("the services tab = %v, %v; want the order %v", got, err, want)
		}
	})
}
