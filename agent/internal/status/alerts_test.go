package status

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

func TestAlertsSayWhatThisAgentCannotJudge(t *testing.T) {
	alive, failed := memberInState("b", cluster.Alive, ""), memberInState("c", cluster.Failed, cluster.CauseCrashed)
	rebooting := memberInState("c", cluster.Left, "")
	rebooting.Since = noon.Add(-time.Minute)
	for name, tt := range map[string]struct {
		others []cluster.Member
		checks []api.Check
		want   string // the keys, the unknown kinds and the rebooting hosts
	}{
		"one of three has failed": {others: []cluster.Member{alive, failed}, want: "[member/c] [] []"},
		"one of two has failed":   {others: []cluster.Member{failed}, want: "[agent/a member/c] [election member service warning] []"},
		"one of two reboots":      {others: []cluster.Member{rebooting}, want: "[] [] [c]"},
		"Redis is down":           {checks: []api.Check{{Name: "redis", Status: api.CheckWarn}}, want: "[redis/a] [election job suspension warning] []"},
		"two checks, one key":     {checks: []api.Check{{Name: "gossip", Status: api.CheckWarn}, {Name: "joined", Status: api.CheckWarn}}, want: "[agent/a] [] []"},
	} {
		in := Inputs{Now: noon, Checks: tt.checks, View: &cluster.View{Members: append(tt.others, asSelf(memberInState("a", cluster.Alive, "")))}}
		in.Node.Name = "a"
		s := Build(in)
		in.Catalog = new(catalog.State)
		a := Alerts(s, in)
		var keys []string
		for _, p := range a.Problems {
			keys = append(keys, p.Key)
		}
		if got := fmt.Sprint(keys, a.Unknown, a.Rebooting); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestMinorityVouchesOnlyForWhatItKnowsFirstHand(t *testing.T) {
	self := asSelf(memberInState("a", cluster.Alive, ""))
	self.Services = []cluster.Service{{Name: "own", Health: "critical"}, {Name: "drained", Health: "critical", Draining: true}}
	var s api.Status
	s.Node.Name = "a"
	s.Elections.Stalled = []api.StalledElection{
		{Name: "crashes", Candidates: []api.StalledCandidate{{Node: "a", Ineligible: api.IneligibleFailing}}},
		{Name: "elsewhere", Candidates: []api.StalledCandidate{{Node: "a"}}},
	}
	for _, fault := range [][2]string{
		{warning.ServiceDown, "own"},
		{warning.ServiceDown, "drained"},
		{warning.ServiceDown, "theirs"},
		{warning.ElectionStalled, "crashes"},
		{warning.ElectionStalled, "elsewhere"},
		{warning.ElectionFailing, "recorded"},
		{warning.RedisPassword, warning.RedisPassword},
		{warning.CutOff, warning.CutOff},
		{warning.Failed, "b"},
	} {
		s.Verdict.Problems = append(s.Verdict.Problems, describe.Raise(fault[0], fault[1], "text", "fix"))
	}
	got := Alerts(s, Inputs{Now: noon, Self: self, View: &cluster.View{Members: []cluster.Member{self}}}).FirstHand
	if want := []string{"service/own", "election/crashes", "election/recorded", "warning/redis_password"}; !slices.Equal(got, want) {
		t.Errorf("first-hand problems = %q, want %q", got, want)
	}
}
