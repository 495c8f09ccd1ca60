package web_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

var asOf = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

// snapshot returns a cluster snapshot with every untrusted string set to s.
func snapshot(s string) web.Snapshot {
	ago := asOf.Add(-90 * time.Second)
	ms := 0.5
	advice := strings.ReplaceAll(s, "`", "'") + " `" + strings.ReplaceAll(s, "`", "'") + "`"
	return web.Snapshot{
		Status: api.Status{
			AsOf:        asOf,
			Verdict:     api.Verdict{Text: s, Problems: []api.StatusProblem{{Kind: api.SubjectMember, Subject: s, Text: s + "1", Outage: true}}},
			Node:        api.StatusNode{Name: s, Instance: s, Addr: s, HTTPAddr: s, Version: s, Mode: "dev", State: api.Phase(s), StartedAt: ago},
			Cluster:     api.StatusCluster{Label: s, Size: 3, Alive: 1, Encrypted: true, KeyFingerprint: s, Seeds: []api.StatusSeed{{Addr: s, LastError: s}, {Addr: s, LastOKAt: &ago}}, Unseen: []api.StatusUnseen{{Name: s, Addr: s, AbsentMS: 3000, Since: ago}}},
			Locks:       api.StatusLocks{Backend: api.LockBackend{Kind: "redis", Addr: s, LastError: s, LatencyMS: &ms}},
			Checks:      []api.Check{{Name: s, Status: api.CheckResult(s), Text: advice}},
			Warnings:    []api.Warning{{Code: s, Text: s, Fix: advice}},
			Events:      api.StatusEvents{Seq: 1},
			Suspensions: []api.Suspension{{Name: s + "-e", Reason: s, By: s}},
		},
		Jobs: []api.Job{{
			Name: s + "-w", Schedule: s, TimeZone: s, Problem: api.RunProblem(s + "1"), NextDue: &ago,
			LastRun: &api.Run{Node: s, Outcome: api.RunOutcome(s + "1")}, Suspension: &api.Suspension{Reason: s, By: s},
		}},
		Members: api.Members{Members: []api.Member{
			{Name: s, Instance: s, Addr: s, State: api.State(s), Cause: api.Cause(s + "1"), Since: ago, Version: s, RTTMS: &ms, Tags: map[string]string{s: s}, Services: []api.Service{{Name: s, Health: api.ServiceHealth(s)}}},
			{Name: s, Self: true, State: "alive"},
		}},
		Services: api.Services{Services: []api.ServiceGroup{{Name: s, Instances: []api.ServiceInstance{
			{Node: s, ID: s + "-2", Addr: s, Health: api.ServiceHealth(s), State: api.State(s), Draining: true, DrainReason: s},
			{Node: s, ID: s + "-3", Addr: s, Health: "passing", State: "alive", Draining: true, DrainReason: s},
		}}}},
		Locks: api.Locks{Locks: []api.Lock{
			{Name: s, Holder: &api.LockHolder{Node: s, Command: s, Since: &ago}, Waiters: []api.LockWaiter{{Node: s}}},
			{Name: s},
		}},
		Shards: api.Shards{Elections: []api.ShardSet{{
			Name: s + "-e", Service: s, Shards: []api.Shard{{Node: s, Since: &ago}},
			Hosts: []api.ShardHost{{Node: s, State: "alive", Ineligible: api.Ineligibility(s), Reason: s}},
		}}},
		History: api.History{Runs: []api.Run{
			{Name: s + "-e", Node: s, Fence: 1, Started: ago, Ended: &ago, Outcome: api.RunLost, Reason: s},
			{Name: s + "-j", Node: s, Started: ago, Ended: &ago, Outcome: api.RunOutcome(s + "1"), Reason: s},
		}},
		Events:  []api.Event{{Seq: 1, Type: api.EventType(s), At: ago, Text: s}},
		Outages: api.Outages{SeenBy: s, Outages: []api.Outage{{Name: s, Start: ago, Cause: api.OutageCause(s + "1"), End: api.OutageEnd(s + "1")}}},
	}
}

var newPage = sync.OnceValues(web.New)

