//go:build !unix

package httpserver

import "net"

// hasUnreadData returns false: on this system only a read can tell.
func hasUnreadData(net.Conn) bool { return false }
