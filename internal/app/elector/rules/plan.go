package rules

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// A Plan lists the candidates of an election and assigns the shards to them. Candidates with the
// same gossip view compute the same Plan. A Plan is immutable.
//
// For each shard, the embedded Assignment names three candidates: Holder holds the shard's lock
// now, Owner should hold it, and Backup should take over if Owner leaves. Holder differs from Owner
// while the shard moves.
type Plan struct {
	Assignment
	Candidates []api.Candidate // sorted by ID; only those that agree on the number of shards
	Self       int             // this candidate's index in Candidates
}

// newPlan computes the plan for the candidates in a view. self replaces this candidate's entry in
// the view, because the agent may not know yet which shards this candidate holds now. If
// keepOldestShards is true, a candidate with too many shards keeps those that it has held longest,
// and otherwise the lowest-numbered ones. Only tests pass false.
func newPlan(view []api.Candidate, self api.Candidate, keepOldestShards bool) *Plan {
	p := new(Plan)
	for _, c := range view {
		if c.ID != self.ID && c.Shards == self.Shards {
			p.Candidates = append(p.Candidates, c)
		}
	}
	p.Self, _ = slices.BinarySearchFunc(p.Candidates, self.ID, func(c api.Candidate, id string) int { return cmp.Compare(c.ID, id) })
	p.Candidates = slices.Insert(p.Candidates, p.Self, self)

	switch {
	case self.Shards == 0: // a leader is chosen by the lock's queue, not by the plan
		p.Assignment = Assignment{Holder: unassigned(1), Owner: unassigned(1), Backup: unassigned(1)}
	default:
		eligibilities := make([]Eligibility, len(p.Candidates))
		for i, c := range p.Candidates {
			eligibilities[i] = announcedEligibility(c)
		}
		p.Assignment = assignByAge(self.Shards, p.Candidates, eligibilities)
		if !keepOldestShards {
			a := newAssigner(self.Shards, p.Candidates, eligibilities)
			p.Assignment = a.withBackups(a.ownersByIndex(a.holders, a.bestHosts(None)))
		}
		p.avoidFailures(eligibilities)
		p.grantTrials()
	}
	return p
}

// failsAt reports whether a candidate announces that a shard keeps failing on its host.
func (p *Plan) failsAt(candidate, shard int) bool {
	_, found := slices.BinarySearch(p.Candidates[candidate].State.Failing, shard)
	return found
}

// avoidFailures gives each shard that keeps failing at its owner to another candidate. The shards
// are not rebalanced afterwards, so no other shard moves.
func (p *Plan) avoidFailures(eligibilities []Eligibility) {
	for shard, owner := range p.Owner {
		if p.failsAt(owner, shard) {
			p.Owner[shard] = p.substituteOwner(shard, eligibilities)
		}
	}
}

// substituteOwner returns the candidate that should own shard instead of its failing owner, or None. It
// picks the best eligibility (fitness to run workers) among the candidates that reach Redis and do
// not report shard as failing. A candidate whose eligibility is Failing may be picked, because the
// fault may lie with its only shard and not with its host. Ties go to the shard's holder, then to
// its backup, and then to the highest rendezvous hash.
func (p *Plan) substituteOwner(shard int, eligibilities []Eligibility) int {
	preference := func(c int) int {
		switch c {
		case p.Holder[shard]:
			return 0
		case p.Backup[shard]:
			return 1
		}
		return 2
	}
	var possible []int
	for c := range p.Candidates {
		if !p.failsAt(c, shard) && eligibilities[c] < NoRedis {
			possible = append(possible, c)
		}
	}
	if len(possible) == 0 {
		return None
	}
	return slices.MinFunc(possible, func(a, b int) int {
		return cmp.Or(
			cmp.Compare(eligibilities[a], eligibilities[b]),
			cmp.Compare(preference(a), preference(b)),
			cmp.Compare(score(seedOf(p.Candidates[b]), shard), score(seedOf(p.Candidates[a]), shard)),
		)
	})
}

// grantTrials gives each failing host the shard that it requests for a trial, a run that tests
// whether the host has recovered. The regular owner becomes the backup, and so gets the shard back
// at once if the trial fails.
func (p *Plan) grantTrials() {
	granted := map[int]bool{}
	for i, c := range p.Candidates {
		if c.State.Trial == nil {
			continue
		}
		shard := *c.State.Trial
		if shard < 0 || shard >= len(p.Owner) || granted[shard] {
			continue
		}
		granted[shard] = true
		if p.Owner[shard] != i {
			p.Backup[shard] = p.Owner[shard]
			p.Owner[shard] = i
		}
	}
}

// ownerID returns the ID of the candidate that should own shard, or "".
func (p *Plan) ownerID(shard int) string {
	if p.Owner[shard] == None {
		return ""
	}
	return p.Candidates[p.Owner[shard]].ID
}

// heldElsewhere reports whether another candidate announces that it holds the lock of shard.
func (p *Plan) heldElsewhere(shard int) bool {
	return p.Holder[shard] != None && p.Holder[shard] != p.Self
}
