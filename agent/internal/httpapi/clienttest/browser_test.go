package clienttest_test

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/audits"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/httpapi"
	"github.com/peerhq/peer/agent/internal/httpserver"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// browser starts a headless Chromium, or skips the test if Chromium is not installed.
func browser(t *testing.T) context.Context {
	t.Helper()
	path := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "chrome"} {
		if p, err := exec.LookPath(name); err == nil {
			path = p
			break
		}
	}
	if path == "" {
		testenv.Unavailable(t, "browser", "no chromium on the PATH: the status page is not tested in a browser")
	}
	opts := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.WindowSize(1280, 900),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.WSURLReadTimeout(time.Minute))
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), opts...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("starting the browser %s failed: %v", path, err)
	}
	return ctx
}

// openTab opens a tab and collects the browser's errors in it: exceptions, console output and
// violations of the content security policy.
func openTab(t *testing.T, browser context.Context) (context.Context, *browserErrors) {
	t.Helper()
	ctx, cancel := chromedp.NewContext(browser)
	t.Cleanup(cancel)
	c := new(browserErrors)
	run(t, ctx, chromedp.Func(func(_ context.Context, target *chromedp.Target) error {
		onEvent(t, ctx, target, runtime.ExceptionThrown, func(e runtime.EventExceptionThrown) {
			c.add("exception: " + e.ExceptionDetails.Text)
		})
		onEvent(t, ctx, target, runtime.ConsoleAPICalled, func(e runtime.EventConsoleAPICalled) {
			c.add("console: " + e.Type.String())
		})
		onEvent(t, ctx, target, cdplog.EntryAdded, func(e cdplog.EventEntryAdded) {
			c.add(fmt.Sprintf("log: %s %s %s", e.Entry.Source, e.Entry.Text, e.Entry.URL))
		})
		onEvent(t, ctx, target, audits.IssueAdded, func(e audits.EventIssueAdded) {
			c.add("issue: " + string(e.Issue.Code))
		})
		return nil
	}), call(runtime.Enable, cdp.Empty{}), call(cdplog.Enable, cdp.Empty{}), call(audits.Enable, cdp.Empty{}))
	return ctx, c
}

// onEvent calls handle for each event of type ev in a tab, until ctx or the test is done.
func onEvent[E any](t *testing.T, ctx context.Context, target *chromedp.Target, ev cdp.Event[E], handle func(E)) {
	ctx, cancel := context.WithCancel(ctx)
	events := cdp.Events(ctx, target, ev)
	var wg sync.WaitGroup
	wg.Go(func() {
		for e, err := range events {
			if err != nil {
				return // ctx is done
			}
			handle(e)
		}
	})
	t.Cleanup(func() { cancel(); wg.Wait() })
}

func call[P, R any](c cdp.Command[P, R], params P) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, c, params)
		return err
	})
}

// withoutScripts disables JavaScript.
func withoutScripts() chromedp.Action[chromedp.Void] {
	return call(emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
}

// withoutPolls disables the page's periodic refresh, so that only events refresh it.
func withoutPolls() chromedp.Action[chromedp.Void] {
	return call(page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
		Source: `const real = setTimeout; window.setTimeout = (f, ms) => ms < 2000 ? real(f, ms) : 0`,
	})
}

// withShortTimers makes page timers longer than two seconds fire 50 times sooner.
func withShortTimers() chromedp.Action[chromedp.Void] {
	return call(page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
		Source: `const real = setTimeout; window.setTimeout = (f, ms) => real(f, ms > 2000 ? ms / 50 : ms)`,
	})
}

type browserErrors struct {
	mu   sync.Mutex
	list []string
}

func (c *browserErrors) add(message string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, message)
}

func (c *browserErrors) assertNone(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, message := range c.list {
		t.Errorf("browser error: %s", message)
	}
}

// stepTimeout bounds one step in the browser.
const stepTimeout = 30 * time.Second

