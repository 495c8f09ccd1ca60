package election_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/cluster"
)

func mustEntry(t *testing.T, c api.Candidacy) *election.Entry {
	t.Helper()
	e, err := election.NewEntry("jobs", c)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func neverSuperseded(string, cluster.Claim) bool { return false }

// memberWithClaims returns a member with one candidate. fences has one entry per shard, and 0 means
// that the candidate does not own that shard.
func memberWithClaims(t *testing.T, name string, state cluster.State, fences ...uint64) cluster.Member {
	t.Helper()
	c := api.Candidacy{ID: name, Shards: len(fences), Service: &api.ElectedService{Name: "web", Port: 80}}
	for shard, fence := range fences {
		if fence != 0 {
			c.Owned = append(c.Owned, api.Owned{Shard: shard, Fence: fence})
		}
	}
	a := election.NewAnnouncement([]*election.Entry{mustEntry(t, c)}, neverSuperseded)
	return cluster.Member{Name: name, Instance: cluster.Instance(name[0]), State: state, Candidates: a.Candidates, Services: a.Instances, Index: 1}
}

func TestResolverAssignsEachShardToOneClaimingMember(t *testing.T) {
	const alive, failed = cluster.Alive, cluster.Failed
	v := &cluster.View{}
	r := election.NewResolver(func() *cluster.View { return v })
	for _, step := range []struct {
		what    string
		members []cluster.Member
		want    string // NAME.INDEX[instances]
	}{
		{"one owner", []cluster.Member{memberWithClaims(t, "a", alive, 5, 5), memberWithClaims(t, "b", alive, 0, 0)}, "a.1[jobs/0 jobs/1] b.1[]"},
		{"a higher fence", []cluster.Member{memberWithClaims(t, "a", alive, 5, 5), memberWithClaims(t, "b", alive, 0, 6)}, "a.2[jobs/0] b.1[jobs/1]"},
		{"its member fails", []cluster.Member{memberWithClaims(t, "a", alive, 5, 5), memberWithClaims(t, "b", failed, 0, 6)}, "a.2[jobs/0] b.1[jobs/1]"},
		{"and is forgotten", []cluster.Member{memberWithClaims(t, "a", alive, 5, 5)}, "a.2[jobs/0]"},
		{"a new claim, after the clock of Redis was set back", []cluster.Member{memberWithClaims(t, "a", alive, 5, 4)}, "a.5[jobs/0 jobs/1]"},
		{"the same claim through another agent", []cluster.Member{memberWithClaims(t, "a", failed, 5, 4), memberWithClaims(t, "c", alive, 5, 0)}, "a.6[jobs/1] c.1[jobs/0]"},
	} {
		v = &cluster.View{Index: v.Index + 1, Members: step.members}
		var got []string
		for _, m := range r.View().Members {
			var ids []string
			for _, s := range m.Services {
				ids = append(ids, s.ID)
			}
			if len(ids) != len(m.Candidates[0].Owned) {
				t.Errorf("%s: %s has the instances %v and owns %v, want one instance per shard", step.what, m.Name, ids, m.Candidates[0].Owned)
			}
			got = append(got, fmt.Sprintf("%s.%d%v", m.Name, m.Index, ids))
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("%s: resolved members (NAME.INDEX[instances]) = %v, want %s", step.what, got, step.want)
		}
	}
}

func TestShardAndKeyOwnersAreDerivedFromMembersOwnershipClaims(t *testing.T) {
	v := &cluster.View{Members: []cluster.Member{
		memberWithClaims(t, "a", cluster.Alive, 1, 0, 0), memberWithClaims(t, "b", cluster.Failed, 0, 2, 0), memberWithClaims(t, "c", cluster.Left, 0, 0, 3),
		memberWithClaims(t, "d", cluster.Alive, 0, 0), memberWithClaims(t, "e", cluster.Alive, 0, 0),
	}}
	s := election.ShardSets(v)[0]
	got := fmt.Sprint(s.Hosts, s.Unowned, s.Conflicts)
	want := "[{a alive false 1  } {b failed false 0  }] [1 2] [{d 2} {e 2}]"
	if got != want {
		t.Errorf("shard sets = %s, want %s", got, want)
	}
	if id, err := election.InstanceForKey(v, "web", "123456789"); id != "jobs/2" {
		t.Errorf("InstanceForKey = %q, %v; want jobs/2", id, err)
	}
	v.Members[4] = memberWithClaims(t, "e", cluster.Alive, 0, 4)
	if id, err := election.InstanceForKey(v, "web", "k"); err == nil {
		t.Errorf("InstanceForKey with conflicting shard counts = %q, want an error", id)
	}
}

// During a handover, two candidates on one host both claim shard 3. The host announces one
// instance, with the port and health check of the candidate that has the higher fence.
func TestHandoverOnOneHostAnnouncesHigherFencingToken(t *testing.T) {
	var entries []*election.Entry
	for i, port := range []int{8000, 9000} {
		service := &api.ElectedService{Name: "web", Port: port, Check: fmt.Sprintf("http://[::1]:%d/up?x=1", port+100)}
		entries = append(entries, mustEntry(t, api.Candidacy{ID: fmt.Sprint(i), Shards: 4, Service: service, Owned: []api.Owned{{Shard: 3, Fence: uint64(1 + i)}}}))
	}
	a := election.NewAnnouncement(entries, neverSuperseded)
	if len(a.Instances) != 1 || a.Instances[0].Port != 9003 || a.Checks["jobs/3"].HTTP != "http://[::1]:9103/up?x=1" {
		t.Errorf("announcement = %+v, want one instance on port 9003, checked on port 9103", a)
	}
}

// The shard limits stated in the manual fit in a gossip record.
func TestDocumentedShardLimitsFitGossipRecord(t *testing.T) {
	for _, tt := range []struct {
		shards  int
		service string
		fits    bool
	}{{api.MaxShards, "", true}, {256, strings.Repeat("x", 63), true}, {450, "jobs", true}, {480, "jobs", false}} {
		c := api.Candidacy{ID: "a", Shards: tt.shards}
		if tt.service != "" {
			c.Service = &api.ElectedService{Name: tt.service, Port: 9000}
		}
		a := election.LargestAnnouncement([]*election.Entry{mustEntry(t, c)})
		if err := cluster.ValidateRecordWith(nil, a.Instances, a.Candidates); (err == nil) != tt.fits {
			t.Errorf("ValidateRecordWith for %d shards of service %q = %v; want (err == nil) = %v", tt.shards, tt.service, err, tt.fits)
		}
	}
}

func TestNewEntryFailsIfTagsOfAllShardsExceedSizeLimit(t *testing.T) {
	for shards, fits := range map[int]bool{8: true, 1024: false} {
		service := &api.ElectedService{Name: "jobs", Port: 9000, Tags: []string{strings.Repeat("t", 4000)}}
		if _, err := election.NewEntry("jobs", api.Candidacy{ID: "a", Shards: shards, Service: service}); (err == nil) != fits {
			t.Errorf("NewEntry with %d shards: error = %v; want (err == nil) = %v", shards, err, fits)
		}
	}
}
