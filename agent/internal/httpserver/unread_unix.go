//go:build unix

package httpserver

import (
	"net"

	"golang.org/x/sys/unix"
)

// hasUnreadData reports whether c has received data that has not been read yet.
func hasUnreadData(c net.Conn) (pending bool) {
	withFD(c, func(fd int) {
		n, _, err := unix.Recvfrom(fd, make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		pending = err == nil && n > 0
	})
	return pending
}