func run(t *testing.T, ctx context.Context, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	for _, a := range actions {
		if err := do(ctx, a); err != nil {
			t.Fatalf("a browser action failed: %v", err)
		}
	}
}

func do(ctx context.Context, a chromedp.Action[chromedp.Void]) error {
	if err := chromedp.Do(ctx); err != nil { // open the tab first, or the timeout below would close it
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return chromedp.Do(ctx, a)
}

// eval runs script in the page and returns its result.
func eval[T any](t *testing.T, ctx context.Context, script string) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](script))
	if err != nil {
		t.Fatalf("evaluating a script in the browser failed: %v; script: %s", err, script)
	}
	return v
}

// waitFor waits until script evaluates to true.
func waitFor(t *testing.T, ctx context.Context, what, script string) {
	t.Helper()
	for end := time.Now().Add(stepTimeout); !eval[bool](t, ctx, "Boolean("+script+")"); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for: %s; the page says:\n%s", what, eval[string](t, ctx, "document.body.innerText"))
		}
	}
}

// serveReal starts a real HTTP server for the fake agent on a loopback port.
func serveReal(t *testing.T, a *fakeAgent) (*httpapi.Server, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := httpapi.Start(httpserver.Config{TCP: l, Addr: l.Addr().String(), Version: "1.0.0"}, toAgent(a))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Errorf("closing the server failed: %v", err)
		}
	})
	return s, "http://" + l.Addr().String() + "/"
}

// pageContent is a script that returns the page's content, in a form that does not depend on
// whether the server or the page's script rendered it.
const pageContent = `[...document.querySelectorAll("title, .top, main *")]
  .filter((e) => !e.closest("button, input, .pulse, noscript, thead, template"))
  .map((e) => e.localName + " "
    + [...e.attributes].map((a) => a.name + "=" + a.value).sort().join(" ") + ": "
    + [...e.childNodes].filter((n) => n.nodeType === 3).map((n) => n.data.trim()).join(" ").trim())
  .join("\n")`

const rowState = `document.querySelector('#members-table [title="b"]')?.closest("tr").dataset.state`

