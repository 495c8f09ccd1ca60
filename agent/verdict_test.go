package agent_test

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

var noon = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// memberInState returns a member that entered the given state 12 s before noon.
func memberInState(name string, s cluster.State, why cluster.Cause) cluster.Member {
	return cluster.Member{Name: name, State: s, Cause: why, Addr: netip.MustParseAddrPort("10.0.0.9:7946"), Since: noon.Add(-12 * time.Second)}
}

func asSelf(m cluster.Member) cluster.Member {
	m.Self = true
	return m
}

func asShadowed(m cluster.Member) cluster.Member {
	m.Cause = cluster.CauseConflict
	m.Shadowed = true
	return m
}

func remembered(names ...string) (out []cluster.Remembered) {
	for _, n := range names {
		out = append(out, cluster.Remembered{Name: n, Addr: netip.MustParseAddrPort("10.0.0.9:7946")})
	}
	return out
}

func TestStatusSummarizesClusterHealth(t *testing.T) {
	a := asSelf(memberInState("a", cluster.Alive, ""))
	b := memberInState("b", cluster.Alive, "")
	for _, tt := range []struct {
		members []cluster.Member
		unseen  []cluster.Remembered
		ok      bool
		want    string
	}{
		{[]cluster.Member{a}, nil, true, "alone: 1 peer alive; no locks"},
		{[]cluster.Member{a, b}, nil, true, "2 of 2 peers alive; no locks"},
		{[]cluster.Member{a, b}, remembered("n5", "n4"), false, "2 of 4 peers alive; n4, n5 not seen since this agent started; no locks"},
		{[]cluster.Member{a}, remembered("z", "y", "x", "w", "v"), false, "1 of 6 peers alive; v, w, x and 2 more not seen since this agent started; no locks"},
		{[]cluster.Member{a}, []cluster.Remembered{{Name: "gone", Left: true}}, true, "alone: 1 peer alive; no locks"},
		{[]cluster.Member{a, memberInState("b", cluster.Failed, cluster.CauseUnreachable)}, nil, false, "1 of 2 peers alive; b failed (unreachable) for 12s; no locks"},
		{[]cluster.Member{a, memberInState("b", cluster.Suspect, cluster.CauseUnreachable)}, nil, false, "1 of 2 peers alive; b suspect: unreachable at 10.0.0.9:7946, for 12s; no locks"},
		{[]cluster.Member{a, memberInState("b", cluster.Suspect, cluster.CauseDeaf)}, nil, false, "1 of 2 peers alive; b suspect: receives no packets, for 12s; no locks"},
		{[]cluster.Member{a, memberInState("b", cluster.Suspect, cluster.CauseMute)}, nil, false, "1 of 2 peers alive; b suspect: is not heard by other members, for 12s; no locks"},
		{[]cluster.Member{a, memberInState("b", cluster.Suspect, cluster.CauseLossy)}, nil, false, "1 of 2 peers alive; b suspect: loses packets, for 12s; no locks"},
		{[]cluster.Member{a, memberInState("b", cluster.Suspect, cluster.CauseStalled)}, nil, false, "1 of 2 peers alive; b suspect: its process stalled, for 12s; no locks"},
		{
			[]cluster.Member{a, asShadowed(b), asShadowed(b)},
			nil, false,
			"3 of 3 peers alive; another member named b is running at 10.0.0.9:7946; another member named b is running at 10.0.0.9:7946; no locks",
		},
		// This member's own problem is listed first.
		{
			[]cluster.Member{memberInState("a", cluster.Failed, cluster.CauseCrashed), asSelf(memberInState("b", cluster.Suspect, cluster.CauseLossy))},
			nil, false, "0 of 2 peers alive; this member is out of rotation: loses packets, for 12s; a failed (crashed) for 12s; no locks",
		},
	} {
		v := &cluster.View{Members: tt.members}
		s := api.Status{Locks: api.StatusLocks{Backend: api.LockBackend{Kind: "none"}}}
		s.Cluster.Unseen = agent.Unseen(tt.unseen, noon)
		s.Cluster.Alive = v.Count(cluster.Alive)
		s.Cluster.Size = len(v.Members) + len(s.Cluster.Unseen)
		if got := agent.Verdict(s, v, noon); got.OK != tt.ok || got.Text != tt.want {
			t.Errorf("Verdict = %v %q\nwant %v %q", got.OK, got.Text, tt.ok, tt.want)
		}
	}
}

