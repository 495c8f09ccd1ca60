//go:build unix

package segment

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Limit is a Control function for a dialer or listener. It makes both ends of a TCP
// connection send segments of at most Max bytes, so that they pass tunnels with a small MTU.
// It ignores a failure to set the option: on most networks larger segments arrive as well.
func Limit(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, Max)
	})
}
