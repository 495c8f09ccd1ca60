package httpserver

import (
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// translateClientPID translates pid from the PID namespace of the client on the unix connection c into
// the agent's namespace. The namespaces differ when the client runs in a container. The result is 0
// unless pid is the client's process or one of its ancestors, such as the shell that runs curl.
// isClient reports the first case.
func translateClientPID(c net.Conn, pid int) (translated int, isClient bool) {
	var cred *unix.Ucred
	withFD(c, func(fd int) { cred, _ = unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if cred == nil {
		return 0, false
	}
	depth := 0 // nesting depth of the client's PID namespace
	for p := int(cred.Pid); p > 1; {
		parent, ids := readProcStatus(p)
		if len(ids) == 0 && p == int(cred.Pid) { // hidepid hides the client, and with it its ancestors
			ids = readPidfdIDs(p)
		}
		if depth == 0 {
			depth = len(ids)
		}
		if len(ids) == 0 || len(ids) != depth {
			return 0, false
		}
		if ids[depth-1] == fmt.Sprint(pid) {
			return p, p == int(cred.Pid)
		}
		p = parent
	}
	return 0, false
}
