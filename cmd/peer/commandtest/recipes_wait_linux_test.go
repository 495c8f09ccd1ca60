package commandtest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testredis"
)

// Each script follows cron.md's advice, and leaves a process that is still busy when the script
// reaches its end. That process must finish, and the script must not hang.
func TestAdvisedWaitLetsBackgroundProcessesFinish(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	ending := findLines(t, "../manual/cron.md", ".* end the script with `([^`]+)`.*")[0]
	loggingEnding := findLines(t, "../manual/cron.md", "End such a script with `([^`]+)`.*")[0]
	trap := findLines(t, "../manual/cron.md", ".* put `(trap [^`]+)` at the top.*")[0]
	const (
		slowLog = `exec > >(sleep 0.2; tee "$0") 2>&1`
		slowJob = `{ sleep 0.2; echo finished >"$0"; } &`
		// Under set -e, this trap reaches its exit only if its output can be written.
		ownTrap = `set -e; trap 'echo cleaning up; echo done >&2; exit 7' EXIT; `
	)
	r := testredis.StartAny(t)
	for i, tt := range []struct {
		shell, script string
		code          int
	}{
		{"dash", slowJob + ending, 0},
		{"bash", slowJob + ending, 0},
		{"dash", ownTrap + slowJob + ending, 7},
		{"bash", ownTrap + slowJob + ending, 7},
		{"dash", ownTrap + slowJob + loggingEnding, 7},
		{"bash", slowLog + "; echo finished; " + loggingEnding, 0},
		{"bash", slowLog + "; echo finished & " + loggingEnding, 0},
		{"bash", ownTrap + slowLog + "; echo finished; " + loggingEnding, 7},
		{"dash", trap + "; " + slowJob + " exit 3", 3},
		{"bash", trap + "; " + slowJob + " exit 3", 3},
		{"bash", trap + "; " + slowLog + "; echo finished >&2; false", 1},
	} {
		t.Run(tt.shell, func(t *testing.T) {
			t.Parallel()
			log := filepath.Join(t.TempDir(), "log")
			code := peerLock(t, r, fmt.Sprint("job-", i), "--", requireTool(t, tt.shell), "-c", tt.script, log).run()
			if got, _ := os.ReadFile(log); code != tt.code || string(got) != "finished\n" {
				t.Errorf("%s: exit status %d and log %q, want %d and the line \"finished\"", tt.script, code, got, tt.code)
			}
		})
	}
}
