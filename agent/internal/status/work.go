package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// maxWorkWarnings bounds the warnings about single jobs and elections.
const maxWorkWarnings = 10

// listWork repeats the problems of jobs and elections in Expected and in Warnings. An outage gets no warning,
// because the headline names it.
func listWork(s *api.Status) {
	var warnings []api.Warning
	for _, p := range slices.SortedStableFunc(slices.Values(s.Verdict.Problems), bySubject) {
		if !describe.IsAboutWork(p) || p.Paused {
			continue
		}
		s.Expected.Problems = append(s.Expected.Problems, api.ExpectedName{Name: p.Subject, Problem: api.RunProblem(p.Condition), Text: p.Text})
		if !p.Outage {
			warnings = append(warnings, api.Warning{Code: warning.Expected, Text: p.Text, Fix: p.Fix})
		}
	}
	if more := len(warnings) - maxWorkWarnings; more > 0 {
		warnings = append(warnings[:maxWorkWarnings], api.Warning{
			Code: warning.Expected, Text: fmt.Sprintf("%d more elections or jobs have a problem", more),
			Fix: "`peer status -o json` lists them all under \"expected\"",
		})
	}
	s.Warnings = append(s.Warnings, warnings...)
}

func bySubject(a, b api.StatusProblem) int { return cmp.Compare(a.Subject, b.Subject) }
