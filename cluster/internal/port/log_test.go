package port

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	stdlog "log"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/internal/testkit/seeds"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// newTestLog returns the Printf function that memberlist would call, and the buffer that receives
// the output.
func newTestLog(level hclog.Level, now func() time.Time) (func(format string, args ...any), *bytes.Buffer) {
	var out bytes.Buffer
	l := newMemberlistLogger(hclog.New(&hclog.LoggerOptions{Output: &out, Level: level, DisableTime: true}), now)
	return l.Printf, &out
}

func TestMemberlistLogLinesAreTranslated(t *testing.T) {
	long := strings.Repeat("x", 3*maxLogLine)
	for _, tt := range []struct{ in, want string }{
		{"[DEBUG] memberlist: Stream connection from=10.0.0.1:4711", "[TRACE] Stream connection: addr=10.0.0.1:4711"},
		{"[DEBUG] memberlist: Initiating push/pull sync with: a#1 10.0.0.1:7946", "[TRACE] Initiating push/pull sync with: a#1 10.0.0.1:7946"},
		{"[WARN] memberlist: Refuting a suspect message (from: a#1)", "[DEBUG] Refuting a suspect message (from: a#1)"},
		{"[DEBUG] memberlist: Failed UDP ping: a#1 (timeout reached)", "[DEBUG] Failed UDP ping: a#1 (timeout reached)"},
		{"[ERR] memberlist: Failed fallback TCP ping: timeout", "[DEBUG] Failed fallback TCP ping: timeout"},
		{"[WARN] memberlist: Got ping for unexpected node 'a#1' from=10.0.0.1:7946", "[DEBUG] Got ping for unexpected node 'a#1': addr=10.0.0.1:7946"},
		{"[INFO] memberlist: Suspect a#1 has failed, no acks received", "[DEBUG] Suspect a#1 has failed, no acks received"},
		{"[INFO] memberlist: Marking a#1 as failed, suspect timeout reached (2 peer confirmations)", "[DEBUG] Marking a#1 as failed, suspect timeout reached (2 peer confirmations)"},
		{"[DEBUG] memberlist: failed to join 10.0.0.1:7946: dial tcp", "[DEBUG] failed to join 10.0.0.1:7946: dial tcp"},
		{"Err: Could not set the deadline: closed", "[DEBUG] Err: Could not set the deadline: closed"},
		{
			"[ERR] memberlist: Failed to send UDP ping: write udp 10.0.0.2:7946->10.0.0.1:7946: use of closed network connection",
			"[DEBUG] Failed to send UDP ping: write udp 10.0.0.2:7946->10.0.0.1:7946: use of closed network connection",
		},

		{
			"[ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=10.0.0.1:7946",
			"[WARN]  " + logWrongKey + `: addr=10.0.0.1:7946 err="Decrypt packet failed: no installed keys could decrypt the message"`,
		},
		{
			"[ERR] memberlist: failed to receive: encryption is configured but remote state is not encrypted from=10.0.0.1:7946",
			"[WARN]  " + logWrongKey + `: addr=10.0.0.1:7946 err="failed to receive: encryption is configured but remote state is not encrypted"`,
		},
		{
			`[ERR] memberlist: discarding packet with unacceptable label "other": from=[::ffff:10.0.0.1]:7946`,
			"[WARN]  " + logWrongLabel + `: addr=10.0.0.1:7946 err="discarding packet with unacceptable label \"other\""`,
		},
		{
			"[ERR] memberlist: Message type (9) not supported from=[2001:db8::1]:7946 (packet handler)",
			"[WARN]  " + logMalformed + `: addr=[2001:db8::1]:7946 err="Message type (9) not supported"`,
		},
		{"[WARN] memberlist: Got invalid checksum for UDP packet: 1, 2", "[WARN]  " + logMalformed + `: err="Got invalid checksum for UDP packet: 1, 2"`},
		{
			"[ERR] memberlist: failed to receive: read tcp 10.0.0.2:7946->10.0.0.1:4711: i/o timeout from=10.0.0.1:4711",
			"[DEBUG] failed to receive: read tcp 10.0.0.2:7946->10.0.0.1:4711: i/o timeout: addr=10.0.0.1:4711",
		},

		// Unrecognized lines keep their level, except that errors become warnings.
		{"[ERR] memberlist: something new", "[WARN]  something new"},
		{"[ERROR] memberlist: something new from=10.0.0.1:1", "[WARN]  something new: addr=10.0.0.1:1"},
		{"[WARN] something new", "[WARN]  something new"},
		{"[INFO] memberlist: something new", "[INFO]  something new"},
		{"[TRACE] memberlist: something new", "[TRACE] something new"},
		{"something new", "[INFO]  something new"},
		{"[FATAL] something new", "[INFO]  [FATAL] something new"},
		{"[ERR something new", "[INFO]  [ERR something new"},
		{"", "[INFO]  memberlist said nothing"},
		{"[ERR] memberlist:  ", "[WARN]  memberlist said nothing"},

		// Untrusted text cannot forge a log line or a source address.
		{"[INFO] memberlist: hello\n[ERROR] all is lost\x1b[2J\xff", "[INFO]  hello?[ERROR] all is lost?[2J?"},
		{
			"[WARN] memberlist: ignoring alive message for 'x from=9.9.9.9:9' (10.0.0.1:7946) because Vsn is not present",
			"[WARN]  " + logBadAnnouncement + `: err="ignoring alive message for 'x from=9.9.9.9:9' (10.0.0.1:7946) because Vsn is not present"`,
		},
		{"[ERR] memberlist: Decrypt packet failed: x from=<unknown address>", "[WARN]  " + logWrongKey + `: err="Decrypt packet failed: x"`},
		{"[ERR] memberlist: Decrypt packet failed: x from=pipe", "[WARN]  " + logWrongKey + `: err="Decrypt packet failed: x"`},
		{"[INFO] " + long, "[INFO]  " + long[:maxLogLine] + "…"},
		{"[INFO] " + strings.Repeat("x", maxLogLine-1) + "é", "[INFO]  " + strings.Repeat("x", maxLogLine-1) + "…"},
		{"[DEBUG] memberlist: Stream connection " + long + " from=10.0.0.1:1", "[TRACE] Stream connection " + long[:maxLogLine-len("Stream connection ")] + "…: addr=10.0.0.1:1"},
	} {
		printf, out := newTestLog(hclog.Trace, time.Now)
		printf("%s", tt.in)
		if got := strings.TrimSuffix(out.String(), "\n"); got != tt.want {
			t.Errorf("log output for %.80q:\n got %s\nwant %s", tt.in, got, tt.want)
		}
	}
}