func render(t testing.TB, s web.Snapshot) string {
	t.Helper()
	p, err := newPage()
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := p.Render(&b, web.NewView(s)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// renderAll renders the overview and each kind of detail page for snapshot(s).
func renderAll(t testing.TB, s string) []string {
	t.Helper()
	var out []string
	for _, q := range []web.Query{
		{},
		{Kind: web.KindMember, Name: s},
		{Kind: web.KindService, Name: s},
		{Kind: web.KindElection, Name: s + "-e"},
		{Kind: web.KindLock, Name: s + "-j"},
		{Kind: web.KindOutages},
	} {
		snap := snapshot(s)
		snap.Query = q
		out = append(out, render(t, snap))
	}
	return out
}

var ownLink = regexp.MustCompile(`^(#|\./$|\./[^/\\])`)

// htmlStructure lists a document's elements and attribute names. Untrusted text must never change
// them.
func htmlStructure(t testing.TB, doc string) []string {
	t.Helper()
	root, err := html.Parse(strings.NewReader(doc))
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for n := range root.Descendants() {
		if n.Type == html.TextNode && strings.ContainsAny(n.Data, "\a\x1b\u200b\u202e\ufeff") {
			t.Errorf("%q contains an unescaped invisible character", n.Data)
		}
		if n.Type != html.ElementNode {
			continue
		}
		var s strings.Builder
		s.WriteString(n.Data)
		for _, a := range n.Attr {
			s.WriteString(" " + a.Key)
			if a.Key == "href" && !ownLink.MatchString(a.Val) {
				t.Errorf("the page links to %q, want only its own URLs", a.Val)
			}
		}
		out = append(out, s.String())
	}
	return out
}

func FuzzRender(f *testing.F) {
	for _, s := range []string{"x", "<script>alert(1)</script>", `"><img src=x onerror=y>`, "javascript:alert(1)", "' onclick='x", "{{.}}", "</title>", "-->", "\x00\xff\u202e\n", "/../../x", "]]>", "</template>", "a `b` c"} {
		f.Add(s)
	}
	want := htmlStructure(f, strings.Join(renderAll(f, "a"), ""))
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, s string) {
		if s == "" || s == "alive" || s == "left" || s == "suspect" || s == "failed" || s == "unseen" {
			return // these values legitimately change the page
		}
		got := htmlStructure(t, strings.Join(renderAll(t, s), ""))
		if !reflect.DeepEqual(got, want) {
			for i := range got {
				if i >= len(want) || got[i] != want[i] {
					t.Fatalf("input %q changes the page's HTML structure: element %d is %q", s, i, got[i])
				}
			}
			t.Fatalf("with the input %q the page has %d HTML elements, want %d", s, len(got), len(want))
		}
	})
}

func TestHiddenCharactersAreShown(t *testing.T) {
	page := strings.Join(renderAll(t, "a\u202eb\u200bc\x07d\u00a0e\nf\ufeffg"), "")
	for _, r := range "\u202e\u200b\x07\ufeff" {
		if n := strings.Count(visibleText(page), string(r)); n > 0 {
			t.Errorf("%q is on the page %d times, want it escaped", r, n)
		}
	}
	if !strings.Contains(page, `a\u{202e}b\u{200b}c\u{7}d`) {
		t.Error("the page does not show the hidden characters as escapes")
	}
}

// visibleText returns the text of a page without its attributes.
func visibleText(page string) string { return regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, "") }

