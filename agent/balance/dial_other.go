//go:build !linux

package balance

import "net"

// limitRetransmission does nothing here: it needs Linux's TCP_USER_TIMEOUT.
func limitRetransmission(*net.TCPConn, bool) {}
