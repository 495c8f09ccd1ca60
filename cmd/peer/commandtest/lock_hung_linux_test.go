package commandtest

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestOldCronRecipeStopsAHungJob(t *testing.T) {
	t.Parallel()
	const ignoreTERM = `trap "" TERM; echo $$ >$0.pid; exec sleep 600`
	for name, script := range map[string]string{
		"the job ignores SIGTERM":       ignoreTERM,
		"job and child ignore it":       `trap "" TERM; sh -c '` + ignoreTERM + `' $0 & wait`,
		"only a child ignores it":       `trap "exit 0" TERM; sh -c '` + ignoreTERM + `' $0 & wait`,
		"a child is in its own session": `trap "" TERM; setsid sh -c '` + ignoreTERM + `' $0 & wait`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			r := oldCronRecipe()
			r.args[slices.Index(r.args, "--at-least")+1] = "1s"
			r.args = slices.Insert(r.args, 1, "--grace=1s")
			timeout := strings.Fields("timeout -k 1s 6h")
			start := func(host string) *process {
				p := f.prepare(r, host)
				p.Args = slices.Insert(p.Args, len(p.Args)-1, timeout...)
				return p.start()
			}
			f.release(`echo $PPID >$0.timeout; `+script, "a")
			f.release("echo done", "b")

			job := start("a")
			hung := awaitNumber(t, f.dir+"/a.pid")
			_ = syscall.Kill(awaitNumber(t, f.dir+"/a.timeout"), syscall.SIGALRM) // the limit has passed
			if code := job.code(); code != 124 && code != 137 {
				t.Errorf("peer lock exited with %d, want 124 or 137: %s", code, &job.errOut)
			}
			if isRunning(hung) {
				_ = syscall.Kill(hung, syscall.SIGKILL)
				t.Errorf("process %d outlived peer lock, want it stopped: %s", hung, &job.errOut)
			}
			f.within(time.Minute, time.Now(), "the job is reported as failed", func() bool {
				problems := f.problems()
				return len(problems) == 1 && problems[0].Problem == api.RunFailed
			})

			locks := lockClient(t, f.redis)
			testenv.Eventually(t, "the lock is free", func() bool { return inspect(t, locks, r.name()).Holder == nil })
			next := start("b")
			if code := next.code(); code != 0 || next.out.String() != "done\n" {
				t.Errorf("the next run exited with %d and printed %q, want 0 and done: %s", code, &next.out, &next.errOut)
			}
		})
	}
}