func TestMemberTableShowsStateAndListsFailedMembersFirst(t *testing.T) {
	s := snapshot("x")
	s.Status.Node.Version = "1.0"
	ms := 1500.0
	s.Members.Members = []api.Member{
		{Name: "z", State: "left", Cause: "left", Version: "0.9", HeartbeatAgeMS: 99},
		{Name: "a", State: "alive", Self: true, Eligible: true, Version: "1.0", HeartbeatAgeMS: 5, RTTMS: &ms, Since: asOf.Add(-75 * time.Second)},
		{Name: "c", State: "suspect", Cause: "overdue", HeartbeatAgeMS: 2500, Version: "1.0"},
		{Name: "b", State: "alive", Eligible: false, Cause: "conflict", Version: "1.1", HeartbeatAgeMS: 300, RTTMS: &ms},
		{Name: "d", State: "suspect", Cause: "unreachable", Addr: "10.0.0.4:7946", HeartbeatAgeMS: 300},
		{Name: "e", State: "suspect", Cause: "deaf", HeartbeatAgeMS: 300},
		{Name: "y", State: "failed", Cause: "crashed", HeartbeatAgeMS: 61000},
	}
	var got strings.Builder
	for _, m := range web.NewView(s).Members.Rows {
		got.WriteString(fmt.Sprintf("%s %s cause=%s self=%v skew=%v held=%v rtt=%s\n", m.Name, m.State, m.Cause, m.Self, m.VersionDiffers, m.OutOfRotation, m.RTT))
	}
	const want = `y failed cause=crashed self=false skew=false held=false rtt=–
c suspect cause=overdue self=false skew=false held=false rtt=–
d suspect cause=unreachable at 10.0.0.4:7946 self=false skew=false held=false rtt=–
e suspect cause=receives no packets self=false skew=false held=false rtt=–
a alive cause= self=true skew=false held=false rtt=–
b alive cause=conflict self=false skew=true held=true rtt=1.5 s
z left cause= self=false skew=false held=false rtt=–
`
	if got.String() != want {
		t.Errorf("member rows:\n%swant\n%s", got.String(), want)
	}
}

func TestNamesAreSortedInNaturalOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	names := []string{"web-10", "web-2", "db", "web-02", "web-1b", "web-1", "web-", "web-99999999999999999999", "Web-3", "10", "9"}
	const want = "9 10 Web-3 db web- web-1 web-1b web-02 web-2 web-10 web-99999999999999999999"
	for range 20 { // the result must not depend on the input order
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		s := web.Snapshot{}
		for _, n := range names {
			s.Members.Members = append(s.Members.Members, api.Member{Name: n, State: api.StateAlive})
			s.Status.Cluster.Unseen = append(s.Status.Cluster.Unseen, api.StatusUnseen{Name: n})
			s.Services.Services = append(s.Services.Services, api.ServiceGroup{Name: n})
			s.Locks.Locks = append(s.Locks.Locks, api.Lock{Name: n})
		}
		v := web.NewView(s)
		got := map[string][]string{}
		for i := range names {
			got["members"] = append(got["members"], v.Members.Rows[i].Name)
			got["unseen"] = append(got["unseen"], v.Members.Unseen[i].Name)
			got["services"] = append(got["services"], v.Services.Rows[i].Name)
			got["locks"] = append(got["locks"], v.Locks.Rows[i].Name)
		}
		for table, names := range got {
			if got := strings.Join(names, " "); got != want {
				t.Fatalf("table %s: name order = %s, want %s", table, got, want)
			}
		}
	}
}

// The page counts and lists remembered members that have not been seen, and explains how to forget
// them.
func TestPageListsUnseenMembers(t *testing.T) {
	s := snapshot("x")
	s.Members.Members = s.Members.Members[:1]
	s.Status.Cluster.Unseen = []api.StatusUnseen{{Name: "n4", Addr: "10.0.0.4:7946", AbsentMS: 75000}}
	v := web.NewView(s)
	if c := v.Counts[len(v.Counts)-1]; c.State != "not seen" || c.N != "1" || v.Members.Alone {
		t.Errorf("member counts = %+v, Alone = %v; want 1 member in state \"not seen\" and Alone false", v.Counts, v.Members.Alone)
	}
	if page := visibleText(render(t, s)); !strings.Contains(page, "n4 at 10.0.0.4:7946, absent for 1 min 15 s") || !strings.Contains(page, "peer forget NAME") {
		t.Error("the page lacks the unseen member n4 or the peer forget hint")
	}
	s.Status.Cluster.Unseen = nil
	if v := web.NewView(s); len(v.Counts) != 4 || v.Members.Unseen == nil || len(v.Members.Unseen) != 0 {
		t.Errorf("without unseen members: counts %+v, unseen %+v; want 4 counts and an empty non-nil list", v.Counts, v.Members.Unseen)
	}
}

