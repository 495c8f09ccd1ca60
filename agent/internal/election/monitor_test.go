package election

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/stall"
)

func TestMissingRedisIsReportedOnlyForLiveCandidates(t *testing.T) {
	for name, tt := range map[string]struct {
		host api.ShardHost
		want bool
	}{
		"gossip omits the reason": {api.ShardHost{State: api.StateAlive, Ineligible: api.IneligibleNoRedis}, true},
		"only the text matches":   {api.ShardHost{State: api.StateAlive, Ineligible: api.IneligibleFailing, Reason: "it cannot use Redis: refused"}, false},
		"the member has failed":   {api.ShardHost{State: api.StateFailed, Ineligible: api.IneligibleNoRedis}, false},
	} {
		w := watchedElection{set: api.ShardSet{Hosts: []api.ShardHost{tt.host}}}
		if got := LacksRedis(w.describeStall(stall.Stall{}, time.Time{}).StalledElection); got != tt.want {
			t.Errorf("%s: LacksRedis = %v, want %v", name, got, tt.want)
		}
	}
}

func TestLeaderThatOnlyRedisShowsHasTheStateOfItsMember(t *testing.T) {
	standby := cluster.Member{Name: "b", State: cluster.Alive, Candidates: []cluster.Candidate{{Election: "cron", ID: "b"}}}
	for name, tt := range map[string]struct {
		members []cluster.Member
		want    api.State
	}{
		"alive":     {[]cluster.Member{{Name: "c", State: cluster.Alive}}, ""},
		"no member": {nil, ""},
		"failed":    {[]cluster.Member{{Name: "c", State: cluster.Failed}}, api.StateFailed},
		"left":      {[]cluster.Member{{Name: "c", State: cluster.Left}}, api.StateLeft},
		"restarted": {[]cluster.Member{{Name: "c", State: cluster.Alive}, {Name: "c", State: cluster.Failed}}, ""},
	} {
		var m Monitor
		m.unannounced.Store(&map[string]api.Shard{"cron": ownedShard("c", 7)})
		got := m.ShardSets(&cluster.View{Members: append(tt.members, standby)})[0].Shards[0]
		if got.Node != "c" || got.State != tt.want {
			t.Errorf("%s: the leader is %q with the state %q, want c with %q", name, got.Node, got.State, tt.want)
		}
	}
}
