package expected

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/ledger"
)

// MayBePaused reports whether the work called name, which has been missing for this long, may only be
// waiting for a new Redis primary. It is not if that primary had already let it run.
func (s Snapshot) MayBePaused(name string, missingFor time.Duration) bool {
	ranInTerm := func(r ledger.Run) bool {
		age := s.At.Sub(r.Started)
		return missingFor < age && age < s.Majority.Age
	}
	for _, n := range s.Names {
		if n.Name == name && slices.ContainsFunc(slices.Concat(n.Runs...), ranInTerm) {
			return false
		}
	}
	return s.Majority.MayExplain(missingFor)
}

// pauseExplains reports whether n may have this problem only because it waits for a new Redis primary.
func (s Snapshot) pauseExplains(n Name, problem api.RunProblem) bool {
	switch problem {
	case api.RunOverdue:
		last := n.newestRun()
		window, _ := n.windowAfter(last, s.At)
		return last.Outcome != ledger.RunRunning && s.MayBePaused(n.Name, s.At.Sub(window.Deadline))
	case api.RunNoCandidates: // Redis does not list the candidates whose requests it refuses
		last := n.lastRun()
		if last.Ended.IsZero() { // it has vanished, perhaps with the old primary's host
			return s.MayBePaused(n.Name, 0)
		}
		return s.MayBePaused(n.Name, s.At.Sub(last.Ended))
	}
	return false
}
