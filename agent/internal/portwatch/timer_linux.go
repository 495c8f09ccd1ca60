package portwatch

import (
	"context"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A timer sleeps on a timerfd. In an idle process, a Go timer or an ordinary system call wakes
// several of the runtime's threads, which costs more than the lookups. The zero value is ready.
type timer struct{ file *os.File }

// trySleep waits for d, which must be positive. It returns early if ctx ends or a system call fails.
func (t *timer) trySleep(ctx context.Context, d time.Duration) {
	if t.file == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		t.file = os.NewFile(uintptr(fd), "timerfd")
	}
	conn, err := t.file.SyscallConn()
	if err != nil {
		return
	}
	_ = t.file.SetReadDeadline(time.Time{}) // if this fails, so does the read
	stop := context.AfterFunc(ctx, func() { _ = t.file.SetReadDeadline(time.Now()) })
	defer stop()
	armed := false
	_ = conn.Read(func(fd uintptr) (done bool) {
		if armed {
			return true
		}
		armed = true
		// Setting the timer also clears its last expiry, so there is no need to read it.
		spec := unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}
		_, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
		return errno != 0
	})
}

func (t *timer) close() {
	if t.file != nil {
		_ = t.file.Close()
	}
}
