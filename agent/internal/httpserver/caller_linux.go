package httpserver

import (
	"fmt"
	"net"
	"os"
	"strings"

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

// readProcStatus returns the parent of process p, and p's PID in each PID namespace from the
// agent's down to p's own. It returns zero values if /proc has no such process.
func readProcStatus(p int) (parent int, ids []string) {
	return readProcessFields(fmt.Sprintf("/proc/%d/status", p))
}

// readPidfdIDs returns the IDs of readProcStatus from the description of a pidfd, which is among this
// process's own files in /proc. It returns nil before Linux 5.5.
func readPidfdIDs(p int) []string {
	fd, err := unix.PidfdOpen(p, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	_, ids := readProcessFields(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	return ids
}

// readProcessFields returns the fields PPid and NSpid of a file in /proc.
func readProcessFields(path string) (parent int, ids []string) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, nil
	}
	for line := range strings.Lines(string(b)) {
		key, value, _ := strings.Cut(line, ":")
		switch key {
		case "PPid":
			_, _ = fmt.Sscan(value, &parent)
		case "NSpid":
			ids = strings.Fields(value)
		}
	}
	return parent, ids
}
