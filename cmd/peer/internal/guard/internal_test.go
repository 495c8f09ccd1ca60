//go:build linux

package guard

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"
)

// unusedPID is greater than any process ID.
const unusedPID = 1 << 30

// The guard wakes up when a signal is due, and polls only for changes that it is not notified of.
func TestGuardSleepsUntilTheNextSignalOrPollIsDue(t *testing.T) {
	const past, far = 0, 1 << 62
	for name, c := range map[string]struct {
		s    supervisor
		want time.Duration
	}{
		"running":             {supervisor{termAt: far, deadline: far}, maxSleep},
		"TERM is due":         {supervisor{termAt: past, deadline: far, killAt: far}, pollInterval},
		"a signal is held":    {supervisor{termAt: far, deadline: far, delayed: map[syscall.Signal]int64{syscall.SIGHUP: 1}}, pollInterval},
		"stopping":            {supervisor{phase: phaseLockLost, stopDaemons: true, termAt: past, deadline: far, killAt: far}, maxSleep},
		"stopping, KILL due":  {supervisor{phase: phaseLockLost, stopDaemons: true, termAt: far, deadline: far, killAt: past}, pollInterval},
		"stopping, deadline":  {supervisor{phase: phaseLockLost, stopDaemons: true, termAt: past, deadline: past, killAt: far}, pollInterval},
		"clearing a session":  {supervisor{commandExited: true, cleaningUp: true, termAt: far, deadline: far, killAt: far}, pollInterval},
		"clearing all":        {supervisor{commandExited: true, cleaningUp: true, stopDaemons: true, termAt: far, deadline: far, killAt: far}, maxSleep},
		"clearing, KILL due":  {supervisor{commandExited: true, cleaningUp: true, stopDaemons: true, termAt: far, deadline: far, killAt: past}, pollInterval},
		"clearing, TERM due":  {supervisor{commandExited: true, cleaningUp: true, stopDaemons: true, termAt: past, deadline: far, killAt: far}, pollInterval},
		"KILL is not allowed": {supervisor{commandExited: true, cleaningUp: true, killDenied: true, termAt: far, deadline: far, killAt: past}, 250 * time.Millisecond},
	} {
		if got := c.s.sleepDuration(); got != c.want {
			t.Errorf("%s: sleepDuration = %v, want %v", name, got, c.want)
		}
	}
}

// In a systemd unit, the guard delays a signal from the holder, and drops it if the guard has just
// received the same signal directly.
func TestDelayedSignalIsDroppedIfDuplicate(t *testing.T) {
	const term, hup = syscall.SIGTERM, syscall.SIGHUP
	for name, c := range map[string]struct {
		sig  syscall.Signal
		ago  time.Duration // since the guard got sig; 0 means never
		term string
	}{
		"TERM to the holder":        {term, 0, "sent"},
		"TERM to the unit":          {term, 1, "got"},
		"TERM to the unit long ago": {term, 2 * duplicateWindow, "sent"},
		"HUP to the holder":         {hup, 0, "none"},
		"HUP to the unit":           {hup, 1, "none"},
	} {
		at := clock()
		own := int64(0)
		if c.ago > 0 {
			own = at - int64(c.ago)
		}
		s := supervisor{job: job{unusedPID, unusedPID}, holderIsUnitMain: true, unitSignalAt: map[syscall.Signal]int64{c.sig: own}, delayed: map[syscall.Signal]int64{c.sig: at}}
		for ; len(s.delayed) > 0; time.Sleep(time.Millisecond) {
			if clock() > at+int64(10*time.Second) {
				t.Fatalf("%s: the signal is still delayed after 10s", name)
			}
			s.sendDelayed()
		}
		if !map[string]bool{"sent": s.lastTermAt >= at+int64(unitSignalDelay), "got": s.lastTermAt == own, "none": s.lastTermAt == 0}[c.term] {
			t.Errorf("%s: lastTermAt = %d (the guard was signalled at %d, the delay began at %d), want the TERM outcome %s", name, s.lastTermAt, own, at, c.term)
		}
	}
}

// A signal that the guard does not catch is never delayed, because the guard cannot tell whether
// systemd sent it too.
func TestOnlyCaughtSignalsAreDelayed(t *testing.T) {
	s := supervisor{job: job{unusedPID, unusedPID}, holderIsUnitMain: true, delayed: map[syscall.Signal]int64{}}
	s.sendOrDelay(syscall.SIGCONT)
	if len(s.delayed) > 0 {
		t.Errorf("delayed signals = %v, want none", s.delayed)
	}
}

