//go:build linux

package commandtest

import (
	"bufio"
	"context"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

var (
	// shownCommand matches a command after a prompt, and its output.
	shownCommand = regexp.MustCompile(`(?m)^    \$ (.*)\n((?:    [^$].*\n)+)`)
	// varyingNumber and varyingText match the fields whose values differ between runs.
	varyingNumber = regexp.MustCompile(`"(fence|elapsed_ms|expires_in_ms)":\d+`)
	varyingText   = regexp.MustCompile(`"(lease|since)":"[^"]+"`)
	leaseField    = regexp.MustCompile(`"lease":"([^"]+)"`)
)

func withoutVaryingValues(line string) string {
	return varyingText.ReplaceAllString(varyingNumber.ReplaceAllString(line, `"$1":0`), `"$1":""`)
}

// The commands in `peer help http` produce the responses shown on that page. The test substitutes
// only the addresses and the lease.
func TestHTTPManualPageMatchesRealResponses(t *testing.T) {
	t.Parallel()
	requireTool(t, "curl")
	requireTool(t, "jq")
	r := testredis.StartAny(t)
	a := startAgent(t, "host-a", func(c *agent.Config) {
		c.Redis.URL = "redis://" + r.Addr()
		c.Services = []agent.ServiceConfig{{Name: "web", Port: 8080}}
	})
	hostB, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Node: "host-b", PID: 4242, Command: "report.sh"})
	if err != nil {
		t.Fatal(err)
	}
	defer hostB.Close()
	report, err := hostB.Acquire(t.Context(), "report")
	if err != nil {
		t.Fatal(err)
	}

	page, _ := manual.Page("http")
	shown := shownCommand.FindAllStringSubmatch(strings.ReplaceAll(page, ",\n      ", ","), -1)
	if len(shown) != 10 {
		t.Fatalf("the page shows %d commands, want a pick, a hold, five for registrations, an announcement, a lease and its release", len(shown))
	}
	client, err := api.NewClient(a.HTTPAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	inRotation := func(service string) bool {
		group, err := client.Service(t.Context(), service, api.ServicesQuery{})
		return err == nil && group.Eligible == 1
	}
	lease := ""
	for _, m := range shown {
		command := strings.NewReplacer("127.0.0.1:7980", a.HTTPAddr(), "127.0.0.1:9000/health", a.HTTPAddr()+"/livez", "SECRET", lease).Replace(m[1])
		if strings.Contains(command, ".instances[]") {
			testenv.Eventually(t, "the HTTP check passes", func() bool { return inRotation("api") })
		}
		checkShownAnswer(t, command, m[2], func(line string) {
			if field := leaseField.FindStringSubmatch(line); field != nil {
				lease = field[1]
			}
			if !strings.Contains(line, `"type":"waiting"`) {
				return
			}
			if err := report.Release(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	testenv.Eventually(t, "the report puts mail in rotation", func() bool { return inRotation("mail") })
	testenv.Eventually(t, "api is deregistered", func() bool { return !inRotation("api") })
	testenv.Eventually(t, "closing the hold releases the lock", func() bool { return inspect(t, hostB, "report").Holder == nil })
}

// A script that ignored a 409 would run its job without the lock.
func TestCurlCommandsInTheManualFailOnHTTPErrors(t *testing.T) {
	t.Parallel()
	withoutFail := regexp.MustCompile(`(?m)^ {4,}(\$ )?curl ([^-]|-[^f]).*`)
	for _, topic := range manual.Topics {
		page, _ := manual.Page(topic)
		for _, line := range withoutFail.FindAllString(page, -1) {
			t.Errorf("%s.md: want -f as curl's first option: %s", topic, line)
		}
	}
}

// checkShownAnswer runs command, passes each output line to onLine, and compares the output with
// answer. It kills the command when it reaches a ^C line in answer.
func checkShownAnswer(t *testing.T, command, answer string, onLine func(string)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec "+command)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cancel()
		_ = cmd.Wait() // it may have been killed
	}()
	lines := bufio.NewScanner(out)
	for want := range strings.Lines(answer) {
		want = strings.TrimSpace(want)
		if want == "^C" {
			return
		}
		if !lines.Scan() {
			t.Fatalf("the output of %s\nends before the documented line %s", command, want)
		}
		got := lines.Text()
		t.Log(got)
		if withoutVaryingValues(got) != withoutVaryingValues(want) {
			t.Errorf("the output of %s differs from the manual:\n got %s\nwant %s", command, got, want)
		}
		onLine(got)
	}
	if lines.Scan() {
		t.Errorf("the output of %s\nhas a line that the manual lacks: %s", command, lines.Text())
	}
}
