package robustness

import (
	"fmt"
	"slices"
	"time"
)

// JobTime is how long the job's witness runs unless it is stopped.
const JobTime = 500 * time.Millisecond

// checkHolders finds a lock with too many holders, and a token that does not rise.
func checkHolders(h History) (found []Violation) {
	earlier := map[string][]Hold{}
	for _, hold := range h.Holds {
		before := earlier[hold.Lock]
		earlier[hold.Lock] = append(before, hold)
		slots := 1
		var reorder time.Duration
		if hold.Lock == Semaphore { // its holders can start in another order than that of their grants
			slots = SemaphoreSlots
			reorder = TTL
		}
		running := slices.DeleteFunc(slices.Clone(before), func(other Hold) bool { return other.Last <= hold.First })
		higher := slices.IndexFunc(before, func(other Hold) bool { return other.Last < hold.First-reorder && other.Token >= hold.Token })
		switch {
		case len(running) >= slots || hold.Crowded:
			found = append(found, Violation{hold.First, "too many holders", fmt.Sprintf("%v began beside %v", hold, running)})
		case higher >= 0:
			found = append(found, Violation{hold.First, "falling token", fmt.Sprintf("%v follows %v", hold, before[higher])})
		}
	}
	return found
}

// checkRepeatedJobs finds a job that ran twice in one period. The manual allows that if the first run was
// cut short, or if Redis has lost its at-least time in a failover, a restart, a flush or an eviction.
func checkRepeatedJobs(h History) (found []Violation) {
	jobs := h.holdsOf(Job)
	for i, second := range jobs {
		for _, first := range jobs[:i] {
			excused := first.Last-first.First < JobTime || h.mayHaveLostKeys(first.First-TTL, second.First)
			if first.Period == second.Period && !excused {
				found = append(found, Violation{second.First, "repeated job", fmt.Sprintf("%v repeats %v", second, first)})
			}
		}
	}
	return found
}
