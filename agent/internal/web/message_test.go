package web_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

// Suggested commands are shown as code. Backticks in the name of a job or election remain text.
func TestCommandsAreShownAsCode(t *testing.T) {
	const check = "run `peer forget NAME`"
	page := render(t, web.Snapshot{
		Status: api.Status{
			Verdict: api.Verdict{Problems: []api.StatusProblem{
				{Kind: api.SubjectElection, Text: "`reboot` has no leader", Outage: true},
				{Kind: api.SubjectAgent, Text: check, Outage: true},
			}},
			Checks:   []api.Check{{Status: api.CheckFail, Text: check}},
			Warnings: []api.Warning{{Text: "the job `halt` has failed", Fix: "see `peer history a` or `peer locks`, not `this"}},
		},
		ServicesProblem: &api.Problem{Fix: "`peer status`"},
	})
	var got []string
	for _, match := range regexp.MustCompile(`<code data-text="code">([^<]+)`).FindAllStringSubmatch(page, -1) {
		got = append(got, match[1])
	}
	if want := []string{"peer forget NAME", "peer history a", "peer locks", "peer status"}; !slices.Equal(got, want) {
		t.Errorf("commands rendered as <code> on the page = %q, want %q", got, want)
	}
	for _, want := range []string{"`reboot`", "`halt`", "see peer history a or peer locks, not `this"} {
		if !strings.Contains(visibleText(page), want) {
			t.Errorf("the page does not show %q", want)
		}
	}
}
