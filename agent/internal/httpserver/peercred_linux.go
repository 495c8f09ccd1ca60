package httpserver

import (
	"net"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/internal/access"
)

// peerCredentials asks the kernel for the user and groups of the process that opened the other
// end of c, as they were at that time and in this process's user namespace.
func peerCredentials(c *net.UnixConn) (caller access.Caller) {
	withFD(c, func(fd int) {
		if cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			caller = access.Caller{HasUID: true, UID: int(cred.Uid), Groups: append(peerGroups(fd), int(cred.Gid))}
			caller.ContainerRoot = cred.Uid == 0 && isInOtherNamespace(int(cred.Pid))
		}
	})
	return caller
}

// isInOtherNamespace reports whether the process pid is in another PID namespace than the agent. The
// pid is 0 if an agent in a container cannot see the process. The result is also true for one that has
// exited, because a child could otherwise use its connection to gain access.
func isInOtherNamespace(pid int) bool {
	if pid == 0 {
		return true
	}
	ids := readPidfdIDs(pid)
	if ids == nil {
		_, ids = readProcStatus(pid)
	}
	_, own := readProcessFields("/proc/self/status")
	return len(ids) > len(own) || unix.Kill(pid, 0) == unix.ESRCH
}

// maxGroups is NGROUPS_MAX of Linux.
const maxGroups = 65536

// peerGroups returns the supplementary groups of the process at the other end of socket fd, or
// nil if the kernel does not report them (before Linux 4.13).
func peerGroups(fd int) []int {
	for capacity := 64; capacity <= maxGroups; capacity *= 32 {
		ids := make([]uint32, capacity)
		const gidSize = 4 // bytes
		size := uint32(len(ids) * gidSize)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&ids[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno == unix.ERANGE {
			continue
		}
		if errno != 0 {
			return nil
		}
		n := size / gidSize
		out := make([]int, n, n+1) // the caller appends the primary group
		for i := range out {
			out[i] = int(ids[i])
		}
		return out
	}
	return nil
}
