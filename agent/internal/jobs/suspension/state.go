// Package suspension serves `peer suspend` and `peer resume` in the agent. It keeps a copy of the suspensions in the
// data dir, and puts back those that Redis loses.
//
// It stops no work itself. Jobs, candidates and leaders read the suspension of their name after each grant, and while
// they hold their lock.
package suspension

import (
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/stall"
	"github.com/peerhq/peer/internal/ledger"
)

// A State is what an agent knows of the suspensions at one time. The zero value has none.
type State struct {
	Now     time.Time           // by the Redis server's clock
	Records []ledger.Suspension // sorted by name, including those that have ended
}

// Of returns the record of name, which is zero if there is none.
func (s State) Of(name string) ledger.Suspension {
	if i, found := s.search(name); found {
		return s.Records[i]
	}
	return ledger.Suspension{}
}

func (s State) search(name string) (index int, found bool) {
	return slices.BinarySearchFunc(s.Records, name, func(r ledger.Suspension, name string) int { return strings.Compare(r.Name, name) })
}

// with returns a copy of the records that has r.
func (s State) with(r ledger.Suspension) []ledger.Suspension {
	i, found := s.search(r.Name)
	rest := s.Records[i:]
	if found {
		rest = rest[1:]
	}
	return slices.Concat(s.Records[:i], []ledger.Suspension{r}, rest)
}

// wasSuspendedWithin reports whether any suspension is in force, or has ended less than d ago.
func (s State) wasSuspendedWithin(d time.Duration) bool {
	return slices.ContainsFunc(s.Records, func(r ledger.Suspension) bool { return r.InForce(s.Now) || s.Now.Sub(r.Until) < d })
}

// InForce returns the suspensions that have not ended.
func (s State) InForce() (out []api.Suspension) {
	for _, r := range s.Records {
		if r.InForce(s.Now) {
			out = append(out, jobs.APISuspension(r))
		}
	}
	return out
}

// Excuses reports whether the election name may be without an owner. After its suspension, it gets as long as for
// any handover.
func (s State) Excuses(name string) bool {
	r := s.Of(name)
	endedJustNow := r.Stamp != 0 && s.Now.Before(r.Until.Add(stall.Threshold))
	return r.InForce(s.Now) || endedJustNow
}
