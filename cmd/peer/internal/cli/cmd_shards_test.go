package cli

import (
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestShardsListsALeaderThatOnlyRedisShows(t *testing.T) {
	standby := api.ShardHost{Node: "c", State: api.StateAlive}
	for name, tt := range map[string]struct {
		leader      api.Shard
		hosts, want []api.ShardHost
	}{
		"its host has failed": {
			api.Shard{Node: "b", State: api.StateFailed},
			[]api.ShardHost{{Node: "b", State: api.StateFailed}, standby},
			[]api.ShardHost{{Node: "b", State: api.StateFailed, Owned: 1}, standby},
		},
		"its agent has left": {
			api.Shard{Node: "b", State: api.StateLeft},
			[]api.ShardHost{standby},
			[]api.ShardHost{{Node: "b", State: api.StateLeft, Owned: 1}, standby},
		},
		"no leader": {api.Shard{}, []api.ShardHost{standby}, []api.ShardHost{standby}},
	} {
		if got := hostsAndOwners(api.ShardSet{Shards: []api.Shard{tt.leader}, Hosts: tt.hosts}); !slices.Equal(got, tt.want) {
			t.Errorf("%s: hosts = %+v, want %+v", name, got, tt.want)
		}
	}
}
