package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// A stage has one agent, and a client of its Redis that plays the jobs and leaders.
type stage struct {
	*testcluster.World
	agent *api.Client
	locks *lockclient.Client
}

func newStage(w *testcluster.World, configure func(*agent.Config)) stage {
	node := w.Start(testcluster.Spec{Name: "a", Redis: true, Config: configure})
	w.Sleep(20 * time.Second) // the first pause
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + w.Redis.Addr(), Dial: node.Dial, Node: "a"})
	s := stage{w, node.Client(), locks}
	s.must(err)
	return s
}

func (s stage) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// begin starts a run, whose lock has a time to live of two minutes.
func (s stage) begin(name string, kind lockclient.RunKind, expect time.Duration) *lockclient.Lock {
	lock, err := s.locks.Acquire(s.Context(), name, lockclient.WithTTL(2*time.Minute))
	s.must(err)
	s.must(s.locks.RecordRun(s.Context(), lockclient.RunReport{Name: name, Kind: kind, Fence: lock.Fence(), Expect: expect}))
	return lock
}

// finish records a run that has ended ago.
func (s stage) finish(name string, kind lockclient.RunKind, expect, ago time.Duration, exitCode int) {
	s.must(s.locks.RecordRun(s.Context(), lockclient.RunReport{
		Name: name, Kind: kind, Fence: uint64(time.Now().Add(-ago).UnixMicro()), Age: ago, Expect: expect, Outcome: lockclient.RunExited, ExitCode: exitCode,
	}))
}

// stand announces a candidate, which leads if it has a lock.
func (s stage) stand(name string, lock *lockclient.Lock, state api.CandidateState) (stop func()) {
	candidacy := api.Candidacy{ID: "one", State: &state}
	if lock != nil {
		candidacy.Owned = []api.Owned{{Fence: lock.Fence()}}
	}
	campaign, err := s.agent.Stand(s.Context(), name, candidacy)
	s.must(err)
	return func() { campaign.Close() }
}

// requireAgreement checks that each job and election has the state after the hyphen in its name, in every view.
func (s stage) requireAgreement(names ...string) {
	s.Helper()
	jobs, err := s.agent.Jobs(s.Context())
	s.must(err)
	shards, err := s.agent.Shards(s.Context())
	s.must(err)
	states := map[string]api.WorkState{}
	for _, job := range jobs.Jobs {
		states[job.Name] = job.State
	}
	for _, set := range shards.Elections {
		states[set.Name] = set.State
	}
	var table output.Table
	var lines []output.Line
	for _, tab := range topTabs { // these are also the tables of `peer jobs` and `peer shards`
		if tab.name == "jobs" || tab.name == "elections" {
			table = output.Table{}
			s.must(tab.draw(s.Context(), s.agent, "", &table))
			lines = append(lines, table.Lines()...)
		}
	}
	type row struct{ Name, State, Note string }
	var page struct{ Jobs, Elections struct{ Rows []row } }
	body, err := s.agent.Raw(s.Context(), http.MethodGet, "/page.json", nil, nil)
	s.must(err)
	s.must(json.Unmarshal(body, &page))
	rows := slices.Concat(page.Jobs.Rows, page.Elections.Rows)
	icons := map[string]string{output.Plain: "alive", output.Faint: "left", output.Warn: "suspect", output.Bad: "failed"}
	for _, name := range names {
		_, want, _ := strings.Cut(name, "-")
		line := slices.IndexFunc(lines, func(l output.Line) bool { return strings.HasPrefix(l.Text, name+" ") })
		onPage := slices.IndexFunc(rows, func(r row) bool { return r.Name == name })
		if string(states[name]) != want || line < 0 || onPage < 0 {
			s.Errorf("%s: the API says %q, and it has the table row %d and the page row %d; want %s, and both rows", name, states[name], line, onPage, want)
			continue
		}
		if !slices.Contains(strings.Fields(lines[line].Text), want) {
			s.Errorf("the table says %q, want the state %s", lines[line].Text, want)
		}
		r := rows[onPage]
		isGreen := want == "ok" || want == "running"
		needsWord := r.State == "suspect" || r.State == "failed"
		if r.State != icons[lines[line].Style] || (r.State == "alive") != isGreen || needsWord && !strings.HasPrefix(r.Note, want+";") {
			s.Errorf("the page says %+v, want the table's colour %s, and a note that begins with %s", r, icons[lines[line].Style], want)
		}
	}
}