func TestStatusPageRendersAndUpdatesInABrowser(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	b := browser(t)

	t.Run("without scripts", func(t *testing.T) {
		a := newFakeAgent()
		a.services = twoServices()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, withoutScripts(), chromedp.Navigate(url))
		rows := eval[[]string](t, ctx, `[...document.querySelectorAll("#members-table tbody tr")].map((r) => r.innerText)`)
		if len(rows) != 3 || !strings.Contains(rows[1], "b") || !strings.Contains(rows[1], "alive") || !strings.Contains(rows[1], "zone=zb") {
			t.Errorf(`member rows = %q, want 3 rows, with member "b" alive in zone "zb"`, rows)
		}
		services := eval[string](t, ctx, `document.querySelector("#services table").innerText.replace(/\s+/g, " ")`)
		if !strings.Contains(services, "web 1 of 2 in rotation c critical b to see why, open the status page on c or run this there: peer services --local web db 1 of 1 in rotation b (db-1)") {
			t.Errorf("services table = %q, want web with 1 of 2 and db with 1 of 1 in rotation", services)
		}
		if refresh := eval[bool](t, ctx, `document.querySelector('meta[http-equiv="refresh"]') !== null`); !refresh {
			t.Error("without scripts the page does not refresh itself")
		}
		if tools := eval[int](t, ctx, `document.querySelectorAll("input:not([hidden]), button:not([hidden])").length`); tools != 0 {
			t.Errorf("%d controls are shown without scripts, want 0", tools)
		}
		c.assertNone(t)
	})

	t.Run("an event changes the table without a reload", func(t *testing.T) {
		a := newFakeAgent()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, withoutPolls(), chromedp.Navigate(url))
		// The page fetches page.json once when its event stream opens.
		waitFor(t, ctx, "a first view", `performance.getEntriesByType("resource").some((e) => e.name.endsWith("/page.json"))`)
		run(t, ctx, chromedp.Evaluate[chromedp.Void](`window.here = true; document.querySelector('#members-table [title="b"]').focus()`))
		a.setState("b", "failed")
		a.emit("failed", "b failed: crashed")
		waitFor(t, ctx, "b failed", rowState+` === "failed"`)
		waitFor(t, ctx, "the feed", `document.querySelector("#events li").innerText.includes("b failed: crashed")`)
		if !eval[bool](t, ctx, "window.here === true") {
			t.Error("the page reloaded, want an update in place")
		}
		if first := eval[string](t, ctx, `document.querySelector("#members-table tbody tr .name a").textContent`); first != "b" {
			t.Errorf("the first member row is %q, want the failed member b", first)
		}
		if focused := eval[string](t, ctx, `document.activeElement.title`); focused != "b" {
			t.Errorf(`the keyboard focus moved to %q, want it to stay on member "b"`, focused)
		}
		a.change(func(a *fakeAgent) { a.members.Members = a.members.Members[:1] })
		a.emit("forgotten", "b and c are forgotten")
		waitFor(t, ctx, "rows gone", `document.querySelectorAll("#members-table tbody tr").length === 1`)
		c.assertNone(t)
	})

	t.Run("locks of other hosts change without an event", func(t *testing.T) {
		a := newFakeAgent()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url))
		waitFor(t, ctx, "live", `document.querySelector("#pulse").hasAttribute("data-live")`)
		const rows = `[...document.querySelectorAll("section[aria-labelledby=h-locks] tbody tr")].map((r) => r.innerText).join("|")`
		since := a.status.AsOf.Add(-65 * time.Second)
		lock := api.Lock{
			Name: "deploy", Fence: 17, TTLMS: 15000, ExpiresInMS: 9000, Holder: &api.LockHolder{Node: "b", PID: 42, Command: "make", Since: &since},
			Waiters: []api.LockWaiter{{Node: "c", PID: 43, Position: 1}, {Node: "a", PID: 44, Position: 2}},
		}
		a.change(func(a *fakeAgent) { a.locks.Locks = []api.Lock{lock} })
		waitFor(t, ctx, "the lock", rows+`.includes("deploy")`)
		row := eval[string](t, ctx, rows)
		at := -1
		for _, want := range []string{"deploy", "b", "make, pid 42, for 1 min 5 s", "17", "of 15 s", "c: pid 43", "a: pid 44"} {
			i := strings.Index(row, want)
			if i < at {
				t.Errorf("%q is missing or out of order in the lock's row %q", want, row)
			}
			at = i
		}
		a.change(func(a *fakeAgent) {
			l := lock
			l.Holder = &api.LockHolder{Node: "c", PID: 43}
			l.Fence = 18
			l.Waiters = lock.Waiters[1:]
			a.locks.Locks = []api.Lock{l}
		})
		waitFor(t, ctx, "the next holder", rows+`.includes("18")`)
		a.change(func(a *fakeAgent) { a.locks.Locks = nil })
		waitFor(t, ctx, "no lock", rows+` === ""`)
		c.assertNone(t)
	})

	t.Run("services change as members do", func(t *testing.T) {
		a := newFakeAgent()
		a.services = twoServices()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, withoutPolls(), chromedp.Navigate(url))
		waitFor(t, ctx, "live", `document.querySelector("#pulse").hasAttribute("data-live")`)
		const rows = `[...document.querySelectorAll("#services tbody tr")].map((r) => r.innerText.replace(/\s+/g, " ").trim()).join("|")`
		a.change(func(a *fakeAgent) {
			doc := twoServices()
			doc.Services = doc.Services[1:]
			i := &doc.Services[0].Instances[1]
			i.Health = api.HealthPassing
			i.Eligible = true
			i.Weight = 3
			a.services = doc
		})
		a.emit("updated", "web on c is well")
		waitFor(t, ctx, "c in rotation", rows+` === "web 2 of 2 in rotation percentages by weight b 25 % c 75 %"`)
		a.change(func(a *fakeAgent) { a.services = api.Services{} })
		a.emit("updated", "web is gone")
		waitFor(t, ctx, "no service", rows+` === "" && document.querySelector("#services").innerText.includes("No service is running")`)
		c.assertNone(t)
	})

	t.Run("script and server draw the same", func(t *testing.T) {
		a := busyAgent()
		_, url := serveReal(t, a)
		plain, _ := openTab(t, b)
		live, c := openTab(t, b)
		run(t, live, chromedp.Navigate(url))
		waitFor(t, live, "live", `document.querySelector("#pulse").hasAttribute("data-live")`)
		for _, step := range []func(*fakeAgent){
			func(*fakeAgent) {},
			func(a *fakeAgent) { // change the data throughout the page
				a.members.Members = slices.Concat(a.members.Members[1:2], []api.Member{{Name: "new", State: "left", Cause: "left", Tags: map[string]string{"x": "y"}}})
				a.locks.Locks = nil
				a.shards.Elections = a.shards.Elections[1:]
				a.history.Runs = a.history.Runs[:1]
				a.services.Services = a.services.Services[1:]
				a.status.Verdict = twoOutages
				a.status.Warnings = []api.Warning{{Code: "w", Text: "a warning"}}
				a.status.Checks = nil
				a.status.Cluster.Seeds = nil
				a.status.Cluster.Label = ""
				a.status.Node.Mode = "dev"
			},
			func(a *fakeAgent) { // restore the original data
				b := busyAgent()
				seq := a.status.Events.Seq
				a.status = b.status
				a.members.Members = b.members.Members
				a.services = b.services
				a.locks = b.locks
				a.shards = b.shards
				a.history = b.history
				a.status.Events.Seq = seq
			},
		} {
			a.change(step)
			a.emit("updated", "a step")
			run(t, plain, withoutScripts(), chromedp.Navigate(url))
			want := eval[string](t, plain, pageContent)
			waitFor(t, live, "the same page", pageContent+" === "+fmt.Sprintf("%q", want))
		}
		c.assertNone(t)
	})

	t.Run("hostile names are inert", func(t *testing.T) {
		a := newFakeAgent()
		const evil = `"><img src=x onerror="window.pwned=1"><script>window.pwned=1</script>'{{.}}` + "\u202e\x00\n"
		for i := range a.members.Members {
			m := &a.members.Members[i]
			m.Name = evil + m.Name
			m.Version = evil
			m.Addr = "javascript:window.pwned=1"
			m.Cause = evil
			m.Tags = map[string]string{evil: evil}
			m.Services = []api.Service{{Name: evil, Health: evil}}
		}
		a.services.Services = []api.ServiceGroup{{Name: evil, Instances: []api.ServiceInstance{{Node: evil, ID: evil + "2", Addr: evil, Health: evil, State: evil, Draining: true, DrainReason: evil}}}}
		a.locks.Locks = []api.Lock{{Name: evil, Holder: &api.LockHolder{Node: evil, Command: evil}, Waiters: []api.LockWaiter{{Node: evil}}}}
		a.history.Runs = []api.Run{{Name: evil, Node: evil, Started: a.status.AsOf, Outcome: api.RunLost, Reason: evil}}
		a.status.Warnings = []api.Warning{{Code: evil, Text: evil, Fix: evil}}
		a.status.Verdict = api.Verdict{Text: evil, Problems: []api.StatusProblem{{Kind: api.SubjectMember, Subject: evil, Text: evil, Outage: true}}}
		a.status.Cluster.Label = evil
		a.status.Node.Name = evil
		a.status.Cluster.Seeds = []api.StatusSeed{{Addr: evil, LastError: evil}}
		a.status.Checks = []api.Check{{Name: evil, Status: evil, Text: evil}}
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url))
		for range 3 {
			a.emit(evil, evil)
			a.emit("updated", evil)
		}
		waitFor(t, ctx, "the events", `document.querySelectorAll("#events li").length === 6`)
		if eval[bool](t, ctx, "window.pwned !== undefined") {
			t.Error("the browser executed a script embedded in a name, want it escaped")
		}
		if n := eval[int](t, ctx, `document.querySelectorAll("img, body script, iframe").length`); n != 0 {
			t.Errorf("names were rendered as %d HTML elements, want 0", n)
		}
		if n := eval[int](t, ctx, `[...document.links].filter((a) => a.origin !== location.origin).length`); n != 0 {
			t.Errorf("%d links point to another origin, want 0", n)
		}
		if !eval[bool](t, ctx, `document.querySelector("#members-table .name").innerText.includes('<img src=x')`) {
			t.Error("the name with HTML is not shown literally")
		}
		c.assertNone(t)
	})

	t.Run("filter and order", func(t *testing.T) {
		_, url := serveReal(t, newFakeAgent())
		ctx, c := openTab(t, b)
		shown := `[...document.querySelectorAll("#members-table tbody tr:not([hidden]) .name a")].map((a) => a.textContent).join(" ")`
		run(t, ctx, chromedp.Navigate(url), chromedp.SendKeys(chromedp.CSS("#filter"), "zone=zb"))
		waitFor(t, ctx, "filtered", shown+` === "b"`)
		waitFor(t, ctx, "counted", `document.querySelector("#members-note").textContent === "1 of 3 members"`)
		run(t, ctx, chromedp.SendKeys(chromedp.CSS("#filter"), "!"))
		waitFor(t, ctx, "nobody", shown+` === "" && document.querySelector(".filtered").innerText.includes("zone=zb!")`)
		run(t, ctx, chromedp.Evaluate[chromedp.Void](`const f = document.querySelector("#filter"); f.value = ""; f.dispatchEvent(new Event("input"))`))
		waitFor(t, ctx, "all", shown+` === "a b c"`)
		click := chromedp.Click(chromedp.CSS(`#members-table th[data-sort="name"] button`))
		run(t, ctx, click, click)
		waitFor(t, ctx, "descending", shown+` === "c b a" && document.querySelector('th[data-sort="name"]').getAttribute("aria-sort") === "descending"`)
		run(t, ctx, click)
		waitFor(t, ctx, "the agent's order", shown+` === "a b c" && document.querySelector("[aria-sort]") === null`)
		c.assertNone(t)
	})

	t.Run("a run that the script adds is drawn at its time", func(t *testing.T) {
		a := newFakeAgent()
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url+"?span=1h"))
		a.change(func(a *fakeAgent) {
			a.history.Runs = []api.Run{{
				Name: "backup", Node: "b", Started: a.status.AsOf.Add(-30 * time.Minute), Ended: new(a.status.AsOf.Add(-15 * time.Minute)),
				Outcome: api.RunLost, Reason: "released by force",
			}}
		})
		waitFor(t, ctx, "the reason", `document.querySelector("#jobs").innerText.includes("b lost its lock: released by force")`)
		got := eval[string](t, ctx, `(() => {
			const lane = document.querySelector("#jobs .lanes svg");
			const all = lane.getBoundingClientRect(), bar = lane.querySelector(":scope > rect").getBoundingClientRect();
			return [bar.left, bar.right].map((x) => Math.round(100 * (x - all.left) / all.width)).join(" to ");
		})()`)
		if got != "50 to 75" {
			t.Errorf("the timeline bar spans %s percent of the hour, want 50 to 75", got)
		}
		c.assertNone(t)
	})

	t.Run("by keyboard from the overview to an election", func(t *testing.T) {
		_, url := serveReal(t, busyAgent())
		ctx, c := openTab(t, b)
		// chromedp.KeyEvent would type the slash even if the page handled the key as a shortcut.
		slash := call(input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Key: "/", Text: "/"})
		run(t, ctx, chromedp.Navigate(url), call(page.BringToFront, cdp.Empty{}), slash, chromedp.KeyEvent("mail"))
		waitFor(t, ctx, "only mail", `location.search === "?filter=mail" && document.querySelectorAll("main li.work, main tbody tr").length === 1`)
		for tabs := 0; eval[string](t, ctx, `document.activeElement.title`) != "mail"; tabs++ {
			if tabs == 10 {
				t.Fatal("pressing Tab 10 times did not focus the election")
			}
			run(t, ctx, chromedp.KeyEvent(kb.Tab))
		}
		if style := eval[string](t, ctx, `getComputedStyle(document.activeElement).outlineStyle`); style != "solid" {
			t.Errorf("focus outline style = %q, want solid", style)
		}
		run(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(chromedp.CSS("#h-subject")))
		waitFor(t, ctx, "the reason", `location.search === "?election=mail" && document.body.innerText.includes("its worker exits with 3")`)
		c.assertNone(t)
	})

	t.Run("every view fits in light, dark and narrow", func(t *testing.T) {
		_, url := serveReal(t, busyAgent())
		ctx, c := openTab(t, b)
		for _, look := range []struct {
			width         int64
			scheme, paper string
		}{{1280, "light", "rgb(251, 250, 247)"}, {390, "dark", "rgb(21, 23, 26)"}} {
			run(t, ctx, chromedp.EmulateViewport(look.width, 800), call(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: look.scheme}},
			}))
			for _, view := range []string{"", "?member=b", "?service=web", "?election=mail", "?lock=deploy"} {
				run(t, ctx, chromedp.Navigate(url+view))
				first := eval[string](t, ctx, pageContent)
				waitFor(t, ctx, "a refresh", `performance.getEntriesByType("resource").some((e) => e.name.includes("/page.json")) && document.querySelector("#pulse").hasAttribute("data-live")`)
				if eval[string](t, ctx, pageContent) != first {
					t.Errorf("%q: the script's rendering differs from the server's", view)
				}
				if paper := eval[string](t, ctx, `getComputedStyle(document.documentElement).backgroundColor`); paper != look.paper {
					t.Errorf("%q in the %s scheme has the background %s, want %s", view, look.scheme, paper, look.paper)
				}
				if eval[bool](t, ctx, `[document.documentElement, ...document.querySelectorAll(".scroll")].some((e) => e.scrollWidth > e.clientWidth)`) {
					t.Errorf("%q scrolls sideways at %d px", view, look.width)
				}
			}
		}
		c.assertNone(t)
	})

	t.Run("a long host name leaves the cause visible", func(t *testing.T) {
		a := newFakeAgent()
		a.services = twoServices()
		critical := &a.services.Services[1].Instances[1]
		critical.Node = "ip-10-120-33-217.eu-central-1.compute.internal"
		critical.HealthCause = "HTTP 503"
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		for _, width := range []int64{1280, 390} {
			run(t, ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(url))
			if !eval[bool](t, ctx, `[...document.querySelectorAll("#services li")].some((e) =>
				e.innerText.includes("HTTP 503") && e.scrollWidth <= e.clientWidth && e.getBoundingClientRect().right <= innerWidth)`) {
				t.Errorf("the cause is cut off at %d px, want it visible", width)
			}
		}
		c.assertNone(t)
	})

	t.Run("1,000 members and 1,024 shards", func(t *testing.T) {
		a := crowdedAgent()
		for range 60 {
			a.emit("updated", "more than the feed has room for")
		}
		_, url := serveReal(t, a)
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url))
		waitFor(t, ctx, "the lock nightly, listed despite the shard locks", `document.querySelector("#locks tbody .name")?.innerText === "nightly"`)
		if height := eval[int](t, ctx, `document.documentElement.scrollHeight`); height > 3000 {
			t.Errorf("the page is %d px high, want at most 3000", height)
		}
		if blank := eval[float64](t, ctx, `document.documentElement.scrollHeight - document.body.offsetHeight`); blank > 1 {
			t.Errorf("%.0f px of blank space below the footer", blank)
		}
		run(t, ctx, chromedp.SendKeys(chromedp.CSS("#filter"), "host-999"))
		waitFor(t, ctx, "one host everywhere", `[...document.querySelectorAll(".lanes a, #members tbody .name")].map((e) => e.innerText).join() === "host-999,host-999"`)
		c.assertNone(t)
	})

	// A browser has only six connections to a host, and each event stream would keep one.
	t.Run("tabs that open in the background leave connections for the one in front", func(t *testing.T) {
		_, url := serveReal(t, newFakeAgent())
		hide := call(page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
			Source: `Object.defineProperty(document, "hidden", { value: true })`, // chromedp makes every tab look visible
		})
		for range 6 {
			background, _ := openTab(t, b)
			run(t, background, hide, chromedp.Navigate(url))
		}
		ctx, c := openTab(t, b)
		run(t, ctx, chromedp.Navigate(url))
		waitFor(t, ctx, "a refresh", `performance.getEntriesByType("resource").some((e) => e.name.endsWith("/page.json"))`)
		c.assertNone(t)
	})

	t.Run("the title of a hidden page is true", func(t *testing.T) {
		a := newFakeAgent()
		s, url := serveReal(t, a)
		ctx, _ := openTab(t, b) // ignore browser errors: refused connections are expected
		run(t, ctx, withShortTimers(), chromedp.Navigate(url))
		waitFor(t, ctx, "live", `document.querySelector("#pulse").hasAttribute("data-live")`)
		run(t, ctx, chromedp.Evaluate[chromedp.Void](`Object.defineProperty(document, "hidden", { value: true }); document.dispatchEvent(new Event("visibilitychange"))`))
		a.change(func(a *fakeAgent) {
			a.status.Verdict.OK = false
			a.status.Cluster.Alive = 2
		})
		waitFor(t, ctx, "the new verdict", `document.title === "✕ 2 of 3 alive · a"`)
		stop, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := s.Close(stop); err != nil {
			t.Errorf("closing the server failed: %v", err)
		}
		waitFor(t, ctx, "no answer", `document.title === "? no answer · a"`)
	})

	t.Run("old figures say so", func(t *testing.T) {
		s, url := serveReal(t, newFakeAgent())
		ctx, _ := openTab(t, b) // ignore browser errors: refused connections are expected
		run(t, ctx, chromedp.Navigate(url))
		waitFor(t, ctx, "live", `document.querySelector("#pulse").hasAttribute("data-live")`)
		stop, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := s.Close(stop); err != nil {
			t.Errorf("closing the server failed: %v", err)
		}
		waitFor(t, ctx, "stale", `!document.querySelector("#stale").hidden && /This page is \d+ s old/.test(document.querySelector("#stale").textContent)`)
		if title := eval[string](t, ctx, "document.title"); title != "? no answer · a" {
			t.Errorf(`the stale page's title is %q, want it to contain "no answer"`, title)
		}
		if live := eval[bool](t, ctx, `document.querySelector("#pulse").hasAttribute("data-live")`); live {
			t.Error("the page is still marked live after the server closed")
		}
		if !eval[bool](t, ctx, `getComputedStyle(document.querySelector(".verdict .mark")).color === getComputedStyle(document.querySelector("#members-table .mark")).color`) {
			t.Error("on a stale page the health summary's icon keeps its colour, want the same colour as the member table's icons")
		}
	})
}

