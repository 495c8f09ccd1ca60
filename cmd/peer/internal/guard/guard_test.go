//go:build linux

package guard_test

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// holderVar makes the test binary act as a holder, which runs a shell script under a guard. The
// holder is a separate process so that tests can kill it.
const holderVar = "GUARD_TEST_HOLDER"

// exitAtOnceVar makes a guard exit before it has read an order.
const exitAtOnceVar = "GUARD_TEST_STILLBORN"

// startingVar makes a guard report that it is starting the command, append a line to the named
// file, and exit.
const startingVar = "GUARD_TEST_STARTING"

func TestMain(m *testing.M) {
	os.Setenv("GORACE", "atexit_sleep_ms=0") // a guard under the race detector would end a second late
	if os.Getenv(exitAtOnceVar) != "" {
		os.Exit(7)
	}
	if file := os.Getenv(startingVar); file != "" {
		var orders, reports int
		fmt.Sscanf(os.Getenv("PEER_LOCK_GUARD_PIPES"), "%d,%d", &orders, &reports)
		fmt.Fprintln(os.NewFile(uintptr(reports), ""), `{"kind":"starting"}`)
		f, _ := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		fmt.Fprintln(f, "started")
		os.Exit(7)
	}
	if code, ok := guard.Main(os.Args); ok {
		os.Exit(code)
	}
	if v := os.Getenv(holderVar); v != "" {
		os.Exit(holder(v))
	}
	// The parallel tests mostly sleep. A test must not be parallel if it counts the children or
	// descriptors of this process, or if its guard dies: this process then kills all its
	// descendants that are younger than that guard.
	_ = flag.Set("test.parallel", "8")
	os.Exit(m.Run())
}

