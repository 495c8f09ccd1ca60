package status

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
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
		s.Cluster.Unseen = Unseen(tt.unseen, noon)
		s.Cluster.Alive = v.Count(cluster.Alive)
		s.Cluster.Size = len(v.Members) + len(s.Cluster.Unseen)
		if got := verdict(s, Inputs{View: v, Now: noon}); got.OK != tt.ok || got.Text != tt.want {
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
	if got := verdict(s, Inputs{View: &cluster.View{}, Now: noon}).Text; got != want {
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
			Cluster:   api.StatusCluster{Unseen: Unseen(remembered("e"), noon)},
			Services:  api.StatusServices{Down: down, Degraded: []api.DegradedService{{Name: "api"}}},
			Elections: api.StatusElections{Stalled: []api.StalledElection{{Name: "my db", Text: "my db has no leader"}}},
			Checks:    []api.Check{{Name: "redis", Status: api.CheckFail, Text: "Redis is down"}},
			Warnings:  []api.Warning{{Code: warning.RedisDiffers}},
		}
		s.Verdict = verdict(s, Inputs{View: v, Now: noon})
		var got []string
		for _, r := range web.NewView(web.Snapshot{Status: s}).Verdict.Reasons {
			got = append(got, r.Link)
		}
		want := []string{
			"/#h-ready", "/#member-d", "/#h-warnings", serviceLink, "/#election-my%20db",
			"/#member-a", "/#member-b", "/#member-c", "/#unseen", "/#service-api",
		}
		if !slices.Equal(got, want) {
			t.Errorf("links for %q = %q, want %q", s.Verdict.Reasons, got, want)
		}
	}
}