// When the command exits, its remaining processes get TERM, unless TERM was already sent within the
// grace period.
func TestSecondTERMIsNotSentWithinTheGracePeriod(t *testing.T) {
	now := clock()
	for name, c := range map[string]struct {
		termed int64
		grace  time.Duration
		want   bool
	}{
		"never":    {0, time.Duration(2 * now), true},
		"recently": {now, time.Duration(now), false},
		"long ago": {now / 2, time.Duration(now / 4), true},
	} {
		s := supervisor{job: job{unusedPID, unusedPID}, reports: json.NewEncoder(io.Discard), cmd: runOrder{Grace: c.grace}, lastTermAt: c.termed}
		s.handleExit(0)
		if got := s.lastTermAt != c.termed; got != c.want {
			t.Errorf("%s: handleExit sent SIGTERM = %v, want %v", name, got, c.want)
		}
	}
}

// The guard announces a command before it starts it, so that the holder never starts it twice.
func TestGuardAnnouncesCommandBeforeStartingIt(t *testing.T) {
	for kind, want := range map[string][]string{
		orderRun:     {reportStarting, reportStarted, reportEnded},
		orderDismiss: {"exit status 1"},
		orderWait:    {"exit status 1"}, // and then the holder dies
	} {
		s, err := startIdleGuard(Config{Env: os.Environ()})
		if err != nil {
			t.Fatal(err)
		}
		defer s.orders.Close()
		defer s.reports.Close()
		never := toBootClock(time.Time{})
		writeOrder(s.orders, order{Kind: kind, Term: never, Kill: never, Run: &runOrder{Path: []byte("/bin/true"), Args: toByteSlices([]string{"true"})}})
		if kind == orderWait {
			s.orders.Close()
		}
		defer time.AfterFunc(20*time.Second, func() { _ = syscall.Kill(s.pid, syscall.SIGKILL) }).Stop()
		var got []string
		in := bufio.NewReader(s.reports)
		for r, err := readMessage[report](in); err == nil; r, err = readMessage[report](in) {
			got = append(got, r.Kind)
		}
		if err := reapChild(s.pid); err != nil {
			got = append(got, err.Error())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: reports = %q, want %q", kind, got, want)
		}
	}
}

// Kill reaches processes in other sessions without the guard's help. A shell stands in for the
// guard here.
func TestKillReachesDaemons(t *testing.T) {
	cmd := exec.Command("sh", "-c", `setsid sh -c 'echo; exec sleep 20' & wait $!`)
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = out.Read(make([]byte, 1))
	other := exec.Command("sleep", "20")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	g := Guard{pid: cmd.Process.Pid, orders: (*os.File)(nil)}
	g.Kill()
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 137 {
		t.Errorf("the shell's Wait = %v, want exit status 137 from its killed daemon", err)
	}
	_ = other.Process.Signal(syscall.SIGTERM)
	if err := other.Wait(); fmt.Sprint(err) != "signal: terminated" {
		t.Errorf("an unrelated child's Wait = %v, want it to survive Kill and die from the test's TERM", err)
	}
}

// Kill orders the guard to kill the command, but also kills the command directly.
func TestKillStopsTheCommandWithoutTheGuardsHelp(t *testing.T) {
	cmd := exec.Command("sleep", "20")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in, orders, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	g := Guard{pid: unusedPID, job: job{cmd.Process.Pid, cmd.Process.Pid}, orders: orders}
	g.Kill()
	orders.Close()
	if o, _ := readMessage[order](bufio.NewReader(in)); o.Kind != orderStop || o.Kill > clock() {
		t.Errorf("order sent to the guard = %+v, want an immediate kill", o)
	}
	if cmd.Wait() == nil {
		t.Error("the command was not killed")
	}
}

func TestSearchDoesNotDelayKILLAtTheDeadline(t *testing.T) {
	command := exec.Command("sleep", "30")
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	s := supervisor{job: job{command.Process.Pid, command.Process.Pid}}
	s.searchUntilDeadline(func() { t.Error("a search began after the deadline") })

	// The search lasts until the command has ended. A stall of this test may use up a short lease.
	for lease := time.Millisecond; command.ProcessState == nil; lease *= 2 {
		s.deadline = clock() + int64(lease)
		s.searchUntilDeadline(func() { _ = command.Wait() })
	}
	if got := command.ProcessState.String(); got != "signal: killed" {
		t.Errorf("the command ended with %q, want it killed during the search", got)
	}
}
