package clienttest_test

import (
	"context"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestStatusPageAgreesWithItself(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	b := browser(t)
	open := func(t *testing.T, a *fakeAgent, query string) context.Context {
		_, url := serveReal(t, a)
		ctx, _ := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url+query))
		return ctx
	}

	t.Run("unconfirmed work is amber in the headline, its row and its lock", func(t *testing.T) {
		a := newFakeAgent()
		running := &api.Run{Name: "<b>backup", Node: "b", Fence: 7, Outcome: api.RunRunning, Started: a.status.AsOf.Add(-time.Hour)}
		a.jobs.Jobs = []api.Job{{Name: running.Name, State: api.WorkRunning, Running: running}}
		a.locks.Locks = []api.Lock{{Name: running.Name, Fence: 7, TTLMS: 300000, ExpiresInMS: 200000, Holder: &api.LockHolder{Node: "b"}}}
		ctx := open(t, a, "")
		wantText(t, ctx, `.verdict[data-state="ok"]`, "The cluster is healthy")
		wantText(t, ctx, `#locks tr[data-state="held"]`, running.Name)
		a.change(func(a *fakeAgent) {
			a.jobs.Jobs = []api.Job{{Name: running.Name, State: api.WorkUnconfirmed, Unconfirmed: "it is silent", Running: running}}
			a.status.Expected.Unconfirmed = []string{running.Name}
		})
		wantText(t, ctx, `.verdict[data-state="warn"]`, "The cluster is healthy, but <b>backup is unconfirmed")
		wantText(t, ctx, `#locks tr[data-state="suspect"] .holder`, "unconfirmed")
		colourOf := func(selector string) string {
			return eval[string](t, ctx, "getComputedStyle(document.querySelector(`"+selector+"`)).color")
		}
		if lock, job := colourOf("#locks tbody .mark"), colourOf("#jobs .name .mark"); lock != job {
			t.Errorf("the lock's mark is %s, want the colour of the job's, %s", lock, job)
		}
	})

	t.Run("a job without a line is amber, promises no run, and its page has the error", func(t *testing.T) {
		a := newFakeAgent()
		a.jobs.Jobs = []api.Job{{
			Name: "backup", State: api.WorkUndeclared, Undeclared: true, NextDue: new(a.status.AsOf.Add(time.Hour)), TimeZone: "UTC",
			Warnings: []api.Warning{{Code: warning.CronError, Text: "line 7 has an error", Fix: "run `peer cron --check FILE`"}},
		}}
		ctx := open(t, a, "")
		waitFor(t, ctx, "an amber row", timelines+`.join() === "suspect backup"`)
		wantText(t, ctx, "#jobs summary", "no file of peer cron declares it any more")
		if eval[bool](t, ctx, `document.querySelector("#jobs").innerText.includes("next run")`) {
			t.Error("the row promises a next run, want only the deadline")
		}
		run(t, ctx, chromedp.Click(chromedp.CSS("#jobs .name a")), chromedp.WaitVisible(chromedp.CSS(".subject")))
		wantText(t, ctx, "#advice", "line 7 has an error")
		wantText(t, ctx, "#advice code:not(:empty)", "peer cron --check FILE")
	})

	t.Run("a job's page names its hosts and its failed attempts", func(t *testing.T) {
		a := newFakeAgent()
		a.jobs.Jobs = []api.Job{{Name: "sync", State: api.WorkFailed, FailedAttempt: 3, Attempts: 3, Hosts: []string{"a", "c"}, HostCount: 12}}
		ctx := open(t, a, "?lock=sync")
		wantText(t, ctx, ".subject .facts", "a, c and 10 more")
		wantText(t, ctx, ".subject .head > p", "failed; all 3 attempts have failed")
	})

	t.Run("a new job says so, and precedes the forgotten ones", func(t *testing.T) {
		a := newFakeAgent()
		a.addExit("archive", 0, time.Hour)
		a.history.Runs[0].ForgottenAs = "periodic"
		a.jobs.Jobs = []api.Job{{Name: "report", State: api.WorkIdle, NotRunYet: true}}
		ctx := open(t, a, "")
		waitFor(t, ctx, "the new job first", timelines+`.join() === "left report,left archive"`)
		wantText(t, ctx, "#jobs summary", "has not run yet")
	})
}

// wantText waits until the first element that matches selector contains want.
func wantText(t *testing.T, ctx context.Context, selector, want string) {
	t.Helper()
	waitFor(t, ctx, selector+" to contain "+want, "document.querySelector(`"+selector+"`)?.innerText.includes(`"+want+"`)")
}
