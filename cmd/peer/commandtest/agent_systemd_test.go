//go:build unix

package commandtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
)

func TestStartupTellsSystemdWhatItWaitsFor(t *testing.T) {
	next := fakeSystemd(t, "")
	synctest.Test(t, func(t *testing.T) {
		hear := func(want string) {
			t.Helper()
			if got := next(); got != want {
				t.Fatalf("notification = %q, want %q", got, want)
			}
		}
		tick := func() {
			time.Sleep(10 * time.Second)
			synctest.Wait()
		}
		s := lifecycle.ReportStartup("quick")
		defer s.Close()
		s.SetStep("slow")
		tick()
		hear("STATUS=slow")
		const waiting = "STATUS=waiting for the network: no eth0"
		s.ReportMissingAddress(errors.New("no\neth0"))
		s.ReportMissingAddress(errors.New("no\neth0"))
		for range 21 { // the last extension, at 210 s, asks for another 90 s
			hear(waiting + "\nEXTEND_TIMEOUT_USEC=90000000")
			tick()
		}
		hear(waiting)
		s.SetStep("opening")
		hear("STATUS=opening")
		s.Ready(hclog.NewNullLogger())
		hear("READY=1\nSTATUS=")
	})
}

// If JOURNAL_STREAM identifies the agent's stderr, log lines get a syslog priority prefix, and text
// lines omit the timestamp. If stderr is redirected elsewhere, the format is unchanged.
func TestAgentLogsToTheJournal(t *testing.T) {
	const late = `--bind={{ GetInterfaceIP "nosuch0" }}:7946`
	for name, tt := range map[string]struct {
		inherited bool
		flag      string
		want      string
	}{
		"text":       {false, "--log-format=text", `^<4>\[WARN\]  peer: waiting for the network.*\n<6>\[INFO\]`},
		"json":       {false, "--log-format=json", `^<4>\{.*"@timestamp".*\n<6>\{`},
		"redirected": {true, "--log-format=text", `^\d{4}-\S+ \[WARN\]`},
		"error":      {false, "--log-format=xml", `^<3>peer: --log-format.*\n$`},
	} {
		t.Run(name, func(t *testing.T) {
			next := fakeSystemd(t, "")
			journal, err := os.Create(filepath.Join(t.TempDir(), "journal"))
			if err != nil {
				t.Fatal(err)
			}
			defer journal.Close()
			var st syscall.Stat_t
			if err := syscall.Stat(journal.Name(), &st); err != nil {
				t.Fatal(err)
			}
			if tt.inherited {
				st.Ino++
			}
			cmd := exec.CommandContext(t.Context(), "peer", "agent", "--gossip-insecure", "--http=127.0.0.1:0", late, tt.flag)
			cmd.Env = append(os.Environ(), "PEER_CONFIG="+emptyFile(t), fmt.Sprintf("JOURNAL_STREAM=%d:%d", st.Dev, st.Ino))
			cmd.Stderr = journal
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			wantCode := 78
			if name != "error" {
				wantCode = 0
				for !strings.Contains(next(), "nosuch0") { // a slow step may be reported first
				}
				_ = cmd.Process.Signal(syscall.SIGTERM)
			}
			_ = cmd.Wait()
			got, _ := os.ReadFile(journal.Name())
			if code := cmd.ProcessState.ExitCode(); code != wantCode || !regexp.MustCompile(tt.want).Match(got) {
				t.Fatalf("exit status %d and log %q, want %d and a match for %s", code, got, wantCode, tt.want)
			}
			for line := range strings.Lines(string(got)) {
				if name == "json" && !json.Valid([]byte(line[len("<4>"):])) {
					t.Errorf("the journal line is not valid JSON after its priority prefix: %s", line)
				}
			}
		})
	}
}
