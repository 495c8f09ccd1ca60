//go:build !linux

package port

import "net"

// newSendBufferCheck returns a function that always reports room in the socket's send buffer. Only
// Linux is known to fill that buffer with datagrams that wait for ARP resolution.
func newSendBufferCheck(net.PacketConn) func() bool { return func() bool { return true } }
