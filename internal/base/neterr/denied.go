package neterr

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
)

// DeniedSocketFix is the advice for a process that may not open the agent's unix socket.
const DeniedSocketFix = "check the permissions of the socket and its directory, and any SELinux policy (see `peer help install`)"

// A DeniedSocketError means that access to one of the agent's default sockets was denied, and that
// its port did not answer either. It wraps only the port's error, which decides whether to retry.
type DeniedSocketError struct {
	Path    string
	PortErr error
}

func (e *DeniedSocketError) Error() string {
	return fmt.Sprintf("%s: permission denied; %v", e.Path, e.PortErr)
}

func (e *DeniedSocketError) Unwrap() error { return e.PortErr }

// DeniedSocket reports whether err means that this process may not open a unix socket.
func DeniedSocket(err error) bool {
	if _, ok := errors.AsType[*DeniedSocketError](err); ok {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Net == "unix" && errors.Is(op, fs.ErrPermission)
}
