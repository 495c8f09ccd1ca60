// Package suspension serves `peer suspend` and `peer resume` in the agent. It keeps a copy of the suspensions in the
// data dir, and puts back those that Redis loses.
//
// It stops no work itself. Jobs, candidates and leaders read the suspension of their name after each grant, and while
// they hold their lock.
package suspension

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/app/stall"
	"github.com/peerhq/peer/internal/base/private"
)

// A State is what an agent knows of the suspensions at one time. The zero value has none.
type State struct {
	Now     time.Time            // by the Redis server's clock
	Records []private.Suspension // sorted by name, including those that have ended
}

// Of returns the record of name, which is zero if there is none.
func (s State) Of(name string) private.Suspension {
	if i := slices.IndexFunc(s.Records, func(r private.Suspension) bool { return r.Name == name }); i >= 0 {
		return s.Records[i]
	}
	return private.Suspension{}
}

// InForce returns the suspensions that have not ended.
func (s State) InForce() (out []api.Suspension) {
	for _, r := range s.Records {
		if r.InForce(s.Now) {
			out = append(out, lockinfo.APISuspension(r))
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
