package clienttest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// These scripts return what the page says.
const (
	headline   = `document.querySelector("h1").textContent`
	timelines  = `[...document.querySelectorAll("li.work > .name")].map((e) => e.dataset.state + " " + e.innerText)`
	aboutRedis = `[...document.querySelectorAll('.facts [data-key="redis"] dd > bdi, .list .what')].map((e) => e.innerText).join(", ")`
)

func TestStatusPageTellsTheTruth(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	b := browser(t)
	open := func(t *testing.T, a *fakeAgent, query string) context.Context {
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url+query))
		t.Cleanup(func() { c.assertNone(t) })
		return ctx
	}
	wantTimelines := func(t *testing.T, ctx context.Context, want ...string) {
		t.Helper()
		if got := eval[[]string](t, ctx, timelines); !slices.Equal(got, want) {
			t.Errorf("timelines = %q, want %q", got, want)
		}
	}

	t.Run("numbered jobs are not shards", func(t *testing.T) {
		a := newFakeAgent()
		a.addExit("backup/1", 7, 2*time.Minute)
		a.addExit("backup/2", 0, time.Minute)
		a.addExit("backup", 0, time.Minute)
		wantTimelines(t, open(t, a, ""), "failed backup/1", "alive backup", "alive backup/2")
		wantTimelines(t, open(t, a, "?lock=backup"), "alive backup")
	})

	t.Run("work on a failed host is not green", func(t *testing.T) {
		a := newFakeAgent()
		a.addWork("cron", "backup", "b")
		a.addWork("mail", "report", "c")
		a.setState("b", "failed")
		ctx := open(t, a, "")
		wantTimelines(t, ctx, "failed cron", "alive mail", "failed backup", "alive report")
		if got := eval[int](t, ctx, `document.querySelectorAll('.lanes [data-state="failed"]').length`); got != 2 {
			t.Errorf("%d lanes are marked as failed, want those of host b in cron and backup", got)
		}
		for _, query := range []string{"?election=cron", "?lock=backup"} {
			if eval[bool](t, open(t, a, query), `document.querySelector('main [data-state="alive"]') !== null`) {
				t.Errorf("%s shows something as alive, want only its failed host", query)
			}
		}
	})

	t.Run("a leader on a dead host is never green", func(t *testing.T) {
		a := newFakeAgent()
		a.addWork("cron", "backup", "c")
		a.history.Runs = nil
		ctx := open(t, a, "")
		wantTimelines(t, ctx, "alive cron")
		leader := a.shards.Elections[0].Shards[0]
		// The lease passes through these steps: gossip drops the claim, and the agent then reads it from Redis.
		for i, step := range []struct {
			member string
			shard  api.Shard
			want   string
		}{{"suspect", api.Shard{}, "failed"}, {"suspect", leader, "suspect"}, {"failed", leader, "failed"}} {
			set := api.ShardSet{Name: "cron", Shards: []api.Shard{step.shard}, Hosts: []api.ShardHost{
				{Node: "b", State: api.StateAlive}, {Node: "c", State: api.State(step.member)},
			}}
			if step.shard.Node == "" {
				set.Unowned = []int{0}
			}
			a.setState("c", step.member)
			a.change(func(a *fakeAgent) {
				a.shards.Elections = []api.ShardSet{set}
				a.status.Cluster.Label = fmt.Sprint(i)
			})
			a.emit("updated", "a step")
			waitFor(t, ctx, "a refresh", fmt.Sprintf(`document.querySelector(".cluster bdi").textContent === "%d"`, i))
			wantTimelines(t, ctx, step.want+" cron")
		}
	})

	t.Run("suspended work is listed with its reason, and is not red", func(t *testing.T) {
		a := newFakeAgent()
		ctx := open(t, a, "")
		const reason = "<b>new</b> `disks`"
		a.change(func(a *fakeAgent) {
			a.status.Suspensions = []api.Suspension{{Name: "backup", By: "root on a"}, {Name: "cron", By: "root on a", Reason: reason}}
			a.jobs.Jobs = []api.Job{{Name: "backup", Suspension: &a.status.Suspensions[0]}}
			a.shards.Elections = []api.ShardSet{{Name: "cron", Shards: []api.Shard{{}}, Unowned: []int{0}, Hosts: []api.ShardHost{{Node: "b", State: api.StateAlive}}}}
		})
		a.emit("updated", "suspended")
		waitFor(t, ctx, "the reason as plain text", fmt.Sprintf(`document.querySelector("#suspensions:not([hidden])")?.innerText.includes(%q)`, reason))
		wantTimelines(t, ctx, "left cron", "left backup")
		for _, query := range []string{"", "?election=cron", "?lock=backup"} {
			if eval[bool](t, open(t, a, query), `document.querySelector('main [data-state="failed"]:not([data-zero])') !== null`) {
				t.Errorf("%q shows something as failed", query)
			}
		}
	})

	t.Run("a failed job comes before failed locks, and a link leads to the rest", func(t *testing.T) {
		a := newFakeAgent()
		for i := range 22 {
			a.addExit(fmt.Sprint("lock-", i), 1, time.Hour)
		}
		a.addExit("recent", 1, time.Minute)
		a.addExit("watched", 1, 2*time.Hour)
		a.status.Expected.Problems = []api.ExpectedName{{Name: "watched", Problem: api.RunFailed}}
		ctx := open(t, a, "")
		if got := eval[[]string](t, ctx, timelines); len(got) != 20 || got[0] != "failed watched" || got[1] != "failed recent" {
			t.Errorf("timelines = %q, want 20 that begin with watched and recent", got)
		}
		run(t, ctx, chromedp.Click(chromedp.CSS("#jobs .rest a")), chromedp.WaitVisible(chromedp.CSS(`[data-key="lock-21"]`)))
		waitFor(t, ctx, "all jobs", timelines+`.length === 24`)
	})

	t.Run("the headline changes when the agent stops", func(t *testing.T) {
		s, url := serveReal(t, newFakeAgent())
		ctx, _ := openTab(t, b) // refused connections are expected
		// With a frozen clock and no polls, only the failure itself can change the headline.
		run(t, ctx, withoutPolls(), chromedp.Navigate(url), chromedp.Evaluate[chromedp.Void](`{ const at = Date.now(); Date.now = () => at; void 0 }`))
		waitFor(t, ctx, "a first view", `performance.getEntriesByType("resource").some((e) => e.name.endsWith("/page.json"))`)
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		waitFor(t, ctx, "the new headline", headline+` === "The cluster's state is unknown"`)
	})

	t.Run("nothing calls a failing Redis healthy", func(t *testing.T) {
		a := newFakeAgent()
		a.status.Checks = []api.Check{{Name: "redis", Status: api.CheckPass, Text: "Redis is reachable"}}
		ctx := open(t, a, "")
		waitFor(t, ctx, "a healthy Redis", aboutRedis+` === "up, redis pass"`)
		a.change(func(a *fakeAgent) { a.historyErr = api.KindRedis.Problem("Redis did not respond in time", "") })
		waitFor(t, ctx, "the failed read", aboutRedis+` === "failing, redis warn" && `+headline+` === "The cluster needs attention"`)
		a.change(func(a *fakeAgent) {
			a.historyErr = nil
			a.status.Warnings = []api.Warning{{Code: warning.RedisPassword}}
		})
		waitFor(t, ctx, "the wrong password", aboutRedis+` === "refuses logins, redis warn"`)
	})

	t.Run("the headline names the worst problem and counts the rest", func(t *testing.T) {
		a := newFakeAgent()
		a.status.Services.Degraded = []api.DegradedService{{Name: "api", Instances: 5, InRotation: 1}}
		a.status.Warnings = []api.Warning{{Code: warning.PacketsLost}, {Code: warning.RedisPassword}}
		const want = "The cluster is healthy, but this host cannot log in to Redis (and 2 more problems)"
		if got := eval[string](t, open(t, a, ""), headline); got != want {
			t.Errorf("headline = %q, want %q", got, want)
		}
	})

	t.Run("a span may be given in days", func(t *testing.T) {
		a := newFakeAgent()
		a.addExit("backup", 0, time.Minute)
		for query, want := range map[string]string{"7d": "7 d ago", "30+d": "30 d ago", "1d12h": "1 d 12 h ago"} {
			if got := eval[string](t, open(t, a, "?span="+query), `document.querySelector(".axis li").textContent`); got != want {
				t.Errorf("with span=%s the axis begins with %q, want %q", query, got, want)
			}
		}
	})

	t.Run("long names fit, and are shown in full", func(t *testing.T) {
		for width, host := range map[int64]string{390: strings.Repeat("h", 57), 1280: strings.Repeat("h", 100)} {
			a := longNamesAgent(host)
			_, url := serveReal(t, a)
			ctx, c := openTab(t, b)
			run(t, ctx, chromedp.EmulateViewport(width, 800))
			for _, view := range []string{"", "?member=" + host, "?service=web", "?election=nightly-backup-leader", "?lock=nightly-backup-db"} {
				run(t, ctx, chromedp.Navigate(url+view))
				overflowing := eval[[]string](t, ctx, `[...document.querySelectorAll("html, .scroll, .name a, .holder a, #services .tags li")]
					.filter((e) => e.scrollWidth > e.clientWidth && e.clientWidth > 0).map((e) => e.localName + " " + e.innerText.slice(0, 40))`)
				if len(overflowing) > 0 {
					t.Errorf("%.30q at %d px: these are cut off or scroll sideways: %q", view, width, overflowing)
				}
			}
			c.assertNone(t)
		}
	})
}

