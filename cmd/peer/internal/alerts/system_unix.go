//go:build unix

package alerts

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// tryLock takes an exclusive lock, which lasts until file is closed. It returns false if another process has it. A file
// system without locks at worst repeats a message.
func tryLock(file *os.File) bool {
	return !errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// isolate gives cmd a session of its own. It then has no terminal at which it could prompt, as under cron, and the end of
// its context kills its whole process group, such as curl behind a shell.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
