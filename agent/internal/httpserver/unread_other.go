//go:build !unix

package httpserver

import "net"

// hasUnreadData always returns false: this system cannot check a socket for unread data without
// reading it.
func hasUnreadData(net.Conn) bool { return false }
