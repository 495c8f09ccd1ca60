package web_test

import (
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

func TestHeadlineNamesAServiceThatIsDrainedEverywhere(t *testing.T) {
	for want, unconfirmed := range map[string][]string{
		"The cluster is healthy, but every instance of web is draining":                            nil,
		"The cluster is healthy, but every instance of web is draining, and backup is unconfirmed": {"backup"},
	} {
		s := web.Snapshot{Status: api.Status{Verdict: api.Verdict{OK: true}}}
		s.Status.Services.Drained = []string{"web"}
		s.Status.Expected.Unconfirmed = unconfirmed
		if view := web.NewView(s); view.Verdict.Text != want || view.Verdict.State != "warn" || !strings.HasPrefix(view.Title, "!") {
			t.Errorf("headline = %+v, title = %q; want %q as a warning", view.Verdict, view.Title, want)
		}
	}
}

func TestServiceWithOnlySlowInstancesIsShownAsDown(t *testing.T) {
	slow := api.ServiceInstance{ID: "web", Node: "a", State: api.StateAlive, Health: api.HealthCritical, HealthCause: "timed out", Slow: true, Eligible: true}
	s := web.Snapshot{Services: api.Services{Services: []api.ServiceGroup{{Name: "web", Instances: []api.ServiceInstance{slow}}}}}
	const want = "a critical: timed out (slow, a last resort)"
	if row := web.NewView(s).Services.Rows[0]; row.State != "failed" || row.Instances[0].Text != want {
		t.Errorf("row = %+v, want it failed, with the instance %q", row, want)
	}
}

// Only the history knows the leader, so the agent's verdict knows nothing about its host.
func TestLeaderOnASuspectHostIsNotGreen(t *testing.T) {
	term := runBetween("cron", "c", 15, 0, api.RunRunning, 0, "")
	leader := owner(0, term)
	leader.WorkState = api.WorkRunning
	for state, want := range map[api.State]string{api.StateAlive: "alive", api.StateSuspect: "suspect"} {
		s := web.Snapshot{
			Status:            api.Status{AsOf: asOf},
			Members:           api.Members{Members: []api.Member{{Name: "c", State: state}}},
			History:           api.History{Runs: []api.Run{term}},
			RecordedElections: web.ElectionIndex{"cron": 1},
			RecordedShards:    []api.ShardSet{{Name: "cron", State: api.WorkRunning, Shards: []api.Shard{leader}}},
		}
		if row := web.NewView(s).Elections.Rows[0]; row.State != want || row.Lanes[0].State != want {
			t.Errorf("host %s: the row is %s and its lane is %s, want both %s", state, row.State, row.Lanes[0].State, want)
		}
	}
}
