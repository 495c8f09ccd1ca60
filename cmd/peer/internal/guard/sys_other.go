//go:build unix && !linux

package guard

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	getTermios = unix.TIOCGETA
	setTermios = unix.TIOCSETA
	subreaper  = false
)

func executable() (string, error) { return os.Executable() }

// clock returns the machine's monotonic clock in nanoseconds.
func clock() int64 {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return ts.Nano()
}

// replaceFile makes fd a copy of from.
func replaceFile(from, fd int) error { return unix.Dup2(from, fd) }

func nameProcess(string) {}

func ignoresSuspend() bool { return false } // unknown

func becomeSubreaper() error { return nil }

func commandAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// Without a subreaper only the processes in the command's group are known to be its own.

func outsideGroups(job, bool) []int { return nil }

func killDescendants(uint64) { time.Sleep(pollInterval) }

func killDescendantsOf(int) {}

func startTime(int) uint64 { return 0 }
