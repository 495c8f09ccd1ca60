package describe

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
)

// MaxHeadlineReasons bounds the reasons in the verdict's sentence, so that it fits two lines of a terminal.
const MaxHeadlineReasons = 3

// NewProblem returns a problem with its key.
func NewProblem(kind api.SubjectKind, subject string, condition api.Condition, text string) api.StatusProblem {
	return api.StatusProblem{Key: string(kind) + "/" + subject, Kind: kind, Subject: subject, Condition: condition, Text: text}
}

// Raise returns the problem that subject has the fault with this code.
func Raise(code, subject, text, fix string) api.StatusProblem {
	fault := warning.Of(code)
	p := NewProblem(cmp.Or(api.SubjectKind(fault.Kind), api.SubjectWarning), subject, api.Condition(fault.Condition), text)
	p.Code = code
	p.Fix = fix
	p.Outage = fault.Severity == warning.Outage
	return p
}

// NeedsFix reports whether v has an outage that will not end with Redis's pause of locks.
func NeedsFix(v api.Verdict) bool {
	return slices.ContainsFunc(v.Problems, func(p api.StatusProblem) bool { return p.Outage && !p.Paused })
}

// Disproves reports whether one of warnings contradicts claim.
func Disproves(warnings []api.Warning, claim warning.Claim) bool {
	return slices.ContainsFunc(warnings, func(w api.Warning) bool { return warning.Of(w.Code).Disproves == claim })
}

// A Reason is one sentence of a verdict. It has the fields of its first problem, but a Text about all of them.
type Reason struct {
	api.StatusProblem
	Subjects []string
}

// String returns the sentence with its detail.
func (r Reason) String() string {
	if r.Detail == "" {
		return r.Text
	}
	return r.Text + ", " + r.Detail
}

// Reasons returns the sentences about the outages among problems, in their order. Unseen members share a
// sentence, and so do services that are down.
func Reasons(problems []api.StatusProblem) (out []Reason) {
	for _, p := range problems {
		last := len(out) - 1
		isShared := p.Condition == api.ConditionUnseen || p.Condition == api.ConditionDown
		switch {
		case !p.Outage:
		case isShared && last >= 0 && out[last].Condition == p.Condition:
			out[last].Subjects = append(out[last].Subjects, p.Subject)
			out[last].Text = Absent(p.Condition, out[last].Subjects...)
		default:
			out = append(out, Reason{p, []string{p.Subject}})
		}
	}
	return out
}

// Absent describes members that are unseen, or services that are down.
func Absent(condition api.Condition, names ...string) string {
	switch {
	case condition == api.ConditionUnseen:
		return ShortList(names) + " not seen since this agent started"
	case len(names) == 1:
		return "no instance of " + names[0] + " is in rotation"
	}
	return fmt.Sprintf("%d services have no instance in rotation: %s", len(names), ShortList(names))
}

// IsReason reports whether the text of the check c is among the reasons of v.
func IsReason(c api.Check, v api.Verdict) bool {
	return !v.OK && (c.Status == api.CheckWarn || c.Status == api.CheckFail)
}
