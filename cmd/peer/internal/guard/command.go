//go:build unix

package guard

import (
	"bytes"
	"errors"
	"os"
	"syscall"
)

// A job is a running command: its process ID, and the process group in which it was started.
// If they differ, the command may make a group of its own, as setsid and timeout do.
type job struct{ pid, pgid int }

// kill sends sig to both groups. The error is ESRCH only if neither exists. That is safe after the
// command has ended: the system does not reuse the number of a group while that exists.
func (j job) kill(sig syscall.Signal) error {
	if j.pgid == 0 { // 0 would be our own group
		return syscall.ESRCH
	}
	err := syscall.Kill(-j.pgid, sig)
	if j.pid != j.pgid && j.pid != 0 {
		if own := syscall.Kill(-j.pid, sig); errors.Is(err, syscall.ESRCH) || errors.Is(own, syscall.EPERM) {
			return own
		}
	}
	return err
}

// has reports whether group is one of j's.
func (j job) has(group int) bool { return group == j.pgid || group == j.pid }

// group returns the group in which the command is now.
func (j job) group() int {
	if now, err := syscall.Getpgid(j.pid); err == nil && j.has(now) {
		return now
	}
	return j.pgid
}

// startJob starts cmd in a new process group. As under flock(1) it does not lead that group,
// because a leader cannot start a session: setsid(1) would fork, and end at once. Only a command
// that gets the terminal leads it, like a job of a shell, so that it cannot move away from ^C.
func startJob(cmd runOrder, attr *syscall.SysProcAttr) (job, error) {
	if !attr.Foreground {
		// Only a process can create a group. This one is stopped before it does anything else.
		self, err := executable()
		if err == nil {
			attr.Pgid, err = syscall.ForkExec(self, []string{Name}, &syscall.ProcAttr{Sys: commandAttr()})
		}
		if err != nil {
			return job{}, err
		}
		_ = syscall.Kill(attr.Pgid, syscall.SIGSTOP)
		defer func() {
			_ = syscall.Kill(attr.Pgid, syscall.SIGKILL)
			_ = wait(attr.Pgid)
		}()
	}
	path := string(cmd.Path)
	args := stringsOf(cmd.Args)
	proc := &syscall.ProcAttr{Env: stringsOf(cmd.Env), Files: []uintptr{0, 1, 2}, Sys: attr}
	pid, err := syscall.ForkExec(path, args, proc)
	if errors.Is(err, syscall.ENOEXEC) && isText(path) { // a script without #!, see execvp(3)
		pid, err = syscall.ForkExec("/bin/sh", append([]string{"/bin/sh", path}, args[1:]...), proc)
	}
	if attr.Foreground {
		return job{pid, pid}, err
	}
	return job{pid, attr.Pgid}, err
}

// isText reports whether the first line of a file has no NUL, as that of a program for another
// machine has. Shells decide in the same way.
func isText(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 128)
	n, _ := f.Read(head)
	line, _, _ := bytes.Cut(head[:n], []byte("\n"))
	return bytes.IndexByte(line, 0) < 0
}
