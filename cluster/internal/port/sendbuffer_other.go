//go:build !linux

package port

import "net"

// roomIn returns a function that reports true: only Linux is known to make datagrams wait
// for the ARP of others.
func roomIn(net.PacketConn) func() bool { return func() bool { return true } }
