package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

func TestStatusDoesNotCallAPausedRedisDown(t *testing.T) {
	var s api.Status
	s.Locks.Backend = api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Servers: 3, PausedMS: 9000}
	s.Elections.Known = 1
	s.Expected.Unknown = &api.Unknown{}
	var table output.Table
	drawStatus(&table, s, false)
	var out strings.Builder
	if err := table.Write(&out, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"redis db:6379 has restarted or failed over; needs a majority of 3 servers", "until the pause ends"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the status lacks %q:\n%s", want, &out)
		}
	}
}

// statusRows returns the text of the rows of `peer status`, by label.
func statusRows(s api.Status) map[string]string {
	var table output.Table
	drawStatus(&table, s, false)
	rows := map[string]string{}
	for _, line := range table.Lines() {
		label, text, _ := strings.Cut(line.Text, " ")
		rows[label] = strings.TrimSpace(text)
	}
	return rows
}

func TestCommandsShowEachStateOfRedis(t *testing.T) {
	const held = "1 held through the agent, 0 waiting"
	for _, c := range []struct {
		state        string
		backend      api.LockBackend
		locks, until string
		outage       bool
	}{
		{"none", api.LockBackend{Kind: api.BackendNone}, "no Redis configured", "Redis responds", false},
		{"connecting", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379"}, "redis db:6379 is down: not reached yet; " + held, "Redis responds", true},
		{"up", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Up: true}, "redis db:6379, -; " + held, "Redis responds", false},
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000}, "redis db:6379 has restarted or failed over; " + held, "the pause ends", true},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, "redis db:6379 is down: refused; " + held, "Redis responds", true},
	} {
		var s api.Status
		s.Locks = api.StatusLocks{Backend: c.backend, Held: 1}
		s.Elections.Known = 1
		s.Expected.Unknown = &api.Unknown{}
		rows := statusRows(s)
		if rows["locks"] != c.locks {
			t.Errorf("%s: the locks row = %q, want %q", c.state, rows["locks"], c.locks)
		}
		if want := "1 known; cannot check for stalls until " + c.until; rows["elections"] != want {
			t.Errorf("%s: the elections row = %q, want %q", c.state, rows["elections"], want)
		}
		if got := isRedisOutage(c.backend, api.ShardSet{}, api.ShardHost{}); got != c.outage {
			t.Errorf("%s: isRedisOutage = %v, want %v", c.state, got, c.outage)
		}
	}
}

// The status points to the doctor exactly if the doctor finds something. The election's candidate never
// takes its lock, like one with a long time to live.
func TestStatusDoesNotPointToTheDoctorForAPauseAlone(t *testing.T) {
	for _, c := range []struct {
		name                    string
		after                   time.Duration
		election, brokenService bool
		wantPointer             bool
	}{
		{"the pause", 5 * time.Second, false, false, false},
		{"the pause and an elected service", 5 * time.Second, true, false, false},
		{"a paused election", 90 * time.Second, true, false, false},
		{"the pause and a broken service", 5 * time.Second, true, true, true},
		{"a paused election and a broken service", 90 * time.Second, true, true, true},
		{"an election that outlasts every pause", 7 * time.Minute, true, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *testcluster.World) {
				replication := w.StartRedis().(*testredis.Simulated).Replicate(2)
				node := w.Start(testcluster.Spec{Name: "a", Redis: true, Config: func(c *agent.Config) { c.Redis.MajorityOf = 3 }})
				client := node.Client()
				w.Sleep(20 * time.Second) // the first pause
				replication.Promote()
				if _, err := client.Acquire(w.Context(), "demo", api.LockOptions{}); err == nil { // begins the term
					w.Fatal("the new primary granted a lock at once")
				}
				if c.election {
					candidacy := api.Candidacy{ID: "one", State: &api.CandidateState{}, Service: &api.ElectedService{Name: "db", Port: 5432}}
					campaign, err := client.Stand(w.Context(), "db", candidacy)
					if err != nil {
						w.Fatal(err)
					}
					defer campaign.Close()
				}
				if c.brokenService {
					neverPassed := &api.ServiceCheck{TTLMS: 60_000}
					if err := client.Register(w.Context(), "web", api.Registration{Port: 80, Check: neverPassed}); err != nil {
						w.Fatal(err)
					}
				}
				w.Sleep(c.after)
				s := w.Status(node)
				if s.Verdict.OK {
					w.Fatalf("the verdict = %+v, want one that is not ok", s.Verdict)
				}
				out := textOf(func(t *output.Table) { drawStatus(t, s, false) })
				if got := strings.Contains(out, "`peer doctor` says how"); got != c.wantPointer {
					w.Errorf("the status points to the doctor: %v, want %v:\n%s", got, c.wantPointer, out)
				}
				diagnosis, err := client.Doctor(w.Context(), "")
				if err != nil || (len(diagnosis.Findings) > 0) != c.wantPointer {
					w.Errorf("the doctor finds %+v, %v; want a finding: %v", diagnosis.Findings, err, c.wantPointer)
				}
			})
		})
	}
}

// The headline has room for three reasons, without their details. The rest follow it.
func TestStatusListsWhatTheHeadlineOmits(t *testing.T) {
	v := api.Verdict{Problems: []api.StatusProblem{
		{Text: "b not seen", Subject: "b", Condition: api.ConditionUnseen, Outage: true},
		{Text: "c not seen", Subject: "c", Condition: api.ConditionUnseen, Outage: true},
		{Text: "db has no leader", Detail: "because its worker fails", Outage: true},
		{Text: "web is down", Outage: true},
		{Text: "no seed answers", Outage: true},
		{Text: "a job has failed"},
	}}
	want := []string{"db has no leader, because its worker fails", "no seed answers"}
	if got := furtherReasons(v); !slices.Equal(got, want) {
		t.Errorf("furtherReasons = %q, want %q", got, want)
	}
}