// crowdedAgent returns an agent with 1,000 members that share 1,024 shards, plus one ordinary lock
// whose name sorts after all the shard locks.
func crowdedAgent() *fakeAgent {
	a := newFakeAgent()
	like := a.members.Members[1]
	a.members.Members = nil
	mail := api.ShardSet{Name: "mail"}
	for i := range 1000 {
		like.Name = fmt.Sprint("host-", i)
		a.members.Members = append(a.members.Members, like)
		mail.Hosts = append(mail.Hosts, api.ShardHost{Node: like.Name, State: api.StateAlive, Owned: 1})
	}
	for i := range 1024 {
		node := mail.Hosts[i%1000].Node
		mail.Shards = append(mail.Shards, api.Shard{Shard: i, Node: node, Fence: 1, Since: &like.Since})
		a.locks.Locks = append(a.locks.Locks, api.Lock{Name: fmt.Sprint("mail/", i), Holder: &api.LockHolder{Node: node}})
	}
	a.locks.Locks = append(a.locks.Locks, api.Lock{Name: "nightly", Holder: &api.LockHolder{Node: "host-1"}})
	slices.SortFunc(a.locks.Locks, func(a, b api.Lock) int { return strings.Compare(a.Name, b.Name) })
	a.shards.Elections = []api.ShardSet{mail}
	return a
}

