//go:build !linux

package httpserver

import "net"

// unsentBytes returns 0: on this system only a write that blocks can tell.
func unsentBytes(net.Conn) int { return 0 }
