//go:build linux

package commandtest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// A screen is a pseudo-terminal with a process in it, and the output that it has shown.
type screen struct {
	t      testing.TB
	master *os.File
	cmd    *exec.Cmd
	ended  chan struct{}

	closed chan struct{} // closed when no process has the terminal open any more

	mu    sync.Mutex
	shown bytes.Buffer
	read  int // the offset in shown after the last match of expect
}

// openTerminal starts cmd as the leader of a session with a terminal of its own.
func openTerminal(t testing.TB, cmd *exec.Cmd) *screen {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		testenv.Unavailable(t, "pty", err.Error())
	}
	raw, err := master.SyscallConn() // calling Fd would make Close wait for Read
	if err != nil {
		t.Fatal(err)
	}
	var n int
	if cerr := raw.Control(func(fd uintptr) {
		if n, err = unix.IoctlGetInt(int(fd), unix.TIOCGPTN); err == nil {
			err = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0)
		}
	}); cerr != nil || err != nil {
		t.Fatal(cerr, err)
	}
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer tty.Close()
	cmd.Stdin = tty
	cmd.Stdout = tty
	cmd.Stderr = tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s := &screen{t: t, master: master, cmd: cmd, ended: make(chan struct{}), closed: make(chan struct{})}
	go func() {
		defer close(s.closed)
		b := make([]byte, 4096)
		for {
			n, err := master.Read(b)
			s.mu.Lock()
			s.shown.Write(b[:n])
			s.mu.Unlock()
			if err != nil {
				return // EIO: no process has the terminal open any more
			}
		}
	}()
	go func() { _ = cmd.Wait(); close(s.ended) }()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-s.ended
		master.Close()
	})
	return s
}

// expect waits until text appears after the previous match.
func (s *screen) expect(text string) {
	s.t.Helper()
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		s.mu.Lock()
		i := strings.Index(s.shown.String()[s.read:], text)
		if i >= 0 {
			s.read += i + len(text)
		}
		s.mu.Unlock()
		if i >= 0 {
			return
		}
	}
	s.t.Fatalf("%q does not appear; the screen shows %q", text, s.all())
}

// enterUntil enters keys, again and again, until text appears.
func (s *screen) enterUntil(keys, text string) {
	s.t.Helper()
	for tries := 0; tries < 50 && !strings.Contains(s.all()[s.read:], text); tries++ {
		s.enter(keys)
		time.Sleep(100 * time.Millisecond)
	}
	s.expect(text)
}

// drain waits until all output has been read, or for five seconds if a leftover process keeps the
// terminal open.
func (s *screen) drain() {
	select {
	case <-s.closed:
	case <-time.After(5 * time.Second):
	}
}

func (s *screen) all() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shown.String()
}

func (s *screen) enter(keys string) {
	s.t.Helper()
	if _, err := s.master.WriteString(keys); err != nil {
		s.t.Fatal(err)
	}
}

func (s *screen) code() int {
	s.t.Helper()
	select {
	case <-s.ended:
	case <-time.After(15 * time.Second):
		s.t.Fatalf("%v does not end; the screen shows %q", s.cmd.Args, s.all())
	}
	if ws := s.cmd.ProcessState.Sys().(syscall.WaitStatus); ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return s.cmd.ProcessState.ExitCode()
}

const (
	keyInterrupt = "\x03"
	keySuspend   = "\x1a"
)

func TestLockCommandCanReadTheTerminal(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	s := openTerminal(t, peerLock(t, r, "demo", "--", "sh", "-c", `echo ready; read x; echo "got:$x"; stty -a >/dev/null || echo no terminal; exit 4`).Cmd)
	s.expect("ready")
	s.enter("hello\n")
	s.expect("got:hello")
	if got := s.code(); got != 4 || strings.Contains(s.all(), "no terminal") {
		t.Errorf("exit status %d, want 4 and a terminal for COMMAND; screen %q", got, s.all())
	}
}

