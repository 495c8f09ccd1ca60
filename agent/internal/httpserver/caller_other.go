//go:build !linux

package httpserver

import "net"

// translateClientPID returns 0, meaning unknown. Only on Linux can the agent translate a client's PID
// into its own PID namespace.
func translateClientPID(net.Conn, int) int { return 0 }
