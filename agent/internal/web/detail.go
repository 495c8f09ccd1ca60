package web

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// Detail is the header and the tables of a detail page, which is about one member, service,
// election or lock.
type Detail struct {
	Kind     Kind      `json:"kind"`
	Noun     string    `json:"noun"` // Kind, or "job" for the lock of a job
	Name     string    `json:"name"`
	State    string    `json:"state"` // selects the icon: alive, suspect, failed, left (also for unknown), held or freed
	Summary  string    `json:"summary"`
	Command  string    `json:"command"`  // the CLI command that shows the same data
	JSON     string    `json:"json"`     // the API path of the same data
	Problems []Warning `json:"problems"` // those of the subject, with their fixes
	Facts    []Fact    `json:"facts"`
	Tables   []Table   `json:"tables"`
}

// Table is one table of a detail page.
type Table struct {
	Key      string     `json:"key"` // also the table's title
	Note     string     `json:"note"`
	Headings []TextItem `json:"head"`
	Rows     []Row      `json:"rows"`
}

// Row is one row of a Table. State selects the icon of its first cell.
type Row struct {
	Key   string `json:"key"`
	State string `json:"state"`
	Cells []Cell `json:"cells"`
}

// Cell is one cell of a Row. Key is the heading of its column.
type Cell struct {
	Key     string `json:"key"`
	Text    string `json:"text"`
	Link    string `json:"link"`
	Command string `json:"command,omitempty"` // follows Text
}

// maxRows is the maximum number of rows in a table. truncatedSuffix is appended to the row count
// of a table that has more.
const (
	maxRows         = 200
	truncatedSuffix = "; use the filter to find the rest"
)

func textCell(s string) Cell { return Cell{Text: sanitize(s)} }

// linkCell returns a cell that links to the detail page of name, or an empty cell if name is
// empty.
func linkCell(kind Kind, name string) Cell {
	if name == "" {
		return Cell{}
	}
	return Cell{Text: sanitize(name), Link: linkTo(kind, name)}
}

// addTable adds a table with the given column headings and the rows that match f. It omits empty
// columns, and adds nothing if rows is empty.
func (d *Detail) addTable(title string, f filter, headings []string, rows []Row) {
	if len(rows) == 0 {
		return
	}
	t := Table{Key: title, Headings: []TextItem{}, Rows: []Row{}}
	var used []int
	for i, h := range headings {
		if slices.ContainsFunc(rows, func(r Row) bool { return r.Cells[i].Text != "" }) {
			used = append(used, i)
			t.Headings = append(t.Headings, TextItem{Key: h, Text: h})
		}
	}
	for _, r := range rows {
		var cells []Cell
		var texts []string
		for _, i := range used {
			r.Cells[i].Key = headings[i]
			cells = append(cells, r.Cells[i])
			texts = append(texts, r.Cells[i].Text)
		}
		if len(t.Rows) < maxRows && f.matches(texts...) {
			t.Rows = append(t.Rows, Row{Key: r.Key, State: r.State, Cells: cells})
		}
	}
	t.Note = strconv.Itoa(len(rows))
	if len(t.Rows) < len(rows) {
		t.Note = strconv.Itoa(len(t.Rows)) + " of " + t.Note
	}
	if len(t.Rows) == maxRows && len(rows) > maxRows {
		t.Note += truncatedSuffix
	}
	d.Tables = append(d.Tables, t)
}

func (d *Detail) addFact(key, value string) {
	if value != "" {
		d.Facts = append(d.Facts, Fact{Key: key, Value: sanitize(value)})
	}
}

