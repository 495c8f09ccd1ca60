package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func TestDoctorSummarizesManyAbsentMembers(t *testing.T) {
	for _, tt := range []struct{ absent, listed, summaries int }{{3, 3, 0}, {4, 0, 1}, {64, 0, 1}} {
		d := api.Diagnosis{Findings: []api.Finding{{About: []string{"db"}, Code: "service_down", Text: "bystander"}}}
		for i := range tt.absent {
			code := []string{"failed", "unseen"}[i%2]
			d.Findings = append(d.Findings, api.Finding{About: []string{fmt.Sprint("n", i)}, Code: code, Text: "no-route"})
		}
		var table output.Table
		drawDiagnosis(&table, d)
		var out strings.Builder
		if err := table.Write(&out, false); err != nil {
			t.Fatal(err)
		}
		for word, want := range map[string]int{"bystander": 1, "no-route": tt.listed, "--failed": tt.summaries, "--ephemeral": tt.summaries} {
			if got := strings.Count(out.String(), word); got != want {
				t.Errorf("%d absent members: %q appears %d times, want %d:\n%s", tt.absent, word, got, want, &out)
			}
		}
	}
}

func TestDoctorNumbersProblemsButNotNotes(t *testing.T) {
	d := api.Diagnosis{Notes: []api.Note{{About: "redis", Text: "works"}}}
	for _, code := range []string{"failed", "failed", "udp_to", "failed", "unseen"} {
		d.Findings = append(d.Findings, api.Finding{About: []string{"n"}, Code: code, Text: code})
	}
	var table output.Table
	drawDiagnosis(&table, d)
	for i, want := range []string{"5 problems", "udp_to [PROBLEM 1]", "--ephemeral [PROBLEMS 2 to 5]", "works"} {
		if got := table.Lines()[i].Text; !strings.HasSuffix(got, want) {
			t.Errorf("row %d = %q, want it to end with %q", i, got, want)
		}
	}
}

func TestDoctorsHeadlineNamesWhatNeedsAttention(t *testing.T) {
	unhealthy := api.Note{About: "service web", Warning: true, Kind: api.SubjectService}
	failedJob := api.Note{About: "runs", Warning: true, Kind: api.SubjectJob}
	for want, notes := range map[string][]api.Note{
		"no problems found":                          {{About: "service syslog"}},
		"but some service instances need attention":  {unhealthy},
		"but some jobs or elections need attention":  {failedJob},
		"but Redis needs attention":                  {{About: "redis", Warning: true, Kind: api.SubjectRedis}},
		"but some of the notes below need attention": {failedJob, unhealthy},
		"of the notes below need attention":          {{About: "runs", Warning: true}},
	} {
		var table output.Table
		drawDiagnosis(&table, api.Diagnosis{Notes: notes})
		if got := table.Lines()[0].Text; !strings.HasPrefix(got, "ok ") || !strings.HasSuffix(got, want) {
			t.Errorf("headline = %q, want ok and %q", got, want)
		}
	}
}