// holder runs a script under a guard. spec is "LEASE GRACE SCRIPT". The holder keeps renewing the
// lease, forwards signals, and prints the command's result. On USR2 it stops the command. If the
// command is suspended, the holder resumes it and sends it WINCH and USR1.
func holder(spec string) int {
	f := strings.SplitN(spec, " ", 3)
	lease, err1 := time.ParseDuration(f[0])
	grace, err2 := time.ParseDuration(f[1])
	if err := errors.Join(err1, err2); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	sigs := make(chan os.Signal, 8)
	signal.Notify(sigs, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1, syscall.SIGUSR2)
	os.Unsetenv(holderVar)
	g, err := guard.Start(guard.Config{
		Title: "test", Path: "/bin/sh", Args: []string{"sh", "-c", f[2]},
		Env: os.Environ(), Grace: grace, Deadlines: deadlines(lease, grace),
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	renew := time.NewTicker(lease / 3)
	for {
		select {
		case <-renew.C:
			g.Extend(deadlines(lease, grace))
		case s := <-sigs:
			if s == syscall.SIGUSR2 {
				g.Stop(time.Time{})
			} else {
				g.Signal(s.(syscall.Signal))
			}
		case <-g.Suspended():
			fmt.Printf("suspended%s\n", terminalState())
			g.Signal(syscall.SIGCONT)
			g.Signal(syscall.SIGWINCH)
			g.Signal(syscall.SIGUSR1)
		case <-g.Done():
			r, err := g.Result()
			fmt.Printf("ended code=%d stopped=%v defied=%v err=%v%s\n", r.Code, r.Stopped, r.Defied, err, terminalState())
			return 0
		}
	}
}

// config returns the configuration for running a shell script with a one-minute lease.
func config(t *testing.T, script string) guard.Config {
	return guard.Config{
		Title: t.Name(), Path: "/bin/sh", Args: []string{"sh", "-c", script},
		Env: append(os.Environ(), "DIR="+t.TempDir()), Grace: time.Second,
		Deadlines: deadlines(time.Minute, time.Second),
	}
}

// run starts a shell script under a guard of this process.
func run(t *testing.T, script string, change func(*guard.Config)) (*guard.Guard, error) {
	t.Helper()
	cfg := config(t, script)
	if change != nil {
		change(&cfg)
	}
	g, err := guard.Start(cfg)
	if err == nil {
		t.Cleanup(func() { g.Kill(); <-g.Done() })
	}
	return g, err
}

// deadlines returns the deadlines of a lock that has just been granted for ttl.
func deadlines(ttl, grace time.Duration) lockclient.Deadlines {
	now := time.Now()
	return lockclient.Lease{Sent: now, TTL: ttl}.Deadlines(now, grace)
}

func result(t *testing.T, g *guard.Guard) guard.Result {
	t.Helper()
	select {
	case <-g.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("the command does not end")
	}
	r, err := g.Result()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestResultReportsHowTheCommandExited(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]guard.Result{
		"exit 0":      {},
		"exit 3":      {Code: 3},
		"exit 255":    {Code: 255},
		"kill -9 $$":  {Code: 137, Signal: syscall.SIGKILL},
		"kill -15 $$": {Code: 143, Signal: syscall.SIGTERM},
	} {
		g, err := run(t, script, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := result(t, g); got != want {
			t.Errorf("%s: Result = %+v, want %+v", script, got, want)
		}
	}
}

func TestStdinReachesTheCommand(t *testing.T) {
	t.Parallel()
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	defer out.Close()
	g, err := run(t, `read code; exit "$code"`, func(c *guard.Config) { c.Stdin = in })
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(out, 7)
	if r := result(t, g); r.Code != 7 {
		t.Errorf("Result = %+v, want the exit code that the command read from stdin", r)
	}
}

// A guard that stops its command shuts down the connection, even though the holder still has it
// open.
func TestGuardShutsDownTheConnectionWhenItStopsTheCommand(t *testing.T) {
	t.Parallel()
	const inherits = "readlink /proc/$$/fd/[1-9]?* | grep -q socket"
	for script, want := range map[string]string{inherits: "open", "sleep 60": ""} {
		fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		near := os.NewFile(uintptr(fds[0]), "near")
		far := os.NewFile(uintptr(fds[1]), "far")
		defer near.Close()
		defer far.Close()
		g, err := run(t, script, func(c *guard.Config) { c.Conn, _ = near.SyscallConn() })
		if err != nil {
			t.Fatal(err)
		}
		if want == "" {
			g.Stop(time.Now())
		}
		if r := result(t, g); script == inherits && r.Code != 0 {
			t.Error("the command has no copy of the connection")
		}
		mustReturn(t, "Dismiss", g.Dismiss)
		_, _ = near.WriteString("open")
		near.Close()
		if got, _ := io.ReadAll(far); string(got) != want {
			t.Errorf("script %s: read %q from the connection, want %q", script, got, want)
		}
	}
}

func TestFailedStartReportsAnExitCode(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "noexec")
	if err := os.WriteFile(script, []byte("not a\x00program"), 0o755); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{dir + "/absent": 127, dir: 126, script: 126} {
		_, err := run(t, "", func(c *guard.Config) { c.Path = path })
		var se *guard.StartError
		if !errors.As(err, &se) || se.Code != want {
			t.Errorf("%s: Start = %v, want code %d", path, err, want)
		}
	}
	_, err := run(t, "exit 0", func(c *guard.Config) { c.Deadlines.Kill = time.Now() })
	var se *guard.StartError
	if !errors.As(err, &se) || se.Code != 76 {
		t.Errorf("Start after the kill deadline = %v, want a StartError with exit code 76", err)
	}
	none := guard.Config{Title: "\x00"} // exec rejects a NUL in an argument
	ahead := new(guard.Ahead)
	ahead.Prepare(none)
	if _, err := ahead.Start(none); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("Start with a guard that cannot be executed = %v, want EINVAL", err)
	}
}

// The command gets the holder's descriptors, working directory and environment,
// byte for byte, and nothing of the guard's own.
func TestCommandInheritsNothingOfTheGuard(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "out")
	own, _ := exec.Command("sh", "-c", "ls /proc/self/fd | tr '\\n' ' '").Output() // the descriptors that every child has
	g, err := run(t, `{ ls /proc/self/fd | tr '\n' ' '; echo; env | grep -c GUARD_PIPES; printf %s "$1" | od -An -tx1; ps -o pgid= -p $$; echo $$; } >`+out, func(c *guard.Config) {
		c.Args = append(c.Args, "arg0", "\xff\xfe")
	})
	if err != nil {
		t.Fatal(err)
	}
	result(t, g)
	b, _ := os.ReadFile(out)
	line := strings.Split(strings.TrimSpace(string(b)), "\n")
	if len(line) != 5 {
		t.Fatalf("the command printed %q, want 5 lines", b)
	}
	for fd := range strings.FieldsSeq(line[0]) {
		if !strings.Contains(" "+string(own), " "+fd+" ") {
			t.Errorf("the command has descriptor %s of its guard", fd)
		}
	}
	if line[1] != "0" {
		t.Error("the guard's variable is in the command's environment")
	}
	if strings.TrimSpace(line[2]) != "ff fe" {
		t.Errorf("the command received the argument bytes % q, want \"ff fe\"", line[2])
	}
	if group := strings.TrimSpace(line[3]); group != strconv.Itoa(g.Group()) || group == line[4] || g.Group() == syscall.Getpgrp() {
		t.Errorf("process group = %s for command PID %s, want a new group that the command does not lead", group, line[4])
	}
}