// narrowToSubject returns s with only the events, locks, elections, jobs and runs (recorded executions
// under a lock) that concern the member, service, election or lock that a detail page shows. For
// the overview it returns s unchanged.
func narrowToSubject(s Snapshot) Snapshot {
	q := s.Query
	if q.Kind == Overview {
		return s
	}
	if q.Kind == KindOutages {
		return Snapshot{Query: q, Status: s.Status, Members: s.Members, Outages: s.Outages}
	}
	s.Events = filterSlice(s.Events, func(e api.Event) bool {
		return q.Kind == KindMember && e.Member != nil && e.Member.Name == q.Name
	})
	if q.Kind == KindMember {
		s.Locks.Locks = filterSlice(s.Locks.Locks, func(l api.Lock) bool {
			return slices.ContainsFunc(l.Holds(), func(h api.LockHold) bool { return h.Node == q.Name }) ||
				slices.ContainsFunc(l.Waiters, func(w api.LockWaiter) bool { return w.Node == q.Name })
		})
		return s
	}
	s.Shards.Elections = filterSlice(s.Shards.Elections, func(set api.ShardSet) bool {
		if q.Kind == KindService {
			return set.Service == q.Name
		}
		_, inElection := ElectionIndex{set.Name: len(set.Shards)}.ElectionOf(q.Name)
		ownsLock := q.Kind == KindLock && inElection
		return set.Name == q.Name || ownsLock
	})
	elections := NewElectionIndex(s.Shards)
	if q.Kind != KindService {
		elections = allElections(s)
	}
	concerns := func(lock string) bool {
		name, inElection := elections.ElectionOf(lock)
		if q.Kind == KindService {
			return inElection
		}
		return lock == q.Name || name == q.Name
	}
	s.Locks.Locks = filterSlice(s.Locks.Locks, func(l api.Lock) bool { return concerns(l.Name) })
	s.History.Runs = filterSlice(s.History.Runs, func(r api.Run) bool { return concerns(r.Name) })
	s.Jobs = filterSlice(s.Jobs, func(j api.Job) bool { return concerns(j.Name) })
	return s
}

// filterSlice returns a copy of list with the items for which f is true.
func filterSlice[T any](list []T, f func(T) bool) []T {
	out := []T{}
	for _, item := range list {
		if f(item) {
			out = append(out, item)
		}
	}
	return out
}

// newDetail returns the Detail of s, which must be a result of narrowToSubject.
func newDetail(s Snapshot, b timelineBuilder) Detail {
	q := s.Query
	d := Detail{
		Kind: q.Kind, Noun: string(q.Kind), Name: sanitize(q.Name), State: "left",
		Problems: problemsOfSubject(s.Status, q), Facts: []Fact{}, Tables: []Table{},
	}
	switch q.Kind {
	case KindMember:
		d.fillMember(s, b)
	case KindService:
		d.fillService(s)
	case KindElection:
		d.fillElection(s, b)
	case KindLock:
		d.fillLock(s, b)
	case KindOutages:
		d.fillOutages(s)
	}
	return d
}

func (d *Detail) fillMember(s Snapshot, b timelineBuilder) {
	name := s.Query.Name
	now := s.Status.AsOf
	f := newFilter(s.Query.Filter)
	d.Command = sanitize(hint.Line("peer members %s", name))
	d.JSON = apiPath("/v1/members", name)
	d.Summary = "this agent knows no member of that name"
	named := filterSlice(s.Members.Members, func(m api.Member) bool { return m.Name == name })
	if len(named) > 0 {
		// If several members have this name, prefer one that is alive.
		firstAlive := slices.IndexFunc(named, func(m api.Member) bool { return m.State == api.StateAlive })
		m := named[max(0, firstAlive)]
		row := memberRow(m, s.Status, now)
		d.State = row.State
		d.Summary = sanitize(describe.State(m.State, m.Cause, m.Addr)) + " for " + row.Since.Text
		if m.Draining {
			d.Summary += ", " + sanitize(describe.WithDrainReason("draining", m.DrainReason))
		} else if row.OutOfRotation {
			d.Summary += ", out of rotation"
		}
		d.addFact("gossip address", m.Addr)
		if row.rttMS >= 0 {
			d.addFact("round trip", row.RTT)
		}
		d.addFact("version", m.Version)
		if m.Flaps > 0 {
			d.addFact("recovered after being suspect or failed", plural(m.Flaps, "time"))
		}
		d.addFact("tags", formatPairs(m.Tags))
	}
	d.addOutages(s)
	var rows []Row
	for _, g := range s.Services.Services {
		for _, i := range g.Instances {
			if i.Node == name {
				rows = append(rows, instanceRow(linkCell(KindService, g.Name), g.Name, i))
			}
		}
	}
	d.addInstances("Service", f, rows)
	d.addRuns(b, filterSlice(s.History.Runs, func(r api.Run) bool { return r.Node == name }))
}

func (d *Detail) fillService(s Snapshot) {
	name := s.Query.Name
	d.Command = sanitize(hint.Line("peer services %s", name))
	d.JSON = apiPath("/v1/services", name)
	d.Summary = "no host announces this service"
	if p := s.ServicesProblem; p != nil {
		d.Summary = sanitize(p.Error())
	}
	for _, g := range filterSlice(s.Services.Services, func(g api.ServiceGroup) bool { return g.Name == name }) {
		row := serviceRow(g, nil)
		d.State = row.State
		d.Summary = strings.TrimSuffix(row.Rotation+", "+row.Note, ", ")
		var rows []Row
		for _, i := range g.Instances {
			rows = append(rows, instanceRow(linkCell(KindMember, i.Node), name, i))
		}
		d.addInstances("Host", newFilter(s.Query.Filter), rows)
	}
}

