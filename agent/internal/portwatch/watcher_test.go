package portwatch

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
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
	mu       sync.Mutex // the test holds it except while it sleeps
	watcher  *Watcher
	stop     func()
	hostIP   atomic.Pointer[netip.Addr] // read before the first lookup takes mu
	others   []netip.AddrPort
	closed   bool
	loopback bool // the server listens only there
	dnat     bool // a rule forwards connections elsewhere
	foreign  bool
	udp      bool // the server has a UDP socket
	misses   int  // how many more lookups overlook the listener
	dials    int
	err      error
	lookups  int
	changes  int
	reopened []string
	log      strings.Builder
}

func (w *world) Listens(addr netip.AddrPort) (bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lookups++
	if w.misses > 0 && !addr.Addr().IsLoopback() {
		w.misses--
		return false, nil
	}
	bound := !w.loopback || addr.Addr().IsLoopback()
	return !w.closed && bound && w.err == nil, w.err
}

func (w *world) Accepts(netip.AddrPort) bool {
	w.dials++
	return w.dnat
}

func (w *world) Receives(netip.AddrPort) bool { return w.udp }

func (w *world) Owns(netip.Addr) bool { return !w.foreign }

func (w *world) sleep(d time.Duration) {
	w.mu.Unlock()
	defer w.mu.Lock()
	time.Sleep(d)
	synctest.Wait()
}

func newWorld(t *testing.T) *world {
	w := &world{others: []netip.AddrPort{remote}}
	w.hostIP.Store(new(web.Addr()))
	w.watcher = New(Config{
		HostIP:       func() netip.Addr { return *w.hostIP.Load() },
		Replacements: func(string) []netip.AddrPort { return w.others },
		OnChange:     func() { w.changes++ },
		OnReopen:     func(key string) { w.reopened = append(w.reopened, key) },
		Logger:       hclog.New(&hclog.LoggerOptions{Output: &w.log}),
	})
	ctx, cancel := context.WithCancel(t.Context())
	w.stop = cancel
	w.mu.Lock()
	go w.watcher.Run(ctx, w)
	return w
}

// play runs the steps of a script. Those in findings wait 250 ms and check web's finding.
func (w *world) play(t *testing.T, script string) {
	t.Helper()
	findings := map[string]string{
		"ok": " ", "warned": "warning nothing listens on port 80", "critical": "critical nothing listens on port 80",
		"looping":  "warning port 80 keeps closing; the warning ends once it has been open for 10s",
		"refusing": "warning port 80 is open only on loopback, so 192.0.2.1:80 refuses connections",
	}
	watch := func(i Instance, listened bool) func() { return func() { w.watcher.Watch(i, listened) } }
	actions := map[string]func(){
		"checked":      watch(Instance{Key: "web", Port: 80, WhenClosed: Avoid}, false),
		"unchecked":    watch(Instance{Key: "web", Port: 80, WhenClosed: Remove}, false),
		"remembered":   watch(Instance{Key: "web", Port: 80, WhenClosed: Remove}, true),
		"announced":    watch(Instance{Key: "web", Port: 80}, false),
		"local":        watch(Instance{Key: "web", Port: 80, Local: true, WhenClosed: Remove}, false),
		"change-port":  watch(Instance{Key: "web", Port: 81, WhenClosed: Remove}, false),
		"sibling":      watch(Instance{Key: "sibling", Port: 81, WhenClosed: Avoid}, false),
		"loopback":     func() { w.loopback = true },
		"wildcard":     func() { w.loopback = false },
		"bind-udp":     func() { w.udp = true },
		"close-udp":    func() { w.udp = false },
		"miss":         func() { w.misses = 1 },
		"dnat":         func() { w.dnat = true },
		"move-host":    func() { w.hostIP.Store(new(netip.MustParseAddr("192.0.2.9"))) },
		"own":          func() { w.foreign = false },
		"pass":         func() { w.watcher.Passed("web", time.Now()) },
		"slow-pass":    func() { w.watcher.Passed("web", time.Now().Add(-time.Second)) },
		"close":        func() { w.closed = true },
		"open":         func() { w.closed = false },
		"alone":        func() { w.others = nil },
		"with-remote":  func() { w.others = []netip.AddrPort{remote} },
		"with-sibling": func() { w.others = []netip.AddrPort{sibling} },
		"foreign":      func() { w.foreign = true },
		"forbid":       func() { w.err = os.ErrPermission },
		"deregister":   func() { w.watcher.Forget("web") },
		"5s":           func() { w.sleep(5 * time.Second) },
		"stop":         w.stop,
	}
	for i, step := range strings.Fields(script) {
		want, isCheck := findings[step]
		if !isCheck {
			actions[step]()
			w.sleep(0)
			continue
		}
		w.sleep(250 * time.Millisecond)
		if got, _ := w.watcher.Finding("web"); got.Health+" "+got.Output != want {
			t.Fatalf(`step %d: Finding("web") = %+v, want %q`, i+1, got, want)
		}
	}
}

var crashLoop = "checked " + strings.Repeat("close warned open ok ", 5) + "close looping "

