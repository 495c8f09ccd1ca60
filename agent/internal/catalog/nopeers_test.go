package catalog_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

// The error for an empty selection fits on one line, even with a thousand members.
func TestEmptySelectionErrorFitsOneLine(t *testing.T) {
	w := newFakeCluster()
	var all []string
	for i := range 1000 {
		m := cluster.Member{Name: fmt.Sprintf("n%03d", i), Instance: cluster.Instance(i + 1), State: cluster.Alive, Tags: map[string]string{"zone": "a"}}
		if i < 8 {
			m.Services = []cluster.Service{{Name: "web", Health: []string{"", "critical"}[i%2], Draining: i > 3, Tags: []string{"v1"}}}
		}
		if i == 0 || i > 995 {
			m.State = cluster.Failed
		}
		all = append(all, m.Name)
		w.set(m)
	}
	w.publish()
	c := w.catalog()
	for _, tt := range []struct {
		q    api.NextQuery
		want string
	}{
		{api.NextQuery{Exclude: all}, "members: 995 excluded (n001, n002, n003 and 992 more), 5 failed (n000, n996, n997 and 2 more)"},
		{api.NextQuery{Tags: map[string]string{"zone": "b"}, Exclude: all[:2]}, "members: 994 without the host tag zone:b (n002, n003, n004 and 991 more), 5 failed (n000, n996, n997 and 2 more), 1 excluded (n001)"},
		{api.NextQuery{Service: "web", ServiceTags: []string{"v2"}}, "instances of web: 4 draining (n004, n005, n006 and 1 more), 2 critical (n001, n003), 1 failed (n000), 1 without service tag v2 (n002)"},
		{api.NextQuery{Tags: map[string]string{"canary": ""}}, "members: 995 without the host tag canary: (n001, n002, n003 and 992 more), 5 failed (n000, n996, n997 and 2 more)"},
		{api.NextQuery{Service: "db"}, "no member has service db (live members: 995)"},
	} {
		var p *api.Problem
		if _, err := c.Next(tt.q); !errors.As(err, &p) || p.Kind() != api.KindNoMatch || p.Detail != tt.want {
			t.Errorf("Next = %v\nwant %s", err, tt.want)
		}
	}
	w = newFakeCluster()
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Alive, Draining: true})
	w.publish()
	var p *api.Problem
	if _, err := w.catalog().Next(api.NextQuery{}); !errors.As(err, &p) || p.Kind() != api.KindNoPeers || p.Detail != "no member is in rotation: 1 draining (a)" {
		t.Errorf(`Next with all members drained = %v, want a no-peers error that names member "a"`, err)
	}
	w.set(cluster.Member{Name: "a", Instance: 1, State: cluster.Alive, Draining: true, Services: []cluster.Service{{Name: "web"}, {Name: "web", ID: "web-2"}}})
	w.set(cluster.Member{Name: "b", Instance: 2, State: cluster.Alive})
	w.publish()
	if _, err := w.catalog().Next(api.NextQuery{Service: "web"}); !errors.As(err, &p) || p.Detail != "instances of web: 2 draining (a)" {
		t.Errorf(`Next with two drained instances on one host = %v, want an error that names host "a" once`, err)
	}
}

// Each reason for being out of rotation comes with the matching fix.
func TestOutOfRotationReasonsSuggestAFix(t *testing.T) {
	for _, tt := range []struct {
		member         cluster.Member
		nobody         string // expected in the error of Next
		why, host, way string // why the service and the member are out, and the hint
	}{
		{
			cluster.Member{Services: []cluster.Service{{Name: "web", Draining: true, Failing: true, DrainReason: "fails its callers: all"}}},
			"1 ejected for errors (a)", "fails its callers: all", "", "ejected for errors; retried automatically within a minute",
		},
		{
			cluster.Member{Services: []cluster.Service{{Name: "web", Draining: true}}},
			"1 draining (a)", "draining", "", "run `peer undrain --service web` on its host to put it back in rotation",
		},
		{
			cluster.Member{Draining: true, DrainReason: "new disk", Services: []cluster.Service{{Name: "web"}}},
			"1 draining (a)", "its host is draining (new disk)", "its host is draining (new disk)", "run `peer undrain` on its host to put it back in rotation",
		},
		{
			cluster.Member{Services: []cluster.Service{{Name: "web", Health: "critical"}}},
			"1 critical (a)", "health is critical", "", "run `peer services --local` on its host to see the check results",
		},
	} {
		w := newFakeCluster()
		m := tt.member
		m.Name = "a"
		m.Instance = 1
		m.State = cluster.Alive
		m.Self = true
		w.set(m)
		w.set(cluster.Member{Name: "b", Instance: 2, State: cluster.Alive})
		w.publish()
		c := w.catalog()
		var p *api.Problem
		if _, err := c.Next(api.NextQuery{Service: "web"}); !errors.As(err, &p) || p.Detail != "instances of web: "+tt.nobody || p.Fix != "see `peer next --explain web`; "+tt.way {
			t.Errorf("Next = %v\nwant %s; %s", err, tt.nobody, tt.way)
		}
		if got, want := c.ExplainOutOfRotation("a", "web"), tt.why+"; "+tt.way; got != want {
			t.Errorf("ExplainOutOfRotation for the service = %q\nwant %q", got, want)
		}
		got := c.ExplainOutOfRotation("a", "")
		wrong := got != "" && got != tt.host+"; "+tt.way
		missing := got == "" && tt.host != ""
		if wrong || missing {
			t.Errorf("ExplainOutOfRotation for the member = %q, want %q", got, tt.host)
		}
	}
}
