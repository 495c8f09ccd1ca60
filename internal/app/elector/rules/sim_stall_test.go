package rules

import (
	"slices"
	"time"

	"github.com/peerhq/peer/internal/app/stall"
)

var (
	unreportedStall = &goal{"a shard is stalled, but an agent reports it as ok", 30, "s"}
	// After a worker fails, its host reports itself as failing until the replacement has run twice as
	// long as the failed worker did (see proofTime). A running shard that is reported as stalled
	// counts as a false alarm only after that period.
	falseAlarm               = &goal{"a shard runs, and is called stalled, beyond the proof", (stall.StableAfter + stall.SuspectStableAfter).Seconds(), "s"}
	falseAlarmWithoutFailure = &goal{"a running shard is reported as stalled, though no worker failed", 3, "s"}
)

// A verdictRecord tracks one agent's verdict on whether the election is stalled.
type verdictRecord struct {
	watch stall.Detector
	// For each shard, still is when it stopped making progress, and running is when it began to run
	// although this agent reports it as stalled.
	still, running map[int]time.Time
}

// observeVerdicts compares each agent's verdict with the actual state of the workers.
func (j *invariantChecker) observeVerdicts() {
	w := j.w
	for _, h := range w.allHosts {
		// An agent that sees no candidates does not know that the election exists.
		if !h.agent.up || len(w.view(h).Candidates) == 0 {
			delete(j.verdicts, h)
			continue
		}
		if j.verdicts[h] == nil {
			j.verdicts[h] = &verdictRecord{still: map[int]time.Time{}, running: map[int]time.Time{}}
		}
		v := j.verdicts[h]
		stalled := v.watch.Observe(w.now, w.shards, w.view(h).Candidates, nil).Shards
		for shard := range max(w.shards, 1) {
			still := conditionDuration(v.still, shard, w.now, j.isStalled(shard))
			running := conditionDuration(v.running, shard, w.now, j.runsInView(h, shard) && slices.Contains(stalled, shard))
			switch {
			case !slices.Contains(stalled, shard):
				j.measure(unreportedStall, shard, still.Seconds())
			case j.longestLife == 0:
				j.measure(falseAlarmWithoutFailure, shard, running.Seconds())
			default:
				j.measure(falseAlarm, shard, (running - j.proofTime()).Seconds())
			}
		}
	}
}

// conditionDuration returns for how long a condition has been true of a shard.
func conditionDuration(times map[int]time.Time, shard int, now time.Time, condition bool) time.Duration {
	if !condition {
		delete(times, shard)
		return 0
	}
	if times[shard].IsZero() {
		times[shard] = now
	}
	return now.Sub(times[shard])
}

// isStalled reports whether a shard has no worker, or its host knows that the worker hangs or keeps
// crashing quickly.
func (j *invariantChecker) isStalled(shard int) bool {
	w := j.w
	s := &j.shards[shard]
	k := s.worker
	if k != nil && !k.stopping {
		h := k.process.host
		futile := k.unhealthy && (h.hangs || w.failsAfter(h, shard) < stableAfter/2)
		if !futile || s.failures[h] < failureThreshold || j.lacksEligibilities() {
			return false
		}
	}
	return true
}

// runsInView reports whether a healthy worker runs a shard, on a host that the agent of h can see.
func (j *invariantChecker) runsInView(h *host, shard int) bool {
	k := j.shards[shard].worker
	if k == nil || k.unhealthy || k.stopping || k.process.shardCount != j.w.shards {
		return false
	}
	return k.process.attached && canGossip(h, k.process.host)
}
