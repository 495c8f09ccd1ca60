package web

import (
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// maxWorkProblems bounds the problems of jobs and elections in the list of warnings.
const maxWorkProblems = 10

// warningRows returns the problems of jobs and elections that are no outages, and then the other warnings.
func warningRows(st api.Status, elections ElectionIndex) []Warning {
	out := []Warning{}
	for _, p := range st.Verdict.Problems {
		if describe.IsAboutWork(p) && !p.Outage {
			row := problemRow(p)
			row.Link = elections.linkToWork(p.Subject)
			out = append(out, row)
		}
	}
	if more := len(out) - maxWorkProblems; more > 0 {
		out = append(out[:maxWorkProblems], Warning{Key: "more", Text: fmt.Sprintf("%d more jobs or elections have a problem", more), Link: "/?all=true#jobs"})
	}
	if u := st.Expected.Unknown; u != nil && len(u.Problems) > 0 {
		var names []string
		for _, p := range u.Problems {
			names = append(names, p.Name)
		}
		text := "when Redis was last read, there was a problem with " + describe.ShortList(names)
		out = append(out, Warning{Key: "last known", Text: sanitize(text), Link: elections.linkToWork(names[0])})
	}
	for i, w := range st.Warnings {
		isShown := w.Code == warning.Expected || w.Code == warning.Dev && st.Node.Mode == api.ModeDev // above, and as a badge
		if !isShown {
			out = append(out, warningRow(i, w))
		}
	}
	return out
}

func warningRow(i int, w api.Warning) Warning {
	return Warning{Key: rowKey(i, w.Code), Code: sanitize(w.Code), Text: sanitize(w.Text), Fix: parseAdvice(w.Fix)}
}

func problemRow(p api.StatusProblem) Warning {
	return Warning{Key: p.Code + " " + p.Key, Code: sanitize(p.Code), Text: sanitize(describe.Reason{StatusProblem: p}.String()), Fix: parseAdvice(p.Fix)}
}

// problemsOfSubject returns the problems of what the detail page q is about.
func problemsOfSubject(st api.Status, q Query) []Warning {
	out := []Warning{}
	isWork := q.Kind == KindLock || q.Kind == KindElection
	for _, p := range st.Verdict.Problems {
		isSameKind := string(p.Kind) == string(q.Kind) || isWork && describe.IsAboutWork(p)
		if isSameKind && p.Subject == q.Name {
			out = append(out, problemRow(p))
		}
	}
	if p, found := lastKnownProblem(st.Expected.Unknown, q.Name); found && isWork {
		out = append(out, Warning{Key: "last known", Text: sanitize("when Redis was last read: " + p.Text)})
	}
	return out
}

// lastKnownProblem returns the problem that name had before Redis became unreadable. u may be nil.
func lastKnownProblem(u *api.Unknown, name string) (p api.ExpectedName, found bool) {
	if u == nil {
		return p, false
	}
	i := slices.IndexFunc(u.Problems, func(p api.ExpectedName) bool { return p.Name == name })
	if i < 0 {
		return p, false
	}
	return u.Problems[i], true
}
