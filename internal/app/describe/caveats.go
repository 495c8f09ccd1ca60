package describe

import (
	"cmp"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
)

// Caveats summarises the problems that do not affect the verdict, and the unconfirmed work, or returns "".
func Caveats(s api.Status) string { return strings.Join(RankedCaveats(s), " and ") }

// RankedCaveats returns the clauses of Caveats, worst first.
func RankedCaveats(s api.Status) (clauses []string) {
	problems := slices.DeleteFunc(slices.Clone(s.Verdict.Problems), func(p api.StatusProblem) bool { return p.Outage })
	counts := map[api.SubjectKind]int{}
	for _, p := range problems {
		counts[p.Kind]++
	}
	work := workClause(counts)
	for _, p := range problems {
		clause := cmp.Or(warning.Of(p.Code).Headline, p.Text)
		switch {
		case IsAboutWork(p):
			clause = work
		case p.Kind == api.SubjectService && counts[p.Kind] == 1:
			clause = "1 service is degraded"
		case p.Kind == api.SubjectService:
			clause = count(counts[p.Kind], "service") + " are degraded"
		}
		if !slices.Contains(clauses, clause) {
			clauses = append(clauses, clause)
		}
	}
	switch names := s.Expected.Unconfirmed; {
	case len(names) == 1:
		clauses = append(clauses, names[0]+" is unconfirmed")
	case len(names) > 1:
		clauses = append(clauses, ShortList(names)+" are unconfirmed")
	}
	return clauses
}

var workKinds = []api.SubjectKind{api.SubjectJob, api.SubjectElection, api.SubjectSuspension}

// IsAboutWork reports whether the subject of p is the name of a job or an election.
func IsAboutWork(p api.StatusProblem) bool { return slices.Contains(workKinds, p.Kind) }

// workClause counts the jobs, elections and suspensions that have a problem.
func workClause(counts map[api.SubjectKind]int) string {
	var subjects []string
	total := 0
	for _, kind := range workKinds {
		if counts[kind] > 0 {
			subjects = append(subjects, count(counts[kind], string(kind)))
			total += counts[kind]
		}
	}
	if total == 1 {
		return subjects[0] + " needs attention"
	}
	return strings.Join(subjects, " and ") + " need attention"
}
