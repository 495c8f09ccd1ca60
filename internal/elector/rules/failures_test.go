package rules

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestLeaderRetryDelayGrowsWithRunTime(t *testing.T) {
	for runTime, want := range map[time.Duration]time.Duration{
		time.Second: 10 * time.Second, 40 * time.Second: 80 * time.Second, time.Hour: 5 * time.Minute,
	} {
		f := New(Config{}, api.Election{}).failures
		if got := f.record(simEpoch, 0, runTime, failureThreshold, "hung").trialAt.Sub(simEpoch); got != want {
			t.Errorf("retry delay after a run of %v = %v, want %v", runTime, got, want)
		}
	}
}

// A candidate waits until its trial is due before it requests a shard that has failed on it. This
// holds even if candidates have no state, as with v0.3.0 agents, and the plan assigns it the shard.
func TestLegacyOwnerWaitsBeforeRetryingFailedShard(t *testing.T) {
	m := New(Config{ID: "1", Shards: 2, HasAgent: true}, api.Election{Node: "a", Candidates: []api.Candidate{
		{ID: "1", Node: "a", Shards: 2},
		{ID: "2", Node: "b", Shards: 2, Owned: []api.Owned{{Shard: 0, Fence: 1}, {Shard: 1, Fence: 2}}},
	}})
	due := m.failures.record(simEpoch, 1, time.Second, failureThreshold, "hung").trialAt
	m.Step(due.Add(-ms))
	if m.shards[1].phase != idle {
		t.Error("the candidate requested the failed shard before its retry was due")
	}
	m.Step(due)
	if m.shards[1].phase != waiting {
		t.Error("the candidate did not request the failed shard when its retry was due")
	}
}
