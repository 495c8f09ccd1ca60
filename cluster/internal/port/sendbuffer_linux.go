package port

import (
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// newSendBufferCheck returns a function that reports whether the send buffer of c is at most half
// full, so that a write will not block. The function reports true if the check fails.
func newSendBufferCheck(c net.PacketConn) func() bool {
	var raw syscall.RawConn
	if s, ok := c.(syscall.Conn); ok {
		raw, _ = s.SyscallConn()
	}
	if raw == nil { // c is not an operating system socket, as in tests
		return func() bool { return true }
	}
	var mu sync.Mutex
	var room bool
	poll := func(fd uintptr) { // made once, so that a call allocates nothing
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		room = n > 0 || err != nil
	}
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		return raw.Control(poll) != nil || room
	}
}