func TestHealthSummaryCountsDownAndDrainedServices(t *testing.T) {
	s := api.Status{
		Cluster:  api.StatusCluster{Size: 2, Alive: 2},
		Services: api.StatusServices{Down: []string{"old", "shop"}, Drained: []string{"db", "web"}},
	}
	const want = "2 of 2 peers alive; 2 services have no instance in rotation: old, shop; 2 services are draining on every host: db, web"
	if got := agent.Verdict(s, &cluster.View{}, noon).Text; got != want {
		t.Errorf("Verdict().Text = %q\nwant %q", got, want)
	}
}

// Events and selection explanations use the same wording for why a member is out of rotation.
func TestEventsAndSelectionGiveSameReasonForIneligibleMember(t *testing.T) {
	for _, tt := range []struct {
		m          cluster.Member
		event, why string
	}{
		{memberInState("b", cluster.Suspect, cluster.CauseOverdue), "b is out of rotation: overdue", "suspect: overdue"},
		{memberInState("b", cluster.Suspect, cluster.CauseUnreachable), "b is out of rotation: unreachable at 10.0.0.9:7946", "suspect: unreachable at 10.0.0.9:7946"},
		{memberInState("b", cluster.Suspect, cluster.CauseDeaf), "b is out of rotation: receives no packets", "suspect: receives no packets"},
	} {
		if got := feed.FromClusterEvent(cluster.Event{Type: cluster.Overdue, Member: tt.m}).Text; got != tt.event {
			t.Errorf("FromClusterEvent().Text = %q, want %q", got, tt.event)
		}
		if got := (&catalog.Endpoint{Member: tt.m}).IneligibleReason(); got != tt.why {
			t.Errorf("IneligibleReason() = %q, want %q", got, tt.why)
		}
	}
	if got := (&catalog.Endpoint{Member: memberInState("b", cluster.Failed, cluster.CauseUnreachable)}).IneligibleReason(); got != "failed (unreachable)" {
		t.Errorf("IneligibleReason() = %q, want failed (unreachable)", got)
	}
}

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
		got := agent.CheckJoined(&cluster.View{Members: make([]cluster.Member, 1)}, tt.stats, false)
		if got.Status != tt.status || got.Text != tt.want {
			t.Errorf("CheckJoined = %s %q\nwant %s %q", got.Status, got.Text, tt.status, tt.want)
		}
		if got := agent.CheckJoined(&cluster.View{}, tt.stats, true); got.Status != api.CheckPass {
			t.Errorf(`case %q: CheckJoined after alone_after elapsed = %s %q, want status "pass"`, tt.want, got.Status, got.Text)
		}
	}
	// An agent without seeds has found the members that it remembers. It does not count as joined
	// until their services have arrived.
	found := &cluster.View{Members: []cluster.Member{{State: cluster.Alive, Self: true}, {State: cluster.Alive}}}
	if got := agent.CheckJoined(found, cluster.Stats{}, false); got.Status != api.CheckFail {
		t.Errorf("CheckJoined before the other members' services arrived = %s %q, want fail", got.Status, got.Text)
	}
	wrongKey := cluster.Stats{Seeds: seeds(refused), Warnings: []cluster.Warning{{Code: "misfit", Text: "its key differs", Fix: "copy it"}}}
	want := api.Check{Name: "joined", Status: api.CheckWarn, Text: "alone, because another member refuses this one: its key differs: copy it"}
	if got := agent.CheckJoined(&cluster.View{}, wrongKey, true); got != want {
		t.Errorf("CheckJoined with a wrong key = %+v\nwant %+v", got, want)
	}
}

// Reported ages stay correct when the clock is set after the agent has started.
func TestAgesStayCorrectAfterClockStep(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	a := start(t, nil)
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
		c.Seams.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	testenv.Eventually(t, "a answers b", func() bool { return b.Status(t.Context()).Cluster.Seeds[0].LastOKAt != nil })
	for _, step := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		ahead.Store(int64(step))
		s := b.Status(t.Context())
		for what, at := range map[string]time.Time{"started": s.Node.StartedAt, "seed answered": *s.Cluster.Seeds[0].LastOKAt} {
			if age := s.AsOf.Sub(at); age < -time.Second || age > time.Hour {
				t.Errorf(`after a clock step of %v: the Status timestamp "%s" is %v old, want an age between -1s and 1h`, step, what, age)
			}
		}
	}
}

