package web

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// Verdict is the page's headline, which says whether the cluster is healthy, with its reasons.
type Verdict struct {
	State   string   `json:"state"` // ok, warn or bad
	Text    string   `json:"text"`
	Reasons []Reason `json:"reasons"`
}

// Reason is one line below the headline.
type Reason struct {
	Key   string  `json:"key"`
	Text  Message `json:"text"`
	State string  `json:"state"` // fail for an outage, warn for a degraded service
	Link  string  `json:"link"`  // to the row on the overview
}

func pageTitle(st api.Status) string {
	mark := "✓"
	switch {
	case !st.Verdict.OK:
		mark = "✕"
	case caveat(st) != "":
		mark = "!"
	}
	return fmt.Sprintf("%s %d of %d alive · %s", mark, st.Cluster.Alive, st.Cluster.Size, sanitize(st.Node.Name))
}

// These constants bound the outages and the degraded services below the headline.
const (
	maxReasons  = 12
	maxDegraded = 6
)

func newVerdict(st api.Status) Verdict {
	out := Verdict{State: "ok", Text: "The cluster is healthy", Reasons: []Reason{}}
	switch {
	case !st.Verdict.OK:
		out.State = "bad"
		out.Text = "The cluster needs attention"
	case st.Cluster.Size == 1:
		out.Text = "This agent runs alone"
	}
	if clause := caveat(st); st.Verdict.OK && clause != "" {
		out.State = "warn"
		out.Text = "The cluster is healthy, but " + sanitize(clause)
	}
	out.Reasons = append(out.Reasons, truncateReasons(outages(st), maxReasons)...)
	out.Reasons = append(out.Reasons, truncateReasons(degradedServices(st), maxDegraded)...)
	return out
}

// caveat returns the headline's clause after "but", or "". It names the services that are drained on
// every host and the worst problem, and counts the other problems.
func caveat(st api.Status) string {
	var clauses []string
	if len(st.Services.Drained) > 0 {
		clauses = append(clauses, describe.Drained(st.Services.Drained))
	}
	problems := describe.RankedCaveats(st)
	if len(problems) > 0 {
		clauses = append(clauses, problems[0])
	}
	text := strings.Join(clauses, ", and ")
	if others := len(problems) - 1; others > 0 {
		text += " (and " + plural(others, "more problem") + ")"
	}
	return text
}

// truncateReasons replaces the reasons beyond limit with a line that counts them.
func truncateReasons(reasons []Reason, limit int) []Reason {
	if len(reasons) <= limit {
		return reasons
	}
	more := reasons[limit]
	more.Text = plainMessage(fmt.Sprintf("%d more: see below", len(reasons)-limit))
	return append(reasons[:limit], more)
}

func degradedServices(st api.Status) (out []Reason) {
	for _, s := range st.Services.Degraded {
		id := rowID(KindService, s.Name)
		out = append(out, Reason{Key: id, Text: plainMessage(describe.Degraded(s)), State: "warn", Link: "/#" + id})
	}
	return out
}

// outages returns the reasons of the verdict, worst first.
func outages(st api.Status) (out []Reason) {
	for i, reason := range describe.Reasons(st.Verdict.Problems) {
		text := reason.String()
		id := placeOf(reason)
		r := Reason{Key: rowKey(i, id), Text: plainMessage(text), State: "fail", Link: "/#" + id}
		if id == readinessID {
			r.Text = parseAdvice(text) // a readiness check includes its fix
		}
		out = append(out, r)
	}
	return out
}

const readinessID = "h-ready"

// placeOf returns the ID of the row that r is about, or of the section if it is about several rows.
func placeOf(r describe.Reason) string {
	switch {
	case r.Kind == api.SubjectWarning:
		return "h-warnings"
	case r.Kind == api.SubjectService && len(r.Subjects) > 1:
		return "services"
	case r.Kind == api.SubjectService:
		return rowID(KindService, r.Subject)
	case r.Kind == api.SubjectElection:
		return rowID(KindElection, r.Subject)
	case r.Condition == api.ConditionUnseen:
		return "unseen"
	case r.Kind == api.SubjectMember:
		return rowID(KindMember, r.Subject)
	}
	return readinessID
}

// rowID returns the ID of a row on the overview. It needs no further escaping in a URL.
func rowID(kind Kind, name string) string { return string(kind) + "-" + url.PathEscape(name) }