// The table of services says which instances are in rotation, and why the others are not.
func TestServiceTableExplainsWhyInstancesAreOutOfRotation(t *testing.T) {
	with := func(node string, change func(*api.ServiceInstance)) api.ServiceInstance {
		i := api.ServiceInstance{Node: node, ID: "web", Addr: "fd00::1", Port: 80, State: api.StateAlive, Eligible: true, Health: api.HealthPassing, Weight: 1}
		change(&i)
		return i
	}
	healthy := func(*api.ServiceInstance) {}
	unchecked := func(i *api.ServiceInstance) { i.Health = "" }
	warns := func(i *api.ServiceInstance) { i.Health = api.HealthWarning }
	critical := func(i *api.ServiceInstance) {
		i.Eligible = false
		i.Health = api.HealthCritical
	}
	drains := func(i *api.ServiceInstance) {
		i.Eligible = false
		i.Draining = true
		i.DrainReason = "new kernel"
	}
	for _, tt := range []struct {
		name      string
		instances []api.ServiceInstance
		want      string
	}{
		{"all well", []api.ServiceInstance{with("a10", healthy), with("a9", healthy)}, "alive 2 of 2 in rotation (): a9, a10"},
		{"one", []api.ServiceInstance{with("a", unchecked)}, "alive 1 of 1 in rotation (no health check): a"},
		{"by weight", []api.ServiceInstance{
			with("a", func(i *api.ServiceInstance) {
				i.Weight = 3
				i.ID = "web-2"
			}), with("b", unchecked), with("c", warns),
		}, "suspect 2 of 3 in rotation (percentages by weight, 1 without a health check): c warning!, a (web-2) 75 %, b 25 %"},
		{"all kinds", []api.ServiceInstance{
			with("a", healthy),
			with("b", drains),
			with("c", critical),
			with("d", func(i *api.ServiceInstance) {
				i.Eligible = false
				i.State = api.StateFailed
			}),
			with("e", func(i *api.ServiceInstance) { i.Eligible = false }),
			with("f", func(i *api.ServiceInstance) { drains(i); critical(i) }),
		}, "suspect 1 of 6 in rotation (): c critical!!, d host failed!!, e name conflict!!, f draining (new kernel) critical!!, b draining (new kernel)!, a"},
		{
			"only those that warn are left",
			[]api.ServiceInstance{with("a", warns), with("b", warns), with("c", critical)},
			"suspect 2 of 3 in rotation (): c critical!!, a warning!, b warning!",
		},
		{"damped", []api.ServiceInstance{with("a", func(i *api.ServiceInstance) {
			i.State = api.StateSuspect
			i.Damped = true
		})}, "alive 1 of 1 in rotation (): a host damped: a last resort!"},
		{"drained", []api.ServiceInstance{with("a", drains)}, "left 0 of 1 in rotation (): a draining (new kernel)!"},
		{"down", []api.ServiceInstance{with("a", drains), with("b", critical)}, "failed 0 of 2 in rotation (): b critical!!, a draining (new kernel)!"},
		{"many", slices.Repeat([]api.ServiceInstance{with("a", healthy)}, 300), "alive 300 of 300 in rotation (): a" + strings.Repeat(", a", 15) + ", and 284 more"},
	} {
		r := web.NewView(web.Snapshot{Services: api.Services{Services: []api.ServiceGroup{{Name: "web", Instances: tt.instances}}}}).Services.Rows[0]
		var instances []string
		for _, i := range r.Instances {
			instances = append(instances, i.Text+map[string]string{"unwell": "!!", "standby": "!"}[i.Kind])
			if i.Kind != "more" && !strings.HasPrefix(i.Title, "[fd00::1]:80, ") {
				t.Errorf("%s: the instance's Title = %s, want it to start with the instance's address", tt.name, i.Title)
			}
		}
		if got := fmt.Sprintf("%s %s (%s): %s", r.State, r.Rotation, r.Note, strings.Join(instances, ", ")); got != tt.want {
			t.Errorf("%s: row of the service table:\ngot  %s\nwant %s", tt.name, got, tt.want)
		}
	}
	v := web.NewView(web.Snapshot{ServicesProblem: api.NewProblem(503, api.KindNotJoined, "this peer is starting", "wait")}).Services
	if !strings.Contains(v.Problem, "this peer is starting") || v.Fix[0].Text != "wait" || v.Empty || v.Total != "" {
		t.Errorf("services before the join = %+v, want only the problem and its fix", v)
	}
}

