//go:build unix

package guard

import (
	"os"
	"syscall"
)

// startWitness starts an idle shell if the holder is in a systemd unit, but not known to be its
// main process: behind a script, or before systemd 248. The shell dies of a TERM to the whole unit,
// which the command has then got too. A TERM to the guard would not prove that, because scripts
// also find the guard by its executable or by the lock's name. Without a witness the command may
// get two.
func (s *supervisor) startWitness() {
	if s.inUnit || s.tty != nil || os.Getenv("INVOCATION_ID") == "" {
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
	s.witness, _ = syscall.ForkExec("/bin/sh", []string{"sh", "-c", "read witness"}, &syscall.ProcAttr{
		Files: []uintptr{uintptr(input[0]), closed, closed},
		Sys:   commandAttr(),
	})
}

// witnessChanged handles a new status of the witness.
func (s *supervisor) witnessChanged(status syscall.WaitStatus) {
	if status.Stopped() {
		return
	}
	s.witness = 0
	if status.Signaled() && status.Signal() == syscall.SIGTERM {
		s.unitSignalAt[syscall.SIGTERM] = clock()
	}
}

// dismissWitness ends the witness, because the guard waits for all its children. If a TERM has come
// first, its status still shows that.
func (s *supervisor) dismissWitness() {
	if s.witness != 0 {
		_ = syscall.Kill(s.witness, syscall.SIGKILL)
	}
}