// If the guard dies before the command runs, Start returns an error instead of hanging, even for a
// very long command line.
func TestStartFailsIfTheGuardDiesFirst(t *testing.T) {
	for _, size := range []int{0, 1 << 20} {
		failed := make(chan error, 1)
		go func() {
			_, err := run(t, strings.Repeat("#", size), func(c *guard.Config) { c.Env = append(c.Env, exitAtOnceVar+"=1") })
			failed <- err
		}()
		select {
		case err := <-failed:
			if err == nil || !strings.Contains(err.Error(), "exit status 7") {
				t.Errorf("Start = %v, want an error with the guard's exit status 7", err)
			}
		case <-time.After(20 * time.Second):
			t.Fatal("Start does not return")
		}
	}
}

// If a guard dies while starting the command, the command may already have run. No other guard may
// start it again.
func TestCommandIsNotRerunIfGuardDiesStartingIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "starts")
	cfg := guard.Config{
		Title: t.Name(), Path: "/bin/true", Args: []string{"true"},
		Env: append(os.Environ(), startingVar+"="+file), Deadlines: deadlines(time.Minute, time.Second),
	}
	ahead := new(guard.Ahead)
	ahead.Prepare(cfg)
	g, err := ahead.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if r, err := g.Result(); r.Code != 137 || err == nil || !strings.Contains(err.Error(), "exit status 7") {
		t.Errorf("Result = %+v, %v, want code 137 and an error with the guard's exit status 7", r, err)
	}
	if b, _ := os.ReadFile(file); string(b) != "started\n" {
		t.Errorf("the command wrote %q, want exactly one start", b)
	}
}

// Repeated calls to Prepare start only one guard, and Close terminates it even if it is suspended.
func TestRepeatedPrepareStartsOneGuard(t *testing.T) {
	before := children()
	ahead := new(guard.Ahead)
	cfg := guard.Config{Title: t.Name(), Env: os.Environ()}
	ahead.Prepare(cfg)
	ahead.Prepare(cfg)
	guards := slices.DeleteFunc(children(), func(pid string) bool { return slices.Contains(before, pid) })
	if len(guards) != 1 {
		t.Fatalf("guard PIDs after repeated Prepare calls = %q, want exactly one", guards)
	}
	pid, _ := strconv.Atoi(guards[0])
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	closed := make(chan struct{})
	go func() { ahead.Close(); close(closed) }()
	select {
	case <-closed:
	case <-time.After(20 * time.Second):
		_ = syscall.Kill(pid, syscall.SIGKILL)
		t.Error("Close does not return")
	}
}

// children returns the process IDs of this process's children.
func children() (pids []string) {
	tasks, _ := filepath.Glob("/proc/self/task/*/children")
	for _, file := range tasks {
		b, _ := os.ReadFile(file)
		pids = append(pids, strings.Fields(string(b))...)
	}
	return pids
}

func TestSignalReachesTheGroupOnce(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "out")
	g, err := run(t, `trap 'echo got >>`+out+`' USR1; trap 'exit 9' TERM; echo ready >>`+out+`; while :; do sleep 0.02; done`, nil)
	if err != nil {
		t.Fatal(err)
	}
	await(t, out, "ready\n")
	g.Signal(syscall.SIGCONT) // must work without a terminal
	g.Signal(syscall.SIGUSR1)
	await(t, out, "ready\ngot\n")
	g.Signal(syscall.SIGTERM)
	if r := result(t, g); r.Code != 9 || r.Stopped {
		t.Errorf("Result = %+v, want code 9", r)
	}
	await(t, out, "ready\ngot\n")
}

