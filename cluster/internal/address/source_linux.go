package address

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// preferPublicSource is IPV6_PREFER_SRC_PUBLIC of RFC 5014, where "public" means "not temporary".
const preferPublicSource = 0x0002

// avoidTemporarySource is a Control function for a dialer. The kernel prefers temporary IPv6 addresses
// for outgoing connections, but servers do not listen on them, and they change daily.
func avoidTemporarySource(network, _ string, socket syscall.RawConn) error {
	if network != "udp6" {
		return nil
	}
	return socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublicSource) // otherwise any address will do
	})
}
