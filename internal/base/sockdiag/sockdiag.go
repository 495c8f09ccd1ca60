// Package sockdiag asks the Linux kernel about one TCP socket in this network namespace; see
// sock_diag(7). A lookup needs no privilege and sends nothing to the socket. Unlike reading
// /proc/net/tcp, it takes microseconds however many sockets there are. On other systems, every
// lookup fails with [errors.ErrUnsupported].
package sockdiag

import "errors"

// ErrNotFound means that there is no such socket. A kernel without TCP diagnostics reports that for
// every socket.
var ErrNotFound = errors.New("no such socket")

// Socket is the kernel's record of a TCP socket.
type Socket struct {
	UID   int
	Inode uint32 // 0 for a connection that has not been accepted yet
}
