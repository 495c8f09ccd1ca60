package web_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/internal/base/hint"
)

// runBetween returns a run whose start and end are given in minutes before asOf.
func runBetween(name, node string, from, to float64, outcome api.RunOutcome, code int, reason string) api.Run {
	before := func(minutes float64) time.Time { return asOf.Add(-time.Duration(minutes * float64(time.Minute))) }
	r := api.Run{Name: name, Node: node, Fence: uint64(10000 - from), Started: before(from), Outcome: outcome, Reason: reason}
	if outcome != api.RunRunning && outcome != api.RunVanished {
		r.Ended = new(before(to))
	}
	if outcome == api.RunExited {
		r.ExitCode = &code
	}
	return r
}

func forced(r api.Run, how api.ForcedStop) api.Run {
	r.ForcedStop = how
	return r
}

func owner(shard int, r api.Run) api.Shard {
	return api.Shard{Shard: shard, Node: r.Node, Fence: r.Fence, Since: &r.Started, WorkState: api.WorkRunning}
}

// unowned returns a shard without an owner.
func unowned(shard int) api.Shard { return api.Shard{Shard: shard, WorkState: api.WorkUnowned} }

func candidate(node string, owned int) api.ShardHost {
	return api.ShardHost{Node: node, State: api.StateAlive, Owned: owned}
}

// describeWork describes a Timeline: each bar with its start and its width in percent.
func describeWork(w web.Timeline) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%s %s: %s; from %s\n", w.State, w.Name, w.Note, w.Axis[0].Text)
	for _, l := range w.Lanes {
		fmt.Fprintf(&out, "%s %s (%s)", l.State, l.Name, l.Note)
		for _, b := range l.Bars {
			fmt.Fprintf(&out, " %s:%s+%s", b.Kind, strings.Split(b.X, ".")[0], strings.Split(b.Width, ".")[0])
		}
		out.WriteString("\n")
	}
	for _, e := range w.Incidents {
		out.WriteString(e.At.Text + " " + e.Text + "\n")
	}
	return out.String()
}

