//go:build !linux

package httpserver

import "net"

// unsentBytes always returns 0: the size of a socket's send queue is read only on Linux. Here a
// stalled client is detected only when a write blocks.
func unsentBytes(net.Conn) int { return 0 }
