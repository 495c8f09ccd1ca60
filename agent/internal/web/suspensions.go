package web

import (
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// Suspension is one line in the list of suspended jobs and elections.
type Suspension struct {
	Key  string `json:"key"`
	Name string `json:"name"`
	Link string `json:"link"`
	Text string `json:"text"` // why, by whom and until when; a reason is never parsed as advice
}

// suspensionRows returns the suspensions of st that match f.
func suspensionRows(st api.Status, elections ElectionIndex, f filter) []Suspension {
	out := []Suspension{}
	for _, s := range st.Suspensions {
		row := Suspension{Key: s.Name, Name: sanitize(s.Name), Link: elections.linkToWork(s.Name), Text: sanitize(describe.Suspension(s, st.AsOf.UTC()))}
		if f.matches(row.Name, row.Text, "suspended") {
			out = append(out, row)
		}
	}
	return out
}

// suspensionOf returns the suspension of the job or election called name.
func suspensionOf(all []api.Suspension, name string) (s api.Suspension, found bool) {
	for _, s := range all {
		if s.Name == name {
			return s, true
		}
	}
	return s, false
}

func suspendedNote(s api.Suspension, now time.Time) string {
	return "suspended: " + sanitize(describe.Suspension(s, now.UTC()))
}
