package commandtest

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// slowWorker returns a script that needs that many seconds to stop. It logs "ready" and "finished".
func slowWorker(log lineLog, seconds int) string {
	return fmt.Sprintf(`trap 'sleep %d; echo finished >>"%[2]s"; exit 0' TERM; echo ready >>"%[2]s"; sleep 600 & wait`, seconds, log.path)
}

// The worker needs longer to stop than the 5 seconds of --grace. It finishes before the next one starts.
func TestElectRecipesLetASlowWorkerFinish(t *testing.T) {
	t.Parallel()
	unitOptions := findLines(t, "../packaging/systemd/peer-elect@.service", `# +PEER_ELECT_OPTIONS=--shards 12(.*)`)[0]
	for source, r := range map[string]recipe{
		"manual":  findRecipe(t, indentedBlock(t, "leaders", "peer elect"), "elect"),
		"help":    helpRecipe(t, "elect", "scheduler"),
		"unit":    unitRecipe(t, unitOptions),
		"drop-in": manualRecipe(t, "systemd", "scheduler"),
		"compose": findRecipe(t, findLines(t, "../examples/compose/app", `(peer elect .*)`)[0], "elect"),
	} {
		t.Run(source, func(t *testing.T) {
			f := newFleet(t)
			log := newLineLog(t)
			locks := lockClient(t, f.redis)
			f.release(slowWorker(log, 7), "a")
			f.release(goodRelease, "c")
			f.run(r, "a")
			testenv.Eventually(t, "a leads", fileEquals(t, log.path, "ready\n"))
			f.run(r, "c")
			testenv.Eventually(t, "c is a standby", func() bool { return len(inspect(t, locks, r.name()).Waiters) == 1 })
			f.runPeer("c", "handover", r.name())
			testenv.Eventually(t, "c leads", func() bool { return len(f.starts("c")) > 0 })
			if got := strings.Join(log.lines(), " "); got != "ready finished" {
				t.Errorf("the old leader logged %q, want \"ready finished\"", got)
			}
		})
	}
}

// The worker exits with status 0 twice. It then needs longer to stop than supervisord's default of 10 seconds.
func TestSupervisordRecipeRestartsAndAwaitsItsWorker(t *testing.T) {
	f := newFleet(t)
	supervisord := requireTool(t, "supervisord")
	log := newLineLog(t)
	f.release(`[ $(wc -l <"$0.starts") -gt 2 ] || exit 0; `+slowWorker(log, 17), "a")
	program := strings.ReplaceAll(indentedBlock(t, "systemd", "[program:"), "/usr/local/bin/worker", filepath.Join(f.dir, "a"))
	config := putFile(t, f.dir, "supervisord.conf", "[supervisord]\nnodaemon=true\nchildlogdir=%(here)s\n"+program)

	p := f.prepare(recipe{}, "a")
	p.Path = supervisord
	p.Args = []string{supervisord, "-c", config}
	p.Dir = f.dir
	p.Stdout = &f.log
	p.start()
	stop := func() {
		_ = p.Process.Signal(syscall.SIGTERM)
		p.code()
	}
	defer stop()
	for starts := 1; starts <= 2; starts++ {
		testenv.Eventually(t, "the worker is started again", func() bool { return len(f.starts("a")) > starts })
	}
	testenv.Eventually(t, "the worker is ready", fileEquals(t, log.path, "ready\n"))
	stop()
	if got := strings.Join(log.lines(), " "); got != "ready finished" {
		t.Errorf("the worker logged %q, want \"ready finished\"", got)
	}
}
