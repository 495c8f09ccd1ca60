package expected

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/warning"
)

// Problems returns the problems of the jobs, elections and suspensions, sorted by name. Work that may only be
// waiting for a new Redis primary has none.
func (s Snapshot) Problems() (out []api.StatusProblem) {
	for _, n := range s.Names {
		if problem, text := s.problemOf(n); problem != "" {
			code, fix := s.advise(n, problem)
			out = append(out, describe.Raise(code, n.Name, text, fix))
		}
	}
	for _, p := range s.suspensionProblems() {
		fix := "end the suspension with " + hint.Command("peer resume %s", p.Name) + ", or give it an end with " +
			hint.Command("peer suspend --for 7d %s", p.Name) + "; start the work with `peer job` or `peer elect` on any host that ignores it"
		out = append(out, describe.Raise(warning.Suspension, p.Name, p.Text, fix))
	}
	slices.SortStableFunc(out, func(a, b api.StatusProblem) int { return cmp.Compare(a.Subject, b.Subject) })
	return out
}

// withoutBackticks keeps another user's text from posing as a command to run.
func withoutBackticks(s string) string { return strings.ReplaceAll(s, "`", "'") }

// Unwatched returns the names whose runs Redis has lost, unless they are suspended.
func (s Snapshot) Unwatched() (names []string) {
	for _, n := range s.Names {
		if s.isUnwatched(n) && !s.Suspensions.Excuses(n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// Warnings says which work the agents cannot watch, and what is wrong with the files of `peer cron`.
func (s Snapshot) Warnings() []api.Warning {
	out := s.crontabFaults.warnings()
	if names := s.Unwatched(); len(names) > 0 {
		out = append(out, api.Warning{
			Code: warning.Unwatched,
			Text: "Redis has lost the history of " + describe.ShortList(names) + ", so a failure of the last run would go unnoticed",
			Fix:  "check whether the last runs succeeded; the warning ends when each has run again, or after `peer history --forget NAME`",
		})
	}
	if s.Full {
		out = append(out, api.Warning{
			Code: warning.WatchLimit,
			Text: fmt.Sprintf("the agents watch %d jobs and elections, which is their limit, so a new one may fail without an alert", maxSummaries),
			Fix:  "retire the names that are no longer used, with `peer history --forget NAME`",
		})
	}
	return out
}
