package describe

import "github.com/peerhq/peer/agent/api"

// LockRank is the sort key of a lock in a live view. Locks with waiters come first, because one of
// them may be stuck, and the locks of finished jobs come last.
func LockRank(l api.Lock) int {
	holds := l.Holds()
	switch {
	case len(l.Waiters) > 0:
		return 0
	case len(holds) > 0 && holds[0].Released:
		return 2
	}
	return 1
}
