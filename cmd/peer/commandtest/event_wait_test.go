//go:build linux

package commandtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// eventWait runs `peer event --wait` against agent a, and returns the output with the durations
// removed.
func eventWait(t *testing.T, a *agent.Agent, args ...string) (code int, stdout, stderr string) {
	code, stdout, stderr = runInProcess(t, nil, append([]string{"event", "--addr", "unix://" + a.Socket(), "--wait"}, args...)...)
	return code, regexp.MustCompile(` +[0-9.]+m?s\b`).ReplaceAllString(stdout, ""), stderr
}

func TestEventWaitReportsHandlerOutputAndExitStatus(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startAgent(t, "a", nil)
	runs := filepath.Join(t.TempDir(), "runs")
	script := `echo >>"$0"; eval "$(cat)"`
	peerWatch(t, a, nil, "--event", "reply", "--reply", "--", "sh", "-c", script, runs).start()
	quiet := peerWatch(t, a, nil, "--event", "quiet", "--", "sh", "-c", script, runs).start()
	awaitSubscribers(t, a, 2)
	for _, tt := range []struct {
		name, payload string
		code          int
		out           string
	}{
		{"reply", `echo one; printf '\033[31mtwo\033[0m\r\a' >&2`, 0, "a  exit 0\n    one\n    two\n"},
		{"reply", "echo no; exit 3", 2, "a  exit 3\n    no\n"},
		{"reply", "kill -9 $$", 2, "a  exit 137\n"},
		{"reply", "head -c 200000 /dev/zero | tr '\\0' x", 0, "a  exit 0  its output is cut at 64 KB\n    " + strings.Repeat("x", api.MaxOutput) + "\n"},
		{"quiet", "echo secret", 0, "a  exit 0\n"},
		{"nobody", "", 2, "a  no handler\n"},
	} {
		if code, out, said := eventWait(t, a, "1m", tt.name, tt.payload); code != tt.code || out != tt.out {
			t.Errorf("%s: exit status %d, stdout %.200q, stderr: %s; want %d and %.200q", tt.payload, code, out, said, tt.code, tt.out)
		}
	}
	if got, _ := os.ReadFile(runs); len(got) != 5 {
		t.Errorf("the handler ran %d times, want 5", len(got))
	}

	var doc struct{ Answers []api.Answer }
	_, out, _ := eventWait(t, a, "1m", "-o", "json", "reply", `printf '\033[1m'`)
	if err := json.Unmarshal([]byte(out), &doc); err != nil || len(doc.Answers) != 1 || !doc.Answers[0].OK() || doc.Answers[0].Output != "\x1b[1m" {
		t.Errorf("decoding the output: %v, want one successful answer with the raw output: %s", err, out)
	}
	if code, out, _ := eventWait(t, a, "50ms", "reply", "sleep 1"); code != 2 || out != "a  timed out\n" {
		t.Errorf("peer event with a slow handler: exit status %d, want 2 and \"timed out\"; stdout: %q", code, out)
	}
	if code, out, _ := eventWait(t, a, "1m", "quiet", "kill -9 "+strconv.Itoa(quiet.Process.Pid)+"; sleep 60"); code != 2 || out != "a  no handler  a handler has stopped or skipped the event\n" {
		t.Errorf("peer event: exit status %d, want 2 and \"no handler\": %q", code, out)
	}
	if code, _, said := eventWait(t, a, "0", "reply"); code != 64 || !strings.Contains(said, "more than 0") {
		t.Errorf("peer event: exit status %d, want 64 and the reason: %s", code, said)
	}
}

// Two event handlers share a lock, so the second starts its guard while it waits. The output of
// both must reach `peer event --wait`.
func TestEventWaitShowsOutputOfLockingHandlers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	url := "redis://" + testredis.StartAny(t).Addr()
	a := startAgent(t, "a", func(c *agent.Config) { c.Redis.URL = url })
	inside := filepath.Join(t.TempDir(), "inside")
	for range 2 {
		peerWatch(t, a, nil, "--event", "roll", "--lock", "roll", "--reply", "--", "sh", "-c", `mkdir "$0" && sleep 0.2 && rmdir "$0" && echo alone`, inside).start()
	}
	awaitSubscribers(t, a, 2)
	if code, out, said := eventWait(t, a, "1m", "roll"); code != 0 || out != "a  exit 0\n    alone\n    alone\n" {
		t.Errorf("peer event: exit status %d, want 0 and the output of both handlers: %q %s", code, out, said)
	}
}