// instanceRow returns the row for instance i of service. firstCell links to
// the instance's service or host.
func instanceRow(firstCell Cell, service string, i api.ServiceInstance) Row {
	words, kind := instanceCondition(i)
	if len(words) == 0 {
		words = []string{cmp.Or(string(i.Health), "in rotation")}
	}
	id := i.ID
	if id == service {
		id = ""
	}
	reason, command := checkFailureReason(service, i)
	why := Cell{Text: sanitize(reason), Command: sanitize(command)}
	return Row{
		Key:   service + " " + i.Node + " " + i.ID,
		State: map[string]string{styleUnhealthy: "failed", styleStandby: "suspect", styleHealthy: "alive"}[kind],
		Cells: []Cell{
			firstCell, textCell(id), textCell(addrOf(i)), textCell(strings.Join(words, ", ")), why,
			textCell(strconv.Itoa(weight(i))), textCell(strings.TrimSpace(strings.Join(i.Tags, " ") + " " + formatPairs(i.Meta))),
		},
	}
}

// addInstances adds the table of instances, unhealthy ones first. firstHeading is the heading of
// its first column.
func (d *Detail) addInstances(firstHeading string, f filter, rows []Row) {
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(stateOrder[a.State], stateOrder[b.State]), compareNatural(a.Key, b.Key))
	})
	d.addTable("Instances", f, []string{firstHeading, "ID", "Address", "Health", "Why", "Weight", "Tags and meta"}, rows)
}

func (d *Detail) fillElection(s Snapshot, b timelineBuilder) {
	d.Command = sanitize(hint.Line("peer shards %s", s.Query.Name))
	d.JSON = apiPath("/v1/shards", s.Query.Name)
	d.State, d.Summary = b.summarizeElection(b.withoutCandidates(s.Query.Name))
	if u := s.Status.Expected.Unknown; u != nil && slices.Contains(u.Names, s.Query.Name) {
		d.State = "suspect"
		d.Summary = describeUnknown(u, s.Query.Name)
	}
	for _, set := range s.Shards.Elections {
		d.State, d.Summary = b.summarizeElection(set)
		d.addFact("announced as the service", set.Service)
		d.addShards(s, set)
	}
	d.addRuns(b, s.History.Runs)
}

// addShards adds a table of the election's shards: the owner of each, and the holder and waiters
// of its lock in Redis.
func (d *Detail) addShards(s Snapshot, set api.ShardSet) {
	locks := map[int]api.Lock{}
	for _, l := range s.Locks.Locks {
		if _, shard := splitShardLock(l.Name); l.Name != set.Name {
			locks[shard] = l
		} else if len(set.Shards) == 1 {
			locks[0] = l
		}
	}
	var rows []Row
	for _, shard := range set.Shards {
		l := locks[shard.Shard]
		owner := textCell("no owner")
		since := ""
		fence := ""
		if shard.Node != "" {
			owner = linkCell(KindMember, shard.Node)
			fence = strconv.FormatUint(shard.Fence, 10)
		}
		if shard.Since != nil {
			since = formatDuration(s.Status.AsOf.Sub(*shard.Since))
		}
		holder := ""
		if l.Holder != nil {
			holder = strings.TrimSuffix(l.Holder.Node+": "+describeProcess(l.Holder, time.Time{}), ": ")
		}
		var waiters []string
		for _, w := range l.Waiters[:min(len(l.Waiters), maxWaiters)] {
			waiters = append(waiters, describeWaiter(w))
		}
		if more := len(l.Waiters) - maxWaiters; more > 0 {
			waiters = append(waiters, strconv.Itoa(more)+" more")
		}
		number := strconv.Itoa(shard.Shard)
		if len(set.Shards) == 1 {
			number = ""
		}
		rows = append(rows, Row{Key: number, State: iconOf(shard.WorkState), Cells: []Cell{
			textCell(number), owner, textCell(string(shard.WorkState)), textCell(since), textCell(fence), textCell(holder), textCell(strings.Join(waiters, "; ")),
		}})
	}
	slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(stateOrder[a.State], stateOrder[b.State]) })
	title := "Shards"
	if len(set.Shards) == 1 {
		title = "Leader"
	}
	d.addTable(title, newFilter(s.Query.Filter), []string{"Shard", "Owner", "State", "For", "Fence", "Lock held by", "Waiting, in order"}, rows)
}

