//go:build unix

package testenv

import (
	"os"
	"syscall"
)

// Suspend stops p with SIGSTOP until [Resume] is called.
func Suspend(p *os.Process) error { return p.Signal(syscall.SIGSTOP) }

// Resume continues p with SIGCONT.
func Resume(p *os.Process) error { return p.Signal(syscall.SIGCONT) }
