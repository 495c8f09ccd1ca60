package feed_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/cluster"
)

func TestUserEventIDCombinesSenderAndSequenceNumber(t *testing.T) {
	for from, want := range map[cluster.Instance]string{0: "0000000000000002.7", 1: "0000000000000001.7"} {
		e := feed.FromClusterEvent(cluster.Event{Type: cluster.Called, Member: cluster.Member{Instance: 2}, Call: cluster.Call{From: from, Number: 7}})
		if e.User.ID != want {
			t.Errorf("sender %v: user event ID = %s, want %s", from, e.User.ID, want)
		}
	}
}

func TestUpdateEventDescribesChangedFields(t *testing.T) {
	was := cluster.Member{
		Name: "b", Addr: netip.MustParseAddrPort("10.0.0.2:7946"), State: cluster.Alive, Version: "1.0.0",
		Tags: map[string]string{"role": "db", "zone": "a"}, Services: []cluster.Service{{Name: "api"}, {Name: "web", Health: "passing"}},
	}
	for _, tt := range []struct {
		edit func(m *cluster.Member)
		want string
	}{
		{func(*cluster.Member) {}, "[] "},
		{func(m *cluster.Member) { m.Addr = netip.MustParseAddrPort("10.0.0.3:7946") }, "[addr] b changed: address 10.0.0.3:7946"},
		{func(m *cluster.Member) { m.Version = "1.1.0" }, "[version] b changed: version 1.1.0"},
		{func(m *cluster.Member) { m.Tags = map[string]string{"role": "web", "rack": "1"} }, "[tags] b changed: tag rack=1, tag role=web, removed tag zone"},
		{func(m *cluster.Member) { m.Services = nil }, "[services] b changed: service api was removed, service web was removed"},
		{func(m *cluster.Member) {
			m.Services = []cluster.Service{{Name: "api", Draining: true}, {Name: "db"}, {Name: "web", Health: "critical"}}
		}, "[services] b changed: service api is draining, new service db, service web is critical"},
		{func(m *cluster.Member) { m.Services = []cluster.Service{{Name: "api"}, {Name: "web"}} }, "[services] b changed: service web is no longer checked"},
		{func(m *cluster.Member) {
			m.Cause = cluster.CauseConflict
			m.Shadowed = true
		}, "[conflict] b changed: another live member has the same name"},
		{func(m *cluster.Member) { m.Cause = cluster.CauseUnreachable }, "[] "}, // only the cause changes
		{func(m *cluster.Member) {
			m.Services = slices.Clone(m.Services)
			m.Services[1].HealthCause = "timed out"
		}, "[] "},
		{func(m *cluster.Member) {
			m.Version = "1.1.0"
			m.Tags = nil
			m.Services = []cluster.Service{{Name: "api", Port: 1}}
		}, "[version tags services] b changed: version 1.1.0, removed tag role, removed tag zone, service api and 1 more"},
	} {
		m := was
		tt.edit(&m)
		e := feed.FromClusterEvent(cluster.Event{Type: cluster.Updated, Member: m, Before: was})
		if got := fmt.Sprint(e.Changed, " ", e.Text); got != tt.want {
			t.Errorf("changed fields and text = %s\nwant %s", got, tt.want)
		}
	}
}

// When a remembered member is forgotten, its event has the state "unseen".
func TestForgottenMemberEventHasStateUnseen(t *testing.T) {
	e := feed.FromClusterEvent(cluster.Event{Type: cluster.Forgot, Member: cluster.Member{Name: "b"}})
	if e.Member.State != "unseen" || e.Text != "b was forgotten" {
		t.Errorf(`event member = %+v, text %q; want state "unseen" and the text "b was forgotten"`, e.Member, e.Text)
	}
}
