package clienttest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// The first screen is what a small laptop shows without scrolling.
const (
	screenWidth  = 1366
	screenHeight = 768
)

// openTimelines is a script that returns the names of the timelines whose lanes can be seen.
const openTimelines = `[...document.querySelectorAll("li.work")].filter((w) => w.querySelector(".lanes").checkVisibility()).map((w) => w.dataset.key).join()`

var twoOutages = api.Verdict{Problems: []api.StatusProblem{
	{Kind: api.SubjectElection, Subject: "leader-1", Text: "leader-1 has no leader", Outage: true},
	{Kind: api.SubjectMember, Subject: "host-5", Text: "host-5 has failed", Outage: true},
}}

func TestStatusPageShowsKeyFactsWithoutScrolling(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	b := browser(t)

	t.Run("it has the verdict, members, rotation and locks", func(t *testing.T) {
		troubled := smallCluster()
		troubled.setState("host-5", "failed")
		troubled.status.Verdict = twoOutages
		troubled.shards.Elections[0].State = api.WorkStalled
		for _, tt := range []struct {
			agent         *fakeAgent
			verdict, host string
		}{
			{smallCluster(), "The cluster is healthy", "host-5 alive 1 h in rotation"},
			{troubled, "The cluster needs attention", "host-5 failed 1 h out of rotation"},
		} {
			_, url := serveReal(t, tt.agent)
			ctx, c := openTab(t, b)
			run(t, ctx, chromedp.EmulateViewport(screenWidth, screenHeight), chromedp.Navigate(url))
			if n := eval[int](t, ctx, `document.querySelectorAll("li.work").length`); n != 40 {
				t.Fatalf("the page shows %d timelines, want 40", n)
			}
			seen := eval[[]string](t, ctx, `[...document.querySelectorAll("h1, tbody tr")].filter((e) => {
				const box = e.getBoundingClientRect();
				return box.height > 0 && box.right <= innerWidth && box.bottom <= innerHeight;
			}).map((e) => e.innerText.replace(/\s+/g, " ").trim())`)
			for _, want := range []string{
				tt.verdict, "host-1", "host-2 alive 1 h in rotation", "host-3", "host-4", tt.host,
				"backup host-2", "deploy host-2", "migrate host-2",
				"api 5 of 5 in rotation", "cache 5 of 5 in rotation", "web 5 of 5 in rotation",
			} {
				if !slices.ContainsFunc(seen, func(row string) bool { return strings.HasPrefix(row, want) }) {
					t.Errorf("the first screen lacks %q; it has:\n%s", want, strings.Join(seen, "\n"))
				}
			}
			c.assertNone(t)
		}
	})

	t.Run("each problem links to its row", func(t *testing.T) {
		a := smallCluster()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url))
		a.change(func(a *fakeAgent) {
			a.status.Verdict = twoOutages
			a.status.Elections.Stalled = []api.StalledElection{{Name: "leader-1", Text: "leader-1 has no leader"}}
			a.status.Services.Degraded = []api.DegradedService{{Name: "api", Instances: 5, InRotation: 1}}
		})
		a.emit("updated", "three problems")
		waitFor(t, ctx, "the problems", `document.querySelector(".reasons").innerText.includes("api: 1 of 5 instances in rotation")`)
		for i, name := range []string{"leader-1", "host-5", "api"} {
			run(t, ctx, chromedp.Click(chromedp.CSS(fmt.Sprintf(".reasons li:nth-of-type(%d) a", i+1))))
			waitFor(t, ctx, "the row of "+name, fmt.Sprintf(`document.querySelector(":target .name a")?.textContent === %q`, name))
		}
		c.assertNone(t)
	})

	t.Run("a healthy timeline takes one line", func(t *testing.T) {
		_, url := serveReal(t, smallCluster())
		ctx, c := openTab(t, b)
		for _, width := range []int64{screenWidth, 390} {
			run(t, ctx, chromedp.EmulateViewport(width, screenHeight), chromedp.Navigate(url))
			lines := eval[[]float64](t, ctx, `[...document.querySelectorAll("li.work")].map((w) => w.offsetHeight / parseFloat(getComputedStyle(w).lineHeight))`)
			if most := slices.Max(lines); most >= 2 {
				t.Errorf("at %d px a timeline is %.1f lines high, want less than 2", width, most)
			}
		}
		c.assertNone(t)
	})

	t.Run("trouble opens a timeline, and a refresh undoes no click", func(t *testing.T) {
		a := smallCluster()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		toggle := func(name string) {
			run(t, ctx, chromedp.Click(chromedp.CSS(`li.work[data-key="`+name+`"] summary`)))
		}
		expectOpen := func(when, want string) {
			t.Helper()
			a.change(func(a *fakeAgent) { a.status.Cluster.Label = when })
			a.emit("updated", when)
			waitFor(t, ctx, "a refresh", fmt.Sprintf(`document.querySelector(".cluster bdi").textContent === %q`, when))
			if got := eval[string](t, ctx, openTimelines); got != want {
				t.Errorf("%s: expanded timelines = %q, want %q", when, got, want)
			}
		}
		setState := func(state api.WorkState) {
			a.change(func(a *fakeAgent) {
				a.shards.Elections = slices.Clone(a.shards.Elections)
				for i := range 3 {
					a.shards.Elections[i].State = state
				}
			})
		}
		run(t, ctx, chromedp.Navigate(url))
		toggle("leader-2")
		expectOpen("after a click", "leader-2")
		setState(api.WorkUnowned)
		expectOpen("without leaders", "leader-1,leader-2,leader-3")
		toggle("leader-3")
		expectOpen("after a click on an unhealthy one", "leader-1,leader-2")
		setState(api.WorkRunning)
		expectOpen("with leaders again", "leader-2")
		run(t, ctx, chromedp.Click(chromedp.CSS(`#elections .spans > [data-key="1 d"] a`)))
		waitFor(t, ctx, "a day", `document.querySelector("#elections .axis li")?.textContent === "1 d ago"`)
		expectOpen("with another span", "leader-2")
		c.assertNone(t)
	})
}