// The command's child must get only one TERM, because many programs exit immediately on a second.
// That holds even if systemd signals the whole unit, or the command exits before its child.
func TestChildGetsOnlyOneTERM(t *testing.T) {
	const script = `sh -c 'trap "echo got >>$DIR/out" TERM; echo ready >>$DIR/out; until grep -q got $DIR/out; do sleep 0.01; done; for i in $(seq 30); do sleep 0.01; done; echo done >>$DIR/out' & wait`
	for _, unit := range []bool{false, true} {
		dir := t.TempDir()
		g, err := run(t, script, func(c *guard.Config) {
			c.Env = append(c.Env, "DIR="+dir)
			c.Grace = 30 * time.Second
			if unit {
				c.Env = append(c.Env, fmt.Sprint("SYSTEMD_EXEC_PID=", os.Getpid()))
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		await(t, dir+"/out", "ready\n")
		if unit {
			_ = syscall.Kill(parentOf(t, g.PID()), syscall.SIGTERM)
			_ = syscall.Kill(-g.Group(), syscall.SIGTERM)
			time.Sleep(100 * time.Millisecond) // the holder is slow
		}
		g.Signal(syscall.SIGTERM)
		result(t, g)
		await(t, dir+"/out", "ready\ngot\ndone\n")
	}
}

// Signals sent directly to the guard do not terminate or suspend it, and do not reach the command.
// Outside a systemd unit, they do not suppress the same signal from the holder either.
func TestSignalsToTheGuardAreIgnored(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "out")
	g, err := run(t, "trap 'exit 4' USR2; echo ready >"+out+"; while :; do sleep 0.01; done", nil)
	if err != nil {
		t.Fatal(err)
	}
	await(t, out, "ready\n")
	pid := parentOf(t, g.PID())
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGTSTP, syscall.SIGUSR2} {
		_ = syscall.Kill(pid, sig)
	}
	time.Sleep(100 * time.Millisecond) // allow time for any unwanted effect
	g.Signal(syscall.SIGUSR2)
	if r := result(t, g); r.Code != 4 || r.Stopped {
		t.Errorf("Result = %+v, want code 4", r)
	}
}

// In a systemd unit, a signal sent only to the holder is forwarded to the command.
func TestSignalToTheMainProcessOfAUnitIsForwarded(t *testing.T) {
	t.Parallel()
	g, err := run(t, "exec sleep 60", func(c *guard.Config) { c.Env = append(c.Env, fmt.Sprint("SYSTEMD_EXEC_PID=", os.Getpid())) })
	if err != nil {
		t.Fatal(err)
	}
	g.Signal(syscall.SIGTERM)
	if r := result(t, g); r.Signal != syscall.SIGTERM || r.Stopped {
		t.Errorf("Result = %+v, want SIGTERM", r)
	}
}

// If the unit receives TERM just before the command starts, the holder's TERM is still forwarded to
// the command.
func TestSystemdTERMBeforeCommandStartsIsForwarded(t *testing.T) {
	t.Parallel()
	ahead := new(guard.Ahead)
	cfg := guard.Config{
		Title: t.Name(), Path: "/bin/sh", Args: []string{"sh", "-c", "exec sleep 60"}, Grace: time.Second,
		Env: append(os.Environ(), fmt.Sprint("SYSTEMD_EXEC_PID=", os.Getpid())), Deadlines: deadlines(time.Minute, time.Second),
	}
	ahead.Prepare(cfg)
	defer ahead.Close()
	pid := guardOf(t)
	// The guard installs its TSTP handler after its TERM handler, and Go does not catch TSTP by
	// default. Once TSTP is caught, the guard is therefore ready for TERM.
	testenv.Eventually(t, "the guard catches signals", func() bool { return inMask(t, pid, "SigCgt", syscall.SIGTSTP) })
	_ = syscall.Kill(pid, syscall.SIGTERM)
	testenv.Eventually(t, "TERM is delivered", func() bool { return !inMask(t, pid, "ShdPnd", syscall.SIGTERM) })
	time.Sleep(500 * time.Millisecond) // the test cannot observe when the guard handles the signal
	g, err := ahead.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { g.Kill(); <-g.Done() }()
	g.Signal(syscall.SIGTERM)
	if r := result(t, g); r.Signal != syscall.SIGTERM {
		t.Errorf("Result = %+v, want SIGTERM", r)
	}
}

// inMask reports whether a signal is in the mask of that name in /proc/PID/status.
func inMask(t *testing.T, pid int, name string, sig syscall.Signal) bool {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), name+":")
	mask, err := strconv.ParseUint(strings.Fields(rest)[0], 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	return mask&(1<<(sig-1)) != 0
}

