package sockdiag

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"syscall"
)

const (
	sockDiagByFamily = 20
	loopbackIndex    = 1 // the interface index of lo; needed to find sockets bound to that device
	header           = syscall.NLMSG_HDRLEN
)

// Conn is a netlink socket that opens on first use. The zero value is ready. It is not safe for
// concurrent use.
type Conn struct {
	fd   int
	open bool
	buf  [512]byte
}

// Find returns the socket at local that is connected to remote, or else the one that listens at
// local. A wildcard listener matches any address, even that of another host.
func (c *Conn) Find(local, remote netip.AddrPort) (Socket, error) {
	if !c.open {
		fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, syscall.NETLINK_INET_DIAG)
		if err != nil {
			return Socket{}, os.NewSyscallError("socket", err)
		}
		c.fd = fd
		c.open = true
	}
	if _, err := syscall.Write(c.fd, c.request(local, remote)); err != nil {
		return Socket{}, os.NewSyscallError("write", err)
	}
	n, err := syscall.Read(c.fd, c.buf[:]) // the kernel has replied during the write
	if err != nil {
		c.Close() // a late reply must not be taken for that of the next lookup
		return Socket{}, os.NewSyscallError("read", err)
	}
	return parseReply(c.buf[:n])
}

// Close closes the netlink socket, if it is open.
func (c *Conn) Close() {
	if c.open {
		_ = syscall.Close(c.fd)
		c.open = false
	}
}

// request encodes a struct nlmsghdr, followed by a struct inet_diag_req_v2.
func (c *Conn) request(local, remote netip.AddrPort) []byte {
	native := binary.NativeEndian
	msg := c.buf[:header+56]
	clear(msg)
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
	return msg
}

// parseReply decodes either a negative errno, or a struct inet_diag_msg of 72 bytes, which ends with
// the uid and the inode.
func parseReply(msg []byte) (Socket, error) {
	native := binary.NativeEndian
	switch {
	case len(msg) >= header+72 && native.Uint16(msg[4:]) == sockDiagByFamily:
		return Socket{UID: int(native.Uint32(msg[header+64:])), Inode: native.Uint32(msg[header+68:])}, nil
	case len(msg) >= header+4 && native.Uint16(msg[4:]) == syscall.NLMSG_ERROR:
		errno := syscall.Errno(-native.Uint32(msg[header:]))
		if errno == syscall.ENOENT {
			return Socket{}, ErrNotFound
		}
		return Socket{}, os.NewSyscallError("sock_diag", errno)
	}
	return Socket{}, errors.New("sock_diag: unexpected reply")
}
