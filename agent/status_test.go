package agent_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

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
