package portwatch

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

var (
	web     = netip.MustParseAddrPort("192.0.2.1:80")
	sibling = netip.MustParseAddrPort("192.0.2.1:81")
	remote  = netip.MustParseAddrPort("192.0.2.2:80")
)

// world is a host with one server, which listens for the instances web and sibling.
type world struct {
	mu      sync.Mutex // the test holds it except while it sleeps
	watcher *Watcher
	stop    func()
	addrs   map[string]netip.AddrPort
	others  []netip.AddrPort
	closed  bool
	foreign bool
	err     error
	lookups int
	changes int
	log     strings.Builder
}

func (w *world) Listens(netip.AddrPort) (bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lookups++
	return !w.closed && w.err == nil, w.err
}

func (w *world) Owns(netip.Addr) bool { return !w.foreign }

func (w *world) sleep(d time.Duration) {
	w.mu.Unlock()
	defer w.mu.Lock()
	time.Sleep(d)
	synctest.Wait()
}

func newWorld(t *testing.T) *world {
	w := &world{addrs: map[string]netip.AddrPort{"web": web, "sibling": sibling}, others: []netip.AddrPort{remote}}
	w.watcher = New(Config{
		Addr:         func(key string) netip.AddrPort { return w.addrs[key] },
		Replacements: func(string) []netip.AddrPort { return w.others },
		OnChange:     func() { w.changes++ },
		Logger:       hclog.New(&hclog.LoggerOptions{Output: &w.log}),
	})
	ctx, cancel := context.WithCancel(t.Context())
	w.stop = cancel
	w.mu.Lock()
	go w.watcher.Run(ctx, w)
	return w
}

// play runs the steps of a script. "ok", "warned" and "looping" wait 250 ms and check web's warning.
func (w *world) play(t *testing.T, script string) {
	t.Helper()
	causes := map[string]string{
		"ok": "", "warned": "nothing listens on port 80",
		"looping": "port 80 keeps closing; the warning ends once it has been open for 10s",
	}
	actions := map[string]func(){
		"pass":         func() { w.watcher.Passed("web", time.Now()) },
		"slow-pass":    func() { w.watcher.Passed("web", time.Now().Add(-time.Second)) },
		"sibling-pass": func() { w.watcher.Passed("sibling", time.Now()) },
		"close":        func() { w.closed = true },
		"open":         func() { w.closed = false },
		"alone":        func() { w.others = nil },
		"with-remote":  func() { w.others = []netip.AddrPort{remote} },
		"with-sibling": func() { w.others = []netip.AddrPort{sibling} },
		"foreign":      func() { w.foreign = true },
		"forbid":       func() { w.err = os.ErrPermission },
		"deregister":   func() { delete(w.addrs, "web") },
		"change-port":  func() { w.addrs["web"] = sibling },
		"5s":           func() { w.sleep(5 * time.Second) },
		"stop":         w.stop,
	}
	for i, step := range strings.Fields(script) {
		want, isCheck := causes[step]
		if !isCheck {
			actions[step]()
			w.sleep(0)
			continue
		}
		w.sleep(250 * time.Millisecond)
		if got, _ := w.watcher.Warning("web"); got.Cause != want {
			t.Fatalf(`step %d: Warning("web").Cause = %q, want %q`, i+1, got.Cause, want)
		}
	}
}

var crashLoop = "pass " + strings.Repeat("close warned open ok ", 5) + "close looping "

func TestWatcherWarnsOnlyWhenAKnownLocalListenerCloses(t *testing.T) {
	for name, script := range map[string]string{
		"restart":                     "pass ok close warned 5s warned open ok",
		"no probe has passed":         "ok close ok",
		"another host":                "foreign pass close ok",
		"address floats away":         "pass foreign close ok",
		"DNAT":                        "close pass ok open ok close ok",
		"DNAT replaces the listener":  "pass close warned 5s pass ok",
		"probe outlasts the listener": "pass close slow-pass warned slow-pass warned",
		"probe sees the return first": "pass close warned 5s open pass ok close warned",
		"lookups are forbidden":       "forbid pass close ok",
		"lookups fail while open":     "pass forbid ok",
		"lookups fail while closed":   "pass close warned forbid open warned pass ok",
		"only instance":               "alone pass close ok with-remote 5s ok open ok close warned",
		"the other instance follows":  "pass close warned alone 5s warned",
		"two ports of one server":     "with-sibling pass sibling-pass close ok",
		"deregistered":                "pass close warned deregister ok",
		"new port":                    "pass close warned change-port ok",
		"agent stops":                 "pass close warned stop warned",
		"occasional restarts":         "pass " + strings.Repeat("close warned open ok 5s 5s ", 10),
		"crash loop is fixed":         crashLoop + "open looping pass 5s looping 5s ok close warned open ok",
		"crash loop gives up":         crashLoop + "5s 5s warned",
		"crash loop is left alone":    crashLoop + "open looping alone ok close ok",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newWorld(t).play(t, script) })
		})
	}
}

func TestCrashLoopCausesFewChangesAndOneLogLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.play(t, crashLoop+strings.Repeat("open looping pass close looping ", 1000))
		if lines := strings.Count(w.log.String(), "\n"); w.changes != 11 || lines != 1 {
			t.Errorf("the crash loop caused %d change notifications and %d log lines, want 11 notifications and 1 line", w.changes, lines)
		}
	})
}

func TestLookupsStopAfterDeregistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.play(t, "5s pass 5s deregister 5s 5s")
		if want := 1 + 5*4 + 1; w.lookups != want || w.changes != 0 {
			t.Errorf("got %d port lookups and %d change notifications, want %d lookups and no notification", w.lookups, w.changes, want)
		}
	})
}
