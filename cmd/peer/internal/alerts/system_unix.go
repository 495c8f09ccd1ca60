//go:build unix

package alerts

import (
	"os"
	"os/exec"
	"syscall"
)

// lockFile waits for an exclusive lock, which lasts until file is closed. A file system without locks at worst repeats a
// message.
func lockFile(file *os.File) { _ = syscall.Flock(int(file.Fd()), syscall.LOCK_EX) }

// killWithChildren makes the end of cmd's context kill its whole process group, such as curl behind a shell.
func killWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