func TestMemberNameCaseCollisionWarns(t *testing.T) {
	warned := func(ms ...cluster.Member) (out []string) {
		for _, w := range agent.NameCase(&cluster.View{Members: ms}) {
			if w.Code != "name_case" || w.Fix == "" {
				t.Errorf("warning = %+v, want code name_case and a fix", w)
			}
			out = append(out, w.Text)
		}
		return out
	}
	if got := warned(memberInState("Web", cluster.Alive, ""), memberInState("web", cluster.Suspect, ""), memberInState("db", cluster.Alive, "")); len(got) != 1 ||
		got[0] != "the names of the live members Web and web differ only in case, which DNS ignores" {
		t.Errorf("warnings for Web and web = %q, want one about case", got)
	}
	if got := warned(memberInState("Web", cluster.Alive, ""), memberInState("web", cluster.Failed, ""), memberInState("x", cluster.Alive, ""), memberInState("x", cluster.Alive, "")); got != nil {
		t.Errorf("warnings for a failed member and for identical names = %q, want none", got)
	}
}

// An agent restarts while another member is down. Every interface reports the missing member. The
// agent is not ready until some member responds or the missing member is forgotten.
func TestRestartedAgentReportsMissingMembers(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	disk := &faultyFS{files: map[string][]byte{}}
	kept := func(c *agent.Config) {
		c.DataDir = "/data"
		c.Seams.FS = disk
	}
	a := start(t, kept)
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	c := start(t, func(c *agent.Config) {
		c.Name = "c"
		c.Join = []string{a.GossipAddr()}
	})
	testenv.Eventually(t, "agent a sees three live members", func() bool { return a.Status(t.Context()).Cluster.Alive == 3 })
	if err := c.Stop(t.Context()); err != nil { // a member that left cleanly is not reported as missing
		t.Fatal(err)
	}
	testenv.Eventually(t, "agent a knows that c left", func() bool { return a.Status(t.Context()).Cluster.Left == 1 })
	if got := kindOf(client(t, a).Forget(t.Context(), "b")); got != "409 member-not-gone" {
		t.Errorf("Forget of a live member = %s, want 409 member-not-gone", got)
	}
	at := b.GossipAddr()
	b.Kill()
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}

	a = start(t, kept)
	ca := client(t, a)
	s, err := ca.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	u := s.Cluster.Unseen
	if len(u) != 1 || u[0].Name != "b" || u[0].Addr != at || !u[0].Since.Equal(s.Node.StartedAt) || s.Cluster.Size != 2 {
		t.Fatalf(`cluster size = %d, unseen members = %+v; want size 2, with member "b" unseen since the agent started`, s.Cluster.Size, u)
	}
	if ok, _ := a.Ready(); ok || s.Verdict.OK || !slices.Contains(s.Verdict.Reasons, "b not seen since this agent started") {
		t.Errorf(`ready = %v, health summary = %+v; want not ready, with member "b" reported as not seen`, ok, s.Verdict)
	}
	all, err := ca.Members(t.Context(), api.MembersQuery{States: []api.State{api.StateUnseen}})
	if err != nil || len(all.Members) != 1 || all.Members[0].Name != "b" || all.Members[0].Addr != at || all.Members[0].Eligible {
		t.Errorf(`unseen members = %+v, error %v; want only member "b", not eligible`, all.Members, err)
	} else if m := all.Members[0]; all.AsOf.Sub(m.Since).Milliseconds() != m.HeartbeatAgeMS {
		t.Errorf("b's heartbeat age = %d ms, want the time from %v to %v", m.HeartbeatAgeMS, m.Since, all.AsOf)
	}
	for _, want := range []string{
		`peer_members_unseen{cluster="peer"} 1`, `peer_members{cluster="peer",state="alive"} 1`, `peer_services_down{cluster="peer"} 0`, "peer_ready 0", "peer_suspicions_total 0", "peer_flaps_total 0", "peer_stalls_total ",
		"peer_stall_seconds_total ", "peer_table_entries ", "peer_log_lines_dropped_total 0",
	} {
		if !slices.ContainsFunc(scrapeMetrics(t, a), func(line string) bool { return len(line) >= len(want) && line[:len(want)] == want }) {
			t.Errorf("the metrics have no line that starts with %s", want)
		}
	}
	if err := ca.Forget(t.Context(), "b"); err != nil {
		t.Errorf(`Forget("b") failed: %v`, err)
	}
	testenv.Eventually(t, "b is no longer reported as missing", func() bool {
		ok, _ := a.Ready()
		s := a.Status(t.Context())
		return ok && s.Verdict.OK && len(s.Cluster.Unseen) == 0
	})
	if got := kindOf(ca.Forget(t.Context(), "b")); got != "404 no-such-member" {
		t.Errorf("second Forget = %s, want 404 no-such-member", got)
	}
}

