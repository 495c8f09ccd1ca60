//go:build !linux

package httpserver

import "net"

// peerPID returns 0, meaning unknown.
func peerPID(net.Conn) int { return 0 }
