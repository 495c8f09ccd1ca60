package httpserver

import (
	"net"

	"golang.org/x/sys/unix"
)

// unsentBytes returns the bytes written to c that the other host has not acknowledged. For a unix
// socket it is the memory for what the other process has not read.
func unsentBytes(c net.Conn) (n int) {
	withFD(c, func(fd int) { n, _ = unix.IoctlGetInt(fd, unix.SIOCOUTQ) }) // 0 after an error
	return n
}
