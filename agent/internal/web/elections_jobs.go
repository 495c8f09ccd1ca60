package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Works is a list of elections or of jobs.
type Works struct {
	Total string `json:"total"`
	Rows  []Work `json:"rows"` // those with a problem first
}

// Work is the picture of one election or job: who runs it now, and its timeline.
type Work struct {
	Key   string   `json:"key"`
	Name  string   `json:"name"`
	Link  string   `json:"link"`
	State string   `json:"state"` // as of a Lane
	Note  string   `json:"note"`
	Lanes []Lane   `json:"lanes"`
	More  string   `json:"more"` // says how many lanes are left out
	Axis  []Reason `json:"axis"`
	Ends  []Event  `json:"ends"` // the last failures, moves and gaps with their reasons, newest first
}

// Lane is one row of a Work: a host, or the gaps.
type Lane struct {
	Key   string `json:"key"`
	Name  string `json:"name"`
	Link  string `json:"link"`
	State string `json:"state"` // failed, suspect, alive (it works) or left (it does not)
	Note  string `json:"note"`
	Bars  []Bar  `json:"bars"`
}

// These bound the overview. The filter and the page about one thing show the rest.
const (
	maxWorks       = 20
	maxLanes       = 8
	maxDetailLanes = 50
	maxIncidents   = 3
)

// splitShardLock splits the name of a shard's lock, NAME/i. For other names it returns name and -1.
func splitShardLock(lock string) (name string, shard int) {
	at := strings.LastIndexByte(lock, '/')
	i, err := strconv.Atoi(lock[at+1:])
	if at < 1 || err != nil || i < 0 || i >= api.MaxShards || strconv.Itoa(i) != lock[at+1:] {
		return lock, -1
	}
	return lock[:at], i
}

// Owners says which locks belong to elections. It has the number of shards by election.
type Owners map[string]int

// NewOwners returns the Owners of the elections in doc.
func NewOwners(doc api.Shards) Owners {
	out := Owners{}
	for _, set := range doc.Elections {
		out[set.Name] = len(set.Shards)
	}
	return out
}

// Election returns the election that a lock belongs to, if any.
func (o Owners) Election(lock string) (name string, ok bool) {
	if o[lock] == 1 {
		return lock, true
	}
	name, shard := splitShardLock(lock)
	return name, shard >= 0 && shard < o[name]
}

// A timelineBuilder draws the elections and jobs of one page.
type timelineBuilder struct {
	query Query
	now   time.Time
	terms map[string][]api.Run // by election
	runs  map[string][]api.Run // by job; NAME includes NAME/i, as in peer history
}

func newTimelineBuilder(s Snapshot) timelineBuilder {
	b := timelineBuilder{query: s.Query, now: s.Status.AsOf, terms: map[string][]api.Run{}, runs: map[string][]api.Run{}}
	owners := NewOwners(s.Shards)
	for _, r := range s.History.Runs {
		if name, ok := owners.Election(r.Name); ok {
			b.terms[name] = append(b.terms[name], r)
		} else {
			b.runs[name] = append(b.runs[name], r)
		}
	}
	return b
}

func (b timelineBuilder) elections(doc api.Shards) Works {
	var rows []Work
	for _, set := range doc.Elections {
		rows = append(rows, b.election(set))
	}
	return b.list(rows, "election")
}

func (b timelineBuilder) jobs() Works {
	var rows []Work
	for name, runs := range b.runs {
		rows = append(rows, b.job(name, runs))
	}
	return b.list(rows, "job")
}