func TestCommandsAndPageAgreeInEveryState(t *testing.T) {
	slow.Simulation(t)
	const job, leader, day = lockclient.KindPeriodic, lockclient.KindLeader, 24 * time.Hour
	t.Run("Redis works", func(t *testing.T) {
		testcluster.Virtual(t, func(w *testcluster.World) {
			w.StartRedis()
			s := newStage(w, nil)
			defer s.locks.Close()
			s.finish("job-ok", job, day, time.Hour, 0)
			s.finish("job-failed", job, day, time.Hour, 1)
			s.finish("job-overdue", job, day, 2*day, 0)
			s.finish("job-idle", job, lockclient.ExpectNever, time.Hour, 1)
			s.finish("job-suspended", job, day, time.Hour, 0)
			s.finish("job-undeclared", job, day, time.Hour, 0)
			for _, jobs := range [][]jobapi.DeclaredJob{{{Name: "job-undeclared", Schedule: "@daily", TimeZone: "UTC"}}, nil} {
				s.must(jobapi.For(s.agent).DeclareCrontab(s.Context(), "file", jobapi.Crontab{Jobs: jobs}))
			}
			s.begin("job-running", job, day)
			s.begin("job-unconfirmed", job, day).DisableAutoRenew()
			defer s.stand("leader-running", s.begin("leader-running", leader, 0), api.CandidateState{})()
			frozen := s.begin("leader-unconfirmed", leader, 0)
			frozen.DisableAutoRenew()
			defer s.stand("leader-unconfirmed", frozen, api.CandidateState{})()
			defer s.stand("leader-stalled", nil, api.CandidateState{})()
			defer s.stand("leader-suspended", nil, api.CandidateState{})()
			for _, name := range []string{"job-suspended", "leader-suspended"} {
				_, err := s.agent.Suspend(s.Context(), name, api.SuspendRequest{Force: true})
				s.must(err)
			}
			s.Sleep(40 * time.Second)

			for i := range 10 {
				s.finish("leader-failing", leader, 0, time.Duration(10-i)*time.Second, 1)
			}
			defer s.stand("leader-failing", s.begin("leader-failing", leader, 0), api.CandidateState{})()
			defer s.stand("leader-unhealthy", s.begin("leader-unhealthy", leader, 0), api.CandidateState{Failing: []int{0}})()
			defer s.stand("leader-unowned", nil, api.CandidateState{})()
			attempt := s.begin("job-retrying", job, day)
			failure := api.JobRun{Attempt: 1, Attempts: 2, Fence: attempt.Fence(), FirstFence: attempt.Fence(), Outcome: api.RunExited, ExitCode: 1, Ended: time.Now()}
			s.must(jobs.WriteJob(s.Context(), s.locks, "job-retrying", jobapi.JobUpdate{Fence: attempt.Fence(), Record: api.JobRecord{Last: failure}}))
			s.must(s.locks.RecordRun(s.Context(), lockclient.RunReport{Name: "job-retrying", Fence: attempt.Fence(), Outcome: lockclient.RunExited, ExitCode: 1}))
			s.Sleep(2 * time.Second)
			s.requireAgreement("job-ok", "job-failed", "job-overdue", "job-idle", "job-suspended", "job-running", "job-unconfirmed", "job-retrying",
				"job-undeclared", "leader-running", "leader-unconfirmed", "leader-stalled", "leader-suspended", "leader-failing", "leader-unhealthy", "leader-unowned")
			status, err := s.agent.Status(s.Context())
			s.must(err)
			if problems := fmt.Sprint(status.Verdict.Problems); strings.Contains(problems, "unconfirmed") {
				s.Errorf("the problems are %s, want none about unconfirmed work", problems)
			}
			if got, want := status.Expected.Unconfirmed, []string{"job-unconfirmed", "leader-unconfirmed"}; !slices.Equal(got, want) {
				s.Errorf("the status calls %q unconfirmed, want %q", got, want)
			}
		})
	})
	t.Run("Redis has lost its data", func(t *testing.T) {
		testcluster.Virtual(t, func(w *testcluster.World) {
			w.StartRedis()
			s := newStage(w, nil)
			defer s.locks.Close()
			s.finish("job-unwatched", job, day, time.Hour, 0)
			s.requireAgreement()
			s.Redis.RestartEmpty()
			s.Sleep(time.Minute)
			s.requireAgreement("job-unwatched")
		})
	})
	t.Run("Redis has failed over", func(t *testing.T) {
		testcluster.Virtual(t, func(w *testcluster.World) {
			replication := w.StartRedis().(*testredis.Simulated).Replicate(2)
			s := newStage(w, func(c *agent.Config) { c.Redis.MajorityOf = 3 })
			defer s.locks.Close()
			s.finish("job-paused", job, time.Minute, 0, 0)
			s.Sleep(time.Second) // Redis counts milliseconds, so a run of the same instant may seem to follow the failover
			replication.Promote()
			if _, err := s.agent.Acquire(s.Context(), "demo", api.LockOptions{}); err == nil { // begins the term
				s.Fatal("the new primary granted a lock at once")
			}
			defer s.stand("leader-paused", nil, api.CandidateState{})()
			s.Sleep(90 * time.Second)
			s.requireAgreement("job-paused", "leader-paused")
		})
	})
}
