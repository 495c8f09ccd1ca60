package clienttest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// failedBackup returns an agent whose job backup has failed, and has then been locked for maintenance.
func failedBackup() *fakeAgent {
	a := newFakeAgent()
	a.addExit("backup", 0, time.Minute)
	a.history.Runs[0].Maintenance = true
	a.addExit("backup", 3, time.Hour)
	a.jobs.Jobs = []api.Job{{Name: "backup", State: api.WorkFailed, Problem: api.RunFailed, LastRun: &a.history.Runs[1]}}
	a.status.Verdict.Problems = []api.StatusProblem{describe.Raise(warning.JobFailed, "backup", "the job backup has failed", "run `peer job --now backup`")}
	return a
}

func TestStatusPageLeadsToTheCause(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	b := browser(t)
	open := func(t *testing.T, a *fakeAgent, query string) context.Context {
		_, url := serveReal(t, a)
		ctx, _ := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url+query))
		return ctx
	}

	t.Run("a problem links to its job, whose page begins with the state and the fix", func(t *testing.T) {
		ctx := open(t, failedBackup(), "")
		run(t, ctx, chromedp.Click(chromedp.CSS(".warnings a[href]")), chromedp.WaitVisible(chromedp.CSS(".subject")))
		wantText(t, ctx, ".subject .head > p", "failed; exit 3 on a")
		wantText(t, ctx, "#advice code:not(:empty)", "peer job --now backup")
		wantText(t, ctx, `#tables tr[data-state="left"]`, "exit 0 (maintenance)")
		if eval[bool](t, ctx, `document.querySelector('main [data-state="alive"]') !== null`) {
			t.Error("something on the page of a failed job is green, want nothing")
		}
	})

	t.Run("a retry is named, and so is the attempt that succeeds", func(t *testing.T) {
		a := newFakeAgent()
		a.jobs.Jobs = []api.Job{{Name: "sync", State: api.WorkRetrying, Retrying: true, Attempt: 1, Attempts: 3, NextDue: new(a.status.AsOf.Add(time.Hour))}}
		ctx := open(t, a, "")
		wantText(t, ctx, "#jobs summary", "retrying; attempt 1 of 3 has failed, and another follows")
		if eval[bool](t, ctx, `document.querySelector("#jobs").innerText.includes("next run")`) {
			t.Error("the row names the next scheduled time, want only the retry")
		}
		a.change(func(a *fakeAgent) {
			a.jobs.Jobs = []api.Job{{Name: "sync", State: api.WorkOK, Attempt: 2, Attempts: 3}}
		})
		wantText(t, ctx, "#jobs summary", "succeeded at attempt 2 of 3")
	})

	t.Run("the last known failures can be found while Redis is down", func(t *testing.T) {
		a := newFakeAgent()
		a.status.Locks.Backend = api.LockBackend{Kind: api.BackendRedis, LastError: "refused"}
		a.status.Expected.Unknown = &api.Unknown{
			Names: []string{"archive", "backup"}, Problems: []api.ExpectedName{{Name: "backup", Problem: api.RunFailed, Text: "the job backup has failed"}},
		}
		ctx := open(t, a, "?filter=failed")
		waitFor(t, ctx, "only backup", timelines+`.join() === "suspect backup"`)
		run(t, ctx, chromedp.Click(chromedp.CSS(".warnings a[href]")), chromedp.WaitVisible(chromedp.CSS(".subject")))
		wantText(t, ctx, "#advice", "when Redis was last read: the job backup has failed")
	})

	t.Run("long IDs and names leave room for the cause and the waiters", func(t *testing.T) {
		host, lock := strings.Repeat("h", 63), strings.Repeat("l", 100)
		a := newFakeAgent()
		a.services = twoServices()
		web := a.services.Services[1].Instances
		web[0].ID = strings.Repeat("0123456789", 10)
		web[1].ID = web[0].ID[:64]
		web[1].Node = host
		a.locks.Locks = []api.Lock{{
			Name: lock, Fence: 1795521600000000, TTLMS: 300000, ExpiresInMS: 299000, Holder: &api.LockHolder{Node: host, PID: 4242, Command: "backup.sh"},
			Waiters: []api.LockWaiter{{Node: host, PID: 4343, Command: "backup.sh", Position: 1}},
		}}
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		for _, width := range []int64{1024, 1280, 1440} {
			for view, cell := range map[string]string{"?service=web": `td[data-key="Why"]`, "": `td[data-label="waiting"]`} {
				run(t, ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(url+view))
				got := eval[int](t, ctx, "document.querySelector(`"+cell+"`).offsetWidth")
				if scrolling := eval[[]string](t, ctx, tooWide); got < 150 || len(scrolling) > 0 {
					t.Errorf("at %d px, %s is %d px wide, and %q scroll sideways; want at least 150 px, and no scrolling", width, cell, got, scrolling)
				}
			}
		}
		c.assertNone(t)
	})

	t.Run("a frozen agent is said not to answer", func(t *testing.T) {
		a := newFakeAgent()
		_, url := serveReal(t, a)
		ctx, _ := openTab(t, b)
		shortTimeout := `const timeout = AbortSignal.timeout; AbortSignal.timeout = () => timeout.call(AbortSignal, 500)`
		run(t, ctx, call(page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: shortTimeout}), chromedp.Navigate(url))
		a.mu.Lock()
		defer a.mu.Unlock()
		wantText(t, ctx, "#stale", "the agent does not answer")
	})

	t.Run("after Back, the filter shows what is applied", func(t *testing.T) {
		ctx := open(t, failedBackup(), "")
		run(t, ctx, chromedp.Evaluate[chromedp.Void](`location.hash = "jobs"; void 0`), chromedp.SendKeys(chromedp.CSS("#filter"), "backup"))
		waitFor(t, ctx, "the filter", `!document.querySelector(".filtered").hidden`)
		run(t, ctx, chromedp.Evaluate[chromedp.Void](`history.back()`))
		waitFor(t, ctx, "no filter", `document.querySelector(".filtered").hidden && document.querySelector("#filter").value === ""`)
	})

	t.Run("a wrong parameter gets a page that names it", func(t *testing.T) {
		ctx := open(t, newFakeAgent(), "?sort=<b>bogus")
		wantText(t, ctx, "main", `members have no column "<b>bogus"`)
		run(t, ctx, chromedp.Click(chromedp.CSS("main a")), chromedp.WaitVisible(chromedp.CSS("#members")))
	})
}
