package clienttest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestStatusPageLeadsToTheOutages(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	a := newFakeAgent()
	now := a.status.AsOf
	a.outages = api.Outages{SeenBy: "a", Since: now.AddDate(0, 0, -5)}
	_, url := serveReal(t, a)
	ctx, c := openTab(t, browser(t))
	run(t, ctx, chromedp.Navigate(url))
	waitFor(t, ctx, "no outages", `document.querySelector("#outages").innerText.includes("none in the last day")`)

	a.change(func(a *fakeAgent) {
		a.outages.Outages = []api.Outage{
			{Name: "c", Start: now.AddDate(0, 0, -3), LengthMS: 4000, Cause: api.OutageOverdue, End: api.EndPaused},
			{Name: "b", Start: now.Add(-12 * time.Hour), LengthMS: 6 * 3600_000, Cause: api.OutageCrashed, End: api.EndRestarted, Failed: true},
		}
	})
	waitFor(t, ctx, "a bar over the third quarter of the day", `(() => {
		const bar = document.querySelector('#outages .lanes > li > svg > rect[data-kind="failed"]');
		if (!bar) return false;
		const box = bar.getBoundingClientRect(), lane = bar.parentElement.getBoundingClientRect();
		return Math.abs((box.left - lane.left) / lane.width - 0.5) < 0.01 && Math.abs(box.width / lane.width - 0.25) < 0.01;
	})()`)
	waitFor(t, ctx, "the legend", `document.querySelector("#outages .legend").checkVisibility()`)

	const rows = `[...document.querySelectorAll("#tables tbody tr")].map((r) => r.innerText.replace(/\s+/g, " ").trim()).join("|")`
	run(t, ctx, chromedp.Navigate(eval[string](t, ctx, `document.querySelector("#outages .rest a").href`)))
	const crash, pause = "24 Nov 00:00:00 b 6 h crashed agent restarted", "21 Nov 12:00:00 c 4.0 s silent came back; it was paused"
	if got := eval[string](t, ctx, rows); got != crash+"|"+pause {
		t.Errorf("the page of all outages has the rows %q, want %q and %q", got, crash, pause)
	}
	member := eval[string](t, ctx, `document.querySelector("#tables tbody tr a[href]").href`)
	run(t, ctx, chromedp.Navigate(member))
	if got := eval[string](t, ctx, rows); !strings.HasSuffix(member, "?member=b") || got != crash {
		t.Errorf("%s has the rows %q, want the page of b with %q", member, got, crash)
	}
	c.assertNone(t)
}
