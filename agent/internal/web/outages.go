package web

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// Outages is the timeline of the members' outages, and of this agent's blind spots.
type Outages struct {
	Note    string     `json:"note"`
	Command string     `json:"command"` // the CLI command that shows the same data
	JSON    string     `json:"json"`    // the API path of the same data
	Lanes   []Lane     `json:"lanes"`
	More    string     `json:"more"` // "and N more" if lanes are omitted
	Axis    []TextItem `json:"axis"`
	// All is the text of the link to the page with all outages, and AllLink its target.
	All     string `json:"all"`
	AllLink string `json:"all_link"`
}

func outageEnd(o api.Outage) time.Time {
	return o.Start.Add(time.Duration(o.LengthMS) * time.Millisecond)
}

// outagesOfPage returns the outages that the page of s is about. Blind spots concern every member.
func outagesOfPage(s Snapshot) []api.Outage {
	return filterSlice(s.Outages.Outages, func(o api.Outage) bool {
		if s.Query.Kind == KindMember {
			return o.Blind || o.Name == s.Query.Name
		}
		return s.Query.Kind == Overview || s.Query.Kind == KindOutages
	})
}

// outageTimeline returns the timeline of the last day, or of the span that the query asks for.
func outageTimeline(s Snapshot) Outages {
	q := s.Query
	w := window{s.Status.AsOf, cmp.Or(q.Span, day)}
	shown := filterSlice(outagesOfPage(s), func(o api.Outage) bool {
		return w.overlaps(period{end: outageEnd(o)}) && newFilter(q.Filter).matches(o.Name, describe.OutageCause(o), describe.OutageEnd(o))
	})
	out := Outages{Command: "peer members --history", JSON: "/v1/outages", Lanes: w.outageLanes(shown), Axis: w.axis()}
	out.Note = "none"
	if n := len(filterSlice(shown, func(o api.Outage) bool { return q.Kind != KindMember || o.Name == q.Name })); n > 0 {
		out.Note = strconv.Itoa(n)
	}
	if w.now.Sub(s.Outages.Since) < w.length {
		out.Note += " since this agent began to record them at " + formatClock(s.Outages.Since, w.now)
	} else if w.length == day {
		out.Note += " in the last day"
	} else {
		out.Note += " in the last " + formatDuration(w.length)
	}
	if q.Kind == KindMember {
		out.Command = sanitize(hint.Line("peer members --history %s", q.Name))
		out.JSON += "?name=" + url.QueryEscape(q.Name)
	}
	laneLimit := maxDetailLanes
	if q.Kind == Overview {
		laneLimit = maxLanes
	}
	if more := len(out.Lanes) - laneLimit; more > 0 {
		out.Lanes = out.Lanes[:laneLimit]
		out.More = "and " + strconv.Itoa(more) + " more"
	}
	if q.Kind != KindOutages {
		out.All = "All recorded outages (" + strconv.Itoa(len(s.Outages.Outages)) + ")"
		out.AllLink = Query{Kind: KindOutages}.link()
	}
	return out
}

// outageLanes returns a lane for the blind spots, and then one for each member: first those that are
// still out, then those with a fault, and among equals the one with the latest outage. outages are
// sorted oldest first.
func (w window) outageLanes(outages []api.Outage) []Lane {
	var blindSpots []api.Outage
	byName := map[string][]api.Outage{}
	for _, o := range outages {
		if o.Blind {
			blindSpots = append(blindSpots, o)
		} else {
			byName[o.Name] = append(byName[o.Name], o)
		}
	}
	lanes := []Lane{}
	if len(blindSpots) > 0 {
		lanes = append(lanes, Lane{Key: "blind", Name: "this agent", State: "left", Note: "not watching for " + totalLength(blindSpots), Bars: w.outageBars(blindSpots)})
	}
	latest := func(name string) api.Outage { return byName[name][len(byName[name])-1] }
	rank := map[string]int{}
	for name, own := range byName {
		switch fault := func(o api.Outage) bool { return o.Cause != api.OutageLeft && !o.Ephemeral }; {
		case latest(name).End == "" && fault(latest(name)):
			rank[name] = 0
		case slices.ContainsFunc(own, fault):
			rank[name] = 1
		default:
			rank[name] = 2
		}
	}
	names := slices.SortedFunc(maps.Keys(byName), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank[a], rank[b]), latest(b).Start.Compare(latest(a).Start), compareNatural(a, b))
	})
	for i, name := range names {
		lane := hostLane(name, "alive", plural(len(byName[name]), "outage")+", "+totalLength(byName[name]))
		if o := latest(name); o.End == "" {
			lane.State = outageState(o)
		} else if o.End == api.EndForgotten {
			lane.State = "left"
		}
		if i < maxDetailLanes { // no page shows the others
			lane.Bars = w.outageBars(byName[name])
		}
		lanes = append(lanes, lane)
	}
	return lanes
}

func totalLength(outages []api.Outage) string {
	var total api.Outage
	for _, o := range outages {
		total.LengthMS += o.LengthMS
		total.EndInexact = total.EndInexact || o.StartInexact || o.EndInexact
	}
	_, length := outageTimes(total)
	return length
}

// outageState returns the state that selects the icon for o.
func outageState(o api.Outage) string {
	switch {
	case o.Blind, o.Cause == api.OutageLeft:
		return "left"
	case o.Failed:
		return "failed"
	}
	return "suspect"
}

func outageTimes(o api.Outage) (start, length string) {
	return describe.OutageTimes(o, o.Start.UTC().Format("2 Jan 15:04:05"), formatDuration(time.Duration(o.LengthMS)*time.Millisecond))
}

// outageBars returns a bar for each outage. The worst come last, so that no other bar covers them.
func (w window) outageBars(outages []api.Outage) []Bar {
	var bars []Bar
	for _, style := range [][2]string{{"left", "run"}, {"suspect", "gap"}, {"failed", "failed"}} {
		for _, o := range outages {
			if outageState(o) != style[0] {
				continue
			}
			kind := style[1]
			if o.Blind {
				kind = "unknown"
			}
			start, length := outageTimes(o)
			title := sanitize(start + " for " + length + ": " + describe.OutageCause(o) + "; end: " + describe.OutageEnd(o))
			bars = append(bars, newBar(kind, w.column(o.Start), w.column(outageEnd(o)), barHeight, title))
		}
	}
	return withKeys(bars)
}

func (d *Detail) fillOutages(s Snapshot) {
	d.Noun = "history"
	d.Name = "Outages"
	d.Command = "peer members --history"
	d.JSON = "/v1/outages"
	d.Summary = strconv.Itoa(len(s.Outages.Outages)) + " recorded by " + sanitize(s.Outages.SeenBy) +
		" since " + s.Outages.Since.UTC().Format("2 Jan 15:04 UTC")
	d.addOutages(s)
}

// addOutages adds the table of outages, newest first.
func (d *Detail) addOutages(s Snapshot) {
	var rows []Row
	for _, o := range slices.Backward(outagesOfPage(s)) {
		name := linkCell(KindMember, o.Name)
		if o.Blind {
			name = textCell("this agent")
		}
		start, length := outageTimes(o)
		rows = append(rows, Row{
			Key: o.Name + " " + string(o.Cause) + " " + o.Start.Format(time.RFC3339Nano), State: outageState(o),
			Cells: []Cell{textCell(start), name, textCell(length), textCell(describe.OutageCause(o)), textCell(describe.OutageEnd(o))},
		})
	}
	d.addTable("Recorded outages", newFilter(s.Query.Filter), []string{"Started, UTC", "Member", "For", "Cause", "End"}, rows)
}