// addExit records a run of name on host a that ended with status, ago before now.
func (a *fakeAgent) addExit(name string, status int, ago time.Duration) {
	ended := a.status.AsOf.Add(-ago)
	a.history.Runs = append(a.history.Runs, api.Run{
		Name: name, Node: "a", Started: ended.Add(-time.Second), Ended: &ended, Outcome: api.RunExited, ExitCode: &status,
	})
}

// addWork makes host lead an election, and run a job.
func (a *fakeAgent) addWork(election, job, host string) {
	since := a.status.AsOf.Add(-time.Minute)
	a.shards.Elections = append(a.shards.Elections, api.ShardSet{
		Name: election, Shards: []api.Shard{{Node: host, Fence: 1, Since: &since}},
		Hosts: []api.ShardHost{{Node: host, State: api.StateAlive, Owned: 1}},
	})
	a.history.Runs = append(a.history.Runs, api.Run{Name: job, Node: host, Started: since, Outcome: api.RunRunning})
}

// longNamesAgent returns an agent called host, which appears in every part of the page.
func longNamesAgent(host string) *fakeAgent {
	a := newFakeAgent()
	a.status.Node.Name = host
	a.members.Members[0].Name = host
	a.members.Members[1].Name = "gke-production-europe-default-pool-1a2b3c4d-x7k2"
	a.members.Members[2].Name = "gke-production-europe-default-pool-1a2b3c4d-q9m5"
	a.services = twoServices()
	a.services.Services[1].Instances[0].Node = host
	a.addWork("nightly-backup-leader", "nightly-backup-db", host)
	a.addExit("nightly-backup-files", 1, time.Minute)
	for _, name := range []string{"nightly-backup-db", "nightly-backup-leader"} {
		a.locks.Locks = append(a.locks.Locks, api.Lock{
			Name: name, Fence: 1795521600000000, TTLMS: 15000, Holder: &api.LockHolder{Node: host, PID: 4242, Command: "backup.sh"},
			Waiters: []api.LockWaiter{{Node: host, PID: 4343, Position: 1}},
		})
	}
	a.emit("joined", host+" joined")
	return a
}
