package api

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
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
	case serverEnd.inode == 0 && !listens:
		c.Close()
		return nil, unknownUID, io.EOF
	case serverEnd.inode == 0: // not accepted yet, so its uid may read as 0
		return c, listener.uid, nil
	case listens && listener == before && listener.uid == 0: // a proxy that root has started, with workers of another user
		return c, 0, nil
	}
	return c, serverEnd.uid, nil
}

// A tcpSocket is the kernel's record of a TCP socket.
type tcpSocket struct {
	uid   int
	inode uint32
}

// findSocket returns the loopback socket at local that is connected to remote, or else
// the one that listens at local. It uses netlink; see sock_diag(7). Unlike reading
// /proc/net/tcp, this misses no socket while others open and close, and takes
// microseconds however many there are.
func findSocket(local, remote netip.AddrPort) (tcpSocket, bool) {
	const (
		sockDiagByFamily = 20
		loopbackIndex    = 1 // the interface index of lo; needed to find sockets bound to that device
		header           = syscall.NLMSG_HDRLEN
	)
	if !local.Addr().IsLoopback() {
		return tcpSocket{}, false
	}
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return tcpSocket{}, false
	}
	defer syscall.Close(fd)

	// The offsets are those of struct nlmsghdr, followed by struct inet_diag_req_v2.
	native := binary.NativeEndian
	msg := make([]byte, header+56)
	native.PutUint32(msg, uint32(len(msg)))
	native.PutUint16(msg[4:], sockDiagByFamily)
	native.PutUint16(msg[6:], syscall.NLM_F_REQUEST)
	req := msg[header:]
	req[0] = syscall.AF_INET6
	req[1] = syscall.IPPROTO_TCP
	if local.Addr().Unmap().Is4() {
		req[0] = syscall.AF_INET
	}
	binary.BigEndian.PutUint16(req[8:], local.Port())
	binary.BigEndian.PutUint16(req[10:], remote.Port())
	copy(req[12:], local.Addr().Unmap().AsSlice())
	copy(req[28:], remote.Addr().Unmap().AsSlice())
	native.PutUint32(req[44:], loopbackIndex)
	native.PutUint64(req[48:], ^uint64(0)) // no cookie
	if _, err := syscall.Write(fd, msg); err != nil {
		return tcpSocket{}, false
	}
	// The reply is a struct inet_diag_msg of 72 bytes, which ends with the uid and the
	// inode.
	msg = make([]byte, 512)
	n, _, err := syscall.Recvfrom(fd, msg, syscall.MSG_DONTWAIT) // the kernel has answered during the write
	if err != nil || n < header+72 || native.Uint16(msg[4:]) != sockDiagByFamily {
		return tcpSocket{}, false
	}
	return tcpSocket{uid: int(native.Uint32(msg[header+64:])), inode: native.Uint32(msg[header+68:])}, true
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
