package web

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// TimelineList is the view model of the status page's list of elections or its list of jobs. A run is one
// recorded execution of a command under a lock. A job is a lock that has runs and belongs to no
// election. In an election, a run is a leader's or shard owner's term.
type TimelineList struct {
	Total string     `json:"total"`
	Rows  []Timeline `json:"rows"` // rows with a problem first
	// More is "and N more" if rows are omitted, and MoreLink leads to the page that has them all.
	More     string `json:"more"`
	MoreLink string `json:"more_link"`
}

// Timeline is one election or job: its current state and its timeline.
type Timeline struct {
	ID        string     `json:"id"` // the target of links to this row
	Key       string     `json:"key"`
	Name      string     `json:"name"`
	Link      string     `json:"link"`
	State     string     `json:"state"` // same values as Lane.State
	Note      string     `json:"note"`
	Open      bool       `json:"open"`   // the lanes are shown without a click
	Latest    string     `json:"latest"` // the first of Incidents, shown while the timeline is closed
	Lanes     []Lane     `json:"lanes"`
	More      string     `json:"more"` // "and N more" if lanes are omitted
	Axis      []TextItem `json:"axis"`
	Incidents []Event    `json:"ends"` // the latest failures, handovers and gaps, newest first

	reported  bool      // the status reports a problem with it
	isRetired bool      // it is grey because nobody watches it, so it follows the jobs that are idle
	troubleAt time.Time // when the last run of a job with a problem ended
}

// Lane is one horizontal track of a timeline. It shows the runs of one host, or the gaps without
// any run.
type Lane struct {
	Key   string `json:"key"`
	Name  string `json:"name"`
	Link  string `json:"link"`
	State string `json:"state"` // selects the icon: failed, suspect, alive (active) or left (inactive)
	Note  string `json:"note"`
	Bars  []Bar  `json:"bars"`

	isInDoubt bool // its running work may have died
}

// These constants limit the size of the page. Links and the filter lead to the rest.
const (
	maxTimelines   = 20
	maxLanes       = 8
	maxDetailLanes = 50
	maxIncidents   = 3
)

// A timelineBuilder builds the timelines of the elections and jobs on one page.
type timelineBuilder struct {
	query    Query
	now      time.Time
	status   api.Status
	reported map[string]bool // the jobs and elections that have a problem, or had one when Redis was last read
	recorded []api.ShardSet
	holders  map[holder]api.WorkState
	index    ElectionIndex
	hosts    hostStates
	terms    map[string][]api.Run // leadership terms, by election name
	runs     map[string][]api.Run // runs by job name
}

func newTimelineBuilder(s Snapshot) timelineBuilder {
	b := timelineBuilder{query: s.Query, now: s.Status.AsOf, status: s.Status, terms: map[string][]api.Run{}, runs: map[string][]api.Run{}}
	b.index = allElections(s)
	b.hosts = newHostStates(s.Members)
	b.recorded = s.RecordedShards
	b.holders = statesOfHolders(s)
	b.reported = map[string]bool{}
	for _, p := range slices.Concat(s.Status.Expected.Problems, cmp.Or(s.Status.Expected.Unknown, &api.Unknown{}).Problems) {
		b.reported[p.Name] = true
	}
	if redisDown(s.Status) {
		return b // the history is an old copy
	}
	for _, r := range s.History.Runs {
		if name, ok := b.index.ElectionOf(r.Name); ok {
			b.terms[name] = append(b.terms[name], r)
		} else {
			b.runs[name] = append(b.runs[name], r)
		}
	}
	return b
}

// unknownRows returns a timeline without lanes for each name that cannot be read from Redis now.
func (b timelineBuilder) unknownRows(kind Kind) (rows []Timeline) {
	u := b.status.Expected.Unknown
	if u == nil || b.query.Kind != Overview {
		return nil
	}
	for _, name := range u.Names {
		rows = append(rows, Timeline{
			Key: name, Name: sanitize(name), Link: linkTo(kind, name), State: "suspect", Note: describeUnknown(u, name),
			Lanes: []Lane{}, Axis: []TextItem{}, Incidents: []Event{},
		})
	}
	return rows
}

func describeUnknown(u *api.Unknown, name string) string {
	if p, found := lastKnownProblem(u, name); found {
		return describe.Unknown(u) + "; last known state: " + sanitize(string(p.Problem))
	}
	return describe.Unknown(u)
}

// list filters, sorts and truncates rows and their lanes. noun, "election" or "job", is used in the
// row count and the IDs.
func (b timelineBuilder) list(rows []Timeline, noun string) TimelineList {
	out := TimelineList{Rows: []Timeline{}}
	laneLimit := maxDetailLanes
	if b.query.Kind == Overview {
		laneLimit = maxLanes
	}
	for _, t := range rows {
		t.ID = rowID(Kind(noun), t.Key)
		t.reported = b.reported[t.Key]
		unmatchedWords := newFilter(b.query.Filter).wordsNotIn(t.Name, t.Note)
		if t.State == "failed" { // the note may only give an exit status
			unmatchedWords = unmatchedWords.wordsNotIn(t.State)
		}
		t.Lanes = slices.DeleteFunc(t.Lanes, func(l Lane) bool {
			otherHost := b.query.Kind == KindMember && l.Key != "host "+b.query.Name
			return otherHost || !unmatchedWords.matches(l.Name, l.Note)
		})
		if b.query.Kind == KindMember || len(unmatchedWords) > 0 {
			t.Incidents = []Event{} // the incidents cover all hosts, so a filtered row omits them
			if len(t.Lanes) == 0 {
				continue
			}
		}
		if len(t.Incidents) > 0 {
			t.Latest = t.Incidents[0].At.Text + " " + t.Incidents[0].Text
		}
		isSubject := b.query.Kind != Overview && b.query.Kind != KindMember
		filterMatchedLanes := len(unmatchedWords) > 0
		t.Open = t.Open || isSubject || filterMatchedLanes
		if more := len(t.Lanes) - laneLimit; more > 0 {
			t.Lanes = slices.Clone(t.Lanes)
			slices.SortStableFunc(t.Lanes, func(a, b Lane) int { return cmp.Compare(stateOrder[a.State], stateOrder[b.State]) })
			t.Lanes = t.Lanes[:laneLimit]
			t.More = "and " + strconv.Itoa(more) + " more"
		}
		out.Rows = append(out.Rows, t)
	}
	slices.SortFunc(out.Rows, compareTimelines)
	if more := len(out.Rows) - maxTimelines; more > 0 && !b.query.All {
		all := b.query
		all.All = true
		out.Rows = out.Rows[:maxTimelines]
		out.More = "and " + strconv.Itoa(more) + " more"
		out.MoreLink = all.link() + "#" + noun + "s"
	}
	out.Total = countShown(len(out.Rows), len(rows), noun)
	return out
}

// compareTimelines puts the problems that the status reports first, and then the others, newest first.
func compareTimelines(a, b Timeline) int {
	switch {
	case a.reported && !b.reported:
		return -1
	case b.reported && !a.reported:
		return 1
	case a.isRetired && !b.isRetired:
		return 1
	case b.isRetired && !a.isRetired:
		return -1
	}
	return cmp.Or(cmp.Compare(stateOrder[a.State], stateOrder[b.State]), b.troubleAt.Compare(a.troubleAt), compareNatural(a.Name, b.Name))
}

// isProblem reports whether the state of a timeline or a lane needs attention.
func isProblem(state string) bool { return state == "failed" || state == "suspect" }