// Forgetting a member on one agent removes it from the whole cluster.
func TestForgetRemovesMemberClusterWide(t *testing.T) {
	testenv.NeedsUnix(t, "the agent's socket")
	t.Parallel()
	a := start(t, nil)
	b := start(t, func(c *agent.Config) {
		c.Name = "b"
		c.Join = []string{a.GossipAddr()}
	})
	c := start(t, func(c *agent.Config) {
		c.Name = "c"
		c.Join = []string{a.GossipAddr()}
	})
	testenv.Eventually(t, "the cluster has converged", func() bool {
		return a.Status(t.Context()).Cluster.Alive == 3 && b.Status(t.Context()).Cluster.Alive == 3
	})
	if err := c.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	left := func(x *agent.Agent) int { return x.Status(t.Context()).Cluster.Left }
	testenv.Eventually(t, "both know that c left", func() bool { return left(a) == 1 && left(b) == 1 })
	if err := client(t, a).Forget(t.Context(), "c"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a and b have both forgotten c", func() bool { return left(a) == 0 && left(b) == 0 })
}

func TestPageLinksEachReasonToItsRow(t *testing.T) {
	v := &cluster.View{Members: []cluster.Member{
		asSelf(memberInState("a", cluster.Suspect, cluster.CauseLossy)),
		memberInState("b", cluster.Failed, cluster.CauseCrashed),
		memberInState("c", cluster.Suspect, cluster.CauseDeaf),
		asShadowed(memberInState("d", cluster.Alive, "")),
	}}
	for serviceLink, down := range map[string][]string{"/#service-shop": {"shop"}, "/#services": {"old", "shop"}} {
		s := api.Status{
			Node:      api.StatusNode{Name: "a"},
			Cluster:   api.StatusCluster{Unseen: agent.Unseen(remembered("e"), noon)},
			Services:  api.StatusServices{Down: down, Degraded: []api.DegradedService{{Name: "api"}}},
			Elections: api.StatusElections{Stalled: []api.StalledElection{{Name: "my db", Text: "my db has no leader"}}},
			Checks:    []api.Check{{Name: "redis", Status: api.CheckFail, Text: "Redis is down"}},
			Warnings:  []api.Warning{{Code: warning.RedisDiffers}},
		}
		s.Verdict = agent.Verdict(s, v, noon)
		var got []string
		for _, r := range web.NewView(web.Snapshot{Status: s}).Verdict.Reasons {
			got = append(got, r.Link)
		}
		want := []string{
			"/#h-ready", "/#h-warnings", serviceLink, "/#election-my%20db",
			"/#member-a", "/#member-b", "/#member-c", "/#member-d", "/#unseen", "/#service-api",
		}
		if !slices.Equal(got, want) {
			t.Errorf("links for %q = %q, want %q", s.Verdict.Reasons, got, want)
		}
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
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000}, api.CheckWarn, "locks are paused for another 9s, because Redis has a new primary", ""},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, api.CheckWarn, "locks do not work: refused", ""},
	} {
		check := agent.RedisCheck(c.backend, false)
		if check.Status != c.result || check.Text != c.check {
			t.Errorf("%s: the check = %+v, want %s with %q", c.state, check, c.result, c.check)
		}
		ok := c.result == api.CheckPass
		if got := agent.RedisCheck(c.backend, true); (got.Status == api.CheckFail) == ok {
			t.Errorf("%s: the check of a required Redis = %+v, want it to fail: %v", c.state, got, !ok)
		}
		s := api.Status{Locks: api.StatusLocks{Backend: c.backend}, Checks: []api.Check{check}}
		want := "0 of 0 peers alive; " + cmp.Or(c.verdict, c.check)
		if got := agent.Verdict(s, &cluster.View{}, noon); got.OK != ok || got.Text != want {
			t.Errorf("%s: the verdict = %+v, want %q, ok: %v", c.state, got, want, ok)
		}
	}
}