// busyAgent returns an agent with sample data of every kind, at a fixed time. Its lock's lease has
// expired, because the remaining time would depend on when the page is rendered.
func busyAgent() *fakeAgent {
	a := newFakeAgent()
	at := a.status.AsOf.Add(-90 * time.Second)
	rtt := 0.42
	lat := 1.5
	a.members.Members[1].State = "suspect"
	a.members.Members[1].Cause = "overdue"
	a.members.Members[1].Eligible = false
	a.members.Members[1].HeartbeatAgeMS = 2100
	a.members.Members[2].RTTMS = &rtt
	a.members.Members[2].Version = "2.0.0"
	a.members.Members[2].Services = []api.Service{{Name: "web", Port: 80, Health: "critical"}}
	a.locks.Locks = []api.Lock{
		{Name: "deploy", Fence: 7, TTLMS: 15000, Holder: &api.LockHolder{Node: "b", PID: 4, Command: "make", Since: &at}, Waiters: []api.LockWaiter{{Node: "a", PID: 1, Position: 1}, {Node: "c", Position: 2}}},
		{Name: "free", Fence: 9},
	}
	a.services = twoServices()
	hosts := []api.ShardHost{{Node: "a", State: api.StateAlive, Owned: 1}, {Node: "c", State: api.StateAlive, Ineligible: "failing", Reason: "its worker exits with 3"}}
	a.shards.Elections = []api.ShardSet{
		{Name: "cron", Shards: []api.Shard{{Node: "a", Fence: 5, Since: &at}}, Hosts: hosts},
		{Name: "mail", Shards: []api.Shard{{Node: "a", Fence: 6, Since: &at}, {Shard: 1}}, Hosts: hosts, Unowned: []int{1}},
	}
	before := func(minutes time.Duration) time.Time { return a.status.AsOf.Add(-minutes * time.Minute) }
	a.history.Runs = []api.Run{
		{Name: "cron", Node: "c", Fence: 4, Started: before(50), Ended: new(before(10)), Outcome: api.RunLost, Reason: "released by force"},
		{Name: "deploy", Node: "b", Fence: 3, Started: before(55), Ended: new(before(54)), Outcome: api.RunExited, ExitCode: new(3)},
	}
	a.status.Cluster.Label = "prod"
	a.status.Cluster.HealthScore = 1
	a.status.Cluster.Seeds = []api.StatusSeed{{Addr: "s1:7946", LastOKAt: &at}, {Addr: "s2:7946", LastError: "refused"}}
	a.status.Checks = []api.Check{{Name: "gossip", Status: "pass", Text: "listens"}, {Name: "redis", Status: "warn", Text: "slow"}}
	a.status.Locks.Backend.LatencyMS = &lat
	a.status.Node.StartedAt = at
	return a
}
