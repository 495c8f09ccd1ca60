package balance_test

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/testcluster"
)

// A Watch selects the leader with the highest fence, and does not fall back to an older one when
// that leader resigns.
func TestWatchSelectsLeaderWithHighestFencingToken(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		nodes := w.StartMany(3)
		w.Whole(nodes, 10*time.Second)
		db := startWatch(w, nodes[2], balance.Config{Service: "db"})
		expect := func(want string) {
			w.Helper()
			w.Sleep(200 * time.Millisecond)
			if names(db) != want {
				w.Errorf("selected leader = %q, want %q", names(db), want)
			}
		}
		var last *api.Campaign
		for i, n := range nodes[:2] {
			c := api.Candidacy{ID: n.Name, Service: &api.ElectedService{Name: "db", Port: 5432}, Owned: []api.Owned{{Fence: uint64(1 + i)}}}
			var err error
			if last, err = n.Client().Stand(w.Context(), "db", c); err != nil {
				w.Fatal(err)
			}
			defer last.Close()
			expect(n.Name)
		}
		last.Close()
		expect("")
	})
}
