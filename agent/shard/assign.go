package shard

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/elector/rules"
)

// None is the candidate index that means "no candidate".
const None = -1

// An Assignment maps each shard to indexes into the list of candidates, or to None.
type Assignment struct {
	Holder []int // the candidate that holds the shard now; of several, the one with the highest fencing token
	Owner  []int // the candidate that should own the shard
	Backup []int // the standby, which should take over if Owner fails
}

// Assign spreads shards over candidates, which are sorted by ID. It is a pure function: candidates
// with the same view get the same result.
//
// The numbers of shards of any two owners differ by at most one. Among such balanced
// assignments, Assign picks one that moves the fewest shards from their holders. A draining
// candidate gets shards only if all are draining. The result stays the same while shards move
// to their owners, in any order.
//
// A Group uses Assign while any of its candidates runs v0.3.0. Otherwise the Group uses a
// newer algorithm, which is as balanced, but moves a candidate's newest shards first, and
// keeps shards away from hosts where they fail.
func Assign(shards int, candidates []api.Candidate) Assignment {
	return Assignment(rules.AssignByIndex(shards, candidates))
}
