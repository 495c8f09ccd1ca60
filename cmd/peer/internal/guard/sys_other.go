//go:build unix && !linux

package guard

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	getTermios = unix.TIOCGETA
	setTermios = unix.TIOCSETA
	subreaper  = false

	// macOS also returns EPERM for a group that has only zombies, so the guard gives launchd time
	// to reap them before it blames a process of another user.
	denialDelay = time.Second
)

// clock returns the machine's monotonic clock in nanoseconds.
func clock() int64 {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return ts.Nano()
}

// dup2 makes the file descriptor fd refer to the same open file as the descriptor from.
func dup2(from, fd int) error { return unix.Dup2(from, fd) }

func nameProcess(string) {}

func ignoresAny(int, ...syscall.Signal) bool { return false } // cannot be detected without /proc

func argumentsOf(int) []string { return []string{""} } // cannot be detected without /proc

func becomeSubreaper() error { return nil }

func commandAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// These systems have no child subreaper, so descendants that leave the command's process group
// cannot be found. The functions below therefore find and kill nothing.

func processesOutsideJob(job) []process { return nil }

func descendants(uint64) []process { return nil }

func listedDescendants() ([]process, bool) { return nil, false }

func visitDescendants(func(process)) bool { return false }

func lastPID() int { return 0 }

func adoptedPIDs() []int { return nil }

func isAlive(int) bool { return false }

func killDescendants(uint64) []process {
	time.Sleep(pollInterval)
	return nil
}

func killDescendantsOf(int) []process { return nil }

// survivorsOf can see only the command's own process.
func survivorsOf(g *Guard) []process {
	select {
	case <-g.exited:
		return nil
	default:
		return []process{{pid: g.job.pid, name: "COMMAND"}}
	}
}

func startTime(int) uint64 { return 0 }