// The services that are down come first.
func TestDownServicesAreListedFirst(t *testing.T) {
	group := func(name string, eligible, draining bool) api.ServiceGroup {
		return api.ServiceGroup{Name: name, Instances: []api.ServiceInstance{{ID: name, Node: "a", State: api.StateAlive, Eligible: eligible, Draining: draining}}}
	}
	var got []string
	for _, r := range web.NewView(web.Snapshot{Services: api.Services{Services: []api.ServiceGroup{
		group("a", false, true), group("b", true, false), group("c", false, false),
	}}}).Services.Rows {
		got = append(got, r.Name)
	}
	if want := []string{"c", "b", "a"}; !slices.Equal(got, want) {
		t.Errorf("service order = %q, want %q", got, want)
	}
}

// The page shows how long a damped member must wait to return to rotation.
func TestPageShowsTimeUntilFlappingMemberReturnsToRotation(t *testing.T) {
	s := web.Snapshot{Status: api.Status{Node: api.StatusNode{State: api.PhaseAlive, DampedMS: 28000}}}
	want := web.Fact{Key: "state", Value: "alive", Note: "in rotation again after 28 s without trouble"}
	if got := web.NewView(s).Agent; !slices.Contains(got, want) {
		t.Errorf("agent facts = %+v, want them to include %+v", got, want)
	}
}

// The headline is one short statement, followed by a limited number of reasons.
func TestHeadlineIsShortAndLimitsReasons(t *testing.T) {
	var failed []string
	for i := range 40 {
		failed = append(failed, fmt.Sprintf("h%d failed", i))
	}
	for _, c := range []struct {
		size           int
		reasons, below []string
		want           string
	}{
		{3, nil, nil, "The cluster is healthy"},
		{1, nil, nil, "This agent runs alone"},
		{1, []string{"no seed answers"}, []string{"no seed answers"}, "The cluster needs attention"},
		{3, failed[:2], failed[:2], "The cluster needs attention"},
		{41, failed, append(failed[:12:12], "28 more: see below"), "The cluster needs attention"},
	} {
		var problems []api.StatusProblem
		for _, text := range c.reasons {
			problems = append(problems, api.StatusProblem{Kind: api.SubjectMember, Text: text, Outage: true})
		}
		got := web.NewView(web.Snapshot{Status: api.Status{
			Cluster: api.StatusCluster{Size: c.size},
			Verdict: api.Verdict{OK: c.reasons == nil, Text: "what peer status prints; " + strings.Join(c.reasons, "; "), Problems: problems},
		}}).Verdict
		var below []string
		for _, r := range got.Reasons {
			below = append(below, r.Text[0].Text)
		}
		if got.Text != c.want || !slices.Equal(below, c.below) {
			t.Errorf("%d members, %d reasons: headline = %q with the reasons %q, want %q with %q", c.size, len(c.reasons), got.Text, below, c.want, c.below)
		}
	}
}

// The reason that a service is out of rotation is shown as text, not just as a colour.
func TestOutOfRotationReasonIsShownAsText(t *testing.T) {
	s := snapshot("x")
	s.Members.Members = []api.Member{{Name: "a", State: "alive", Services: []api.Service{
		{Name: "plain", Port: 1},
		{Name: "well", Port: 2, Health: "passing"},
		{Name: "warns", Port: 3, Health: "warning"},
		{Name: "sick", Port: 4, Health: "critical"},
		{Name: "drains", Port: 5, Draining: true},
		{Name: "both", Health: "critical", Draining: true},
		{Name: "garbage", Health: "perhaps"},
	}}}
	var got []string
	for _, tag := range web.NewView(s).Members.Rows[0].Tags {
		got = append(got, tag.Kind+": "+tag.Text)
	}
	want := []string{
		"service: plain:1", "service: well:2", "standby: warns:3 warning", "unwell: sick:4 critical",
		"standby: drains:5 draining", "unwell: both critical draining", "unwell: garbage perhaps",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("service tags = %q, want %q", got, want)
	}
}

