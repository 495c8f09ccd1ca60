package web_test

import (
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

func TestLocksWithWaitersComeFirstAndFinishedJobsLast(t *testing.T) {
	s := web.Snapshot{Locks: api.Locks{Locks: []api.Lock{
		{Name: "finished", Holders: []api.LockHold{{Released: true}}},
		{Name: "held-10", Holders: []api.LockHold{{}}},
		{Name: "held-9", Holders: []api.LockHold{{}}},
		{Name: "stuck", Holders: []api.LockHold{{}}, Waiters: []api.LockWaiter{{Node: "a"}}},
	}}}
	var got []string
	for _, row := range web.NewView(s).Locks.Rows {
		got = append(got, row.Name)
	}
	if want := []string{"stuck", "held-9", "held-10", "finished"}; !slices.Equal(got, want) {
		t.Errorf("locks = %v, want %v", got, want)
	}
}

func TestFilterFindsFailedJobs(t *testing.T) {
	s := web.Snapshot{Query: web.Query{Filter: "failed"}, Status: api.Status{AsOf: asOf}}
	s.Jobs = []api.Job{{Name: "backup", State: api.WorkFailed}, {Name: "report", State: api.WorkOK}}
	s.History.Runs = []api.Run{runBetween("one-off", "a", 10, 5, api.RunExited, 1, "")}
	if rows := web.NewView(s).Jobs.Rows; len(rows) != 1 || rows[0].Name != "backup" {
		t.Errorf("jobs = %+v, want only backup", rows)
	}
}

func TestWaitersAreShownWithTheirCommandAndRole(t *testing.T) {
	s := web.Snapshot{Locks: api.Locks{Locks: []api.Lock{{Name: "backup", Waiters: []api.LockWaiter{
		{Node: "a", PID: 7, Command: "dump.sh", Role: api.RoleJob}, {Node: "b", PID: 8, Command: "psql", Role: api.RoleWork}, {Node: "c"},
	}}}}}
	var got []string
	for _, w := range web.NewView(s).Locks.Rows[0].Waiters {
		got = append(got, w.Text)
	}
	if want := []string{"a: dump.sh, pid 7 (job)", "b: psql, pid 8", "c"}; !slices.Equal(got, want) {
		t.Errorf("waiters = %q, want %q", got, want)
	}
}
