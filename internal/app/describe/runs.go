package describe

import (
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// RunProblems returns a clause for a headline that counts the jobs and elections with a problem.
// problems must not be empty.
func RunProblems(problems []api.ExpectedName) string {
	jobs := 0
	for _, p := range problems {
		if KindOfRun(p.Problem) == api.SubjectJob {
			jobs++
		}
	}
	elections := len(problems) - jobs
	predicate := " need attention"
	if len(problems) == 1 {
		predicate = " needs attention"
	}
	switch {
	case elections == 0:
		return count(jobs, "job") + predicate
	case jobs == 0:
		return count(elections, "election") + predicate
	}
	return count(jobs, "job") + " and " + count(elections, "election") + predicate
}

// KindOfRun says whether a job or an election has this problem.
func KindOfRun(problem api.RunProblem) api.SubjectKind {
	if problem == api.RunFailed || problem == api.RunOverdue {
		return api.SubjectJob
	}
	return api.SubjectElection
}

// WithForcedStop returns text, which may be empty, followed by what was cut short at the end of a run.
func WithForcedStop(text string, forced api.ForcedStop) string {
	clause := ForcedStop(forced)
	if text == "" || clause == "" {
		return text + clause
	}
	return text + "; " + clause
}

// ForcedStop returns a clause that says what was cut short at the end of a run, or "".
func ForcedStop(forced api.ForcedStop) string {
	switch forced {
	case api.ForcedKill:
		return "killed because it did not stop in time"
	case api.ForcedBackground:
		return "its background processes were stopped"
	}
	return ""
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
