package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/ledger"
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
		"same name": {others: []cluster.Member{asShadowed(memberInState("b", cluster.Alive, ""))}, want: []string{"member/b conflict outage"}},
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
		"cut off": {
			in:   Inputs{Checks: []api.Check{{Name: "gossip", Status: api.CheckWarn}}, Warnings: []api.Warning{{Code: warning.CutOff}}},
			want: []string{"agent/a outage"},
		},
		"worst first": {
			in:   Inputs{Warnings: []api.Warning{{Code: warning.RedisNewPrimary}, {Code: warning.RedisReplication}, {Code: warning.MajorityTooLow}}},
			want: []string{"warning/majority_too_low", "warning/redis_replication", "warning/redis_new_primary paused"},
		},
		"no place left": {in: Inputs{InRedis: expected.Snapshot{Full: true}}, want: []string{"warning/watch_limit"}},
		"no failover":   {in: Inputs{Warnings: []api.Warning{{Code: warning.RedisNoFailover}}}, want: []string{"warning/redis_no_failover"}},
	} {
		in := tt.in
		in.Now = noon
		in.Node.Name = self.Name
		in.View = &cluster.View{Members: append(tt.others, self)}
		s := Build(in)
		if got := summarize(s.Verdict); !slices.Equal(got, tt.want) {
			t.Errorf("%s: problems = %q, want %q", name, got, tt.want)
		}
		for _, p := range s.Verdict.Problems {
			if p.Fix == "" || warning.Of(p.Code).Meaning == "" {
				t.Errorf("%s: %s has the fix %q and the code %q, want a fix and a code from the table", name, p.Key, p.Fix, p.Code)
			}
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
		Warnings:  []api.Warning{{Code: warning.RedisNewPrimary}, {Code: warning.Expected}},
	}
	inRedis := expected.Snapshot{At: noon, Names: []expected.Name{
		crashed("backup", ledger.KindPeriodic), crashed("db", ledger.KindLeader), crashed("scheduler", ledger.KindLeader),
	}}
	want := []string{
		"redis/a outage paused", "service/smtp down outage paused", "service/web down outage", "election/db stalled outage paused",
		"job/backup failed", "election/scheduler no_candidates", "service/api degraded", "warning/redis_new_primary paused",
	}
	if got := summarize(verdict(s, Inputs{View: &cluster.View{Members: []cluster.Member{m}}, InRedis: inRedis})); !slices.Equal(got, want) {
		t.Errorf("problems = %q\nwant %q", got, want)
	}
}

// crashed returns work whose only run has failed an hour before noon.
func crashed(name string, kind ledger.RunKind) expected.Name {
	run := ledger.Run{Name: name, Node: "a", Started: noon.Add(-2 * time.Hour), Ended: noon.Add(-time.Hour), Outcome: ledger.RunExited, ExitCode: 1}
	return expected.Name{Name: name, Kind: kind, Runs: [][]ledger.Run{{run}}}
}

func TestProblemsOfWorkAreRepeatedInExpectedAndInTenWarnings(t *testing.T) {
	in := Inputs{View: &cluster.View{}, InRedis: expected.Snapshot{At: noon}}
	in.Elections.Stalled = []api.StalledElection{{Name: "a"}, {Name: "paused", Paused: true}}
	for i := range 12 {
		in.InRedis.Names = append(in.InRedis.Names, crashed(string(rune('b'+i)), ledger.KindPeriodic))
	}
	s := Build(in)
	if got := s.Expected; len(got.Problems) != 13 || got.Problems[0].Problem != api.RunStalled || got.Problems[1].Problem != api.RunFailed || got.Known != 12 {
		t.Errorf("Expected = %+v, want 12 known names and 13 problems, a stalled one first", got)
	}
	if w := s.Warnings; len(w) != 11 || !strings.Contains(w[0].Fix, "`peer history --forget b`") || !strings.HasPrefix(w[10].Text, "2 more") {
		t.Errorf("Warnings = %+v, want 10 about single names, and 1 that counts the other 2", w)
	}
}

func TestFixOfAServiceThatIsDownSaysHowToRetireIt(t *testing.T) {
	v := verdict(api.Status{Services: api.StatusServices{Down: []string{"shop"}}}, Inputs{View: &cluster.View{}})
	if fix := v.Problems[0].Fix; !strings.Contains(fix, "`peer services deregister shop`") {
		t.Errorf("Fix = %q, want the command that retires the service", fix)
	}
}