// The command gets TERM one grace period before the deadline, and KILL at the deadline. No process
// in its group survives.
func TestDeadlineSendsTERMThenKILL(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	out := filepath.Join(t.TempDir(), "out")
	d := deadlines(6*time.Second, 3*time.Second)
	deadline := d.Hold
	g, err := run(t, `trap 'date +%s.%N >>`+out+`' TERM; (trap '' TERM; sleep 60) & while :; do sleep 0.02; done`, func(c *guard.Config) {
		c.Deadlines = d
		c.Grace = 3 * time.Second
	})
	if err != nil {
		t.Fatal(err)
	}
	r := result(t, g)
	late := time.Since(deadline)
	if !r.Stopped || r.Code != 137 {
		t.Errorf("Result = %+v, want stopped by KILL", r)
	}
	if late < -70*time.Millisecond || late > 10*time.Second { // allow for a busy machine
		t.Errorf("the command ended %v after the deadline, want some 50 ms before it", late)
	}
	if err := syscall.Kill(-g.Group(), 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("signalling the process group = %v, want ESRCH", err)
	}
	b, _ := os.ReadFile(out)
	lines := strings.Fields(string(b))
	if len(lines) != 1 {
		t.Fatalf("TERM arrived %d times, want once", len(lines))
	}
	at, _ := strconv.ParseFloat(lines[0], 64)
	before := deadline.Sub(time.UnixMicro(int64(at * 1e6)))
	if before < 500*time.Millisecond || before > 3200*time.Millisecond {
		t.Errorf("TERM arrived %v before the deadline, want 3s before it", before)
	}
}

func TestExtendedDeadlineKeepsTheCommandRunning(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g, err := run(t, "sleep 4; exit 4", func(c *guard.Config) {
		c.Deadlines = deadlines(3*time.Second, 100*time.Millisecond)
		c.Grace = 100 * time.Millisecond
	})
	if err != nil {
		t.Fatal(err)
	}
	g.Extend(deadlines(time.Minute, time.Second))
	if r := result(t, g); r.Code != 4 || r.Stopped {
		t.Errorf("Result = %+v, want code 4", r)
	}
}

// A second Stop sends no second TERM, but may bring KILL forward.
func TestSecondStopCanAdvanceButNotDelaySIGKILL(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "out")
	g, err := run(t, `trap 'echo term >>`+out+`' TERM; echo ready >`+out+`; while :; do sleep 0.02; done`, func(c *guard.Config) { c.Grace = time.Minute })
	if err != nil {
		t.Fatal(err)
	}
	await(t, out, "ready\n")
	g.Stop(time.Now().Add(time.Minute))
	await(t, out, "ready\nterm\n")
	kill := time.Now().Add(300 * time.Millisecond)
	g.Stop(kill)
	if r := result(t, g); !r.Stopped || r.Code != 137 {
		t.Errorf("Result = %+v, want stopped with code 137", r)
	}
	if d := time.Since(kill); d < -20*time.Millisecond || d > 10*time.Second {
		t.Errorf("the command was killed %v after the requested time, want -20ms to 10s", d)
	}
	await(t, out, "ready\nterm\n")
}

// Descendants in other sessions also get TERM, even if they are suspended.
func TestStopReachesSuspendedDescendants(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g, err := run(t, `setsid sh -c 'trap "echo >$D/term; exit" TERM; echo $$ >$D/far; while :; do sleep 0.02; done' & trap '' TERM; wait`, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.Grace = time.Minute
	})
	if err != nil {
		t.Fatal(err)
	}
	_ = syscall.Kill(pidIn(t, dir+"/far"), syscall.SIGSTOP)
	g.Stop(time.Now().Add(time.Minute))
	await(t, dir+"/term", "\n")
}

