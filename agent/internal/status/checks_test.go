package status

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// briefError imitates the seed errors of package cluster.
type briefError struct {
	brief string
	error
}

func (e briefError) Brief() string { return e.brief }

// mismatchError is a join error caused by a different gossip key or cluster label.
type mismatchError struct{ error }

func (mismatchError) IsMisfit() {}

func TestJoinHealthCheckExplainsWhetherAgentHasJoined(t *testing.T) {
	itself := briefError{"it leads back to this peer itself", errors.New("the whole text")}
	refused := briefError{"connection refused", errors.New("join 10.0.0.2:7946: connection refused: no agent listens there")}
	unknown := fmt.Errorf(`resolve seed "host-c": %w`, &net.DNSError{Err: "no such host", Name: "host-c", Server: "10.0.0.53:53"})
	mismatch := mismatchError{errors.New("another key")}
	many := briefError{"64 addresses, none answers", refused}
	seeds := func(errs ...error) (out []cluster.SeedStat) {
		for i, err := range errs {
			out = append(out, cluster.SeedStat{Addr: fmt.Sprintf("s%d:7946", i+1), Err: err})
		}
		return out
	}
	for _, tt := range []struct {
		stats  cluster.Stats
		status api.CheckResult
		want   string
	}{
		{cluster.Stats{}, "pass", "alone, with no seeds configured"},
		{cluster.Stats{Unseen: []cluster.Remembered{{Name: "b", Left: true}}}, "pass", "alone, with no seeds configured"},
		{cluster.Stats{Unseen: remembered("b", "c")}, "fail", "none of 2 remembered members has answered since this agent started: start one of them, or remove those that will not come back with `peer forget NAME`"},
		{cluster.Stats{Unseen: remembered("b", "c"), Joined: true}, "pass", "1 members known"},
		{cluster.Stats{Seeds: seeds(refused), Joined: true}, "pass", "1 members known"},
		{cluster.Stats{Seeds: []cluster.SeedStat{{LastOK: noon}}}, "fail", "a seed has answered; waiting for its list of members"},
		{cluster.Stats{Seeds: seeds(nil, nil)}, "fail", "none of 2 seeds has answered yet"},
		{cluster.Stats{Seeds: seeds(refused)}, "fail", "the only seed does not answer: join 10.0.0.2:7946: connection refused: no agent listens there"},
		{cluster.Stats{Seeds: seeds(mismatch)}, "fail", "the only seed refuses this member: another key"},
		{cluster.Stats{Seeds: seeds(refused, mismatch)}, "fail", "none of 2 seeds accepts this member: s1:7946: connection refused; s2:7946: another key"},
		{cluster.Stats{Seeds: seeds(itself, itself)}, "fail", "none of 2 seeds answers: s1:7946: it leads back to this peer itself; s2:7946: it leads back to this peer itself"},
		{cluster.Stats{Seeds: seeds(unknown, many, nil)}, "fail", "none of 3 seeds answers: s1:7946: no such host; s2:7946: 64 addresses, none answers"},
		{cluster.Stats{Seeds: seeds(refused, refused, refused, refused, refused)}, "fail", "none of 5 seeds answers: s1:7946: connection refused; s2:7946: connection refused; s3:7946: connection refused; and 2 more"},
	} {
		got := CheckJoined(&cluster.View{Members: make([]cluster.Member, 1)}, tt.stats, false)
		if got.Status != tt.status || got.Text != tt.want {
			t.Errorf("CheckJoined = %s %q\nwant %s %q", got.Status, got.Text, tt.status, tt.want)
		}
		if got := CheckJoined(&cluster.View{}, tt.stats, true); got.Status != api.CheckPass {
			t.Errorf(`case %q: CheckJoined after alone_after elapsed = %s %q, want status "pass"`, tt.want, got.Status, got.Text)
		}
	}
	// An agent without seeds has found the members that it remembers. It does not count as joined
	// until their services have arrived.
	found := &cluster.View{Members: []cluster.Member{{State: cluster.Alive, Self: true}, {State: cluster.Alive}}}
	if got := CheckJoined(found, cluster.Stats{}, false); got.Status != api.CheckFail {
		t.Errorf("CheckJoined before the other members' services arrived = %s %q, want fail", got.Status, got.Text)
	}
	wrongKey := cluster.Stats{Seeds: seeds(refused), Warnings: []cluster.Warning{{Code: "misfit", Text: "its key differs", Fix: "copy it"}}}
	want := api.Check{Name: "joined", Status: api.CheckWarn, Text: "alone, because another member refuses this one: its key differs: copy it"}
	if got := CheckJoined(&cluster.View{}, wrongKey, true); got != want {
		t.Errorf("CheckJoined with a wrong key = %+v\nwant %+v", got, want)
	}
}

func TestReadinessAndVerdictInEachStateOfRedis(t *testing.T) {
	for _, c := range []struct {
		state          string
		backend        api.LockBackend
		result         api.CheckResult
		check, verdict string
	}{
		{"none", api.LockBackend{Kind: api.BackendNone}, api.CheckPass, "no Redis is configured, so there are no locks", "no locks"},
		{"connecting", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379"}, api.CheckWarn, "locks do not work: Redis db:6379 has not responded yet", ""},
		{"up", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Up: true}, api.CheckPass, "Redis is reachable at db:6379", "locks ok"},
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000, JobsPausedMS: 294_000}, api.CheckWarn, "locks are paused for another 9s, and jobs for 4m54s, because Redis has restarted or failed over", ""},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, api.CheckWarn, "locks do not work: refused", ""},
	} {
		check := CheckRedis(c.backend, false)
		if check.Status != c.result || check.Text != c.check {
			t.Errorf("%s: the check = %+v, want %s with %q", c.state, check, c.result, c.check)
		}
		ok := c.result == api.CheckPass
		if got := CheckRedis(c.backend, true); (got.Status == api.CheckFail) == ok {
			t.Errorf("%s: the check of a required Redis = %+v, want it to fail: %v", c.state, got, !ok)
		}
		s := api.Status{Locks: api.StatusLocks{Backend: c.backend}, Checks: []api.Check{check}}
		want := "0 of 0 peers alive; " + cmp.Or(c.verdict, c.check)
		if got := verdict(s, Inputs{View: &cluster.View{}, Now: noon}); got.OK != ok || got.Text != want {
			t.Errorf("%s: the verdict = %+v, want %q, ok: %v", c.state, got, want, ok)
		}
	}
}
