//go:build !linux

package port

import "net"

// sendBufferCheck returns a function that reports true: only Linux is known to make datagrams wait
// for the ARP of others.
func sendBufferCheck(net.PacketConn) func() bool { return func() bool { return true } }
