//go:build linux

package guard_test

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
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
		"a planned stop":             {cleaningWorker, func(g *guard.Guard) { g.StopAsPlanned(guard.PlannedStop{Timeout: time.Minute}) }},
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

// parentAndChildren logs the signals that reach its main process and its two children, one of which
// is in another session. The children exit on TERM, and the main process when $D/exit exists.
const parentAndChildren = `exec 2>/dev/null
	child='trap "echo child TERM >>$D/log; exit" TERM; trap "echo child USR1 >>$D/log" USR1
		echo >>$D/ready; while :; do sleep 0.01; done'
	sh -c "$child" & setsid sh -c "$child" &
	trap 'echo main USR1 >>$D/log' USR1; trap 'echo main TERM >>$D/log' TERM
	echo >>$D/ready; until test -e $D/exit; do sleep 0.01; done; exit 0`

func TestMainSignalSparesChildrenUntilTheStopIsWidened(t *testing.T) {
	t.Parallel()
	const children, all = "child TERM\nchild TERM\n", "child TERM\nchild TERM\nmain TERM\n"
	stop := guard.PlannedStop{Timeout: time.Hour, MainSignal: syscall.SIGUSR1}
	for name, c := range map[string]struct {
		then func(*guard.Guard) // nil lets the main process exit
		log  string             // after the first line, sorted
		want guard.Result
	}{
		"the main process exits": {nil, children, guard.Result{Widened: true}},
		"the lock is lost":       {func(g *guard.Guard) { g.Stop(time.Time{}) }, all, guard.Result{Widened: true, Stopped: true}},
		"the lease expires after a second request to stop": {
			func(g *guard.Guard) {
				g.StopAsPlanned(stop)
				g.Extend(deadlines(time.Second, time.Second))
				<-g.Done()
			},
			"",
			guard.Result{Code: 137, Signal: syscall.SIGKILL, Stopped: true, Killed: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, dir := startWithoutTimeouts(t, parentAndChildren, true)
			await(t, dir+"/ready", "\n\n\n")
			g.StopAsPlanned(stop)
			await(t, dir+"/log", "main USR1\n")
			later := func() string {
				log, _ := os.ReadFile(dir + "/log")
				lines := slices.Collect(strings.Lines(string(log)))
				return strings.Join(slices.Sorted(slices.Values(lines[1:])), "")
			}
			if c.then != nil {
				c.then(g)
				testenv.Eventually(t, "the signals have arrived", func() bool { return later() == c.log })
			}
			if err := os.WriteFile(dir+"/exit", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			c.want.Planned = true
			c.want.MainSignal = syscall.SIGUSR1
			if r := result(t, g); r != c.want {
				t.Errorf("Result = %+v, want %+v", r, c.want)
			}
			if got := later(); got != c.log {
				t.Errorf("signals after the first = %q, want %q", got, c.log)
			}
		})
	}
}

// A wrapper's handler for a forwarded TERM starts a cleanup in a new process group, and then the lock
// is lost. The cleanup must get TERM now, and not only KILL at the end of the grace period.
func TestLostLockSendsTERMToARunningCleanup(t *testing.T) {
	t.Parallel()
	g, dir := startWithoutTimeouts(t, `exec 2>/dev/null
		cleanup='trap "echo TERM >$D/log; exit" TERM; echo >$D/cleaning; while :; do sleep 0.01; done'
		trap 'setsid sh -c "$cleanup"; exit' TERM
		echo >$D/ready; while :; do sleep 0.01; done`, true)
	await(t, dir+"/ready", "\n")
	g.Signal(syscall.SIGTERM)
	await(t, dir+"/cleaning", "\n")
	g.Stop(time.Time{})
	await(t, dir+"/log", "TERM\n")
	if r := result(t, g); r.Killed {
		t.Errorf("Result = %+v, want no KILL", r)
	}
}

// The command has exited, and its process id may belong to another program by now.
func TestMainSignalIsNotSentAfterTheCommandWasReaped(t *testing.T) {
	t.Parallel()
	g, dir := startWithoutTimeouts(t, leftover, true)
	pidIn(t, dir+"/left")
	reaped(t, g.PID())
	<-g.Exited()
	g.StopAsPlanned(guard.PlannedStop{Timeout: time.Hour, MainSignal: syscall.SIGUSR1})
	g.Extend(deadlines(time.Second, time.Second)) // ends the leftover process
	if r := result(t, g); !r.Planned || r.MainSignal != 0 {
		t.Errorf("Result = %+v, want a planned stop without a signal to the main process", r)
	}
}

// restartingJob has started a daemon. On TERM it starts a service and a helper that has its own
// session but stays attached, and exits once $D/exit exists.
const restartingJob = `exec 2>/dev/null
	idle='echo $$ >$D/$0; exec sleep 60'
	trap 'setsid --fork sh -c "$idle" service; setsid sh -c "$idle" helper &
		until test -e $D/exit; do sleep 0.01; done; kill $!; wait; exit' TERM
	setsid --fork sh -c "$idle" daemon
	while :; do sleep 0.01; done`

func TestPlannedStopSparesOnlyDaemonsThatDetachLater(t *testing.T) {
	t.Parallel()
	exit := func(_ *guard.Guard, dir string) { _ = os.WriteFile(dir+"/exit", nil, 0o600) }
	for name, c := range map[string]struct {
		all         bool
		timeout     time.Duration
		mainSignal  syscall.Signal
		then        func(g *guard.Guard, dir string)
		wantService bool
	}{
		"the cleanup finishes": {false, time.Hour, 0, exit, true},
		"a stop signal is set": {false, time.Hour, syscall.SIGTERM, exit, true},
		"the cleanup hangs":    {false, 5 * time.Second, 0, func(*guard.Guard, string) {}, true},
		"the lock is lost":     {false, time.Hour, 0, func(g *guard.Guard, _ string) { g.Stop(time.Now()) }, false},
		"an election":          {true, 5 * time.Second, 0, exit, false},
	} {
		t.Run(name, func(t *testing.T) {
			if c.timeout != time.Hour {
				slow.Test(t)
			}
			t.Parallel()
			g, dir := startWithoutTimeouts(t, restartingJob, c.all)
			daemon := pidIn(t, dir+"/daemon")
			g.StopAsPlanned(guard.PlannedStop{Timeout: c.timeout, MainSignal: c.mainSignal})
			service := pidIn(t, dir+"/service")
			helper := pidIn(t, dir+"/helper")
			c.then(g, dir)
			result(t, g)
			if alive(daemon) || alive(helper) || alive(service) != c.wantService {
				t.Errorf("alive: old daemon %v, attached helper %v, restarted service %v; want false, false, %v",
					alive(daemon), alive(helper), alive(service), c.wantService)
			}
			if alive(service) {
				_ = syscall.Kill(service, syscall.SIGKILL)
			}
		})
	}
}

// The main process and its two children run the same script, but under the given name. Neither exits by
// itself, so the log shows who gets TERM first.
func TestPlannedStopSignalsOnlyTheMainProcessUnlessItIsAShell(t *testing.T) {
	t.Parallel()
	for program, wantMainSignal := range map[string]syscall.Signal{
		"worker": syscall.SIGTERM, "publish": syscall.SIGTERM, "/opt/sh/worker": syscall.SIGTERM,
		"/bin/sh": 0, "-bash": 0, "ksh93": 0,
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			g, dir := startFamilyAs(t, program)
			g.StopAsPlanned(guard.PlannedStop{MainFirst: true})
			if wantMainSignal == 0 {
				awaitChildTerms(t, dir)
			} else {
				await(t, dir+"/log", "main TERM\n")
			}
			if err := os.WriteFile(dir+"/exit", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			want := guard.Result{Planned: true, MainSignal: wantMainSignal, Widened: wantMainSignal != 0}
			if r := result(t, g); r != want {
				t.Errorf("Result = %+v, want %+v", r, want)
			}
			awaitChildTerms(t, dir)
		})
	}
}

