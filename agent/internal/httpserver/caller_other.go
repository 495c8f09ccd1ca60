//go:build !linux

package httpserver

import "net"

// translateClientPID returns 0, meaning unknown. Only on Linux can the agent translate a client's PID
// into its own PID namespace.
func translateClientPID(net.Conn, int) (translated int, isClient bool) { return 0, false }
