//go:build linux

package guard_test

import (
	"bufio"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// startWithoutTimeouts starts a script with a lease and a grace period of one hour each, so that no
// timer stops it. The script can refer to dir as $D.
func startWithoutTimeouts(t *testing.T, script string, all bool) (g *guard.Guard, dir string) {
	t.Helper()
	dir = t.TempDir()
	g, err := run(t, script, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.Grace = time.Hour
		c.Deadlines = deadlines(time.Hour, time.Second)
		c.All = all
	})
	if err != nil {
		t.Fatal(err)
	}
	return g, dir
}

// leftover is a script that exits with status 5. It leaves behind a process that ignores TERM,
// whose PID is in $D/left. A prefix such as "setsid" applies to that process.
const leftover = ` sh -c 'trap "" TERM; echo $$ >$D/left; exec sleep 60' & until test -s $D/left; do sleep 0.01; done; exit 5`

func reaped(t *testing.T, pid int) {
	t.Helper()
	testenv.Eventually(t, "the process is reaped", func() bool { return syscall.Kill(pid, 0) != nil })
}

func TestCommandWithoutDeadlinesRunsToCompletion(t *testing.T) {
	t.Parallel()
	g, err := run(t, "exit 4", func(c *guard.Config) { c.Deadlines = lockclient.Deadlines{} })
	if err != nil {
		t.Fatal(err)
	}
	if r := result(t, g); r != (guard.Result{Code: 4}) {
		t.Errorf("Result = %+v, want code 4", r)
	}
}

// The guard reaps orphans without mistaking their exit status for the command's.
func TestOrphanExitIsNotMistakenForCommandExit(t *testing.T) {
	t.Parallel()
	g, _ := startWithoutTimeouts(t, `orphan=$(sh -c 'sleep 0.01; exit 9' & echo $!); while test -e /proc/$orphan; do sleep 0.01; done; exit 4`, false)
	if r := result(t, g); r != (guard.Result{Code: 4}) {
		t.Errorf("Result = %+v, want code 4", r)
	}
}

// A suspended guard must not keep a command alive, so Kill and Extend both resume the guard.
func TestSuspendedGuardIsResumedByKillOrExtendCalls(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*guard.Guard){
		"Kill":   (*guard.Guard).Kill,
		"Extend": func(g *guard.Guard) { g.Extend(deadlines(0, 0)) },
	} {
		g, dir := startWithoutTimeouts(t, family, false)
		f := familyPIDs{pidIn(t, dir+"/command"), pidIn(t, dir+"/child"), pidIn(t, dir+"/far")}
		pid := guardOf(t)
		t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
		suspend(t, pid)
		end(g)
		if r := result(t, g); r.Code != 137 {
			t.Errorf("%s: Result = %+v, want it killed", name, r)
		}
		expectGone(t, f, time.Now().Add(10*time.Second))
	}
}

// A suspended guard resumes to find both a stop order and a dead command. It must kill the daemons
// too, because they are spared only when the command exits on its own.
func TestResumedGuardObeysAPendingStopOrder(t *testing.T) {
	t.Parallel()
	for round := range 10 {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			t.Parallel()
			g, dir := startWithoutTimeouts(t, family, false)
			f := familyPIDs{pidIn(t, dir+"/command"), pidIn(t, dir+"/child"), pidIn(t, dir+"/far")}
			pid := guardOf(t)
			suspend(t, pid)
			g.Stop(time.Now())
			_ = syscall.Kill(-g.Group(), syscall.SIGKILL)
			testenv.Eventually(t, "the group is dead", func() bool { return !alive(f.command) && !alive(f.child) })
			_ = syscall.Kill(pid, syscall.SIGCONT)
			if r := result(t, g); r.Code != 137 || !r.Stopped {
				t.Errorf("Result = %+v, want it stopped and killed", r)
			}
			expectGone(t, f, time.Now().Add(10*time.Second))
		})
	}
}

// A stopped process is continued, so that it can handle TERM.
func TestTERMReachesAStoppedGroup(t *testing.T) {
	t.Parallel()
	const stopped = `sh -c 'trap "echo >$D/term; exit" TERM; echo $$ >$D/pid; while :; do sleep 0.01; done' &`
	for _, ends := range []bool{false, true} {
		g, dir := startWithoutTimeouts(t, stopped+`trap exit USR1; trap '' TERM; echo >$D/ready; wait`, false)
		await(t, dir+"/ready", "\n")
		suspend(t, pidIn(t, dir+"/pid"))
		if ends {
			_ = syscall.Kill(g.PID(), syscall.SIGUSR1)
		} else {
			g.Stop(time.Time{})
		}
		await(t, dir+"/term", "\n")
	}
}

// Without a terminal, the guard and the holder keep running while the command is suspended.
func TestSuspendWithoutTerminalStopsOnlyTheCommand(t *testing.T) {
	t.Parallel()
	const script = `{ until grep -q 'State:.T' /proc/$$/status; do sleep 0.01; done; sleep 0.05; kill -CONT $$; } & kill -TTIN $$; exit 4`
	if out, err := holderAfter(t, "exec setsid", script).Output(); !strings.HasPrefix(string(out), "ended code=4 ") {
		t.Errorf("the holder printed %q (error: %v), want it to report exit code 4", out, err)
	}
}

