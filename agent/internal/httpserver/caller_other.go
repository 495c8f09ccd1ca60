//go:build !linux

package httpserver

import "net"

// callingProcess returns 0, meaning unknown. Only on Linux can the agent translate a client's PID
// into its own PID namespace.
func callingProcess(net.Conn, int) int { return 0 }
