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
	"github.com/peerhq/peer/internal/app/describe"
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
		wantTimelines(t, open(t, a, ""), "alive backup", "alive backup/2", "left backup/1")
		wantTimelines(t, open(t, a, "?lock=backup"), "alive backup")
	})

	t.Run("unconfirmed work is not green", func(t *testing.T) {
		a := newFakeAgent()
		a.addWork("cron", "backup", "b")
		a.addWork("mail", "report", "c")
		a.shards.Elections[0].State = api.WorkUnconfirmed
		a.shards.Elections[0].Shards[0].WorkState = api.WorkUnconfirmed
		a.jobs.Jobs[0].State = api.WorkUnconfirmed
		a.jobs.Jobs[0].Unconfirmed = "its lease has not been renewed"
		ctx := open(t, a, "")
		wantTimelines(t, ctx, "suspect cron", "alive mail", "suspect backup", "alive report")
		if got := eval[int](t, ctx, `document.querySelectorAll('.lanes [data-state="suspect"]').length`); got != 2 {
			t.Errorf("%d lanes are marked as suspect, want those of host b in cron and backup", got)
		}
		for _, query := range []string{"?election=cron", "?lock=backup"} {
			if eval[bool](t, open(t, a, query), `document.querySelector('main [data-state="alive"]') !== null`) {
				t.Errorf("%s shows something as alive, want nothing", query)
			}
		}
	})

	t.Run("suspended work is listed with its reason, and is not red", func(t *testing.T) {
		a := newFakeAgent()
		ctx := open(t, a, "")
		const reason = "<b>new</b> `disks`"
		a.change(func(a *fakeAgent) {
			a.status.Suspensions = []api.Suspension{{Name: "backup", By: "root on a"}, {Name: "cron", By: "root on a", Reason: reason}}
			a.jobs.Jobs = []api.Job{{Name: "backup", State: api.WorkSuspended, Suspension: &a.status.Suspensions[0]}}
			a.shards.Elections = []api.ShardSet{{
				Name: "cron", State: api.WorkSuspended, Shards: []api.Shard{{WorkState: api.WorkSuspended}}, Unowned: []int{0},
				Hosts: []api.ShardHost{{Node: "b", State: api.StateAlive}},
			}}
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
		a.addExit("watched", 1, 2*time.Hour)
		a.jobs.Jobs = []api.Job{{Name: "watched", State: api.WorkFailed}}
		a.status.Expected.Problems = []api.ExpectedName{{Name: "watched", Problem: api.RunFailed}}
		ctx := open(t, a, "")
		if got := eval[[]string](t, ctx, timelines); len(got) != 20 || got[0] != "failed watched" || got[1] != "left lock-0" {
			t.Errorf("timelines = %q, want 20 that begin with watched and a grey lock-0", got)
		}
		run(t, ctx, chromedp.Click(chromedp.CSS("#jobs .rest a")), chromedp.WaitVisible(chromedp.CSS(`[data-key="lock-21"]`)))
		waitFor(t, ctx, "all jobs", timelines+`.length === 23`)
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
		for _, code := range []string{warning.RedisPassword, warning.ServiceDegraded, warning.PacketsLost} {
			a.status.Verdict.Problems = append(a.status.Verdict.Problems, describe.Raise(code, "api", "", ""))
		}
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
		Name: election, State: api.WorkRunning, Shards: []api.Shard{{Node: host, Fence: 1, Since: &since, WorkState: api.WorkRunning}},
		Hosts: []api.ShardHost{{Node: host, State: api.StateAlive, Owned: 1}},
	})
	running := api.Run{Name: job, Node: host, Fence: 2, Started: since, Outcome: api.RunRunning}
	a.history.Runs = append(a.history.Runs, running)
	a.jobs.Jobs = append(a.jobs.Jobs, api.Job{Name: job, State: api.WorkRunning, Running: &running})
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