func TestWatcherWarnsOnlyWhenAKnownLocalListenerCloses(t *testing.T) {
	for name, script := range map[string]string{
		"restart":                     "checked ok close warned 5s warned open ok",
		"never listened":              "close checked ok 5s ok",
		"another host":                "foreign checked close ok",
		"address floats away":         "checked foreign close ok",
		"DNAT":                        "close dnat checked pass ok open ok close ok",
		"DNAT replaces the listener":  "checked close warned 5s pass ok",
		"probe outlasts the listener": "checked close slow-pass warned slow-pass warned",
		"probe sees the return first": "checked close warned 5s open pass ok close warned",
		"lookups are forbidden":       "forbid checked close ok",
		"lookups fail while open":     "checked forbid ok",
		"lookups fail while closed":   "checked close warned forbid open warned pass ok",
		"only instance":               "alone checked close ok with-remote 5s ok open ok close warned",
		"the other instance follows":  "checked close warned alone 5s warned",
		"two ports of one server":     "with-sibling checked sibling close ok",
		"deregistered":                "checked close warned deregister ok",
		"new port":                    "checked close warned change-port ok",
		"agent stops":                 "checked close warned stop warned",
		"occasional restarts":         "checked " + strings.Repeat("close warned open ok 5s 5s ", 10),
		"crash loop is fixed":         crashLoop + "open looping pass 5s looping 5s ok close warned open ok",
		"crash loop gives up":         crashLoop + "5s 5s warned",
		"crash loop is left alone":    crashLoop + "open looping alone ok close ok",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newWorld(t).play(t, script) })
		})
	}
}

func TestInstanceWithoutACheckFollowsItsPort(t *testing.T) {
	for name, script := range map[string]string{
		"killed":                   "unchecked ok close warned warned critical 5s 5s 5s critical open ok",
		"only instance":            "alone unchecked close ok ok critical open ok",
		"one lookup misses":        "unchecked ok miss ok ok",
		"quick restart":            "alone unchecked close ok ok open ok",
		"starts after registering": "close unchecked 5s ok open ok close warned warned critical",
		"UDP":                      "close unchecked ok 5s 5s 5s ok",
		"drops TCP and keeps UDP":  "bind-udp unchecked close ok 5s ok close-udp warned warned critical",
		"returns with UDP only":    "unchecked close 5s critical bind-udp ok",
		"UDP only since the boot":  "close bind-udp remembered ok 5s ok",
		"died with the agent down": "close remembered critical open ok",
		"registered again":         "unchecked close 5s unchecked critical",
		"loses its check":          "checked close 5s unchecked critical",
		"registered afresh":        "unchecked close 5s deregister unchecked ok 5s ok",
		"new port":                 "unchecked close 5s change-port ok 5s ok",
		"host has a new address":   "unchecked close 5s move-host critical",
		"moves behind DNAT":        "unchecked close 5s critical dnat 5s 5s ok",
		"another host":             "foreign unchecked close 5s ok",
		"address floats in":        "foreign unchecked own 5s 5s ok close 5s critical",
		"slow crash loop":          "unchecked " + strings.Repeat("close warned warned critical open ok ", 5) + "close looping 5s looping open looping close 5s 5s critical",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newWorld(t).play(t, script) })
		})
	}
}

func TestListenerOnLoopbackGetsAWarningIfItsAddressRefuses(t *testing.T) {
	for name, script := range map[string]string{
		"its probes pass":           "loopback checked refusing pass refusing 5s 5s pass refusing wildcard ok",
		"only instance":             "alone loopback unchecked refusing",
		"bad deployment":            "unchecked close 5s critical loopback open refusing",
		"killed":                    "loopback unchecked refusing close warned warned critical",
		"announced before it opens": "close announced ok loopback open 5s refusing close 5s ok",
		"forwarded":                 "dnat loopback unchecked ok 5s ok close 5s ok",
		"forwarded later":           "loopback unchecked refusing dnat 5s 5s ok",
		"for this host only":        "loopback local ok close 5s critical",
		"another host":              "foreign loopback unchecked ok",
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
		if lines := strings.Count(w.log.String(), "\n"); w.changes != 12 || lines != 1 {
			t.Errorf("the crash loop caused %d change notifications and %d log lines, want 12 notifications and 1 line", w.changes, lines)
		}
	})
}

func TestLookupsStopAfterDeregistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.play(t, "5s checked 5s deregister 5s 5s")
		if want := 3 + 5*4; w.lookups != want || w.dials != 0 {
			t.Errorf("got %d port lookups and %d connections, want %d lookups and no connection", w.lookups, w.dials, want)
		}
	})
}

func TestOnlyAClosedPortThatOpensIsReportedAsReopened(t *testing.T) {
	for script, want := range map[string]string{
		"checked ok close warned 5s open ok ok": "web",
		"alone checked ok close ok open ok":     "web",
		"close checked ok open ok":              "",
		"checked ok miss ok ok":                 "",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.play(t, script)
			if got := strings.Join(w.reopened, " "); got != want {
				t.Errorf("%s: OnReopen calls = %q, want %q", script, got, want)
			}
		})
	}
}