func (d *Detail) fillLock(s Snapshot, b timelineBuilder) {
	d.Command = sanitize(hint.Line("peer history %s", s.Query.Name))
	d.JSON = apiPath("/v1/history", s.Query.Name) // a free lock has nothing but its history
	if slices.ContainsFunc(s.Locks.Locks, func(l api.Lock) bool { return l.Name == s.Query.Name }) {
		d.JSON = apiPath("/v1/locks", s.Query.Name)
	}
	d.State = "freed"
	d.Summary = "not held"
	var holders []string
	for _, l := range s.Locks.Locks {
		for _, h := range l.Holds() {
			if h.Released {
				d.Summary = "finished on " + sanitize(h.Node) + "; the lock is kept by --at-least"
				continue
			}
			holders = append(holders, h.Node)
		}
	}
	switch {
	case s.LocksProblem != nil:
		d.Summary = "its holder is not known"
	case len(holders) == 1:
		d.State = "held"
		d.Summary = "held by " + sanitize(holders[0])
	case len(holders) > 1:
		d.State = "held"
		d.Summary = plural(len(holders), "holder")
	}
	if state, note := newHostStates(s.Members).worstTrouble(holders); state != "" {
		d.State = state
		d.Summary += note
	}
	d.addRuns(b, s.History.Runs)
	d.showStateOfWork(s, b)
}

// showStateOfWork puts the agent's verdict first on the page of a lock that belongs to a job or an election.
func (d *Detail) showStateOfWork(s Snapshot, b timelineBuilder) {
	name := s.Query.Name
	job := slices.IndexFunc(s.Jobs, func(j api.Job) bool { return j.Name == name })
	running := slices.IndexFunc(s.History.Runs, func(r api.Run) bool { return r.Name == name && r.Outcome == api.RunRunning })
	switch u := s.Status.Expected.Unknown; {
	case job >= 0:
		d.addFact("its lock", d.Summary)
		d.Noun = "job"
		d.State = b.iconOfWork(name, s.Jobs[job].State)
		d.Summary = b.jobNote(s.Jobs[job])
		d.addFact("called by peer cron on", describe.Hosts(s.Jobs[job]))
		for i, w := range s.Jobs[job].Warnings {
			d.Problems = append(d.Problems, warningRow(i, w))
		}
	case u != nil && slices.Contains(u.Names, name):
		d.State = "suspect"
		d.Summary = describeUnknown(u, name)
	case running >= 0:
		if state, note := b.stateOfRun(s.History.Runs[running]); isProblem(state) && !isProblem(d.State) {
			d.State = state
			d.Summary += note
		}
	}
}

// addRuns adds a table of runs. On the page of a lock or a member it leaves out the column that
// would only repeat the page's name.
func (d *Detail) addRuns(b timelineBuilder, runs []api.Run) {
	var rows []Row
	for _, r := range runs {
		name := Cell{}
		host := Cell{}
		took := ""
		if r.Name != b.query.Name || b.query.Kind == KindMember {
			name = linkCell(KindLock, r.Name)
		}
		if b.query.Kind != KindMember {
			host = linkCell(KindMember, r.Node)
		}
		if r.Outcome == api.RunRunning {
			took = formatDuration(b.now.Sub(r.Started))
		} else if r.Ended != nil {
			took = formatDuration(r.Ended.Sub(r.Started))
		}
		state, note := b.stateOfRun(r)
		rows = append(rows, Row{
			Key: r.Name + " " + r.Node + " " + r.Started.Format(time.RFC3339Nano), State: state,
			Cells: []Cell{
				textCell(r.Started.UTC().Format("2 Jan 15:04:05")), name, host, textCell(took), textCell(describeOutcome(r) + note), textCell(endReason(r)),
				textCell(strconv.FormatUint(r.Fence, 10)),
			},
		})
	}
	d.addTable("Runs", newFilter(b.query.Filter), []string{"Started, UTC", "Lock", "Host", "For", "Outcome", "Reason", "Fence"}, rows)
}

// formatPairs returns the entries of m as KEY=VALUE, sorted and separated by spaces.
func formatPairs(m map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, " ")
}
