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

// Shards adds the state of each election and shard to what gossip shows.
func (b electionsBackend) Shards() (api.Shards, error) {
	shards, err := b.Elections.Shards()
	if err != nil || len(shards.Elections) == 0 {
		return shards, err
	}
	inRedis := b.monitor.locks.readExpected()
	problems := b.monitor.buildStatus(inRedis).Verdict.Problems
	failedChecks := election.FailedChecks(b.monitor.membership.resolver.View())
	for i, set := range shards.Elections {
		inRedis.JudgeElection(&shards.Elections[i], failedChecks[set.Name], problems)
	}
	return shards, nil
}
