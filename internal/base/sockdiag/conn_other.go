//go:build !linux

package sockdiag

import (
	"errors"
	"net/netip"
)

// Conn looks up sockets on Linux only.
type Conn struct{}

// Find returns [errors.ErrUnsupported].
func (*Conn) Find(_, _ netip.AddrPort) (Socket, error) { return Socket{}, errors.ErrUnsupported }

// Close does nothing.
func (*Conn) Close() {}