func TestTimelinesShowRunsAndGapsInOwnership(t *testing.T) {
	leads := runBetween("cron", "c", 15, 0, api.RunRunning, 0, "")
	var nightly []api.Run
	for _, day := range []float64{7, 6, 5, 3, 2} {
		nightly = append(nightly, runBetween("nightly", "a", day*1440, day*1440-5, api.RunExited, 0, ""))
	}
	for _, tt := range []struct {
		name string
		set  api.ShardSet
		runs []api.Run
		want string
	}{
		{
			"a drain, and a lost lock",
			api.ShardSet{Name: "cron", Shards: []api.Shard{owner(0, leads)}, Hosts: []api.ShardHost{candidate("b", 0), candidate("c", 1)}},
			[]api.Run{leads, runBetween("cron", "b", 45, 30, api.RunLost, 0, "Redis is away"), runBetween("cron", "a", 60, 45, api.RunYielded, 0, "drained")},
			`alive cron: c leads, 2 candidates; from 1 h ago
left no owner (earlier) gap:50+25
left a (no longer a candidate) run:0+25
left b (standby) run:25+25 cross:49+0
alive c (leads) running:75+25
11:30:00 b lost its lock: Redis is away
11:30:00 no owner for 15 min
11:15:00 a yielded: drained
`,
		},
		{
			"a power loss, and a leader that records nothing",
			api.ShardSet{Name: "cron", Shards: []api.Shard{owner(0, leads)}, Hosts: []api.ShardHost{{Node: "a", State: api.StateFailed}, candidate("c", 1)}},
			[]api.Run{runBetween("cron", "a", 60, 0, api.RunVanished, 0, "")},
			`alive cron: c leads, 2 candidates; from 1 h ago
left no owner (earlier) gap:75+0
failed a (host failed) unknown:0+75 cross:74+0
alive c (leads) running:75+25
by 11:45:00 a vanished: it never reported an end
`,
		},
		{
			"a host with a shard is cut off",
			api.ShardSet{
				Name: "mail", Hosts: []api.ShardHost{candidate("c", 2)},
				Shards: []api.Shard{owner(0, runBetween("mail/0", "c", 15, 0, api.RunRunning, 0, "")), owner(1, runBetween("mail/1", "c", 60, 0, api.RunRunning, 0, ""))},
			},
			[]api.Run{runBetween("mail/0", "a", 60, 0, api.RunVanished, 0, "")},
			`alive mail: 2 shards, 1 candidate; from 1 h ago
left no owner (earlier) gap:75+0
left a (no longer a candidate) unknown:0+75 cross:74+0
alive c (owns 2) run:0+75 running:75+25
by 11:45:00 a vanished: it never reported an end (shard 0)
`,
		},
		{
			"shards that nobody can run",
			api.ShardSet{
				Name: "mail", State: api.WorkUnowned,
				Shards: []api.Shard{unowned(0), unowned(1), owner(2, runBetween("mail/2", "a", 60, 0, api.RunRunning, 0, ""))}, Unowned: []int{0, 1},
				Hosts:     []api.ShardHost{{Node: "a", State: api.StateAlive, Owned: 1, Ineligible: "failing", Reason: "exit 3"}},
				Conflicts: []api.ShardConflict{{Node: "c", Shards: 4}},
			},
			[]api.Run{runBetween("mail/0", "a", 60, 30, api.RunExited, 3, ""), runBetween("mail/1", "a", 60, 30, api.RunExited, 3, "")},
			`failed mail: unowned; 2 of 3 shards without an owner; from 1 h ago
failed no owner (now: shards 0–1) gap:50+50
suspect a (owns 1, not eligible: exit 3) run:0+50 running:50+50 cross:49+0
suspect c (disagrees: wants 4 shards)
11:30:00 a exit 3 (shards 0–1)
11:30:00 no owner for 30 min (shards 0–1)
`,
		},
		{
			"a kill, and stopped background processes",
			api.ShardSet{},
			[]api.Run{
				forced(runBetween("backup", "b", 30, 15, api.RunExited, 0, ""), api.ForcedBackground),
				forced(runBetween("backup", "a", 60, 45, api.RunYielded, 0, "drained"), api.ForcedKill),
			},
			`alive backup: exit 0, 15 min ago; its background processes were stopped; from 1 h ago
warn a (yielded, 45 min ago) run:0+25
alive b (exit 0, 15 min ago) run:50+25
11:15:00 a yielded: drained; killed because it did not stop in time
`,
		},
		{
			"a command under a plain lock has failed",
			api.ShardSet{},
			[]api.Run{runBetween("backup", "b", 30, 29, api.RunExited, 2, ""), runBetween("backup", "a", 60, 54, api.RunExited, 0, "")},
			`left backup: exit 2, 29 min ago; not a watched job; from 1 h ago
alive a (exit 0, 54 min ago) run:0+10
failed b (exit 2, 29 min ago) failed:50+1 cross:51+0
11:31:00 b exit 2
`,
		},
		{
			"a run whose end is unknown",
			api.ShardSet{},
			[]api.Run{runBetween("backup", "a", 60, 0, api.RunVanished, 0, "")},
			`left backup: began 1 h ago and vanished; not a watched job; from 1 h ago
failed a (began 1 h ago and vanished) unknown:0+0 cross:0+0
after 11:00:00 a vanished: it never reported an end
`,
		},
		{
			"a success that was kept longer than the failures after it",
			api.ShardSet{Name: "cron", Shards: []api.Shard{owner(0, leads)}, Hosts: []api.ShardHost{candidate("c", 1)}},
			[]api.Run{leads, runBetween("cron", "c", 60, 45, api.RunExited, 0, "")},
			`alive cron: c leads, 1 candidate; from 1 h ago
alive c (leads) run:0+25 running:75+25
`,
		},
		{
			"a nightly job that is left out",
			api.ShardSet{},
			nightly,
			`failed nightly: overdue; exit 0 on a, 1 d 23 h ago; last success 1 d 23 h ago; from 8 d ago
suspect no run (overdue) gap:75+24
alive a (exit 0, 1 d 23 h ago) run:12+0 run:25+0 run:37+0 run:62+0 run:75+0
`,
		},
	} {
		var jobs []api.Job
		if last := tt.runs[len(tt.runs)-1]; last.Name == "nightly" {
			jobs = []api.Job{{Name: "nightly", State: api.WorkOverdue, Problem: api.RunOverdue, LastRun: &last, LastSuccess: last.Ended}}
		}
		tt.set.State = cmp.Or(tt.set.State, api.WorkRunning)
		v := web.NewView(web.Snapshot{
			Status:  api.Status{AsOf: asOf},
			Jobs:    jobs,
			Shards:  api.Shards{Elections: slices.DeleteFunc([]api.ShardSet{tt.set}, func(s api.ShardSet) bool { return s.Name == "" })},
			History: api.History{Runs: tt.runs},
		})
		if all := append(v.Elections.Rows, v.Jobs.Rows...); len(all) != 1 {
			t.Errorf("%s: the page has %d timelines, want 1", tt.name, len(all))
		} else if got := describeWork(all[0]); got != tt.want {
			t.Errorf("%s: the timeline is\n%swant\n%s", tt.name, got, tt.want)
		}
	}
}

