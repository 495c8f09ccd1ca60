package commandtest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/cli"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// Every page is listed, has a title, and fits a terminal.
func TestManualPagesAreListedAndFitATerminal(t *testing.T) {
	files, err := filepath.Glob("../manual/[a-z]*.md")
	if err != nil || len(files) != len(manual.Topics) {
		t.Errorf("got %d pages and %d topics, %v, want one page for each topic", len(files), len(manual.Topics), err)
	}
	for _, name := range manual.Topics {
		page, ok := manual.Page(name)
		if !ok || !strings.HasPrefix(page, "# ") {
			t.Errorf("topic %s has no page with a title", name)
		}
		if cmdline.Find(cli.App().Commands, name) != nil && !slices.Contains([]string{"redis", "alerts", "cron"}, name) { // these pages cover the command, or point to its help
			t.Errorf("topic %s hides the help of the command with the same name", name)
		}
		for line := range strings.Lines(page) {
			forCrontab := strings.HasPrefix(line, "    peer lock --wait 0 ") || strings.Contains(line, " * * * * ") // a crontab line cannot be wrapped
			if len([]rune(line)) > 101 && !strings.HasPrefix(line, "|") && !forCrontab {
				t.Errorf("%s: this line is too long for a terminal: %s", name, line)
			}
		}
	}
}

var (
	codeBlock    = regexp.MustCompile("(?ms)^```.*?^```")
	codeSpan     = regexp.MustCompile("`([^`]+)`")
	codeLine     = regexp.MustCompile(`(?m)^ {4,}(.*)`)
	substitution = regexp.MustCompile(`"\$\(.*\)"`)
	// peerWord matches a peer command within a shell command line.
	peerWord = regexp.MustCompile(`(?:^|^[\w-]*[$>] |[;&|(] ?|\b(?:until|exec|sudo) |^docker run .* )peer ([a-z-]+(?:[^:a-z-].*)?)$`)
)

// commandLines returns the arguments of each peer command on a page. Commands in code blocks, which
// people copy, are returned separately from those in inline code.
func commandLines(page string) (blocks, text []string) {
	find := func(line string) (out []string) {
		for m := peerWord.FindStringSubmatch(line); m != nil; m = peerWord.FindStringSubmatch(line) {
			out = append(out, m[1])
			line = m[1]
		}
		return out
	}
	page = strings.ReplaceAll(page, "\\\n", "")
	for _, b := range codeBlock.FindAllString(page, -1) {
		for line := range strings.SplitSeq(b, "\n") {
			blocks = append(blocks, find(line)...)
		}
	}
	page = codeBlock.ReplaceAllString(page, "")
	for _, m := range codeLine.FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, find(m[1])...)
	}
	for _, m := range codeSpan.FindAllStringSubmatch(codeLine.ReplaceAllString(page, ""), -1) {
		text = append(text, find(strings.ReplaceAll(m[1], "\n", " "))...)
	}
	return blocks, text
}

// shellWords splits the first command on a shell command line into words.
func shellWords(line string) (words []string) {
	line = substitution.ReplaceAllString(line, "1")
	line = strings.ReplaceAll(line, " 2>", " >")
	quote := rune(0)
	word := ""
	open := false
	for _, r := range line + "\n" {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote = r
			open = true
		case quote == 0 && strings.ContainsRune(" \n;&|<>)#", r):
			if open {
				words = append(words, word)
				word = ""
				open = false
			}
			if r != ' ' {
				return words
			}
		default:
			word = word + string(r)
			open = true
		}
	}
	return words
}

// peer accepts every command line that the documentation shows.
func TestDocumentedCommandLinesAreAccepted(t *testing.T) {
	slow.WithoutRace(t)
	t.Parallel()
	pages := map[string]string{}
	for _, pattern := range []string{"../../../*.md", "../manual/*.md", "../examples/*.md", "../examples/*/*.md"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: Glob = %q, %v, want more files", pattern, files, err)
		}
		for _, f := range files {
			if filepath.Base(f) == "CHANGELOG.md" { // it also describes earlier releases
				continue
			}
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			pages[f] = string(b)
		}
	}
	var help func(all []*cmdline.Command)
	help = func(all []*cmdline.Command) {
		for _, v := range all {
			pages[v.FullName()+" --help"] = v.Description + "\n" + strings.ReplaceAll(v.Examples, "\t", "    ")
			help(v.Subcommands)
		}
	}
	help(cli.App().Commands)
	seen := 0
	for name, page := range pages {
		blocks, text := commandLines(page)
		for i, line := range append(blocks, text...) {
			seen++
			if said := usageErrorOf(t, shellWords(line), i < len(blocks)); said != "" {
				t.Errorf("%s documents a command that is rejected: peer %s\n%s", name, line, said)
			}
		}
	}
	if seen < 200 {
		t.Errorf("found %d commands in the documentation, want at least 200", seen)
	}
}