// smallCluster returns an agent with five members, three services, three locks, 20 jobs and 20
// elections. Every election is led by host-1 and announces a service.
func smallCluster() *fakeAgent {
	a := newFakeAgent()
	since := a.status.AsOf.Add(-time.Hour)
	like := a.members.Members[1]
	a.members.Members = nil
	a.services.Services = []api.ServiceGroup{{Name: "api"}, {Name: "cache"}, {Name: "web"}}
	var candidates []api.ShardHost
	for i := range 5 {
		m := like
		m.Name = fmt.Sprint("host-", i+1)
		m.Self = i == 0
		for j := range a.services.Services {
			g := &a.services.Services[j]
			g.Instances = append(g.Instances, api.ServiceInstance{ID: g.Name, Node: m.Name, State: api.StateAlive, Health: api.HealthPassing, Eligible: true})
			m.Services = append(m.Services, api.Service{Name: g.Name, Port: 8080})
		}
		a.members.Members = append(a.members.Members, m)
		candidates = append(candidates, api.ShardHost{Node: m.Name, State: api.StateAlive})
	}
	for _, name := range []string{"backup", "deploy", "migrate"} {
		a.locks.Locks = append(a.locks.Locks, api.Lock{
			Name: name, Fence: 1795521600000000, TTLMS: 15000, ExpiresInMS: 9000,
			Holder:  &api.LockHolder{Node: "host-2", PID: 4242, Command: name + ".sh", Since: &since},
			Waiters: []api.LockWaiter{{Node: "host-3", PID: 4343, Position: 1}},
		})
	}
	leader := &a.members.Members[0]
	candidates[0].Owned = 1
	for i := range 20 {
		name := fmt.Sprint("leader-", i+1)
		a.shards.Elections = append(a.shards.Elections, api.ShardSet{
			Name: name, State: api.WorkRunning, Service: name, Hosts: candidates,
			Shards: []api.Shard{{Node: leader.Name, Fence: 1, Since: &since, WorkState: api.WorkRunning}},
		})
		leader.Services = append(leader.Services, api.Service{Name: name, Port: 9000, Meta: map[string]string{"shard": "0", "fence": "1"}})
		a.services.Services = append(a.services.Services, api.ServiceGroup{Name: name, Instances: []api.ServiceInstance{
			{ID: name + "/leader", Node: leader.Name, Shards: 1, State: api.StateAlive, Eligible: true},
		}})
		a.history.Runs = append(a.history.Runs, api.Run{
			Name: fmt.Sprint("job-", i+1), Node: "host-3", Started: since, Ended: new(since.Add(time.Minute)), Outcome: api.RunExited, ExitCode: new(0),
		})
	}
	return a
}
