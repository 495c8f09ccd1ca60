package watch

import (
	"time"

	"golang.org/x/sys/unix"
)

// setSocketUserTimeout sets TCP_USER_TIMEOUT on the socket fd, so that the connection fails when
// sent data stays unacknowledged for d. It ignores errors: a new dial replaces a stalled stream.
func setSocketUserTimeout(fd int, d time.Duration) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}
