package httpserver

import (
	"net"

	"golang.org/x/sys/unix"
)

// unsentBytes returns how many bytes written to c the remote host has not acknowledged. For a
// unix socket it returns the kernel memory used by data that the other process has not read.
func unsentBytes(c net.Conn) (n int) {
	withFD(c, func(fd int) { n, _ = unix.IoctlGetInt(fd, unix.SIOCOUTQ) }) // 0 after an error
	return n
}
