//go:build linux

package guard_test

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/testcluster/slow"
)

// cleaningWorker handles TERM with a cleanup in a new process group, and writes its exit status to
// $D/status. Its idle children ignore TERM until then, and make a search for processes last longer
// than the start of the cleanup. The process in $D/old has been in another group all along.
const cleaningWorker = `trap '' TERM
	for i in $(seq 100); do sleep 60 & idle="$idle $!"; done
	trap 'timeout 60 sleep 0.2; echo $? >$D/status; kill -9 $idle; exit' TERM
	timeout 60 sh -c 'echo $$ >$D/old; exec sleep 60' &
	echo >$D/ready; wait`

func TestTERMSparesTheCleanupThatItTriggers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const wrapped = `sh -c "$WORKER" & `
	for name, c := range map[string]struct {
		script string
		stop   func(*guard.Guard)
	}{
		"a planned stop":             {cleaningWorker, func(g *guard.Guard) { g.StopWithin(time.Minute, false) }},
		"a lost lock":                {cleaningWorker, func(g *guard.Guard) { g.Stop(time.Time{}) }},
		"the command's exit":         {wrapped + "trap exit USR1; echo >$D/trap; wait", func(g *guard.Guard) { _ = syscall.Kill(g.PID(), syscall.SIGUSR1) }},
		"a TERM that ends a wrapper": {wrapped + "trap 'sleep 0.1; exit' TERM; echo >$D/trap; wait", func(g *guard.Guard) { g.Signal(syscall.SIGTERM) }},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			g, err := run(t, c.script, func(cfg *guard.Config) {
				cfg.Env = append(cfg.Env, "D="+dir, "WORKER="+cleaningWorker)
				cfg.Grace = 20 * time.Second
				cfg.All = true
			})
			if err != nil {
				t.Fatal(err)
			}
			await(t, dir+"/ready", "\n")
			if c.script != cleaningWorker {
				await(t, dir+"/trap", "\n")
			}
			pidIn(t, dir+"/old")
			c.stop(g)
			if r := result(t, g); r.Killed {
				t.Errorf("Result = %+v, want the older process group to end on TERM", r)
			}
			if status, _ := os.ReadFile(dir + "/status"); string(status) != "0\n" {
				t.Errorf("the cleanup's exit status = %q, want 0", status)
			}
		})
	}
}