// An agent that has started in an outage of Redis reads the history during the pause of the locks, but no watched jobs.
func TestFailedRunIsUnknownUntilTheWatchedJobsAreRead(t *testing.T) {
	s := web.Snapshot{Status: api.Status{AsOf: asOf}, History: api.History{Runs: []api.Run{runBetween("backup", "b", 30, 29, api.RunExited, 2, "")}}}
	s.Status.Expected.Unknown = &api.Unknown{AgeMS: 5000}
	row := web.NewView(s).Jobs.Rows[0]
	if row.State != "suspect" || !strings.HasPrefix(row.Note, "unknown") || strings.Contains(row.Note, "not a watched job") {
		t.Errorf("the job is %s with the note %q, want suspect and unknown", row.State, row.Note)
	}
}

// crowdedSnapshot returns 1,000 members that run web and share the 1,024 shards of mail. There is
// also one unrelated lock.
func crowdedSnapshot() web.Snapshot {
	s := largeSnapshot(1000)
	mail := api.ShardSet{Name: "mail", State: api.WorkRunning}
	service := api.ServiceGroup{Name: "web"}
	s.Locks.Locks = []api.Lock{{Name: "nightly", Holder: &api.LockHolder{Node: s.Members.Members[7].Name}}}
	s.History.Runs = nil
	for _, m := range s.Members.Members {
		mail.Hosts = append(mail.Hosts, candidate(m.Name, 1))
		service.Instances = append(service.Instances, api.ServiceInstance{ID: "web", Node: m.Name, State: api.StateAlive, Eligible: true})
	}
	for i := range 1024 {
		term := runBetween(fmt.Sprint("mail/", i), mail.Hosts[i%1000].Node, float64(i%50+1), 0, api.RunRunning, 0, "")
		mail.Shards = append(mail.Shards, owner(i, term))
		s.History.Runs = append(s.History.Runs, term)
		s.Locks.Locks = append(s.Locks.Locks, api.Lock{Name: term.Name, Holder: &api.LockHolder{Node: term.Node}})
	}
	mail.Hosts[900].State = api.StateFailed
	s.Shards.Elections = []api.ShardSet{mail}
	s.Services.Services = []api.ServiceGroup{service}
	return s
}

func TestPageStaysShortForALargeCluster(t *testing.T) {
	s := crowdedSnapshot()
	v := web.NewView(s)
	if l := v.Locks; len(l.Rows) != 1 || l.Total != "1 lock; 1024 more in elections" {
		t.Errorf(`the lock table has %d rows and the Total text %s; want 1 row and "1 lock; 1024 more in elections"`, len(l.Rows), l.Total)
	}
	if e := v.Elections.Rows[0]; len(e.Lanes) != 8 || e.Lanes[0].Name != "host-0900.example.com" || e.More != "and 992 more" {
		t.Errorf("the timeline has %d host rows starting with %s, and the note %s; want 8 rows starting with host-0900, and 992 more", len(e.Lanes), e.Lanes[0].Name, e.More)
	}
	s.Query = web.Query{Kind: web.KindElection, Name: "mail"}
	v = web.NewView(s)
	if shards := v.Detail.Tables[0]; shards.Note != "200 of 1024; use the filter to find the rest" || shards.Rows[10].Cells[0].Text != "10" {
		t.Errorf(`shard table note = %s, row 10 = %+v; want a note that says "200 of 1024", and shard 10 in row 10`, shards.Note, shards.Rows[10])
	}
	if raw, err := json.Marshal(v); err != nil || len(raw) > 250_000 {
		t.Errorf("the view of the election has %d bytes: %v; want at most 250000", len(raw), err)
	}
}

