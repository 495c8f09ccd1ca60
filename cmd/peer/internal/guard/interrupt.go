//go:build unix

package guard

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// An interruptWitness notices ^C. The terminal sends it only to the command's group, and a command
// that handles it may exit with any status. So the witness is an idle process in that group, which
// dies of the SIGINT. If it cannot be started, only the command's exit status can reveal ^C.
//
// The zero value has no process.
type interruptWitness struct {
	pid   int // 0 if there is no process
	group int
	input *os.File // keeps the process waiting
}

// survivedSignals are the signals to the command's group that must not end or stop the witness.
var survivedSignals = []os.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGTSTP, syscall.SIGUSR1, syscall.SIGUSR2}

// start starts the witness in group. The witness inherits ignored signals, so this process ignores
// survivedSignals meanwhile, and delivers them to caught afterwards.
func (w *interruptWitness) start(group int, caught chan<- os.Signal) {
	// A Go program would not do: its handler for SIGINT could lose a race with the KILL from end.
	cat, err := exec.LookPath("cat")
	if err != nil {
		return
	}
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer null.Close()
	stdin, input, err := os.Pipe()
	if err != nil {
		return
	}
	defer stdin.Close()
	attr := commandAttr()
	attr.Pgid = group
	signal.Ignore(survivedSignals...)
	defer signal.Notify(caught, survivedSignals...)
	pid, err := syscall.ForkExec(cat, []string{"cat"}, &syscall.ProcAttr{Files: []uintptr{stdin.Fd(), null.Fd(), null.Fd()}, Sys: attr})
	if err != nil {
		input.Close()
		return
	}
	*w = interruptWitness{pid: pid, group: group, input: input}
}

// handleStatus handles a wait status of the witness, and reports whether it has died of SIGINT.
func (w *interruptWitness) handleStatus(status syscall.WaitStatus) (interrupted bool) {
	if status.Stopped() {
		return false
	}
	w.input.Close()
	*w = interruptWitness{}
	return status.Signaled() && status.Signal() == syscall.SIGINT
}

// end kills and reaps the witness, and reports whether a SIGINT had reached it first.
func (w *interruptWitness) end() (interrupted bool) {
	if w.pid == 0 {
		return false
	}
	_ = syscall.Kill(w.pid, syscall.SIGKILL)
	var status syscall.WaitStatus
	for {
		_, err := syscall.Wait4(w.pid, &status, 0, nil)
		if !errors.Is(err, syscall.EINTR) {
			return w.handleStatus(status)
		}
	}
}

// giveTerminal makes the command's group the foreground group, and watches it for ^C.
func (s *supervisor) giveTerminal() {
	group := s.currentGroup()
	s.tty.setForeground(group)
	if s.keys.group != group && !s.commandExited {
		s.endInterruptWitness()
		s.keys.start(group, s.ownSignals)
	}
}

// takeInterrupt handles the witness's wait status, and returns the others. It must come first, because
// handling an order or the command's exit may end the witness, whose ID is no longer ours once reaped.
func (s *supervisor) takeInterrupt(statuses []childStatus) (others []childStatus) {
	for _, c := range statuses {
		if c.pid != s.keys.pid {
			others = append(others, c)
		} else if s.keys.handleStatus(c.status) {
			s.recordInterrupt()
		}
	}
	return others
}

// endInterruptWitness ends the witness, and records what it has seen.
func (s *supervisor) endInterruptWitness() {
	if s.keys.end() {
		s.recordInterrupt()
	}
}

// recordInterrupt records a ^C, unless the command manages its own process group. Without peer, such a
// command would have left the caller's group, so that no SIGINT to it would reach the calling script.
// The witness cannot tell who sent the signal, and timeout(1) sends it to its group itself.
func (s *supervisor) recordInterrupt() {
	s.inspectCommand()
	if !s.managesGroup {
		s.interrupted = true
	}
}

// inspectCommand updates managesGroup while there is a command to inspect. A shell with job control
// ignores SIGTSTP, and timeout(1) ignores SIGTTIN.
func (s *supervisor) inspectCommand() {
	if !s.commandExited && ignoresAny(s.pid, syscall.SIGTSTP, syscall.SIGTTIN) {
		s.managesGroup = true
	}
}

// timeoutStatus is the exit status of timeout(1) after it has sent its signal. It reveals timeout(1)
// where inspectCommand cannot, as on systems without /proc.
const timeoutStatus = 124