func TestLockTableShowsHoldersWaitersAndRedisErrors(t *testing.T) {
	s := snapshot("x")
	since := asOf.Add(-12 * time.Minute)
	s.Members.Members = []api.Member{{Name: "b", State: "failed"}, {Name: "a", State: "alive"}}
	s.Locks.Locks = []api.Lock{
		{Name: "deploy/eu", Fence: 18446744073709551615, TTLMS: 15000, ExpiresInMS: 8200, Holder: &api.LockHolder{Node: "b", PID: 7, Command: "make", Since: &since}, Waiters: []api.LockWaiter{{Node: "a", PID: 9, Position: 1}, {Node: "c", Position: 2}}},
		{Name: "w", Waiters: []api.LockWaiter{{Node: "a", Position: 1}}},
	}
	v := web.NewView(s)
	l := v.Locks.Rows[0]
	if l.Node != "b" || l.Process != "make, pid 7, for 12 min" || l.HolderState != "failed" || l.Fence != "18446744073709551615" ||
		l.Remaining != "8.2 s of 15 s" || l.Link != "/?lock=deploy%2Feu" || l.Waiters[0].Text != "a: pid 9" || l.Waiters[1].Text != "c" {
		t.Errorf(`row of the held lock = %+v, want the failed holder "b", 8.2 s left, and the waiters "a" and "c"`, l)
	}
	if l := v.Locks.Rows[1]; l.State != "freed" || l.Node != "nobody yet" || l.Remaining != "–" || l.HolderState != "" {
		t.Errorf("row of a lock with only waiters = %+v, want state freed and no holder", l)
	}
	s.Locks.Locks[0].Shared = true
	s.Locks.Locks[0].Slots = 3
	s.Locks.Locks[0].Holders = []api.LockHold{
		{Node: "a", PID: 5, Fence: 1},
		{Node: "b", PID: 7, Fence: 2, TTLMS: 3000, ExpiresInMS: 2000},
	}
	if r := web.NewView(s).Locks.Rows; len(r) != 3 || r[0].Key == r[1].Key || r[0].Node != "a" || len(r[0].Waiters) != 2 || len(r[1].Waiters) != 0 ||
		r[1].Process != "2 of 3: pid 7" || r[1].Fence != "2" || r[1].HolderState != "failed" || r[1].Remaining != "2.0 s of 3.0 s" {
		t.Errorf("rows with a semaphore = %+v, want one per holder, with the waiters on the first", r)
	}
	s.LocksProblem = api.NewProblem(502, api.KindRedis, "refuses the password", "mend it")
	if l := web.NewView(s).Locks; !strings.Contains(l.Problem, "refuses the password") || l.Fix[0].Text != "mend it" || l.Tone != "bad" || l.Empty || len(l.Rows) != 0 {
		t.Errorf(`lock table during a Redis error = %+v, want the error, its suggested fix and Tone "bad"`, l)
	}
	s.LocksProblem = api.NewProblem(503, api.KindNoRedis, "", "set redis.url")
	if l := web.NewView(s).Locks; l.Tone != "" || l.Problem == "" {
		t.Errorf("lock table without Redis configured = %+v, want an error message with an empty Tone", l)
	}
}

// The page shows a check mark only when the status is healthy.
func TestCheckMarkIsShownOnlyWhenHealthy(t *testing.T) {
	s := snapshot("x")
	if v := web.NewView(s); v.Verdict.State != "bad" || !strings.HasPrefix(v.Title, "✕") || v.Checks[0].State != "fail" ||
		v.Seeds[0].State != "fail" || v.Facts[0].Tone != "bad" || v.Facts[2].Tone != "bad" {
		t.Errorf("page view of an unhealthy agent = %+v, want the health summary, title, check, seed and facts marked as failing", v)
	}
	s.Status.Verdict.OK = true
	if v := web.NewView(s); v.Verdict.State != "ok" || !strings.HasPrefix(v.Title, "✓") {
		t.Errorf("health summary of a healthy agent = %+v, want OK and a check mark in the page title", v.Verdict)
	}
}

