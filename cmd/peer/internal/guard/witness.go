//go:build unix

package guard

import (
	"os"
	"syscall"
)

// startWitness starts the witness: an idle shell whose only purpose is to detect a TERM that
// systemd sends to all processes of the unit. If the witness dies of TERM, the command has got one
// too, and the guard (this process) need not forward a second. A TERM to the guard would not prove
// that, because a script may signal only the guard, as pkill does by executable or lock name.
//
// The witness is needed only if the holder (the guard's parent, which holds the lock) is in a
// systemd unit but not known to be its main process. That is the case if a script starts the
// holder, or before systemd 248. If the witness cannot be started, the command may get TERM twice.
func (s *supervisor) startWitness() {
	if s.holderIsUnitMain || s.tty != nil || os.Getenv("INVOCATION_ID") == "" {
		return
	}
	var input [2]int // the guard keeps the writing end open, and never writes
	if syscall.Pipe(input[:]) != nil {
		return
	}
	defer syscall.Close(input[0])
	syscall.CloseOnExec(input[0])
	syscall.CloseOnExec(input[1])
	const closed = ^uintptr(0)
	s.witnessPID, _ = syscall.ForkExec("/bin/sh", []string{"sh", "-c", "read witness"}, &syscall.ProcAttr{
		Files: []uintptr{uintptr(input[0]), closed, closed},
		Sys:   commandAttr(),
	})
}

// handleWitnessStatus handles a wait status of the witness, and records a death by TERM.
func (s *supervisor) handleWitnessStatus(status syscall.WaitStatus) {
	if status.Stopped() {
		return
	}
	s.witnessPID = 0
	if status.Signaled() && status.Signal() == syscall.SIGTERM {
		s.unitSignalAt[syscall.SIGTERM] = clock()
	}
}

// killWitness kills the witness, because the guard exits only after all its children. If TERM
// reached the witness first, its wait status still shows TERM.
func (s *supervisor) killWitness() {
	if s.witnessPID != 0 {
		_ = syscall.Kill(s.witnessPID, syscall.SIGKILL)
	}
}
