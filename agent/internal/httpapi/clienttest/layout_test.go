package clienttest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// overprinted is a script that returns the texts in timelines that cover another text or a lane.
const overprinted = `[...document.querySelectorAll("li.work:has(details[open])")].flatMap((work) => {
	const boxes = [...work.querySelectorAll("svg")].map((e) => ({ of: e, text: "a lane", box: e.getBoundingClientRect() }));
	const texts = document.createTreeWalker(work, NodeFilter.SHOW_TEXT);
	while (texts.nextNode()) {
		const node = texts.currentNode, range = new Range();
		range.selectNode(node);
		if (node.data.trim()) boxes.push(...[...range.getClientRects()].map((box) => ({ of: node, text: node.data, box })));
	}
	const shared = (a, b, from, to) => Math.min(a.box[to], b.box[to]) - Math.max(a.box[from], b.box[from]);
	return boxes.flatMap((a, i) => boxes.slice(0, i)
		.filter((b) => a.of !== b.of && shared(a, b, "left", "right") > 2 && shared(a, b, "top", "bottom") > 4)
		.map((b) => a.text + " / " + b.text));
})`

// tooWide is a script that returns the parts of the page that scroll sideways.
const tooWide = `[...document.querySelectorAll("html, .scroll")].filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.innerText.slice(0, 40))`

func TestStatusPageHidesNothing(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	b := browser(t)

	t.Run("long names and tags neither overlap nor leave the screen", func(t *testing.T) {
		_, url := serveReal(t, wordyAgent())
		ctx, c := openTab(t, b)
		for _, width := range []int64{1280, 1000, 768, 390} {
			for _, view := range []string{"", "?member=b", "?service=web", "?lock=" + wordyJob, "?election=" + wordyElection} {
				run(t, ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(url+view))
				if got := eval[[]string](t, ctx, overprinted); len(got) > 0 {
					t.Errorf("%.20q at %d px: these overlap: %.40q", view, width, got)
				}
				if got := eval[[]string](t, ctx, tooWide); len(got) > 0 {
					t.Errorf("%.20q at %d px: these scroll sideways: %q", view, width, got)
				}
			}
		}
		c.assertNone(t)
	})

	t.Run("a phone shows every member, or says that the list scrolls", func(t *testing.T) {
		for members, wantScrolling := range map[int]bool{10: false, 11: true, 200: true} {
			a := newFakeAgent()
			for i := len(a.members.Members); i < members; i++ {
				m := a.members.Members[1]
				m.Name = fmt.Sprint("host-", i)
				a.members.Members = append(a.members.Members, m)
			}
			_, url := serveReal(t, a)
			ctx, c := openTab(t, b)
			run(t, ctx, chromedp.EmulateViewport(390, 700), chromedp.Navigate(url))
			const list = `document.querySelector("#members .scroll")`
			scrolls := eval[bool](t, ctx, list+`.scrollHeight > `+list+`.clientHeight`)
			hasCue := eval[bool](t, ctx, `getComputedStyle(`+list+`, "::after").content !== "none"`)
			if scrolls != wantScrolling || hasCue != wantScrolling {
				t.Errorf("%d members: the list scrolls: %v, and says so: %v; want %v for both", members, scrolls, hasCue, wantScrolling)
			}
			c.assertNone(t)
		}
	})
}

const (
	wordyJob      = "reporting/nightly-export-of-customer-invoices-to-the-warehouse/europe-west/with-attachments"
	wordyElection = "billing/subscription-renewal-scheduler-for-enterprise-customers/europe-west/production"
)

// wordyAgent returns an agent with long tags, and with long names on timelines that are open.
func wordyAgent() *fakeAgent {
	a := newFakeAgent()
	long := strings.Repeat("0123456789abcdef", 12)
	a.members.Members[1].Tags = map[string]string{"image": "registry.example.com/shop@sha256:" + long, "zone": "eu-1"}
	a.services = twoServices()
	a.services.Services[1].Instances[0].Tags = []string{long}
	a.addWork(wordyElection, "backup", "c")
	a.setState("c", "failed")
	a.addExit(wordyJob, 3, time.Minute)
	a.jobs.Jobs = []api.Job{{
		Name: wordyJob, Schedule: "0 3 * * *", TimeZone: "UTC", State: api.WorkFailed, LastRun: &a.history.Runs[1],
		LastSuccess: new(a.status.AsOf.Add(-27 * time.Hour)), NextDue: new(a.status.AsOf.Add(15 * time.Hour)),
	}}
	a.status.Suspensions = []api.Suspension{{Name: "vacuum", By: "root on a", Reason: "see " + long}}
	a.jobs.Jobs = append(a.jobs.Jobs, api.Job{Name: "vacuum", State: api.WorkSuspended, Suspension: &a.status.Suspensions[0]})
	a.locks.Locks = []api.Lock{{
		Name: wordyJob, TTLMS: 15000, Holder: &api.LockHolder{Node: "a", PID: 7, Command: "export-invoices.sh"},
		Waiters: []api.LockWaiter{{Node: "b", PID: 8, Command: "export-invoices.sh", Role: api.RoleJob, Position: 1}},
	}}
	return a
}