// Stop also kills daemons, even if the command exits on the first TERM.
func TestStopKillsDaemonsAfterTheCommandExits(t *testing.T) {
	t.Parallel()
	g, dir := startWithoutTimeouts(t, `setsid sh -c 'trap "" TERM; echo $$ >$D/daemon; exec sleep 60' & wait`, false)
	daemon := pidIn(t, dir+"/daemon")
	g.Stop(time.Now().Add(200 * time.Millisecond))
	if r := result(t, g); !r.Stopped || r.Defied || alive(daemon) {
		t.Errorf("Result = %+v, daemon alive = %v; want Stopped without Defied, and a dead daemon", r, alive(daemon))
	}
}

func TestDaemonsAreStoppedIfTheAllOptionIsSet(t *testing.T) {
	t.Parallel()
	g, dir := startWithoutTimeouts(t, `setsid sh -c 'echo $$ >$D/daemon; exec sleep 60' & until test -s $D/daemon; do sleep 0.01; done`, true)
	if r := result(t, g); r != (guard.Result{CleanedUp: true}) || alive(pidIn(t, dir+"/daemon")) {
		t.Errorf("Result = %+v, want code 0 and a dead daemon", r)
	}
}

// Processes left behind by the command are killed at the deadline, however long the grace period
// is.
func TestLeftoverProcessIsKilledAtTheDeadline(t *testing.T) {
	t.Parallel()
	for prefix, all := range map[string]bool{"": false, "setsid": true} {
		g, dir := startWithoutTimeouts(t, prefix+leftover, all)
		left := pidIn(t, dir+"/left")
		reaped(t, g.PID())
		g.Extend(deadlines(0, 0))
		if r := result(t, g); r.Code != 5 || !r.Stopped || alive(left) {
			t.Errorf("prefix %q: Result = %+v, leftover process alive = %v; want Code 5, Stopped and no leftover process", prefix, r, alive(left))
		}
	}
}

func TestCommandExitIsReportedBeforeLeftoverProcessesExit(t *testing.T) {
	t.Parallel()
	g, dir := startWithoutTimeouts(t, leftover, false)
	mustReturn(t, "the wait for Exited", func() { <-g.Exited() })
	if !alive(pidIn(t, dir+"/left")) {
		t.Error("Exited fired after the leftover process died, want it before")
	}
}

// If the guard dies while waiting for a leftover process, the holder kills that process.
func TestHolderKillsLeftoverIfTheGuardDies(t *testing.T) {
	g, dir := startWithoutTimeouts(t, `sh -c 'trap "echo >$D/term" TERM; echo $$ >$D/left; while :; do sleep 0.01; done' 2>/dev/null &
		until test -s $D/left; do sleep 0.01; done; exit 5`, false)
	await(t, dir+"/term", "\n") // the guard reports the end before it sends TERM
	_ = syscall.Kill(guardOf(t), syscall.SIGKILL)
	if r, err := g.Result(); r.Code != 5 || err == nil || alive(pidIn(t, dir+"/left")) {
		t.Errorf("Result = %+v, %v, want code 5, an error and the leftover process killed", r, err)
	}
}

// The kernel kills the command if neither the holder nor the guard can.
func TestCommandDiesIfHolderAndGuardAreKilled(t *testing.T) {
	t.Parallel()
	cmd, f, _ := startHolder(t, "1m", "10s")
	suspend(t, cmd.Process.Pid)
	_ = syscall.Kill(parentOf(t, f.command), syscall.SIGKILL)
	testenv.Eventually(t, "the command is dead", func() bool { return !alive(f.command) })
	_ = cmd.Process.Signal(syscall.SIGCONT) // the holder kills the remaining processes
	_ = cmd.Wait()
}

// If a leftover process belongs to another user and cannot be killed, the guard warns once and
// waits for it. The process is either in the command's group (+m) or in its own group (-m).
func TestGuardWarnsAndWaitsForUnkillableLeftover(t *testing.T) {
	t.Parallel()
	if err := exec.Command("setpriv", "--bounding-set", "-kill", "--reuid", "65534", "--clear-groups", "true").Run(); err != nil {
		t.Skip("needs root and setpriv: ", err)
	}
	for _, jobs := range []string{"+m", "-m"} {
		// Drop CAP_KILL, so that even root cannot kill another user's process.
		cmd := holderAfter(t, "exec setpriv --bounding-set -kill",
			`setpriv --reuid 65534 --clear-groups bash -c 'set `+jobs+`; { read <&3; echo last words; } &' 3<&0`)
		in, _ := cmd.StdinPipe()
		pipe, _ := cmd.StdoutPipe()
		cmd.Stderr = cmd.Stdout
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		out := bufio.NewReader(pipe)
		var warning string
		mustReturn(t, "reading the warning", func() { warning, _ = out.ReadString('\n') })
		in.Close()
		rest, _ := io.ReadAll(out)
		_ = cmd.Wait()
		if !strings.Contains(warning, "another user and cannot be stopped: it will keep running even if the lock is lost") {
			t.Errorf("%s: output = %q, want a warning that another user's process cannot be stopped", jobs, warning)
		}
		if want := "last words\nended code=0 stopped=false defied=true err=<nil>\n"; string(rest) != want {
			t.Errorf("%s: output after the warning = %q, want %q", jobs, rest, want)
		}
	}
}
