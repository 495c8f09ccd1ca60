package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func TestMembersHistoryMarksInexactTimesAndBlindSpots(t *testing.T) {
	at := time.Date(2027, 1, 9, 3, 12, 40, 0, time.Local)
	h := api.Outages{SeenBy: "web-1", Outages: []api.Outage{
		{Name: "web-3", Start: at, LengthMS: 12_000, Cause: api.OutageOverdue, End: api.EndRebooted, Failed: true, Others: 2, EndInexact: true},
		{Name: "web-1", Start: at, LengthMS: 4100, Cause: api.OutageDown, End: api.EndRestarted, Blind: true, StartInexact: true},
		{Name: "web-3", Start: at, LengthMS: 20_000, Cause: api.OutageCrashed, Failed: true},
	}}
	var table output.Table
	drawOutages(&table, h)
	var got []string
	for _, line := range table.Lines()[1:] {
		got = append(got, strings.Join(strings.Fields(line.Text), " "))
	}
	want := []string{
		"2027-01-09 03:12:40 web-3 ~12s silent, failed (with 2 others) host rebooted",
		"~2027-01-09 03:12:40 web-1 * ~4.1s not watching: killed or powered off agent restarted",
		"2027-01-09 03:12:40 web-3 20s crashed not yet",
	}
	if !slices.Equal(got, want) {
		t.Errorf("rows = %q, want %q", got, want)
	}
	for pattern, want := range map[string]string{"web-3": "web-3", "web-*": "web-1 web-3"} {
		if got := strings.Join(namesWithOutages(h, []string{pattern}), " "); got != want {
			t.Errorf("the names for %s are %q, want %q", pattern, got, want)
		}
	}
}
