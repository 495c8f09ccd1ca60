package describe

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
)

// The ranks of caveats, worst first.
const (
	rankTwoOwners  = iota // work may run twice
	rankNoLocks           // new work cannot start
	rankRuns              // a job or an election does not run
	rankServices          // a service has lost instances
	rankRedundancy        // the next fault will hurt
	rankPause             // it ends by itself
)

func rankOfWarning(code string) int {
	switch code {
	case warning.Conflict, warning.MajorityDiffers, warning.MajorityTooLow, warning.RedisDiffers, warning.SeedsRefuseKey:
		return rankTwoOwners
	case warning.RedisPassword, warning.RedisTLS:
		return rankNoLocks
	case warning.RedisNewPrimary:
		return rankPause
	}
	return rankRedundancy
}

// RankedCaveats returns a clause for each problem that does not affect the verdict, worst first.
func RankedCaveats(s api.Status) []string {
	var clauses []string
	ranks := map[string]int{}
	add := func(clause string, rank int) {
		if !slices.Contains(clauses, clause) {
			clauses = append(clauses, clause)
			ranks[clause] = rank
		}
	}
	if len(s.Expected.Problems) > 0 {
		add(RunProblems(s.Expected.Problems), rankRuns)
	}
	switch n := len(s.Services.Degraded); {
	case n == 1:
		add(count(n, "service")+" is degraded", rankServices)
	case n > 1:
		add(count(n, "service")+" are degraded", rankServices)
	}
	for _, w := range s.Warnings {
		if caveat := warningCaveats[w.Code]; caveat != noCaveat {
			add(caveat, rankOfWarning(w.Code))
		}
	}
	slices.SortStableFunc(clauses, func(a, b string) int { return cmp.Compare(ranks[a], ranks[b]) })
	return clauses
}
