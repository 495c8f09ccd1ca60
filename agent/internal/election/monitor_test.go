package election

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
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