// Members are sorted before the list is truncated for the page.
func TestMemberListIsSortedBeforeTruncation(t *testing.T) {
	s := crowdedSnapshot()
	s.Members.Members[500].State = api.StateFailed
	for order, want := range map[string]string{"": "host-0500", "name": "host-0000", "-name": "host-0999", "-rtt": "host-0999", "rtt": "host-0500"} {
		s.Query.Sort = order
		m := web.NewView(s).Members
		if !strings.HasPrefix(m.Rows[0].Name, want) || m.Total != "200 of 1000 members; use the filter to find the rest" {
			t.Errorf("sorted by %q: first member = %s, total = %s; want %s first and 200 of 1000 members", order, m.Rows[0].Name, m.Total, want)
		}
	}
}

func TestFilterAppliesToAllPageSections(t *testing.T) {
	s := crowdedSnapshot()
	for filter, want := range map[string]string{
		"HOST-0007":      "1 of 1000 members, 1 lanes, 1 instances, 1 locks, 0 events",
		"host-0999":      "1 of 1000 members, 1 lanes, 1 instances, 0 locks, 0 events", // not shown without a filter
		"mail host-099":  "0 of 1000 members, 8 lanes, 0 instances, 0 locks, 0 events",
		"nothing at all": "0 of 1000 members, 0 lanes, 0 instances, 0 locks, 0 events",
	} {
		s.Query.Filter = filter
		v := web.NewView(s)
		var lanes, instances int
		for _, e := range v.Elections.Rows {
			lanes += len(e.Lanes)
		}
		for _, r := range v.Services.Rows {
			instances += len(r.Instances)
		}
		if got := fmt.Sprintf("%s, %d lanes, %d instances, %d locks, %d events", v.Members.Total, lanes, instances, len(v.Locks.Rows), len(v.Events)); got != want {
			t.Errorf("filter %s: the page shows %s, want %s", filter, got, want)
		}
	}
}

func TestDetailPagesDescribeTheSelectedItem(t *testing.T) {
	critical := func(node string, local *api.LocalService) api.ServiceInstance {
		return api.ServiceInstance{ID: "web", Node: node, Addr: "10.0.0.1", Port: 80, State: api.StateAlive, Health: api.HealthCritical, Local: local}
	}
	term := runBetween("cron", "a", 15, 0, api.RunRunning, 0, "")
	s := web.Snapshot{
		Status:  api.Status{AsOf: asOf},
		Members: api.Members{Members: []api.Member{{Name: "a", State: api.StateAlive, Since: asOf.Add(-time.Hour), Draining: true, DrainReason: "new kernel"}}},
		Services: api.Services{Services: []api.ServiceGroup{{Name: "web", Instances: []api.ServiceInstance{
			critical("b", nil),
			critical("a", &api.LocalService{Check: &api.CheckStatus{Kind: api.CheckTCP, Target: "10.0.0.1:80", Output: "refused"}}),
		}}}},
		Shards: api.Shards{Elections: []api.ShardSet{{Name: "cron", State: api.WorkRunning, Shards: []api.Shard{owner(0, term)}, Hosts: []api.ShardHost{candidate("a", 1)}}}},
		Locks: api.Locks{Locks: []api.Lock{
			{Name: "cron", Holder: &api.LockHolder{Node: "a", PID: 7, Command: "crond"}, Waiters: []api.LockWaiter{{Node: "b"}}},
			{Name: "deploy", Holder: &api.LockHolder{Node: "b"}},
		}},
		History: api.History{Runs: []api.Run{term, runBetween("deploy", "b", 30, 29, api.RunLost, 0, "released by force")}},
	}
	for _, tt := range []struct {
		kind       web.Kind
		name, want string
	}{
		{web.KindMember, "a", `alive for 1 h, draining (new kernel); 1 timelines, 0 locks; peer members a
Instances: web | 10.0.0.1:80 | critical | tcp check 10.0.0.1:80: refused | 1
Runs: 24 Nov 11:45:00 | cron | 15 min | running | 9985`},
		{web.KindService, "web", `0 of 2 in rotation; 0 timelines, 0 locks; peer services web
Instances: a | 10.0.0.1:80 | critical | tcp check 10.0.0.1:80: refused | 1
Instances: b | 10.0.0.1:80 | critical | to see why, open the status page on b or run this there: peer services --local web | 1`},
		{web.KindElection, "cron", `a leads, 1 candidate; 1 timelines, 0 locks; peer shards cron
Leader: a | running | 15 min | 9985 | a: crond, pid 7 | b
Runs: 24 Nov 11:45:00 | a | 15 min | running | 9985`},
		{web.KindLock, "deploy", `held by b; 1 timelines, 1 locks; peer history deploy
Runs: 24 Nov 11:30:00 | b | 1 min | lost its lock | released by force | 9970`},
		{web.KindMember, "a; reboot", "this agent knows no member of that name; 0 timelines, 0 locks; " + hint.Line("peer members %s", "a; reboot")},
	} {
		s.Query = web.Query{Kind: tt.kind, Name: tt.name}
		v := web.NewView(s)
		var got strings.Builder
		fmt.Fprintf(&got, "%s; %d timelines, %d locks; %s", v.Detail.Summary, len(v.Elections.Rows)+len(v.Jobs.Rows), len(v.Locks.Rows), v.Detail.Command)
		for _, table := range v.Detail.Tables {
			for _, r := range table.Rows {
				var cells []string
				for _, c := range r.Cells {
					cells = append(cells, strings.TrimSpace(c.Text+" "+c.Command))
				}
				got.WriteString("\n" + table.Key + ": " + strings.Join(cells, " | "))
			}
		}
		if got.String() != tt.want {
			t.Errorf("the detail page of %s %s shows\n%s\nwant\n%s", tt.kind, tt.name, got.String(), tt.want)
		}
	}
	s.Query = web.Query{}
	if got := web.NewView(s).Services.Rows[0].FailureReason; got != "a: tcp check 10.0.0.1:80: refused" {
		t.Errorf(`FailureReason = %q, want it to describe the refused TCP check on host "a"`, got)
	}
}

