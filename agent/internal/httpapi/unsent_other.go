//go:build !linux

package httpapi

import "net"

// unsent returns 0: on this system only a write that blocks can tell.
func unsent(net.Conn) int { return 0 }
