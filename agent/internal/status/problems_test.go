package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// summarize returns the key and the typed fields of each problem.
func summarize(v api.Verdict) (out []string) {
	for _, p := range v.Problems {
		fields := []string{p.Key, string(p.Condition)}
		if p.Outage {
			fields = append(fields, "outage")
		}
		if p.Paused {
			fields = append(fields, "paused")
		}
		out = append(out, strings.Join(strings.Fields(strings.Join(fields, " ")), " "))
	}
	return out
}

func TestBuildGivesEachProblemAKey(t *testing.T) {
	self := asSelf(memberInState("a", cluster.Alive, ""))
	stopped := memberInState("b", cluster.Left, "")
	stopped.Since = noon.Add(-time.Hour)
	for name, tt := range map[string]struct {
		others []cluster.Member
		in     Inputs
		want   []string
	}{
		"healthy":   {others: []cluster.Member{memberInState("b", cluster.Alive, "")}},
		"advice":    {in: Inputs{Warnings: []api.Warning{{Code: warning.GossipUnencrypted}}}},
		"failed":    {others: []cluster.Member{memberInState("b", cluster.Failed, cluster.CauseCrashed)}, want: []string{"member/b failed outage"}},
		"suspect":   {others: []cluster.Member{memberInState("b", cluster.Suspect, cluster.CauseDeaf)}, want: []string{"member/b suspect outage"}},
		"stopped":   {others: []cluster.Member{stopped}, want: []string{"member/b not_returned"}},
		"same name": {others: []cluster.Member{asShadowed(memberInState("b", cluster.Alive, ""))}, want: []string{"member/b conflict outage", "warning/conflict"}},
		"unseen":    {in: Inputs{Stats: cluster.Stats{Unseen: remembered("c", "b")}}, want: []string{"member/b unseen outage", "member/c unseen outage"}},
		"checks": {
			in:   Inputs{Checks: []api.Check{{Name: "gossip", Status: api.CheckPass}, {Name: "joined", Status: api.CheckFail}, {Name: "redis", Status: api.CheckWarn}}},
			want: []string{"redis/a outage", "agent/a outage"},
		},
		"stalled": {in: Inputs{Elections: api.StatusElections{Stalled: []api.StalledElection{{Name: "db"}}}}, want: []string{"election/db stalled outage"}},
		"two Redis servers": {
			in:   Inputs{Warnings: []api.Warning{{Code: warning.RedisDiffers}, {Code: warning.RedisDiffers}}},
			want: []string{"warning/redis_differs outage"},
		},
		"no failover": {in: Inputs{Warnings: []api.Warning{{Code: warning.RedisNoFailover}}}, want: []string{"warning/redis_no_failover"}},
	} {
		in := tt.in
		in.Now = noon
		in.Node.Name = self.Name
		in.View = &cluster.View{Members: append(tt.others, self)}
		s := Build(in)
		if got := summarize(s.Verdict); !slices.Equal(got, tt.want) {
			t.Errorf("%s: problems = %q, want %q", name, got, tt.want)
		}
		if isGreen := s.Verdict.OK && describe.Caveats(s) == ""; isGreen != (tt.want == nil) {
			t.Errorf("%s: the headline is green: %v, want that only without problems", name, isGreen)
		}
	}
}

// Redis pauses locks. Only the work that needs a lock is excused, and a stalled election stands for its service.
func TestProblemsOfJobsElectionsAndServices(t *testing.T) {
	m := memberInState("a", cluster.Alive, "")
	m.Candidates = []cluster.Candidate{{Election: "db", Service: "sql"}, {Election: "mail", Service: "smtp"}}
	s := api.Status{
		Node:      api.StatusNode{Name: "a"},
		Locks:     api.StatusLocks{Backend: api.LockBackend{Kind: api.BackendRedis, PausedMS: 9000}},
		Checks:    []api.Check{{Name: "redis", Status: api.CheckWarn}},
		Services:  api.StatusServices{Down: []string{"smtp", "sql", "web"}, Degraded: []api.DegradedService{{Name: "api"}}},
		Elections: api.StatusElections{Stalled: []api.StalledElection{{Name: "db", Paused: true}}},
		Expected: api.StatusExpected{Problems: []api.ExpectedName{
			{Name: "backup", Problem: api.RunFailed}, {Name: "reports/daily", Problem: api.RunOverdue}, {Name: "scheduler", Problem: api.RunNoCandidates},
		}},
		Warnings: []api.Warning{{Code: warning.RedisNewPrimary}, {Code: warning.Expected}},
	}
	want := []string{
		"redis/a outage paused", "election/db stalled outage paused", "service/smtp down outage paused", "service/web down outage",
		"job/backup failed", "job/reports/daily overdue", "election/scheduler no_candidates", "service/api degraded", "warning/redis_new_primary paused",
	}
	if got := summarize(verdict(s, Inputs{View: &cluster.View{Members: []cluster.Member{m}}})); !slices.Equal(got, want) {
		t.Errorf("problems = %q\nwant %q", got, want)
	}
}