func TestTimelinesWithProblemsOrMatchingHostsStartExpanded(t *testing.T) {
	election := func(name string, standby api.ShardHost, state api.WorkState) api.ShardSet {
		term := runBetween(name, "host-a", 15, 0, api.RunRunning, 0, "")
		return api.ShardSet{Name: name, State: state, Shards: []api.Shard{owner(0, term)}, Hosts: []api.ShardHost{candidate("host-a", 1), standby}}
	}
	s := web.Snapshot{
		Status: api.Status{AsOf: asOf},
		Shards: api.Shards{Elections: []api.ShardSet{
			election("healthy", candidate("host-b", 0), api.WorkRunning),
			election("leaderless", candidate("host-b", 0), api.WorkUnowned),
			election("no-standby", api.ShardHost{Node: "host-b", State: api.StateAlive, Ineligible: api.IneligibleFailing}, api.WorkRunning),
		}},
		Jobs: []api.Job{{Name: "failing", State: api.WorkFailed}},
		History: api.History{Runs: []api.Run{
			runBetween("failing", "host-a", 30, 29, api.RunExited, 1, ""),
			runBetween("recovered", "host-a", 30, 29, api.RunExited, 1, ""),
			runBetween("recovered", "host-c", 20, 19, api.RunExited, 0, ""),
		}},
	}
	for query, want := range map[web.Query]string{
		{}:                    "leaderless no-standby failing",
		{Filter: "recovered"}: "",
		{Filter: "host-c"}:    "recovered", // only its lanes show the match
		{Kind: web.KindElection, Name: "healthy"}: "healthy",
		{Kind: web.KindLock, Name: "recovered"}:   "recovered",
		{Kind: web.KindMember, Name: "host-c"}:    "",
	} {
		s.Query = query
		v := web.NewView(s)
		var open []string
		for _, row := range slices.Concat(v.Elections.Rows, v.Jobs.Rows) {
			if row.Open {
				open = append(open, row.Name)
			}
		}
		if got := strings.Join(open, " "); got != want {
			t.Errorf("query %+v: expanded timelines = %q, want %q", query, got, want)
		}
	}
	s.Query = web.Query{Filter: "recovered"}
	if got := web.NewView(s).Jobs.Rows[0].Latest; got != "11:31:00 host-a exit 1" {
		t.Errorf("Latest = %q, want the earlier failure at 11:31:00", got)
	}
}

func TestMemberRowCollapsesManyElectedServicesIntoOneTag(t *testing.T) {
	elected := func(name string, health api.ServiceHealth) api.Service {
		return api.Service{Name: name, Health: health, Meta: map[string]string{"shard": "0", "fence": "1"}}
	}
	s := web.Snapshot{Members: api.Members{Members: []api.Member{{
		Name: "a", State: api.StateAlive, Tags: map[string]string{"zone": "z1"},
		Services: []api.Service{{Name: "api"}, elected("cron", ""), elected("db", api.HealthCritical), elected("mail", ""), elected("sync", "")},
	}}}}
	for filter, want := range map[string]string{
		"":     "api, 3 elected services, db critical, zone=z1",
		"mail": "api, cron: elected, db critical, mail: elected, sync: elected, zone=z1",
	} {
		s.Query.Filter = filter
		var tags []string
		for _, tag := range web.NewView(s).Members.Rows[0].Tags {
			tags = append(tags, tag.Text)
		}
		if got := strings.Join(tags, ", "); got != want {
			t.Errorf("filter %q: member tags = %s, want %s", filter, got, want)
		}
	}
}

