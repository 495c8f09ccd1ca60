package rules

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func assign(shards int, candidates []api.Candidate) Assignment {
	eligibilities := make([]Eligibility, len(candidates))
	for i, c := range candidates {
		eligibilities[i] = announcedEligibility(c)
	}
	return assignByAge(shards, candidates, eligibilities)
}

// A simulatedGroup is a set of candidates whose shards move according to their Assignment.
type simulatedGroup struct {
	shards     int
	candidates []api.Candidate
	fence      uint64
}

func (f *simulatedGroup) move(s, to int) {
	for i := range f.candidates {
		c := &f.candidates[i]
		c.Owned = slices.DeleteFunc(c.Owned, func(o api.Owned) bool { return o.Shard == s })
	}
	f.fence++
	if to != None {
		f.candidates[to].Owned = append(f.candidates[to].Owned, api.Owned{Shard: s, Fence: f.fence})
	}
}

// fewestMoves returns the minimum number of shard moves that balances the candidates to within one
// shard.
func (f *simulatedGroup) fewestMoves() int {
	var counts []int
	for _, c := range f.candidates {
		if !c.Drained {
			counts = append(counts, len(c.Owned))
		}
	}
	slices.Sort(counts)
	moves := f.shards
	for i, n := range counts { // the candidates with the most shards keep the remainder
		moves -= min(n, (f.shards+i)/len(counts))
	}
	return moves
}

func TestAssignSpreadsShardsEvenlyWithFewestMoves(t *testing.T) {
	sizes := []struct{ shards, hosts int }{{1, 3}, {12, 3}, {64, 5}, {7, 12}, {64, 30}}
	for seed := range 20 {
		size := sizes[seed%len(sizes)]
		checkAssign(t, uint64(seed), size.shards, size.hosts)
	}
}

func TestAssignBalancesAThousandShardsWithFewestMoves(t *testing.T) {
	slow.Simulation(t)
	for seed := range uint64(4) {
		checkAssign(t, seed, 1000, 30)
	}
}

// checkAssign adds, removes and drains hosts at random, and checks each assignment.
func checkAssign(t *testing.T, seed uint64, shards, hosts int) {
	rng := rand.New(rand.NewPCG(seed, 0))
	f := &simulatedGroup{shards: shards}
	for step := range hosts + 10 {
		before := assign(f.shards, f.candidates)
		gone := None
		ids := func(indexes []int) (out []string) {
			for _, i := range indexes {
				out = append(out, append([]api.Candidate{{}}, f.candidates...)[i+1].ID)
			}
			return out
		}
		backups := ids(before.Backup)
		switch at := rng.IntN(max(len(f.candidates), 1)); {
		case step < hosts || rng.IntN(2) == 0 || len(f.candidates) < 3:
			f.candidates = append(f.candidates, api.Candidate{ID: fmt.Sprint(rng.Uint64())})
			slices.SortFunc(f.candidates, func(a, b api.Candidate) int { return strings.Compare(a.ID, b.ID) })
		case rng.IntN(2) == 0 && !slices.ContainsFunc(f.candidates, func(c api.Candidate) bool { return c.Drained }):
			f.candidates[at].Drained = true
			gone = at
		default:
			f.candidates = slices.Delete(f.candidates, at, at+1)
			gone = at
		}
		a := assign(f.shards, f.candidates)
		var moving []int
		for s, owner := range ids(a.Owner) {
			if a.Owner[s] != a.Holder[s] {
				moving = append(moving, s)
			}
			if gone != None && before.Owner[s] == gone && owner != backups[s] {
				t.Fatalf("seed %d, step %d: Assign gave the departed owner's shard %d to %s, want the shard's backup %s", seed, step, s, owner, backups[s])
			}
			if len(f.candidates) > 1 && (a.Backup[s] == None || a.Backup[s] == a.Owner[s]) {
				t.Fatalf("seed %d, step %d: shard %d has no backup", seed, step, s)
			}
		}
		if want := f.fewestMoves(); len(moving) != want {
			t.Fatalf("seed %d, step %d: Assign moved %d shards, want the minimum of %d", seed, step, len(moving), want)
		}
		rng.Shuffle(len(moving), func(i, j int) { moving[i], moving[j] = moving[j], moving[i] })
		for i, s := range moving {
			for _, to := range []int{None, a.Owner[s]} {
				f.move(s, to)
				if i%(1+len(moving)/4) == 0 && !slices.Equal(assign(f.shards, f.candidates).Owner, a.Owner) {
					t.Fatalf("seed %d, step %d: Assign returned different owners while shard %d was moving, want a stable assignment", seed, step, s)
				}
			}
		}
		if n := f.fewestMoves(); n != 0 {
			t.Fatalf("seed %d, step %d: the shard counts per owner are uneven by %d shards", seed, step, n)
		}
	}
}

func TestAssignResolvesConflictsByHigherFencingToken(t *testing.T) {
	got := assign(2, []api.Candidate{
		{ID: "a", Drained: true, Owned: []api.Owned{{Shard: 0, Fence: 7}, {Shard: 1, Fence: 9}, {Shard: 2, Fence: 9}}},
		{ID: "b", Drained: true, Owned: []api.Owned{{Shard: 0, Fence: 8}, {Shard: -1, Fence: 9}}},
	})
	if s := fmt.Sprint(got); s != "{[1 0] [1 0] [0 1]}" {
		t.Errorf("Assign = %s, want each shard to stay with the candidate that has the higher fencing token, although all candidates are draining", s)
	}
}