func TestJSONHasNoNulls(t *testing.T) {
	raw, err := json.Marshal(web.NewView(web.Snapshot{}))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(raw), "null") {
		t.Errorf("empty view = %s, want no nulls", raw)
	}
}

func TestPageIsAccessible(t *testing.T) {
	for _, page := range renderAll(t, "x") {
		checkAccessible(t, page)
	}
}

func checkAccessible(t *testing.T, page string) {
	t.Helper()
	root, err := html.Parse(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{}
	attr := func(n *html.Node, key string) string {
		for _, a := range n.Attr {
			if a.Key == key {
				return a.Val
			}
		}
		return ""
	}
	live := 0
	landmarks := map[string]bool{}
	for n := range root.Descendants() {
		if n.Type != html.ElementNode {
			continue
		}
		if id := attr(n, "id"); id != "" {
			if ids[id] {
				t.Errorf("duplicate element id %s", id)
			}
			ids[id] = true
		}
		if n.Data == "section" || attr(n, "role") == "region" {
			label := attr(n, "aria-label") + attr(n, "aria-labelledby")
			if label == "" || landmarks[label] {
				t.Errorf("landmark %s has the empty or duplicate label %q", n.Data, label)
			}
			landmarks[label] = true
		}
		if attr(n, "aria-live") != "" {
			live++
		}
		switch n.Data {
		case "html":
			if attr(n, "lang") == "" {
				t.Error("the html element has no lang attribute")
			}
		case "th":
			if attr(n, "scope") == "" {
				t.Error("a <th> element has no scope attribute")
			}
		case "table":
			if n.FirstChild.NextSibling == nil || n.FirstChild.NextSibling.Data != "caption" {
				t.Error("a <table> element has no caption")
			}
		case "input":
			if attr(n, "aria-label") == "" {
				t.Error("an <input> element has no label")
			}
		}
		for _, a := range n.Attr {
			if a.Key == "style" || strings.HasPrefix(a.Key, "on") {
				t.Errorf("a <%s> element has the attribute %s, which the Content-Security-Policy forbids", n.Data, a.Key)
			}
		}
	}
	if live != 1 {
		t.Errorf("the page has %d ARIA live regions, want 1 (the health summary)", live)
	}
	for n := range root.Descendants() {
		if ref := attr(n, "aria-labelledby"); ref != "" && !ids[ref] {
			t.Errorf("aria-labelledby refers to the id %s, which no element has", ref)
		}
	}
}

// Both colour schemes in the style sheet have a contrast ratio of at least 4.5.
func TestColourSchemesHaveEnoughContrast(t *testing.T) {
	css, err := os.ReadFile("assets/style.css")
	if err != nil {
		t.Fatal(err)
	}
	light, rest, _ := strings.Cut(string(css), "@media (prefers-color-scheme: dark)")
	dark, _, _ := strings.Cut(rest, "*, *::before")
	for name, text := range map[string]string{"light": light, "dark": dark} {
		colour := map[string]string{}
		for _, m := range regexp.MustCompile(`--([a-z-]+): #([0-9a-f]{6});`).FindAllStringSubmatch(text, -1) {
			colour[m[1]] = m[2]
		}
		for _, ground := range []string{"paper", "raised", "suspect-wash", "failed-wash"} {
			for _, ink := range []string{"ink", "soft", "accent", "alive", "suspect", "failed", "left"} {
				if colour[ink] == "" || colour[ground] == "" {
					t.Fatalf("colour scheme %s does not define both of the colours %s and %s", name, ink, ground)
				}
				if c := contrast(t, colour[ink], colour[ground]); c < 4.5 {
					t.Errorf("colour scheme %s: text colour %s on background %s has a contrast ratio of %.2f, want at least 4.5", name, ink, ground, c)
				}
			}
		}
	}
}

func TestVersionsAreSortedByNumber(t *testing.T) {
	s := web.Snapshot{}
	s.Query.Sort = "version"
	s.Members.Members = []api.Member{{Name: "a", Version: "v0.10.0"}, {Name: "b", Version: "v0.9.0"}}
	if got := web.NewView(s).Members.Rows[0].Version; got != "v0.9.0" {
		t.Errorf("first version = %s, want v0.9.0", got)
	}
}
