package agent

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/registry"
)

// electionsBackend serves the routes of elections.
type electionsBackend struct {
	registry.Elections
	monitor *monitor
}

// SetStates adds the state of each election and shard to what gossip shows.
func (b electionsBackend) SetStates(sets []api.ShardSet) {
	if len(sets) == 0 {
		return
	}
	inRedis := b.monitor.jobs.readExpected()
	problems := b.monitor.buildStatus(inRedis).Verdict.Problems
	failedChecks := election.FailedChecks(b.monitor.membership.resolver.View())
	for i, set := range sets {
		inRedis.JudgeElection(&sets[i], failedChecks[set.Name], problems)
	}
}