// usageErrorOf returns the usage error for a command line, or "". Commands that query an agent run
// with a cancelled context, and the others are stubbed. Unless complete is set, only the command's
// name and its flags are checked.
func usageErrorOf(t *testing.T, words []string, complete bool) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	app := cli.App()
	var prepare func(all []*cmdline.Command)
	prepare = func(all []*cmdline.Command) {
		for _, v := range all {
			prepare(v.Subcommands)
			asks := v.LookupFlag("addr") != nil && !v.RunsChild && !slices.Contains([]string{"cron", "debug", "doctor", "top"}, v.Name)
			switch {
			case !complete && v.Name != "help":
				v.RunsChild = false
				v.Args = []cmdline.Arg{{Optional: true, Repeats: true}}
				v.Run = func(*cmdline.Call) error { return nil }
			case v.Run != nil && v.Name != "help" && !asks:
				v.Run = func(inv *cmdline.Call) error {
					listsAlerts := v.Name == "alerts" && len(inv.Args) == 0
					if v.RunsChild && !listsAlerts && !slices.Contains(inv.Args, "--") {
						return exit.Usagef("no COMMAND")
					}
					return nil
				}
			}
		}
	}
	prepare(app.Commands)
	p := cmdline.Process{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Environ: []string{"PEER_HTTP_ADDR=127.0.0.1:1", "PEER_CONFIG=" + os.DevNull}}
	usageErr, ok := errors.AsType[*cmdline.UsageError](app.Run(ctx, p, words))
	if !ok {
		return ""
	}
	if !complete && strings.Contains(usageErr.Error(), "needs a value") {
		return ""
	}
	return usageErr.Error()
}

// startPrimaryOfOneReplica returns the address of an embedded Redis that claims to have a replica.
func startPrimaryOfOneReplica(t *testing.T) string {
	r := miniredis.RunT(t)
	r.Server().SetPreHook(func(c *server.Peer, command string, _ ...string) bool {
		switch command {
		case "INFO":
			c.WriteBulk("master_replid:1\r\nslave0:ip=::1,port=1,state=online,offset=1,lag=0\r\n")
		case "WAIT":
			c.WriteInt(1)
		}
		return command == "INFO" || command == "WAIT"
	})
	return r.Addr()
}

// The manual lists exactly the metrics that an agent exports, and the alerts use only those
// metrics.
func TestManualListsTheExportedMetrics(t *testing.T) {
	r := testredis.StartAny(t)
	a := startAgent(t, "a", func(c *agent.Config) {
		c.Redis.URL = "redis://" + r.Addr()
		c.Consul.Addr = "127.0.0.1:0"
		c.DNS.Addr = "127.0.0.1:0"
	})
	// Two metrics need redis.majority_of, and one of them a missing replica. That takes a second agent.
	withMajority := startAgent(t, "b", func(c *agent.Config) {
		c.Redis.URL = "redis://" + startPrimaryOfOneReplica(t)
		c.Redis.MajorityOf = 3
	})
	testenv.Eventually(t, "the agent misses a replica", func() bool {
		_, out, _ := runInProcess(t, nil, "status", "--addr", withMajority.HTTPAddr())
		return strings.Contains(out, "only 2 of 3")
	})
	// The agent exports metrics about job runs only after a run has been recorded, so record one.
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	if err := locks.RecordRun(t.Context(), lockclient.RunReport{Name: "job", Fence: 1, Kind: lockclient.KindPeriodic}); err != nil {
		t.Fatal(err)
	}
	// One metric needs a suspension.
	if code, _, said := runInProcess(t, nil, "suspend", "--force", "--addr", a.HTTPAddr(), "paused"); code != 0 {
		t.Fatal(said)
	}
	// One metric needs a critical instance. An instance with a TTL is critical until its first report.
	if code, _, said := runInProcess(t, nil, "services", "register", "web", "--port", "1", "--ttl", "1h", "--addr", a.HTTPAddr()); code != 0 {
		t.Fatal(said)
	}
	var body []byte
	// Likewise, request metrics appear only after the agent has served a request.
	for _, url := range []string{a.ConsulAddr() + "/v1/status/leader", withMajority.HTTPAddr() + "/metrics", a.HTTPAddr() + "/metrics", a.HTTPAddr() + "/metrics"} {
		res, err := http.Get("http://" + url)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		part, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		body = append(append(body, part...), '\n')
	}
	names := func(text, pattern string) []string {
		var out []string
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			out = append(out, m[1])
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
	page, _ := manual.Page("metrics")
	have := names(string(body), `(?m)^# TYPE (peer_\w+)`)
	documented := names(page, "`(peer_\\w+)`")
	if len(have) < 30 || !slices.Equal(have, documented) {
		t.Errorf("the metrics differ; an agent exports\n%s\nand the manual lists\n%s", strings.Join(have, "\n"), strings.Join(documented, "\n"))
	}
	rules, err := os.ReadFile("../examples/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names(string(rules), `\b(peer_\w+)\b`) {
		if !slices.Contains(have, name) {
			t.Errorf("an alert uses the metric %s, which the agent does not export", name)
		}
	}
	for _, rule := range strings.Split(string(rules), "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		if !strings.Contains(rule, "/cmd/peer/manual/alerts.md#"+strings.ToLower(name)+"\n") {
			t.Errorf("the alert %s has no runbook_url that leads to its section", name)
		}
	}
	page, _ = manual.Page("alerts")
	alerts := names(string(rules), `alert: (\w+)`)
	documented = names(page, `(?m)^## (\w+)$`)
	if !slices.Equal(alerts, documented) {
		t.Errorf("the alerts are %q, the manual has %q", alerts, documented)
	}
}

// A flag between a command and its subcommand is rejected. It would otherwise be lost, and the change
// would go to another agent.
func TestFlagBeforeSubcommandIsRejected(t *testing.T) {
	for _, args := range [][]string{{"tags", "--addr", "127.0.0.1:1", "set", "a=b"}, {"services", "--addr", "127.0.0.1:1", "register", "web", "--port", "1"}} {
		code, _, said := runInProcess(t, nil, args...)
		if code != exit.Usage || !strings.Contains(said, "--addr is before "+args[3]) {
			t.Errorf("%q: exit status %d, want 64 and the reason: %s", args, code, said)
		}
	}
}
