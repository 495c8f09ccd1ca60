//go:build !linux

package httpserver

import "net"

// unsentBytes always returns 0: the size of a socket's send queue is read only on Linux. On other
// systems a stalled client is detected only when a write blocks.
func unsentBytes(net.Conn) int { return 0 }
