//go:build linux

package guard_test

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/lockclient"
)

// backgroundJob starts a daemon, and a task that finishes once $D/finish exists.
const backgroundJob = `exec 2>/dev/null
	setsid --fork sh -c 'echo $$ >$D/daemon; exec sleep 60'
	sh -c 'echo $$ >$D/task; until test -e $D/finish; do sleep 0.01; done; echo >$D/finished' &
	until test -s $D/task -a -s $D/daemon; do sleep 0.01; done; `

func startWithBackgroundWait(t *testing.T, script string, wait time.Duration) (g *guard.Guard, dir string) {
	t.Helper()
	dir = t.TempDir()
	g, err := run(t, script, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.BackgroundWait = wait
	})
	if err != nil {
		t.Fatal(err)
	}
	mustReturn(t, "the wait for Exited", func() { <-g.Exited() })
	return g, dir
}

func TestBackgroundWorkFinishesAndDaemonsAreNotAwaited(t *testing.T) {
	t.Parallel()
	for ending, want := range map[string]guard.Result{
		"exit 0": {},
		"exit 3": {Code: 3},
	} {
		t.Run(ending, func(t *testing.T) {
			t.Parallel()
			g, dir := startWithBackgroundWait(t, backgroundJob+ending, time.Hour)
			daemon := pidIn(t, dir+"/daemon")
			defer syscall.Kill(daemon, syscall.SIGKILL)
			if err := os.WriteFile(dir+"/finish", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			r := result(t, g)
			if _, err := os.Stat(dir + "/finished"); r != want || err != nil || !alive(daemon) {
				t.Errorf("Result = %+v, the task's file: %v, daemon alive = %v; want %+v, the file and the daemon", r, err, alive(daemon), want)
			}
		})
	}
}

func TestBackgroundWorkThatIsStoppedIsNamed(t *testing.T) {
	t.Parallel()
	const script = `sleep 60 & echo $! >$D/task; until grep -q sleep /proc/$!/comm; do :; done`
	for name, c := range map[string]struct {
		wait time.Duration
		then func(*guard.Guard)
		want guard.Result
	}{
		"the wait runs out": {10 * time.Millisecond, func(*guard.Guard) {}, guard.Result{CleanedUp: true}},
		"SIGINT":            {time.Hour, func(g *guard.Guard) { g.Signal(syscall.SIGINT) }, guard.Result{CleanedUp: true}},
		"SIGHUP":            {time.Hour, func(g *guard.Guard) { g.Signal(syscall.SIGHUP) }, guard.Result{CleanedUp: true}},
		"a planned stop":    {time.Hour, func(g *guard.Guard) { g.StopAsPlanned(guard.PlannedStop{}) }, guard.Result{Planned: true}},
		"a lost lock":       {time.Hour, func(g *guard.Guard) { g.Stop(time.Time{}) }, guard.Result{Stopped: true}},
		"an expiring lock":  {time.Hour, func(g *guard.Guard) { g.Extend(lockclient.Deadlines{Term: time.Now()}) }, guard.Result{Stopped: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, dir := startWithBackgroundWait(t, script, c.wait)
			task := pidIn(t, dir+"/task")
			c.then(g)
			c.want.Unfinished = fmt.Sprintf(`"sleep" (pid %d)`, task)
			if r := result(t, g); r != c.want || alive(task) {
				t.Errorf("Result = %+v, task alive = %v; want %+v and no task", r, alive(task), c.want)
			}
		})
	}
}

func TestBackgroundUntilExtendsTheWait(t *testing.T) {
	t.Parallel()
	g, err := run(t, "sleep 0.5 &", func(c *guard.Config) {
		c.BackgroundWait = time.Millisecond
		c.BackgroundUntil = time.Now().Add(time.Hour)
	})
	if err != nil {
		t.Fatal(err)
	}
	if r := result(t, g); r != (guard.Result{}) {
		t.Errorf("Result = %+v, want a plain success", r)
	}
}

func TestBackgroundUntilDoesNotDelayAFailure(t *testing.T) {
	t.Parallel()
	g, err := run(t, "sleep 5 & exit 3", func(c *guard.Config) {
		c.BackgroundWait = time.Millisecond
		c.BackgroundUntil = time.Now().Add(time.Hour)
	})
	if err != nil {
		t.Fatal(err)
	}
	if r := result(t, g); r.Code != 3 || !r.CleanedUp {
		t.Errorf("Result = %+v, want status 3, and the background process stopped", r)
	}
}

func TestBackgroundWorkOfAKilledCommandIsStoppedAtOnce(t *testing.T) {
	t.Parallel()
	g, _ := startWithBackgroundWait(t, `sleep 60 & kill $$`, time.Hour)
	if r := result(t, g); r != (guard.Result{Code: 143, Signal: syscall.SIGTERM, CleanedUp: true}) {
		t.Errorf("Result = %+v, want a cleanup without a wait", r)
	}
}

// The guard waits for a task in the background, but not for the imitation of each program. Another ssh may be using it.
func TestLoginCachesAreNeitherAwaitedNorStopped(t *testing.T) {
	t.Parallel()
	for program, argument := range map[string]string{"ssh": "-W", "git": "credential-cache--daemon"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			script := fmt.Sprintf(`exec >/dev/null 2>&1; ln -s /bin/sh $D/%[1]s; mkfifo $D/idle
				$D/%[1]s -c 'echo $$ >$D/cache; read line <$D/idle' %[2]s &
				until test -s $D/cache; do sleep 0.01; done
				{ sleep 0.3; grep -q %[1]s /proc/$(cat $D/cache)/cmdline && echo >$D/finished; } &`, program, argument)
			g, dir := startWithBackgroundWait(t, script, time.Hour)
			cache := pidIn(t, dir+"/cache")
			t.Cleanup(func() { _ = syscall.Kill(cache, syscall.SIGKILL) })
			r := result(t, g)
			if _, err := os.Stat(dir + "/finished"); r != (guard.Result{}) || err != nil || !alive(cache) {
				t.Errorf("Result = %+v, the task's file: %v, the cache runs: %v; want a plain success, the file, and true", r, err, alive(cache))
			}
		})
	}
}
