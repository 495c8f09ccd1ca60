//go:build unix && !linux

package runner

import "syscall"

// stopsWithSIGTSTP is false because Go cannot restore the default action of a caught SIGTSTP. The
// signal is therefore left to the kernel until the first COMMAND starts.
const stopsWithSIGTSTP = false

// stopProcess stops this process group.
func stopProcess() { _ = syscall.Kill(0, syscall.SIGSTOP) }
