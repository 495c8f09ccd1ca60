package runner

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// stopsWithSIGTSTP says that a parent process cannot tell stopProcess from an uncaught ^Z.
const stopsWithSIGTSTP = true

// stopProcess stops this process with SIGTSTP, and returns when it continues. SIGSTOP would not do: an
// outer peer command takes that for a signal to its COMMAND alone, and never gives the shell the
// terminal. Package signal cannot restore the default action of SIGTSTP, so stopProcess asks the kernel.
func stopProcess() {
	runtime.LockOSThread() // a signal to the calling thread takes effect before the call returns
	defer runtime.UnlockOSThread()
	handler := swapAction(unix.SIGTSTP, sigaction{})
	_ = unix.Tgkill(unix.Getpid(), unix.Gettid(), unix.SIGTSTP)
	swapAction(unix.SIGTSTP, handler)
}

// A sigaction has room for the kernel's struct of that name on any architecture. The zero value is
// the default action.
type sigaction [8]uint64

// swapAction sets the action of sig, and returns the previous one.
func swapAction(sig unix.Signal, action sigaction) (previous sigaction) {
	const sigsetSize = 8
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&action)), uintptr(unsafe.Pointer(&previous)), sigsetSize, 0, 0)
	return previous
}
