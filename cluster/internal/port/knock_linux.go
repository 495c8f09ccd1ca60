package port

import (
	"context"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// knock takes three packets instead of six: SYN, SYN-ACK and RST. That keeps its cost below 2% of an
// idle member's traffic, and does not wake the other member.
func (systemNetwork) knock(ctx context.Context, addr netip.AddrPort) error {
	d := net.Dialer{Control: resetInsteadOfAck}
	conn, err := d.DialContext(ctx, "tcp", addr.String())
	if err == nil {
		conn.Close()
	}
	return err
}

// resetInsteadOfAck delays the last packet of the handshake, and makes closing the socket send RST.
func resetInsteadOfAck(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { // without these options the test only takes more packets
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
		_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
}
