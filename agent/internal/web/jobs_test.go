package web_test

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

// The history is empty, as when the runs of other names have displaced those of the job.
func TestRowOfAJobHasTheFactsOfTheJobList(t *testing.T) {
	failure := new(runBetween("sync", "a", 11, 10, api.RunExited, 3, ""))
	success := new(runBetween("sync", "a", 121, 120, api.RunExited, 0, ""))
	running := new(runBetween("sync", "b", 5, 0, api.RunRunning, 0, ""))
	suspension := &api.Suspension{Name: "sync", Reason: "new disks", By: "root on a"}
	for want, job := range map[string]api.Job{
		"alive: exit 0 on a, 2 h ago; last success 2 h ago; schedule 0 * * * *; next run is due Tue 2026-11-24 13:00 (UTC)": {
			State: api.WorkOK, Schedule: "0 * * * *", TimeZone: "UTC", LastRun: success, LastSuccess: success.Ended, NextDue: new(asOf.Add(time.Hour)),
		},
		"failed: failed; running on b for 5 min; exit 3 on a, 10 min ago; last success 2 h ago": {
			State: api.WorkFailed, Running: running, LastRun: failure, LastSuccess: success.Ended,
		},
		"failed: failed; began on a 20 min ago and vanished; no success is known": {
			State: api.WorkFailed, LastRun: new(runBetween("sync", "a", 20, 0, api.RunVanished, 0, "")),
		},
		"suspect: unconfirmed; began on b 5 min ago, but it is silent; no success is known": {
			State: api.WorkUnconfirmed, Running: running, Unconfirmed: "it is silent",
		},
		"left: exit 3 on a, 10 min ago; no success is known; schedule never": {State: api.WorkIdle, Schedule: "never", LastRun: failure},
		"left: has not run yet; schedule @daily":                             {State: api.WorkIdle, NotRunYet: true, Schedule: "@daily"},
		"suspect: undeclared; no file of peer cron declares it any more; no success is known; it will miss its time on Tue 2026-11-24 13:00 (UTC)": {
			State: api.WorkUndeclared, Undeclared: true, TimeZone: "UTC", NextDue: new(asOf.Add(time.Hour)),
		},
		"suspect: unwatched; no success is known":                                          {State: api.WorkUnwatched},
		"left: suspended: new disks (root on a, until it is resumed); no success is known": {State: api.WorkSuspended, Suspension: suspension},
		"failed: failed; suspended: new disks (root on a, until it is resumed); exit 3 on a, 10 min ago; no success is known": {
			State: api.WorkFailed, Suspension: suspension, LastRun: failure,
		},
	} {
		job.Name = "sync"
		for _, query := range []web.Query{{}, {Kind: web.KindLock, Name: "sync"}} {
			row := web.NewView(web.Snapshot{Query: query, Status: api.Status{AsOf: asOf}, Jobs: []api.Job{job}}).Jobs.Rows[0]
			if got := row.State + ": " + row.Note; got != want {
				t.Errorf("with %+v the row is\n%s\nwant\n%s", query, got, want)
			}
		}
	}
}

func TestLockOfAnUnconfirmedHolderShowsTheDoubt(t *testing.T) {
	s := web.Snapshot{Status: api.Status{AsOf: asOf}}
	for name, state := range map[string]api.WorkState{"dead": api.WorkUnconfirmed, "live": api.WorkRunning} {
		s.RecordedShards = append(s.RecordedShards, api.ShardSet{Name: name, Shards: []api.Shard{{Node: "a", Fence: 7, WorkState: state}}})
		s.Locks.Locks = append(s.Locks.Locks, api.Lock{Name: name, Fence: 7, Holder: &api.LockHolder{Node: "a"}})
	}
	var got []string
	for _, row := range web.NewView(s).Locks.Rows {
		got = append(got, row.Name+" "+row.State+" "+row.HolderState)
	}
	if want := []string{"dead suspect unconfirmed", "live held "}; !slices.Equal(got, want) {
		t.Errorf("locks = %q, want %q", got, want)
	}
}

func TestDetailPagesLeaveOutOtherJobs(t *testing.T) {
	for _, kind := range web.Kinds {
		v := web.NewView(web.Snapshot{Query: web.Query{Kind: kind, Name: "other"}, Jobs: []api.Job{{Name: "sync"}}})
		if got := statesOf(v.Jobs); len(got) > 0 {
			t.Errorf("the page of the %s other has the jobs %q, want none", kind, got)
		}
	}
}

func TestSuspendedElectionIsNotRed(t *testing.T) {
	s := web.Snapshot{Status: api.Status{
		AsOf:        asOf,
		Suspensions: []api.Suspension{{Name: "cron"}, {Name: "old"}},
		Expected:    api.StatusExpected{Problems: []api.ExpectedName{{Name: "old", Problem: api.RunSuspended}}},
	}}
	for name, state := range map[string]api.WorkState{"cron": api.WorkSuspended, "old": api.WorkSuspended, "stalled": api.WorkStalled} {
		s.Shards.Elections = append(s.Shards.Elections, api.ShardSet{
			Name: name, State: state, Shards: []api.Shard{{WorkState: state}}, Unowned: []int{0}, Hosts: []api.ShardHost{candidate("a", 0)},
		})
	}
	v := web.NewView(s)
	if got, want := statesOf(v.Elections), []string{"suspect old", "failed stalled", "left cron"}; !slices.Equal(got, want) {
		t.Errorf("elections = %q, want %q", got, want)
	}
	if len(v.Suspensions) != 2 || v.Suspensions[0].Link != "/?election=cron" {
		t.Errorf("suspensions = %+v, want two that link to their elections", v.Suspensions)
	}
}