// A shell named after the relay stands in for it, and exits at TERM.
func TestPlannedStopLooksThroughMakeAndSudo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		relay, child   string
		wantMainSignal syscall.Signal
	}{{"make", "sh", 0}, {"sudo", "sh", 0}, {"make", "worker", syscall.SIGTERM}, {"supervisor", "sh", syscall.SIGTERM}} {
		dir := t.TempDir()
		script := `ln -s /bin/sh $D/$CHILD; mkfifo $D/idle; $D/$CHILD -c 'echo >$D/ready; read line <$D/idle' & wait`
		g, err := run(t, script, func(cfg *guard.Config) {
			cfg.Args[0] = c.relay
			cfg.Env = append(cfg.Env, "D="+dir, "CHILD="+c.child)
			cfg.All = true
		})
		if err != nil {
			t.Fatal(err)
		}
		await(t, dir+"/ready", "\n")
		g.StopAsPlanned(guard.PlannedStop{MainFirst: true})
		if r := result(t, g); r.MainSignal != c.wantMainSignal {
			t.Errorf("%s runs %s: the signal for the main process alone = %d, want %d", c.relay, c.child, r.MainSignal, c.wantMainSignal)
		}
	}
}

// The main process neither exits nor stops its children. A second request limits a stop that had no limit.
func TestChildrenOfAStubbornMainProcessGetTERMBeforeKILL(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g, dir := startFamilyAs(t, "supervisor")
	g.StopAsPlanned(guard.PlannedStop{MainFirst: true})
	await(t, dir+"/log", "main TERM\n")
	g.StopAsPlanned(guard.PlannedStop{MainFirst: true, Timeout: 5 * time.Second})
	if r := result(t, g); !r.Widened || !r.Killed || r.Stopped {
		t.Errorf("Result = %+v, want TERM to all processes and then KILL, with the lock still held", r)
	}
}

func startFamilyAs(t *testing.T, program string) (g *guard.Guard, dir string) {
	t.Helper()
	dir = t.TempDir()
	g, err := run(t, parentAndChildren, func(c *guard.Config) {
		c.Args[0] = program
		c.Env = append(c.Env, "D="+dir)
		c.Grace = time.Hour
		c.All = true
	})
	if err != nil {
		t.Fatal(err)
	}
	await(t, dir+"/ready", "\n\n\n")
	return g, dir
}

func awaitChildTerms(t *testing.T, dir string) {
	t.Helper()
	testenv.Eventually(t, "each child has got one TERM", func() bool {
		log, _ := os.ReadFile(dir + "/log")
		return strings.Count(string(log), "child TERM") == 2
	})
}
