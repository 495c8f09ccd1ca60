package describe

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// RunProblems returns a clause for a headline that counts the jobs and elections with a problem.
// problems must not be empty.
func RunProblems(problems []api.ExpectedName) string {
	counts := map[api.SubjectKind]int{}
	for _, p := range problems {
		counts[KindOfRun(p.Problem)]++
	}
	var subjects []string
	for _, kind := range []api.SubjectKind{api.SubjectJob, api.SubjectElection, api.SubjectSuspension} {
		if counts[kind] > 0 {
			subjects = append(subjects, count(counts[kind], string(kind)))
		}
	}
	if len(problems) == 1 {
		return subjects[0] + " needs attention"
	}
	return strings.Join(subjects, " and ") + " need attention"
}

// KindOfRun says whether a job, an election or a suspension has this problem.
func KindOfRun(problem api.RunProblem) api.SubjectKind {
	switch problem {
	case api.RunFailed, api.RunOverdue:
		return api.SubjectJob
	case api.RunSuspended:
		return api.SubjectSuspension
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