// COMMAND is in the terminal's foreground from its start, so that even an immediate ^Z reaches it.
func TestLockCommandStartsInTheForeground(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	const n = 40
	// In /proc/self/stat, the third field after the name is the process group, and the sixth is the
	// terminal's foreground group.
	s.enter(fmt.Sprintf(`for i in $(seq %d); do peer lock demo -- sh -c 'read -r l </proc/self/stat; set -- ${l##*\) }; echo "<$(($6 - $3))>"'; done; echo all"" done`+"\n", n))
	for range n { // each run gets its own timeout
		s.expect("<0>")
	}
	s.expect("all done")
	if got := strings.Count(s.all(), "<0>"); got != n {
		t.Errorf("COMMAND started in the foreground %d times, want %d; the screen shows %q", got, n, s.all())
	}
}

// If COMMAND cannot be started, the calling script gets the terminal back.
func TestLockReturnsTerminalAfterAFailedStart(t *testing.T) {
	bad := filepath.Join(t.TempDir(), "bad.sh")
	if err := os.WriteFile(bad, []byte("#!/no/such/interpreter\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	p := peerLock(t, testredis.StartAny(t))
	p.Path = "/bin/sh"
	p.Args = []string{"sh", "-c", `peer lock demo -- "$0"; echo "code=$?"; read x; echo "got:$x"`, bad}
	s := openTerminal(t, p.Cmd)
	s.expect("code=127")
	s.enter("hello\n")
	s.expect("got:hello")
	s.code()
}

// Each ^C is delivered once and only to COMMAND, which decides whether to exit.
func TestLockTerminalInterruptReachesCommandOnce(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	s := openTerminal(t, peerLock(t, r, "demo", "--", "sh", "-c", `n=0; trap 'n=$((n+1)); echo "int $n"' INT; trap 'exit 5' TERM; echo ready; while :; do sleep 0.05; done`).Cmd)
	s.expect("ready")
	s.enter(keyInterrupt)
	s.expect("int 1")
	s.enter(keyInterrupt)
	s.expect("int 2")
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	if got := s.code(); got != 5 || strings.Contains(s.all(), "int 3") {
		t.Errorf("exit status %d, want 5 and no third interrupt; screen %q", got, s.all())
	}
	// Use exec, because dash swallows a ^C that arrives while it forks, even without peer.
	s = openTerminal(t, peerLock(t, r, "demo", "--", "sh", "-c", `echo ready; exec sleep 60`).Cmd)
	s.expect("ready")
	s.enter(keyInterrupt)
	if got := s.code(); got != 130 {
		t.Errorf("exit status %d, want 130; screen %q", got, s.all())
	}
}

// ^C ends the script or the loop that runs peer, as it would without peer.
func TestTerminalInterruptEndsScript(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	held, err := lockClient(t, r).Acquire(t.Context(), "held")
	if err != nil {
		t.Fatal(err)
	}
	defer held.Release(t.Context())
	const ready = "-- sh -c 'echo rea\"\"dy; exec sleep 60'"
	for name, c := range map[string]struct{ command, ready string }{
		"running":     {"peer lock demo " + ready, "ready"},
		"caught":      {"peer lock demo -- sh -c 'trap \"exit 130\" INT; echo rea\"\"dy; while :; do sleep 0.05; done'", "ready"},
		"pipeline":    {"peer lock demo " + ready + " | cat", "ready"},
		"nested":      {"peer lock outer -- sh -c 'peer lock demo -- sh -c \"echo ready; exec sleep 60\"; echo next step'", "ready"},
		"waiting":     {"peer lock held -- true", "1st in line"},
		"elected":     {"peer elect demo " + ready, "ready"},
		"elect again": {"peer elect --restart demo " + ready, "ready"},
		"elect pause": {"peer elect --restart demo -- false", "retrying in"},
	} {
		t.Run(name, func(t *testing.T) {
			script := filepath.Join(t.TempDir(), "script")
			if err := os.WriteFile(script, []byte(c.command+"\necho next step\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			s := openShell(t, r)
			for _, run := range []string{"bash " + script, "sh " + script, "for i in 1 2; do bash " + script + "; done", ". " + script} {
				s.enter(run + "\n")
				s.expect(c.ready)
				s.enter(keyInterrupt)
				s.expect("$ ")
				s.enter("echo code=$?\n")
				s.expect("code=130")
			}
			s.enter("exit\n")
			s.code()
			if strings.Contains(s.all(), "next step") {
				t.Errorf("the script continued after ^C; the screen shows %q", s.all())
			}
		})
	}
}

func TestLockTerminalShowsTheQueue(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	held, err := lockClient(t, r).Acquire(context.Background(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	s := openTerminal(t, peerLock(t, r, "demo", "--", "echo", "in").Cmd)
	s.expect(fmt.Sprintf("peer lock: demo is held by test (pid %d, ", os.Getpid()))
	s.expect("1st in line")
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	s.expect("in")
	s = openTerminal(t, peerLock(t, r, "demo", "--", "echo", "in").Cmd)
	s.expect("in")
	held, err = lockClient(t, r).Acquire(context.Background(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	s = openTerminal(t, peerLock(t, r, "demo", "--", "echo", "in").Cmd)
	s.expect("1st in line")
	s.enter(keyInterrupt)
	if got := s.code(); got != 130 {
		t.Errorf("^C while waiting: exit status %d, want 130; screen %q", got, s.all())
	}
	_ = held.Release(context.Background())
}

// A waiter reports that Redis is unreachable, and keeps its place in the queue.
func TestLockTerminalShowsARedisOutage(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	held, err := c.Acquire(context.Background(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	s := openTerminal(t, peerLock(t, r, "demo", "--", "echo", "in").Cmd)
	s.expect("1st in line")
	r.Cut()
	s.expect("cannot get demo, retrying")
	r.Heal()
	s.expect("Redis works again")
	testenv.Eventually(t, "Redis responds to the test's client too", func() bool {
		_, err := c.Inspect(t.Context(), "demo")
		return err == nil
	})
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	s.expect("in\r\n")
	if got := s.code(); got != 0 {
		t.Errorf("peer lock: exit status %d, want 0", got)
	}
}

// openShell starts an interactive shell with job control in a new terminal.
func openShell(t *testing.T, r *testredis.Server) *screen {
	t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		testenv.Unavailable(t, "bash", err.Error())
	}
	p := peerLock(t, r)
	p.Path = bash
	p.Args = []string{"bash", "--norc", "--noprofile", "-i"}
	p.Env = append(p.Env, "PS1=$ ", "TERM=dumb", "HISTFILE=")
	s := openTerminal(t, p.Cmd)
	s.expect("$ ")
	return s
}

func TestLockCanBeSuspendedAndResumedFromTheTerminal(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter("peer lock demo -- sh -c 'echo rea\"\"dy; read x; echo \"got:$x\"; exit 6'\n")
	s.expect("ready")
	s.enter(keySuspend)
	s.expect("peer lock: suspended; the lock demo is lost unless you continue within ")
	s.expect("Stopped")
	s.expect("$ ")
	s.enter("fg\n")
	s.expect("peer lock demo")
	s.enter("again\n")
	s.expect("got:again")
	s.enter("echo code=$?\n")
	s.expect("code=6")
	// Suspend it again, this time by a read from the background.
	s.enter("peer lock demo -- sh -c 'read x; echo \"got:$x\"' &\n")
	s.expect("peer lock: suspended")
	s.enterUntil("\n", "Stopped") // the shell reports a stopped job only at a later prompt
	s.enter("fg\n")
	s.expect("peer lock demo")
	s.enter("later\n")
	s.expect("got:later")
	s.enter("exit\n")
	s.code()
}

// When COMMAND exits in the background, the foreground program keeps the terminal.
func TestBackgroundLockDoesNotTakeTheTerminal(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter("{ peer lock demo -- true; echo en\"\"ded; } & cat\n")
	s.expect("ended")
	for _, line := range []string{"one", "two"} {
		s.enter(line + "\n")
		s.expect(line + "\r\n" + line + "\r\n")
	}
	s.enter(keyInterrupt)
	s.expect("$ ")
	s.enter("exit\n")
	s.code()
}

// When bg resumes COMMAND, the shell keeps the terminal.
func TestLockResumedByBgDoesNotTakeTheTerminal(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter(`peer lock demo -- sh -c 'kill -TSTP $$; read -r l </proc/self/stat; set -- ${l##*\) }; echo "foreground=$(($3 == $6))"'` + "\n")
	s.expect("Stopped")
	s.enter("bg; wait; exit\n")
	s.expect("foreground=0")
	s.code()
}

// ^Z must stop the whole job, because the shell is waiting for the script rather than for peer.
func TestCtrlZSuspendsTheScriptThatRunsLock(t *testing.T) {
	t.Parallel()
	script := filepath.Join(t.TempDir(), "deploy")
	if err := os.WriteFile(script, []byte(`peer lock demo -- sh -c 'echo ready; for i in 1 2; do read x; echo "got:$x"; done; exit 6'; echo "code=$?"`), 0o600); err != nil {
		t.Fatal(err)
	}
	s := openShell(t, testredis.StartAny(t))
	s.enter("sh " + script + "\n")
	s.expect("ready")
	for range 2 {
		s.enter(keySuspend)
		s.expect("Stopped")
		s.expect("$ ")
		s.enter("fg\n")
		s.expect("sh " + script) // the shell has not continued the job yet: a ^Z now would be lost
		s.enter("again\n")
		s.expect("got:again")
	}
	s.expect("code=6")
	s.enter("exit\n")
	s.code()
}

// ^Z has no effect where no shell could continue the job, as with `ssh -t HOST SCRIPT`.
func TestCtrlZHasNoEffectWithoutAShell(t *testing.T) {
	t.Parallel()
	p := peerLock(t, testredis.StartAny(t))
	p.Path = "/bin/sh"
	p.Args = []string{"sh", "-c", `peer lock demo -- sh -c 'echo ready; read x; echo "got:$x"'; echo "code=$?"`}
	s := openTerminal(t, p.Cmd)
	s.expect("ready")
	s.enter(keySuspend)
	s.enterUntil("on\n", "got:")
	s.expect("code=0")
	s.code()
}

// ^Z stops nothing in a job that ignores it, such as a shell that waits for $(peer lock …).
func TestCtrlZStopsNothingInAJobThatIgnoresIt(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter(`(trap '' TSTP; peer lock demo -- sh -c 'echo rea""dy; read x; echo "got:$x"'; echo "code=$?")` + "\n")
	s.expect("ready")
	s.enter(keySuspend)
	s.enterUntil("on\n", "got:")
	s.expect("code=0")
	s.enter("exit\n")
	s.code()
}

// peer restores the terminal modes when COMMAND is killed. The shell does so only for a job that
// dies from a signal, and here peer exits normally.
func TestLockTerminalModesAreRestored(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter(`modes=$(stty -g); peer lock demo -- sh -c 'stty -echo; kill -9 $$'; test "$(stty -g)" = "$modes"; echo "code=$?"` + "\n")
	s.expect("code=0")
	s.enter(`peer lock demo -- stty -echo; test "$(stty -g)" = "$modes"; echo "code=$?"` + "\n") // a deliberate change stays
	s.expect("code=1")
	s.enter("exit\n")
	s.code()
}

// ^Z also suspends `peer elect --restart` between two runs of COMMAND.
func TestCtrlZSuspendsElectBetweenRuns(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter("peer elect --restart office -- false\n")
	s.expect("retrying in")
	s.enter(keySuspend)
	s.expect("Stopped")
	s.enter("fg\n")
	s.expect("retrying in")
	s.enter(keyInterrupt)
	s.enter("echo code=$?\n")
	s.expect("code=130")
	s.enter("exit\n")
	s.code()
}

func TestLockSuspendedTooLongStopsCommand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	// The script starts no child, because ^Z does not stop dash during a vfork, even without peer.
	s.enter("peer lock --ttl 6s demo -- sh -c 'trap \"echo term\\\"\\\"inated\" TERM; echo rea\"\"dy; while :; do read x; done'\n")
	s.expect("ready")
	s.enter(keySuspend)
	s.expect("Stopped")
	s.enter("peer lock --wait 30s demo -- echo next one\n")
	s.expect("\nnext one")
	s.enter("fg\n")
	s.expect("COMMAND was stopped")
	s.enter("echo code=$?\n")
	s.expect("code=76")
	if !strings.Contains(s.all(), "terminated") {
		t.Errorf("COMMAND did not get TERM; the screen shows %q", s.all())
	}
}

// In a pipeline, another command may be reading from the terminal. COMMAND therefore gets the
// terminal only when it tries to use it.
func TestCommandInAPipelineGetsTerminalOnDemand(t *testing.T) {
	t.Parallel()
	s := openShell(t, testredis.StartAny(t))
	s.enter("peer lock demo -- sh -c 'sleep 0.3; echo out' | { read x; read y </dev/tty; echo \"[$x $y]\"; }\n")
	s.enter("typed\n")
	s.expect("[out typed]")
	s.enter("peer lock demo -- sh -c 'read x; echo \"<$x>\"' | cat\n")
	s.enter("asked\n")
	s.expect("<asked>")
	s.enter("peer lock demo -- sh -c 'trap \"echo int >&2; exit 3\" INT; echo rea\"\"dy >&2; while :; do sleep 0.05; done' | cat; echo code=${PIPESTATUS[0]}\n")
	s.expect("ready")
	s.enter(keyInterrupt)
	s.expect("int")
	s.enter("\n")
}

// When the terminal is closed, COMMAND exits and the lock is released.
func TestClosingTheTerminalReleasesTheLock(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	s := openTerminal(t, peerLock(t, r, "demo", "--", "sh", "-c", `echo ready; sleep 60`).Cmd)
	s.expect("ready")
	s.master.Close()
	if got := s.code(); got != 129 {
		t.Errorf("exit status %d, want 129", got)
	}
	if info := inspect(t, lockClient(t, r), "demo"); info.Holder != nil {
		t.Errorf("the lock is still held by %v, want it released", info.Holder)
	}
}

// A COMMAND that keeps running after its terminal is closed keeps the lock. If peer is then killed,
// COMMAND and its children are dead before the next holder starts.
func TestCommandThatSurvivesHangupKeepsTheLock(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	dir := t.TempDir()
	s := openTerminal(t, peerLock(t, r, "--ttl", "1m", "--grace", "1s", "demo", "--", "sh", "-c", stubbornScript, dir).Cmd)
	pids := []int{awaitNumber(t, dir+"/command"), awaitNumber(t, dir+"/child"), awaitNumber(t, dir+"/far")}
	t.Cleanup(func() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	n := startNextHolder(t, r, pids)
	looker := lockClient(t, r)
	testenv.Eventually(t, "the next holder is in the queue", func() bool { return len(inspect(t, looker, "demo").Waiters) == 1 })
	held := inspect(t, looker, "demo").Fence
	s.master.Close()
	time.Sleep(500 * time.Millisecond) // allow time for any unwanted effect
	for _, pid := range pids {
		if !isRunning(pid) {
			t.Errorf("process %d of %v has exited, want it running because it traps HUP and TERM", pid, pids)
		}
	}
	if info := inspect(t, looker, "demo"); info.Fence != held || info.Holder == nil {
		t.Errorf("the lock is held by %v with fence %d, want fence %d still", info.Holder, info.Fence, held)
	}
	_ = s.cmd.Process.Kill()
	if got := n.code(); got != 0 || n.out.Len() > 0 {
		t.Errorf("the next holder exited with %d and found the processes %q alive, want 0 and none", got, &n.out)
	}
}

func TestOnlyTerminalsGetColour(t *testing.T) {
	t.Parallel()
	for env, want := range map[string]bool{"": true, "NO_COLOR=1": false, "TERM=dumb": false} {
		cmd := exec.Command("peer", "config", "show", "--origin")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TERM=xterm", "PEER_CONFIG=" + emptyFile(t), env}
		s := openTerminal(t, cmd)
		s.expect("default")
		s.code()
		if got := strings.Contains(s.all(), "\x1b"); got != want {
			t.Errorf("environment %q: output is coloured = %v, want %v", env, got, want)
		}
	}
}
