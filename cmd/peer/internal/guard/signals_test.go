//go:build linux

package guard_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// childrenOf returns the children of a process.
func childrenOf(pid int) (pids []int) {
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range tasks {
		b, _ := os.ReadFile(file)
		for word := range strings.FieldsSeq(string(b)) {
			child, _ := strconv.Atoi(word)
			pids = append(pids, child)
		}
	}
	return pids
}

// idle reports whether a process has caught its signals: none is pending, and all threads sleep.
func idle(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, file := range threads {
		b, _ := os.ReadFile(file)
		if status := string(b); !strings.Contains(status, "State:\tS") || !strings.Contains(status, "ShdPnd:\t0000000000000000") {
			return false
		}
	}
	return true
}

// allThreadsStopped reports whether SIGSTOP has taken effect. Until then, a thread can still read an order.
func allThreadsStopped(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, file := range threads {
		if b, _ := os.ReadFile(file); !strings.Contains(string(b), "State:\tT") {
			return false
		}
	}
	return true
}

// The command gets exactly one TERM, even if the guard or the whole unit got one before the holder
// acts.
func TestStopDeliversExactlyOneTERM(t *testing.T) {
	t.Parallel()
	const script = `trap 'echo got >>$DIR/out' TERM; echo ready >>$DIR/out
		until grep -q got $DIR/out; do sleep 0.01; done 2>/dev/null; sleep 0.4; sleep 0.01; exit 0`
	mainProcess := fmt.Sprint("SYSTEMD_EXEC_PID=", os.Getpid())
	const wrapped = "INVOCATION_ID=1"
	planned := func(g *guard.Guard) { g.StopAsPlanned(guard.PlannedStop{Timeout: time.Hour, Signalled: true}) }
	passed := func(g *guard.Guard) { g.Signal(syscall.SIGTERM) }
	twice := func(g *guard.Guard) { // both signals reach the guard together, even if this test stalls
		pid := parentOf(t, g.PID())
		_ = syscall.Kill(pid, syscall.SIGSTOP)
		testenv.Eventually(t, "the guard has stopped", func() bool { return allThreadsStopped(pid) })
		passed(g)
		passed(g)
		_ = syscall.Kill(pid, syscall.SIGCONT)
	}
	for name, c := range map[string]struct {
		env       string
		wholeUnit bool // otherwise only the guard gets a TERM of its own
		act       func(*guard.Guard)
	}{
		"a unit, planned":           {mainProcess, true, planned},
		"a unit, lost":              {mainProcess, true, func(g *guard.Guard) { g.Stop(time.Time{}) }},
		"behind a script, planned":  {wrapped, true, planned},
		"behind a script, passed":   {wrapped, true, passed},
		"behind a script, by pidof": {wrapped, false, passed},
		"two in a row":              {"INVOCATION_ID=", false, twice},
		"passed, then planned":      {"INVOCATION_ID=", false, func(g *guard.Guard) { passed(g); planned(g) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			g, err := run(t, script, func(cfg *guard.Config) {
				cfg.Env = []string{"PATH=" + os.Getenv("PATH"), "GORACE=" + os.Getenv("GORACE"), "DIR=" + dir, c.env}
				cfg.Grace = 30 * time.Second
				cfg.NoTerminal = true
			})
			if err != nil {
				t.Fatal(err)
			}
			await(t, dir+"/out", "ready\n")
			pid := parentOf(t, g.PID())
			_ = syscall.Kill(pid, syscall.SIGTERM)
			// The guard acts immediately when the lock is lost, so it must receive the signal
			// first.
			testenv.Eventually(t, "the guard has caught its TERM", func() bool { return idle(pid) })
			if c.wholeUnit {
				for _, child := range childrenOf(pid) {
					_ = syscall.Kill(child, syscall.SIGTERM)
				}
				await(t, dir+"/out", "ready\ngot\n")
			}
			c.act(g)
			result(t, g)
			if b, _ := os.ReadFile(dir + "/out"); string(b) != "ready\ngot\n" {
				t.Errorf("the command's log = %q, want exactly one SIGTERM recorded", b)
			}
		})
	}
}

func TestResultReportsThatALeftoverProcessWasKilled(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g, err := run(t, leftover, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.Grace = 10 * time.Millisecond
	})
	if err != nil {
		t.Fatal(err)
	}
	if r := result(t, g); r != (guard.Result{Code: 5, Killed: true, CleanedUp: true}) {
		t.Errorf("Result = %+v, want code 5 and a KILL", r)
	}
}