func TestJSONLinkOfAnIdleJobLeadsToItsHistory(t *testing.T) {
	for name, want := range map[string]string{"idle": "/v1/history/idle", "busy": "/v1/locks/busy"} {
		v := web.NewView(web.Snapshot{
			Query: web.Query{Kind: web.KindLock, Name: name},
			Locks: api.Locks{Locks: []api.Lock{{Name: "busy", Holder: &api.LockHolder{Node: "a"}}}},
		})
		if v.Detail.JSON != want {
			t.Errorf("the JSON link of %s = %s, want %s", name, v.Detail.JSON, want)
		}
	}
}

func TestTermsOfAnElectionAreNeverShownAsAJob(t *testing.T) {
	term := runBetween("mail/1", "a", 10, 0, api.RunRunning, 0, "")
	running := api.ShardSet{Name: "mail", State: api.WorkRunning, Shards: []api.Shard{owner(0, term), owner(1, term)}, Hosts: []api.ShardHost{candidate("a", 2)}}
	stopped := []api.ShardSet{{Name: "mail", State: api.WorkNoCandidates}}
	for _, tt := range []struct {
		name     string
		query    web.Query
		sets     []api.ShardSet
		recorded []api.ShardSet
		want     string
	}{
		{name: "no candidates for a moment", want: "left: no known candidates"},
		{name: "no candidates for long", recorded: stopped, want: "failed: no_candidates; no known candidates"},
		{name: "the election's page", query: web.Query{Kind: web.KindElection, Name: "mail"}, want: "left: no known candidates"},
		{name: "a member's page", query: web.Query{Kind: web.KindMember, Name: "a"}, want: "left: no known candidates"},
		{name: "a shard's lock page", query: web.Query{Kind: web.KindLock, Name: "mail/1"}, sets: []api.ShardSet{running}, want: "alive: 2 shards, 1 candidate"},
	} {
		v := web.NewView(web.Snapshot{
			Query: tt.query, Status: api.Status{AsOf: asOf}, RecordedShards: tt.recorded, Shards: api.Shards{Elections: tt.sets},
			History: api.History{Runs: []api.Run{term}}, RecordedElections: web.ElectionIndex{"mail": api.MaxShards},
		})
		if len(v.Jobs.Rows) != 0 || len(v.Elections.Rows) != 1 {
			t.Errorf("%s: the page has %d jobs and %d elections, want only one election", tt.name, len(v.Jobs.Rows), len(v.Elections.Rows))
			continue
		}
		if row := v.Elections.Rows[0]; row.State+": "+row.Note != tt.want {
			t.Errorf("%s: the election is shown as %q, want %q", tt.name, row.State+": "+row.Note, tt.want)
		}
	}
}

func TestForgottenWorkIsGreyAndKeepsItsSection(t *testing.T) {
	failure := func(name string, minutesAgo float64, forgottenAs string) api.Run {
		r := runBetween(name, "a", minutesAgo, minutesAgo-1, api.RunExited, 143, "")
		r.ForgottenAs = forgottenAs
		return r
	}
	v := web.NewView(web.Snapshot{Status: api.Status{AsOf: asOf}, History: api.History{Runs: []api.Run{
		failure("again", 5, ""), failure("again", 10, "leader"), failure("export", 10, "periodic"),
		failure("cron", 10, "leader"), failure("cron", 20, ""), failure("mail/0", 10, "shard"), failure("mail/1", 10, "shard"),
	}}})
	if got, want := statesOf(v.Jobs), []string{"left again", "left export"}; !slices.Equal(got, want) {
		t.Errorf("jobs = %q, want %q", got, want)
	}
	if got, want := statesOf(v.Elections), []string{"left cron", "left mail"}; !slices.Equal(got, want) {
		t.Errorf("elections = %q, want %q", got, want)
	}
}

// statesOf returns the state and the name of each row.
func statesOf(list web.TimelineList) (rows []string) {
	for _, row := range list.Rows {
		rows = append(rows, row.State+" "+row.Name)
	}
	return rows
}
