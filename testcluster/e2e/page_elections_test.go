package e2e

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// timelinesOnPage returns the names that the status page lists as elections and as jobs.
func timelinesOnPage(w *World, n *testcluster.Node) string {
	body, err := n.Client().Raw(w.Context(), "GET", "/page.json", nil, nil)
	if err != nil {
		w.Fatal(err)
	}
	var page struct {
		Elections, Jobs struct{ Rows []struct{ Name string } }
	}
	if err := json.Unmarshal(body, &page); err != nil {
		w.Fatal(err)
	}
	return fmt.Sprintf("elections %v, jobs %v", page.Elections.Rows, page.Jobs.Rows)
}

// Redis shows no candidate of an election after it has lost its data, in the pause of a new primary,
// or while it is down. The election's recorded terms must not turn into the runs of a job.
func TestPageDoesNotListAnElectionWithoutCandidatesAsAJob(t *testing.T) {
	slow.Simulation(t)
	// record takes a lock and records a run. The function that it returns records the loss of the lock.
	record := func(w *World, n *testcluster.Node, lock, kind string) (reportLoss func()) {
		var grant struct{ Lease string }
		body, err := n.Client().Raw(w.Context(), "POST", "/v1/locks/"+api.PathSegment(lock), nil, []byte(`{}`))
		if err == nil {
			err = json.Unmarshal(body, &grant)
		}
		if err != nil {
			w.Fatal(err)
		}
		report := func(outcome api.RunOutcome) {
			if err := n.Client().RecordRun(w.Context(), lock, api.RunReport{Lease: grant.Lease, Kind: kind, Outcome: outcome}); err != nil {
				w.Fatal(err)
			}
		}
		report(api.RunRunning)
		return func() { report(api.RunLost) }
	}
	want := func(w *World, n *testcluster.Node, when, want string) {
		w.Helper()
		if got := timelinesOnPage(w, n); got != want {
			w.Errorf("%s, the page lists %s; want %s", when, got, want)
		}
	}
	const all = "elections [{db} {mail}], jobs [{nightly}]"

	t.Run("loss of data, then an outage", func(t *testing.T) {
		testcluster.Virtual(t, func(w *World) {
			redis := w.StartRedis()
			a := w.Start(testcluster.Spec{Name: "a", Redis: true})
			losses := []func(){record(w, a, "db", "leader"), record(w, a, "mail/1", "shard"), record(w, a, "nightly", "periodic")}
			redis.RestartEmpty()
			w.Sleep(3 * time.Second)
			for _, reportLoss := range losses {
				reportLoss()
			}
			want(w, a, "after the loss of data", all)
			redis.Kill()
			w.Sleep(20 * time.Second)
			want(w, a, "while Redis is down", all)
		})
	})
	t.Run("pause before the first read", func(t *testing.T) {
		testcluster.Virtual(t, func(w *World) {
			a, replication := startWithMajority(w, 2, 3, 3)
			record(w, a, "db", "leader")
			record(w, a, "mail/1", "shard")
			record(w, a, "nightly", "periodic")
			replication.Promote()
			if _, err := a.Client().Acquire(w.Context(), "demo", api.LockOptions{}); err == nil { // begins the term
				w.Fatal("the new primary granted a lock at once")
			}
			w.Sleep(5 * time.Second)
			want(w, a, "in the pause", all)
		})
	})
}
