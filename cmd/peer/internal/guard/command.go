//go:build unix

package guard

import (
	"bytes"
	"errors"
	"os"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/self"
)

// A job is a running command: its process ID, and the process group in which it was started. If pid
// and pgid differ, the command is not the group's leader, and may later create a second group whose
// ID is pid, as setsid(1) and timeout(1) do.
type job struct{ pid, pgid int }

// signalGroups sends sig to the group in which the command was started, and to the group that it may
// have created. The error is ESRCH only if neither exists. This is safe after the command has
// ended: the system does not reuse the ID of a group while the group exists.
func (j job) signalGroups(sig syscall.Signal) error {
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

// ownsGroup reports whether group is the process group in which j started, or the one that j may
// create.
func (j job) ownsGroup(group int) bool { return group == j.pgid || group == j.pid }

// currentGroup returns the group in which the command is now.
func (j job) currentGroup() int {
	if now, err := syscall.Getpgid(j.pid); err == nil && j.ownsGroup(now) {
		return now
	}
	return j.pgid
}

// startJob starts cmd in a new process group. Normally the command is not the group's leader, as
// under flock(1). A leader cannot start a session, so a command such as setsid(1) would fork and
// exit at once. Only a command that starts in the terminal's foreground is the leader, like a
// shell's job, so that it cannot leave the group that receives ^C.
//
// Just before the command starts, startJob passes its group to announce, or 0 if the command will
// be the leader. Without a subreaper, that is the only way to find the command if the guard dies.
func startJob(cmd runOrder, attr *syscall.SysProcAttr, announce func(group int)) (job, error) {
	if !attr.Foreground {
		// A group needs a process to create it. This placeholder is stopped at once, and killed
		// when the command has joined its group.
		program, err := self.Path()
		if err == nil {
			attr.Pgid, err = syscall.ForkExec(program, []string{Name}, &syscall.ProcAttr{Sys: commandAttr()})
		}
		if err != nil {
			return job{}, err
		}
		_ = syscall.Kill(attr.Pgid, syscall.SIGSTOP)
		defer func() {
			_ = syscall.Kill(attr.Pgid, syscall.SIGKILL)
			_ = reapChild(attr.Pgid)
		}()
	}
	announce(attr.Pgid)
	path := string(cmd.Path)
	args := toStrings(cmd.Args)
	proc := &syscall.ProcAttr{Env: toStrings(cmd.Env), Files: []uintptr{0, 1, 2}, Sys: attr}
	pid, err := syscall.ForkExec(path, args, proc)
	if errors.Is(err, syscall.ENOEXEC) && isText(path) { // a script without #!, see execvp(3)
		pid, err = syscall.ForkExec("/bin/sh", append([]string{"/bin/sh", path}, args[1:]...), proc)
	}
	if attr.Foreground {
		return job{pid, pid}, err
	}
	return job{pid, attr.Pgid}, err
}

// isText reports whether the first line of a file has no NUL byte. Shells use the same test to
// tell a script from a binary for another machine.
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