// Processes left in the command's group get the grace period and are stopped before the guard
// exits. A process in its own session counts as a daemon and keeps running.
func TestGuardStopsLeftoversButSparesDaemons(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g, err := run(t, `(sleep 60 & echo $! >$D/left)
		sh -c 'trap "sleep 0.1; echo >$D/cleared; exit" TERM; echo >$D/ready; while :; do sleep 0.02; done' &
		setsid sh -c 'echo $$ >$D/daemon; exec sleep 60' >/dev/null 2>&1 &
		until test -s $D/daemon && test -s $D/ready; do sleep 0.02; done; exit 5`, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.Grace = 30 * time.Second
	})
	if err != nil {
		t.Fatal(err)
	}
	if r := result(t, g); r.Code != 5 || r.Stopped {
		t.Errorf("Result = %+v, want code 5", r)
	}
	if _, err := os.Stat(dir + "/cleared"); err != nil {
		t.Errorf("a process in the group was killed before it could clean up: %v", err)
	}
	if left := pidIn(t, dir+"/left"); alive(left) {
		t.Errorf("process %d of the group is still running, want it stopped", left)
	}
	daemon := pidIn(t, dir+"/daemon")
	if !alive(daemon) {
		t.Error("the daemon was stopped")
	}
	_ = syscall.Kill(daemon, syscall.SIGKILL)
}

// timeout(1) and shells with job control move their children to another process group. The guard
// must stop those children too, or they would keep running alongside the next holder.
func TestGuardStopsChildrenInOtherGroups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g, err := run(t, `timeout 60 sh -c 'trap "" TERM; echo $$ >$D/work; while :; do sleep 0.02; done' &
		timeout 60 sh -c 'trap "echo >$D/term; exit" TERM; echo >$D/ready; while :; do sleep 0.02; done' &
		until test -s $D/work && test -s $D/ready; do sleep 0.02; done`, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.Grace = 2 * time.Second
	})
	if err != nil {
		t.Fatal(err)
	}
	result(t, g)
	if work := pidIn(t, dir+"/work"); alive(work) {
		t.Errorf("process %d is still running, want it stopped", work)
		_ = syscall.Kill(work, syscall.SIGKILL)
	}
	await(t, dir+"/term", "\n")
}

// The guard must find a child even if its parent forks and exits during a scan of /proc.
func TestGuardFindsAChildForkedDuringAScan(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const relay = `trap '' TERM; echo >$D/ready; if [ $1 = 0 ]; then echo >$D/last; else sh -c "$0" "$0" $(($1 - 1)) & fi`
	g, err := run(t, `bash -c 'set -m; sh -c "$RELAY" "$RELAY" 100 &'; until test -s $D/ready; do sleep 0.001; done`, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir, "RELAY="+relay)
		c.Grace = time.Minute
	})
	if err != nil {
		t.Fatal(err)
	}
	result(t, g)
	if _, err := os.Stat(dir + "/last"); err != nil {
		t.Error("the guard exited before the command's last descendant did")
		await(t, dir+"/last", "\n")
	}
}

// A family is a script with a child that traps TERM and a grandchild in a
// session of its own; each writes its process id.
const family = `
trap '' TERM HUP INT
setsid sh -c 'trap "" TERM HUP INT; echo $$ >$D/far; while :; do sleep 1; done' &
sh -c 'trap "" TERM HUP INT; echo $$ >$D/child; while :; do sleep 1; done' &
echo $$ >$D/command
while :; do sleep 1; done
`

type familyPIDs struct{ command, child, far int }

func (f familyPIDs) alive() []string {
	var out []string
	for name, pid := range map[string]int{"command": f.command, "child": f.child, "far": f.far} {
		if alive(pid) {
			out = append(out, fmt.Sprint(name, " ", pid))
		}
	}
	return out
}