// list filters, sorts and bounds rows and their lanes.
func (b timelineBuilder) list(rows []Work, noun string) Works {
	out := Works{Rows: []Work{}}
	lanes := maxDetailLanes
	if b.query.Kind == Overview {
		lanes = maxLanes
	}
	for _, w := range rows {
		rest := newFilter(b.query.Filter).without(w.Name, w.Note)
		w.Lanes = slices.DeleteFunc(w.Lanes, func(l Lane) bool {
			otherHost := b.query.Kind == KindMember && l.Key != "host "+b.query.Name
			return otherHost || !rest.matches(l.Name, l.Note)
		})
		if b.query.Kind == KindMember || len(rest) > 0 {
			w.Ends = []Event{} // they are of all hosts
			if len(w.Lanes) == 0 {
				continue
			}
		}
		if more := len(w.Lanes) - lanes; more > 0 {
			w.Lanes = slices.Clone(w.Lanes)
			slices.SortStableFunc(w.Lanes, func(a, b Lane) int { return cmp.Compare(stateOrder[a.State], stateOrder[b.State]) })
			w.Lanes = w.Lanes[:lanes]
			w.More = "and " + strconv.Itoa(more) + " more"
		}
		out.Rows = append(out.Rows, w)
	}
	slices.SortFunc(out.Rows, func(a, b Work) int {
		return cmp.Or(cmp.Compare(stateOrder[a.State], stateOrder[b.State]), compareNatural(a.Name, b.Name))
	})
	out.Rows = out.Rows[:min(len(out.Rows), maxWorks)]
	out.Total = countShown(len(out.Rows), len(rows), noun)
	return out
}

func (b timelineBuilder) election(set api.ShardSet) Work {
	terms := toPeriods(withCurrentTerms(b.terms[set.Name], set), true, b.now)
	win := newWindow(terms, len(set.Shards), b.query.Span, b.now)
	gaps := win.visible(ownerGaps(withoutRetainedSuccess(terms), b.now))
	terms = win.visible(terms)
	out := Work{
		Key: set.Name, Name: sanitize(set.Name), Link: linkTo(KindElection, set.Name), State: "alive",
		Note: electionNote(set), Axis: win.axis(), Ends: win.incidents(terms, gaps, len(set.Shards) > 1),
	}
	lanes := map[string]Lane{}
	for _, p := range terms {
		lanes[p.Node] = hostLane(p.Node, "left", "no longer a candidate")
	}
	for _, c := range set.Conflicts {
		out.State = "suspect"
		lanes[c.Node] = hostLane(c.Node, "suspect", "disagrees: wants "+plural(max(c.Shards, 1), "shard"))
	}
	for _, h := range set.Hosts {
		lanes[h.Node] = candidateLane(h, len(set.Shards))
	}
	if len(set.Unowned) > 0 {
		out.State = "failed"
	}
	out.Lanes = win.drawLanes(lanes, terms, len(set.Shards) > 1)
	if len(gaps) > 0 || len(set.Unowned) > 0 {
		out.Lanes = slices.Insert(out.Lanes, 0, unownedLane(set, win.gapBars(gaps)))
	}
	return out
}

// withCurrentTerms returns terms, and one for each owner of set whose term is not recorded.
func withCurrentTerms(terms []api.Run, set api.ShardSet) []api.Run {
	type term struct {
		shard int
		fence uint64
	}
	shard := func(r api.Run) int {
		if r.Name == set.Name {
			return 0
		}
		_, i := splitShardLock(r.Name)
		return i
	}
	recorded := map[term]bool{}
	names := map[int]string{}
	for _, r := range terms {
		recorded[term{shard(r), r.Fence}] = true
		names[shard(r)] = r.Name
	}
	out := slices.Clone(terms)
	for _, s := range set.Shards {
		if s.Since != nil && !recorded[term{s.Shard, s.Fence}] {
			name := set.Name
			if len(set.Shards) > 1 {
				name += "/" + strconv.Itoa(s.Shard)
			}
			out = append(out, api.Run{Name: cmp.Or(names[s.Shard], name), Node: s.Node, Fence: s.Fence, Started: *s.Since, Outcome: api.RunRunning})
		}
	}
	return out
}

