package commandtest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// Each script leaves a process that is still busy when the script exits. That process must finish.
func TestBackgroundProcessesFinishBeforePeerExits(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const (
		slowLog = `exec > >(sleep 0.2; tee "$0") 2>&1`
		slowJob = `{ sleep 0.2; echo finished >"$0"; } &`
	)
	r := testredis.StartAny(t)
	for i, tt := range []struct {
		shell, script string
		code          int
	}{
		{"dash", slowJob, 0},
		{"dash", slowJob + " exit 3", 3},
		{"dash", `sleep 600 & trap "kill $!" EXIT; ` + slowJob, 0},
		{"bash", `echo finished | tee >(sleep 0.2; cat >"$0")`, 0},
		{"bash", slowLog + "; echo finished >&2; false", 1},
	} {
		t.Run(tt.shell, func(t *testing.T) {
			t.Parallel()
			log := filepath.Join(t.TempDir(), "log")
			p := peerLock(t, r, fmt.Sprint("job-", i), "--", requireTool(t, tt.shell), "-c", tt.script, log)
			code := p.run()
			if p.errOut.String() != "" {
				t.Errorf("%s: stderr = %q, want nothing", tt.script, &p.errOut)
			}
			if got, _ := os.ReadFile(log); code != tt.code || string(got) != "finished\n" {
				t.Errorf("%s: exit status %d and log %q, want %d and the line \"finished\"", tt.script, code, got, tt.code)
			}
		})
	}
}
