package web_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

func TestPagesShowOutagesWithTheirLengths(t *testing.T) {
	s := web.Snapshot{Status: api.Status{AsOf: asOf}, Outages: api.Outages{SeenBy: "a", Since: asOf.AddDate(0, 0, -9), Outages: []api.Outage{
		{Name: "b", Start: asOf.Add(-48 * time.Hour), LengthMS: 4000, Cause: api.OutageOverdue, End: api.EndPaused},
		{Name: "c", Start: asOf.Add(-12 * time.Hour), LengthMS: 12 * 3600_000, Cause: api.OutageCrashed, Failed: true},
		{Name: "a", Start: asOf.Add(-2 * time.Hour), LengthMS: 60_000, Cause: api.OutageDown, End: api.EndRebooted, Blind: true, StartInexact: true},
		{Name: "b", Start: asOf.Add(-time.Hour), LengthMS: 90_000, Cause: api.OutageOverdue, End: api.EndCutOff, Failed: true},
	}}}
	overview := web.NewView(s).Outages
	var lanes []string
	for _, l := range overview.Lanes {
		lanes = append(lanes, fmt.Sprint(l.Name, ": ", l.Note, ", ", l.Bars[0].Kind, " at ", l.Bars[0].X))
	}
	want := []string{"this agent: not watching for ~1 min, unknown at 91.67%", "c: 1 outage, 12 h, failed at 50.00%", "b: 1 outage, 1 min 30 s, failed at 95.83%"}
	if !slices.Equal(lanes, want) {
		t.Errorf("lanes = %q, want %q", lanes, want)
	}
	if overview.Note != "3 in the last day" || overview.All != "All recorded outages (4)" || overview.AllLink != "/?outages=true" {
		t.Errorf("the overview says %q and links %q to %q, want 3 in the last day and a link to all 4", overview.Note, overview.All, overview.AllLink)
	}

	s.Query = web.Query{Kind: web.KindMember, Name: "b"}
	var rows []string
	for _, r := range web.NewView(s).Detail.Tables[0].Rows {
		var cells []string
		for _, c := range r.Cells {
			cells = append(cells, c.Text)
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	want = []string{
		"24 Nov 11:00:00|b|1 min 30 s|silent, failed|came back; it was cut off",
		"~24 Nov 10:00:00|this agent|~1 min|not watching: killed or powered off|host rebooted",
		"22 Nov 12:00:00|b|4.0 s|silent|came back; it was paused",
	}
	if !slices.Equal(rows, want) {
		t.Errorf("the page of b has the rows %q, want %q", rows, want)
	}
}

func TestEventsAreFilteredBeforeTheyAreCut(t *testing.T) {
	s := web.Snapshot{Status: api.Status{AsOf: asOf}}
	for i := range 100 {
		name := fmt.Sprint("web-", i, "x")
		s.Events = append(s.Events, api.Event{Seq: uint64(i + 1), Type: api.EventLeft, At: asOf, Text: name + " left", Member: &api.EventMember{Name: name}})
	}
	if v := web.NewView(s); len(v.Events) != 60 || v.EventsNote != "newest first; cut to 60 of 100" {
		t.Errorf("the overview has %d events and the note %q, want 60 and that the list is cut", len(v.Events), v.EventsNote)
	}
	for _, q := range []web.Query{{Kind: web.KindMember, Name: "web-0x"}, {Filter: "web-0x"}} {
		s.Query = q
		if v := web.NewView(s); len(v.Events) != 1 || v.EventsNote != "newest first" {
			t.Errorf("the page %+v has the events %+v and the note %q, want the oldest event", q, v.Events, v.EventsNote)
		}
	}
}

func TestEventsFromBeforeTheAgentsStartHaveTheirOwnTime(t *testing.T) {
	started := asOf.Add(-time.Minute)
	earlier := &api.EventMember{Name: "b", Addr: "10.0.0.2:7946", Since: asOf.Add(-time.Hour)}
	s := web.Snapshot{Status: api.Status{AsOf: asOf}, Events: []api.Event{
		{Seq: 1, Type: api.EventJoined, At: started, Text: "b joined at 10.0.0.2:7946", Member: earlier},
		{Seq: 2, Type: api.EventFailed, At: started, Text: "c failed: crashed", Member: &api.EventMember{Name: "c", Since: asOf.Add(-2 * time.Hour)}},
	}}
	var got []string
	for _, e := range web.NewView(s).Events {
		got = append(got, e.At.Text+" "+e.Text)
	}
	want := []string{"11:59:00 b was already running at 10.0.0.2:7946", "10:00:00 c failed: crashed (this agent learned of it at 11:59:00)"}
	if !slices.Equal(got, want) {
		t.Errorf("events = %q, want %q", got, want)
	}
}