func electionNote(set api.ShardSet) string {
	switch {
	case len(set.Shards) > 1 && len(set.Unowned) > 0:
		return fmt.Sprintf("%d of %d shards without an owner", len(set.Unowned), len(set.Shards))
	case len(set.Shards) != 1:
		return plural(len(set.Shards), "shard") + ", " + plural(len(set.Hosts), "candidate")
	case len(set.Unowned) > 0:
		return "no leader, " + plural(len(set.Hosts), "candidate")
	}
	if n := len(filterSlice(set.Hosts, func(h api.ShardHost) bool { return h.Owned > 0 })); n > 1 { // it has slots
		return plural(n, "host") + " lead, " + plural(len(set.Hosts), "candidate")
	}
	return sanitize(set.Shards[0].Node) + " leads, " + plural(len(set.Hosts), "candidate")
}

func hostLane(node, state, note string) Lane {
	return Lane{Key: "host " + node, Name: sanitize(node), Link: linkTo(KindMember, node), State: state, Note: sanitize(note)}
}

func candidateLane(h api.ShardHost, shards int) Lane {
	state := "alive"
	note := "owns " + strconv.Itoa(h.Owned)
	switch {
	case h.State != api.StateAlive && h.State != "": // the host of a plain election need not be a member
		return hostLane(h.Node, sanitize(string(h.State)), "host "+string(h.State))
	case h.Owned == 0:
		state = "left"
		note = "standby"
	case shards == 1:
		note = "leads"
	}
	switch {
	case h.Draining:
		note += ", draining"
	case h.Ineligible != "":
		state = "suspect"
		note += ", not eligible: " + cmp.Or(h.Reason, string(h.Ineligible))
	}
	return hostLane(h.Node, state, note)
}

func unownedLane(set api.ShardSet, bars []Bar) Lane {
	out := Lane{Key: "gaps", Name: "no owner", State: "left", Note: "earlier", Bars: bars}
	if len(set.Unowned) > 0 {
		out.State = "failed"
		out.Note = "now"
		if len(set.Shards) > 1 {
			out.Note = "now: " + shardList(set.Unowned)
		}
	}
	return out
}

// shardList names sorted shards, shortly: "shards 0–3, 7".
func shardList(shards []int) string {
	const maxParts = 6
	var parts []string
	for from, to := 0, 0; from < len(shards); from = to {
		for to < len(shards) && shards[to]-shards[from] == to-from {
			to++
		}
		part := strconv.Itoa(shards[from])
		if to-from > 1 {
			part += "–" + strconv.Itoa(shards[to-1])
		}
		parts = append(parts, part)
	}
	if len(parts) > maxParts {
		parts = append(parts[:maxParts], "…")
	}
	if len(shards) == 1 {
		return "shard " + parts[0]
	}
	return "shards " + strings.Join(parts, ", ")
}

// job returns the picture of at least one run.
func (b timelineBuilder) job(name string, all []api.Run) Work {
	runs := toPeriods(all, false, b.now)
	last := runs[len(runs)-1]
	interval := regularInterval(runs)
	win := newWindow(runs, 1, b.query.Span, b.now)
	gaps := win.visible(missedRuns(withoutRetainedSuccess(runs), interval, b.now))
	out := Work{
		Key: name, Name: sanitize(name), Link: linkTo(KindLock, name), State: "alive",
		Note: b.jobNote(runs, interval), Axis: win.axis(),
	}
	runs = win.visible(runs)
	out.Ends = win.incidents(runs, gaps, true)
	lanes := map[string]Lane{}
	for _, p := range runs {
		lanes[p.Node] = hostLane(p.Node, runState(p.Run), b.describeRun(p))
	}
	out.Lanes = win.drawLanes(lanes, runs, false)
	if len(gaps) > 0 {
		missed := Lane{Key: "gaps", Name: "no run", State: "left", Note: "earlier", Bars: win.gapBars(gaps)}
		if gaps[len(gaps)-1].end.Equal(b.now) {
			out.State = "suspect"
			missed.State = "suspect"
			missed.Note = "overdue"
		}
		out.Lanes = slices.Insert(out.Lanes, 0, missed)
	}
	if runFailed(last.Run) {
		out.State = "failed"
	}
	return out
}

