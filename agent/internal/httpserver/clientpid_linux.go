package httpserver

import (
	"net"

	"golang.org/x/sys/unix"
)

// peerPID returns the process that opened the other end of the unix connection c, or 0 if that process
// is not visible in the agent's PID namespace.
func peerPID(c net.Conn) (pid int) {
	withFD(c, func(fd int) {
		if cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
	})
	return pid
}
