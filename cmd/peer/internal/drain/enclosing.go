package drain

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/internal/base/sockdiag"
)

// enclosingProcesses returns the IDs of the processes that this one runs under, also across an ssh connection
// from this host to itself. Without /proc it knows only the parent.
func enclosingProcesses() []int {
	pids := withAncestors(os.Getppid())
	connection := os.Getenv("SSH_CONNECTION")
	for i := 0; connection == "" && i < len(pids); i++ { // sudo removes the variable
		connection = variableOf(pids[i], "SSH_CONNECTION")
	}
	return append(pids, withAncestors(localClientOf(connection))...)
}

func variableOf(pid int, name string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	return environ.List(strings.Split(string(text), "\x00")).Get(name)
}

// localClientOf returns the process that has opened connection, which is "CLIENT PORT SERVER PORT". It returns 0
// if that process is on another host, or if this user may not inspect it.
func localClientOf(connection string) (pid int) {
	f := strings.Fields(connection)
	if len(f) != 4 {
		return 0
	}
	client, clientErr := netip.ParseAddrPort(net.JoinHostPort(f[0], f[1]))
	server, serverErr := netip.ParseAddrPort(net.JoinHostPort(f[2], f[3]))
	if clientErr != nil || serverErr != nil {
		return 0
	}
	var kernel sockdiag.Conn
	defer kernel.Close()
	socket, err := kernel.Find(client, server)
	if err != nil {
		return 0
	}
	want := fmt.Sprintf("socket:[%d]", socket.Inode)
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); target == want {
			_, _ = fmt.Sscanf(descriptor, "/proc/%d/", &pid)
			break
		}
	}
	return pid
}

var parentLine = regexp.MustCompile(`(?m)^PPid:\s*(\d+)$`)

func withAncestors(pid int) (pids []int) {
	for pid > 1 {
		pids = append(pids, pid)
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		match := parentLine.FindSubmatch(status)
		if match == nil {
			break
		}
		pid, _ = strconv.Atoi(string(match[1]))
	}
	return pids
}