func runState(r api.Run) string {
	switch {
	case runFailed(r):
		return "failed"
	case r.Outcome == api.RunYielded:
		return "left"
	}
	return "alive"
}

func (b timelineBuilder) describeRun(p period) string {
	if p.Outcome == api.RunRunning {
		return "running for " + formatDuration(b.now.Sub(p.Started))
	}
	return describeOutcome(p.Run) + ", " + formatAgo(b.now, p.end)
}

func (b timelineBuilder) jobNote(runs []period, interval time.Duration) string {
	last := runs[len(runs)-1]
	note := b.describeRun(last)
	if runFailed(last.Run) {
		success := "no success in the last " + plural(len(runs), "run")
		for _, p := range runs {
			if runSucceeded(p.Run) {
				success = "last success " + formatAgo(b.now, p.end)
			}
		}
		note += "; " + success
	}
	if interval > 0 {
		note += "; runs every " + formatDuration(interval)
	}
	return note
}

// visible returns the periods that w shows.
func (w window) visible(ps []period) []period {
	return filterSlice(ps, w.shows)
}

// drawLanes returns lanes in the order of their hosts, with the bars of runs.
func (w window) drawLanes(lanes map[string]Lane, runs []period, sharded bool) []Lane {
	byHost := map[string][]period{}
	for _, p := range runs {
		byHost[p.Node] = append(byHost[p.Node], p)
	}
	maxShards := 1
	if sharded {
		for _, terms := range byHost {
			maxShards = max(maxShards, slices.Max(w.termsPerColumn(terms)))
		}
	}
	out := []Lane{}
	for _, node := range slices.SortedFunc(maps.Keys(lanes), compareNatural) {
		l := lanes[node]
		if sharded {
			l.Bars = w.shardBars(byHost[node], maxShards)
		} else {
			l.Bars = w.runBars(byHost[node])
		}
		out = append(out, l)
	}
	return out
}

// incidents returns the last failures, moves and gaps. With sharded, a line names the shards to which
// the same happened within a few seconds.
func (w window) incidents(runs, gaps []period, sharded bool) []Event {
	type incident struct {
		at          time.Time
		state, text string
		shards      []int
		about       string // stands before a time that is only a bound
	}
	var all []incident
	add := func(p period, at time.Time, state, text string) {
		e := incident{at: at, state: state, text: text}
		if _, shard := splitShardLock(p.Name); sharded && shard >= 0 {
			e.shards = []int{shard}
		}
		if p.Outcome == api.RunVanished {
			e.about = "by "
			if at.Equal(p.Started) {
				e.about = "after "
			}
		}
		all = append(all, e)
	}
	for _, p := range runs {
		if runFailed(p.Run) || p.Outcome == api.RunYielded {
			add(p, p.end, runState(p.Run), sanitize(p.Node)+" "+describeEnd(p.Run))
		}
	}
	for _, g := range gaps {
		add(g, g.Started, "warn", g.Reason)
	}
	slices.SortStableFunc(all, func(a, b incident) int { return b.at.Compare(a.at) })
	var lines []incident
	for _, e := range all {
		i := slices.IndexFunc(lines, func(l incident) bool { return e.shards != nil && l.text == e.text && l.at.Sub(e.at) < 5*time.Second })
		switch {
		case i >= 0:
			lines[i].shards = append(lines[i].shards, e.shards...)
		case len(lines) < maxIncidents:
			lines = append(lines, e)
		}
	}
	out := []Event{}
	for i, l := range lines {
		if l.shards != nil {
			l.text += " (" + shardList(slices.Compact(slices.Sorted(slices.Values(l.shards)))) + ")"
		}
		at := newMoment(l.at, w.now)
		at.Text = l.about + at.Text
		out = append(out, Event{Key: strconv.Itoa(i), At: at, State: l.state, Text: l.text})
	}
	return out
}