// Every log message in memberlist's source has a rule, so an upgrade that adds messages fails here.
func TestEveryMemberlistLogMessageHasATranslationRule(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		testenv.Unavailable(t, "go", err.Error())
	}
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/hashicorp/memberlist").Output()
	if err != nil {
		t.Fatalf("running go list to find the memberlist source failed: %v", err)
	}
	dir := strings.TrimSpace(string(out))
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no source of memberlist in %s: %v", dir, err)
	}

	// Messages that need no rule, each with the reason.
	withoutRule := map[string]string{
		"%v":                           "a stranger's label error, by its source, or a join's",
		"Blocked alive":                "debug",
		"Ignoring CNAME":               "debug, of look-ups that are not made",
		"TCP-first lookup":             "debug, of look-ups that are not made",
		"Failed to shutdown transport": "once an end",
		"Failed to encode":             "a bug",
		"Failed to compress":           "a bug",
		"Failed to encrypt":            "a bug",
		"Encryption of message failed": "a bug",
		"Failed to parse address":      "a bug",
		"Error accepting TCP":          "of a transport that is not used",
		"Error reading UDP":            "of a transport that is not used",
	}
	used := map[string]bool{}
	lines := 0
	for _, f := range files {
		if strings.HasSuffix(f, "_test.go") {
			continue
		}
		src, err := parser.ParseFile(token.NewFileSet(), f, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(src, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) == 0 {
				return true
			}
			fun, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || !strings.HasPrefix(fun.Sel.Name, "Print") {
				return true
			}
			lit, ok := call.Args[0].(*ast.BasicLit)
			if !ok {
				return true
			}
			format, err := strconv.Unquote(lit.Value)
			isLogLine := strings.HasPrefix(format, "[") || strings.HasPrefix(format, "Err: ")
			if err != nil || !isLogLine {
				return true
			}
			lines++
			l := parseMemberlistLine([]byte(format))
			for _, r := range memberlistRules {
				if r.prefix == l.kind {
					used[r.prefix] = true
					return true
				}
			}
			for begin := range withoutRule {
				if strings.HasPrefix(l.message, begin) {
					used[begin] = true
					return true
				}
			}
			t.Errorf("%s: the memberlist log message %q has no translation rule", filepath.Base(f), format)
			return true
		})
	}
	if lines < 60 {
		t.Errorf("found only %d log calls in %s, want at least 60", lines, dir)
	}
	for begin := range withoutRule {
		if !used[begin] {
			t.Errorf("no memberlist message starts with %q any more: remove it from withoutRule", begin)
		}
	}
	for _, r := range memberlistRules {
		inError := strings.Contains(r.prefix, "receive: ") || strings.Contains(r.prefix, "state: ") || strings.Contains(r.prefix, "label") || r.prefix == "failed to join"
		if !used[r.prefix] && !inError {
			t.Errorf("rule %q matches no memberlist message", r.prefix)
		}
	}
	t.Logf("%d lines", lines)
}

func TestWarningsAreRateLimitedPerSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		printf, out := newTestLog(hclog.Info, time.Now)
		knock := func(from string, times int) string {
			t.Helper()
			out.Reset()
			for range times {
				printf("[ERR] memberlist: Decrypt packet failed: x from=%s", from)
			}
			return strings.TrimSuffix(out.String(), "\n")
		}
		line := func(from, more string) string {
			return "[WARN]  " + logWrongKey + ": addr=" + from + ` err="Decrypt packet failed: x"` + more
		}
		for _, step := range []struct {
			wait  time.Duration
			from  string
			times int
			want  string
		}{
			{0, "10.0.0.1:1", 1000, line("10.0.0.1:1", "")},
			{59 * time.Second, "10.0.0.1:2", 1, ""}, // a different port counts as the same source
			{0, "10.0.0.2:1", 2, line("10.0.0.2:1", "")},
			{time.Second, "10.0.0.1:3", 5, line("10.0.0.1:3", " suppressed=1000")},
			{time.Minute, "10.0.0.1:3", 1, line("10.0.0.1:3", " suppressed=4")},
			{time.Hour, "10.0.0.1:3", 1, line("10.0.0.1:3", "")},
			{0, "10.0.0.2:1", 1, line("10.0.0.2:1", " suppressed=1")},
			// Addresses in the same IPv6 /64 count as one source.
			{0, "[2001:db8::1]:1", 3, line("[2001:db8::1]:1", "")},
			{0, "[2001:db8::2]:1", 3, ""},
			{0, "[2001:db8:0:1::1]:1", 3, line("[2001:db8:0:1::1]:1", "")},
		} {
			time.Sleep(step.wait)
			if got := knock(step.from, step.times); got != step.want {
				t.Errorf("log output for %s (%d packets, after %s):\n got %s\nwant %s", step.from, step.times, step.wait, got, step.want)
			}
		}
	})
}

func TestSuppressedLinesAreTraced(t *testing.T) {
	printf, out := newTestLog(hclog.Trace, time.Now)
	for range 3 {
		printf("[ERR] memberlist: Decrypt packet failed: x from=10.0.0.1:1")
	}
	w := strings.Count(out.String(), "[WARN]")
	tr := strings.Count(out.String(), "[TRACE]")
	if w != 1 || tr != 2 {
		t.Errorf("got %d warnings and %d trace lines, want 1 and 2:\n%s", w, tr, out)
	}
}

func TestWarningsFromManySourcesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		w := &memberlistWriter{
			log:     hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true}),
			now:     time.Now,
			sources: logLimiter[netip.Addr]{maxKeys: maxLogSources},
		}
		flood := func() (lines int) {
			out.Reset()
			for i := range 10_000 { // forged sources, one packet each
				fmt.Fprintf(w, "[ERR] memberlist: Decrypt packet failed: x from=10.%d.%d.%d:7946\n", i>>16, i>>8&255, i&255)
				if len(w.sources.windows) > maxLogSources {
					t.Fatalf("the log rate limiter tracks %d source addresses, want at most %d", len(w.sources.windows), maxLogSources)
				}
			}
			return strings.Count(out.String(), "\n")
		}
		if n := flood(); n != maxLogSources+1 {
			t.Errorf("got %d log lines in the first minute of a flood from many addresses, want %d", n, maxLogSources+1)
		}
		time.Sleep(10 * time.Second)
		if n := flood(); n != 0 {
			t.Errorf("got %d more log lines in the same minute, want none", n)
		}
		time.Sleep(time.Minute)
		n := flood()
		if n != maxLogSources+1 {
			t.Errorf("got %d log lines in the second minute of a flood from many addresses, want %d", n, maxLogSources+1)
		}
		want := fmt.Sprintf("suppressed=%d ", 2*10_000-2*maxLogSources-1)
		if !strings.Contains(out.String(), "many sources") || !strings.Contains(out.String(), want) {
			t.Errorf("the log has no summary for many sources with %q", want)
		}
		// After the flood, a new source is logged by its address again.
		time.Sleep(time.Hour)
		out.Reset()
		fmt.Fprintf(w, "[ERR] memberlist: Decrypt packet failed: x from=192.168.0.1:7946\n")
		if !strings.Contains(out.String(), "addr=192.168.0.1:7946") || strings.Contains(out.String(), "many sources") {
			t.Errorf("log after the flood = %s, want a line with the new source's address", out.String())
		}
	})
}

func TestSuppressedCountSurvivesSourceEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		printf, out := newTestLog(hclog.Info, time.Now)
		knock := func(network, host int) {
			printf("[ERR] memberlist: Decrypt packet failed: x from=10.0.%d.%d:1", network, host)
		}
		for i := range maxLogSources {
			knock(0, i)
		}
		for range 7 {
			knock(0, 3)
		}
		// New sources evict the old ones. The overflow line reports the evicted sources' suppressed
		// count.
		time.Sleep(time.Minute)
		for i := range maxLogSources + 1 {
			knock(1, i)
		}
		if !strings.Contains(out.String(), "suppressed=7 ") {
			t.Errorf("the log does not contain suppressed=7:\n%s", out)
		}
	})
}

func TestLocalErrorLogsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		printf, out := newTestLog(hclog.Info, time.Now)
		for range 300 { // 15 lines a second, as on a host whose network is down
			printf("[ERR] memberlist: Failed to send gossip to 10.0.0.1:7946: network is unreachable")
			time.Sleep(time.Second / 15)
		}
		if n := strings.Count(out.String(), "\n"); n != 1 {
			t.Errorf("a repeated send error logged %d lines in 20 s, want 1:\n%s", n, out)
		}
		// Other messages are still logged.
		printf("[WARN] memberlist: Was able to connect to a#1 over TCP but UDP probes failed, network may be misconfigured")
		printf("[ERR] memberlist: new trouble: x")
		printf("[ERR] memberlist: new trouble: y")
		if n := strings.Count(out.String(), "\n"); n != 3 {
			t.Errorf("the log has %d lines after two other kinds of message, want 3:\n%s", n, out)
		}
	})
}

func TestLogLimiterKeepsLoggingAfterTheClockIsSetBack(t *testing.T) {
	now := time.Date(2026, 11, 24, 10, 0, 0, 0, time.UTC)
	printf, out := newTestLog(hclog.Info, func() time.Time { return now })
	printf("[ERR] memberlist: Decrypt packet failed: x from=10.0.0.1:1")
	now = now.Add(-24 * time.Hour)
	printf("[ERR] memberlist: Decrypt packet failed: x from=10.0.0.1:1")
	if n := strings.Count(out.String(), "\n"); n != 2 {
		t.Errorf("%d log lines after the clock was set back, want 2", n)
	}
}

func FuzzMemberlistLine(f *testing.F) {
	for _, s := range []string{
		"[ERR] memberlist: Decrypt packet failed: x from=10.0.0.1:7946",
		"[DEBUG] memberlist: Stream connection from=[::1]:1",
		"Err: Could not set the deadline: x",
		"[WARN] memberlist: Compound request had 3 truncated messages from=a (packet handler)",
		"[", "[ERR]", "from=", "x from= from=1.2.3.4:5", "a\nb\x1b",
	} {
		f.Add([]byte(s))
	}
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, p []byte) {
		var out bytes.Buffer
		w := &memberlistWriter{
			log:     hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Trace, DisableTime: true}),
			now:     time.Now,
			sources: logLimiter[netip.Addr]{maxKeys: maxLogSources},
			kinds:   logLimiter[string]{maxKeys: maxLogKinds},
		}
		if n, err := w.Write(p); n != len(p) || err != nil {
			t.Fatalf("Write wrote %d of %d bytes (error %v), want all", n, len(p), err)
		}
		got := strings.TrimSuffix(out.String(), "\n")
		if got == "" || strings.HasPrefix(got, "[ERROR]") || strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }) || len(got) > 4*maxLogLine {
			t.Fatalf("Write(%q) logged %q, want one short, printable line below level ERROR", p, got)
		}
	})
}

func BenchmarkSuppressedLine(b *testing.B) {
	w := &memberlistWriter{
		log:     hclog.New(&hclog.LoggerOptions{Output: os.Stderr, Level: hclog.Error}),
		now:     time.Now,
		sources: logLimiter[netip.Addr]{maxKeys: maxLogSources},
	}
	p := []byte("[ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=10.0.0.1:7946\n")
	b.ReportAllocs()
	for b.Loop() {
		w.Write(p) //nolint:errcheck // it never fails
	}
}

func newMemberlistLogger(to hclog.Logger, now func() time.Time) *stdlog.Logger {
	return stdlog.New(newMemberlistWriter(to, now), "", 0)
}
