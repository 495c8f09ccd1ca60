package api

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/internal/base/sockdiag"
)

// dialWithOwner connects to addr. For a loopback connection it also returns the uid
// that owns the other end, and otherwise unknownUID. It looks up the connection itself
// instead of the port, because another user may take over the port later.
func dialWithOwner(ctx context.Context, dial dialFunc, addr string) (net.Conn, int, error) {
	expected, _ := netip.ParseAddrPort(strings.Replace(addr, "localhost:", "127.0.0.1:", 1))
	before, _ := findSocket(expected, netip.AddrPort{})
	c, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, unknownUID, err
	}
	local, _ := c.LocalAddr().(*net.TCPAddr)
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	if _, ok := findSocket(local.AddrPort(), remote.AddrPort()); !ok {
		return c, unknownUID, nil // not on loopback, or a custom dialer bypasses the kernel's TCP
	}
	// Look up the listener first, and then the server's end of the connection. If that end is
	// still not accepted, it must be in the accept queue of the listener that was found.
	listener, listens := findSocket(remote.AddrPort(), netip.AddrPort{})
	serverEnd, ok := findSocket(remote.AddrPort(), local.AddrPort())
	switch {
	case !ok:
		return c, unknownUID, nil // a firewall rule forwards the port
	case serverEnd.Inode == 0 && !listens:
		c.Close()
		return nil, unknownUID, io.EOF
	case serverEnd.Inode == 0: // not accepted yet, so its uid may read as 0
		return c, listener.UID, nil
	case listens && listener == before && listener.UID == 0: // a proxy that root has started, with workers of another user
		return c, 0, nil
	}
	return c, serverEnd.UID, nil
}

// findSocket returns the loopback socket at local that is connected to remote, or else
// the one that listens at local.
func findSocket(local, remote netip.AddrPort) (sockdiag.Socket, bool) {
	if !local.Addr().IsLoopback() {
		return sockdiag.Socket{}, false
	}
	var conn sockdiag.Conn
	defer conn.Close()
	socket, err := conn.Find(local, remote)
	return socket, err == nil
}

// isOutsideContainer reports whether uid belongs to a user outside this process's
// container, such as the user of a sidecar. Such a uid has no meaning inside the
// container.
func isOutsideContainer(uid int) bool {
	const (
		unmapped = 65534               // stands for every user outside a user namespace
		hostUser = "user:[4026531837]" // the host's namespaces have fixed numbers
		hostPID  = "pid:[4026531836]"
	)
	if ns, err := os.Readlink("/proc/self/ns/user"); err == nil && ns != hostUser && uid == unmapped {
		return true
	}
	if ns, err := os.Readlink("/proc/self/ns/pid"); err != nil || ns == hostPID {
		return false
	}
	processes, _ := filepath.Glob("/proc/[1-9]*")
	return !slices.ContainsFunc(processes, func(dir string) bool {
		status, _ := os.ReadFile(dir + "/status") // the owner of dir is root if the process is not dumpable
		_, ids, _ := strings.Cut(string(status), "\nUid:")
		ids, _, _ = strings.Cut(ids, "\n")
		if !slices.Contains(strings.Fields(ids), strconv.Itoa(uid)) {
			return false
		}
		// Containers may share a PID namespace. A process of another container has a
		// cgroup path outside our root.
		cgroup, _ := os.ReadFile(dir + "/cgroup")
		return !bytes.Contains(cgroup, []byte(":/.."))
	})
}