// startHolder runs a family under a holder in a process of its own.
func startHolder(t *testing.T, lease, grace string) (*exec.Cmd, familyPIDs, *bytes.Buffer) {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), holderVar+"="+lease+" "+grace+" "+family, "D="+dir)
	out := new(bytes.Buffer)
	cmd.Stdout = out
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	f := familyPIDs{pidIn(t, dir+"/command"), pidIn(t, dir+"/child"), pidIn(t, dir+"/far")}
	t.Cleanup(func() {
		for _, pid := range []int{f.command, f.child, f.far} {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd, f, out
}

func expectGone(t *testing.T, f familyPIDs, by time.Time) {
	t.Helper()
	for {
		left := f.alive()
		if len(left) == 0 {
			return
		}
		if time.Now().After(by) {
			t.Fatalf("processes %v are still alive after the deadline", left)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestCommandStopsWhenHolderIsKilled(t *testing.T) {
	t.Parallel()
	cmd, f, _ := startHolder(t, "1h", "300ms")
	at := time.Now()
	_ = cmd.Process.Kill()
	expectGone(t, f, at.Add(8*time.Second))
	if d := time.Since(at); d < 250*time.Millisecond {
		t.Errorf("the command was killed after %v, want a grace of 300ms for TERM", d)
	}
}

// The guard survives a KILL sent to the holder's process group, and stops the command and its
// descendants.
func TestCommandStopsWhenHolderGroupIsKilled(t *testing.T) {
	t.Parallel()
	cmd, f, _ := startHolder(t, "1h", "100ms")
	at := time.Now()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	expectGone(t, f, at.Add(8*time.Second))
}

func TestCommandOfSuspendedHolderDiesAtDeadline(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	cmd, f, _ := startHolder(t, "4s", "200ms")
	at := time.Now()
	_ = cmd.Process.Signal(syscall.SIGSTOP)
	expectGone(t, f, at.Add(8*time.Second))
	if d := time.Since(at); d < time.Second {
		t.Errorf("the command was killed %v after the holder stopped, want at the deadline", d)
	}
	_ = cmd.Process.Signal(syscall.SIGCONT)
}

func TestHolderReportsAKilledGuard(t *testing.T) {
	t.Parallel()
	cmd, f, out := startHolder(t, "1m", "100ms")
	at := time.Now()
	_ = syscall.Kill(parentOf(t, f.command), syscall.SIGKILL)
	expectGone(t, f, at.Add(10*time.Second))
	_ = cmd.Wait()
	if !strings.Contains(out.String(), "the guard of the command died: signal: killed") {
		t.Errorf("the holder printed %q, want it to report the killed guard", out)
	}
}

// If the guard is killed, the holder stops the command's processes, but spares daemons left by
// earlier commands.
func TestGuardDeathSparesEarlierDaemons(t *testing.T) {
	const script = `setsid sh -c 'echo $$ >$DIR/daemon; exec sleep 60' >/dev/null 2>&1 & until test -s $DIR/daemon; do sleep 0.02; done; $REST`
	start := func(rest string) (*guard.Guard, int) {
		dir := t.TempDir()
		g, err := run(t, script, func(c *guard.Config) { c.Env = append(c.Env, "DIR="+dir, "REST="+rest) })
		if err != nil {
			t.Fatal(err)
		}
		return g, pidIn(t, dir+"/daemon")
	}
	g, old := start("true")
	result(t, g)
	defer syscall.Kill(old, syscall.SIGKILL)
	g, own := start("sleep 60")
	_ = syscall.Kill(parentOf(t, g.PID()), syscall.SIGKILL)
	if _, err := g.Result(); err == nil || alive(own) || !alive(old) {
		t.Errorf("after the guard was killed: Result error = %v (want an error), its daemon alive = %v (want false), an earlier daemon alive = %v (want true)", err, alive(own), alive(old))
	}
}

func await(t *testing.T, path, want string) {
	t.Helper()
	var b []byte
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		b, _ = os.ReadFile(path)
		if string(b) == want {
			return
		}
	}
	t.Fatalf("timed out waiting for the file %s: content = %q, want %q", path, b, want)
}

// suspend stops a process and waits until it is stopped.
func suspend(t *testing.T, pid int) {
	t.Helper()
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	testenv.Eventually(t, "the process is stopped", func() bool {
		b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		return bytes.Contains(b, []byte("State:\tT"))
	})
}

func pidIn(t *testing.T, path string) int {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		b, _ := os.ReadFile(path)
		if pid, err := strconv.Atoi(strings.TrimSpace(string(b))); err == nil && bytes.HasSuffix(b, []byte("\n")) {
			return pid
		}
	}
	t.Fatalf("no process id in %s", path)
	return 0
}

// alive reports whether a process exists and is not a zombie.
func alive(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return syscall.Kill(pid, 0) == nil && !os.IsNotExist(err)
	}
	f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	return f[0] != "Z" && f[0] != "X"
}

func parentOf(t *testing.T, pid int) int {
	t.Helper()
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if v, ok := strings.CutPrefix(s.Text(), "PPid:"); ok {
			n, _ := strconv.Atoi(strings.TrimSpace(v))
			return n
		}
	}
	t.Fatal("the process's parent was not found")
	return 0
}
