package web

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/elector"
)

// iconOf returns the value of Timeline.State or Row.State for the agent's verdict on work.
func iconOf(state api.WorkState) string {
	return map[describe.Tone]string{
		describe.ToneGood: "alive", describe.ToneQuiet: "left", describe.ToneWarn: "suspect", describe.ToneBad: "failed",
	}[describe.ToneOf(state)]
}

// A holder identifies a run that has not ended.
type holder struct {
	lock  string
	fence uint64 // locks that are granted together share it
}

// statesOfHolders returns the agent's verdicts on the runs of jobs, leaders and shards that have not ended.
func statesOfHolders(s Snapshot) map[holder]api.WorkState {
	states := map[holder]api.WorkState{}
	for _, job := range s.Jobs {
		if r := job.Running; r != nil {
			states[holder{r.Name, r.Fence}] = describe.RunState(job)
		}
	}
	for _, set := range slices.Concat(s.RecordedShards, s.Shards.Elections) { // gossip also knows the checks
		for _, shard := range set.Shards {
			states[holder{elector.LockName(set.Name, len(set.Shards), shard.Shard), shard.Fence}] = shard.WorkState
		}
		if len(set.Shards) == 1 { // a leader looks like a single shard
			states[holder{set.Name, set.Shards[0].Fence}] = set.Shards[0].WorkState
		}
	}
	return states
}

// stateOfRun returns the icon of r, and a suffix for its note.
func (b timelineBuilder) stateOfRun(r api.Run) (icon, note string) {
	state, isJudged := b.holders[holder{r.Name, r.Fence}]
	switch {
	case r.Outcome != api.RunRunning:
		return runState(r), ""
	case !isJudged:
		icon, note = b.hosts.describeTrouble(r.Node)
		return cmp.Or(icon, "held"), note
	case state == api.WorkRunning && b.hosts[r.Node] == api.StateSuspect:
		return b.hosts.describeTrouble(r.Node)
	case state == api.WorkRunning:
		return iconOf(state), ""
	}
	return iconOf(state), "; " + sanitize(string(state))
}

// isInDoubt reports whether r has not ended, but may have died.
func (b timelineBuilder) isInDoubt(r api.Run) bool {
	state, isJudged := b.holders[holder{r.Name, r.Fence}]
	hostHasFailed := !isJudged && b.hosts[r.Node] == api.StateFailed
	return r.Outcome == api.RunRunning && (state == api.WorkUnconfirmed || hostHasFailed)
}

// iconOfWork is iconOf for the job or election called name. A suspension that has become a problem is not grey.
func (b timelineBuilder) iconOfWork(name string, state api.WorkState) string {
	if state == api.WorkSuspended && b.reported[name] {
		return "suspect"
	}
	return iconOf(state)
}
