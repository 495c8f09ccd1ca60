package segment

import (
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSegmentsAreLimitedExceptOnLoopback(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for address, limited := range map[string]bool{"192.0.2.1:6379": true, "127.0.0.1:6379": false, "[::1]:6379": false, "/run/redis.sock": false} {
		// The connection always goes to the listener. Only the Control function sees address.
		dialer := net.Dialer{Control: func(network, _ string, socket syscall.RawConn) error {
			return LimitUnlessLocal(network, address, socket)
		}}
		conn, err := dialer.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		socket, _ := conn.(syscall.Conn).SyscallConn()
		var size int
		_ = socket.Control(func(fd uintptr) { size, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) })
		conn.Close()
		if err != nil || (size <= Max) != limited {
			t.Errorf("%s: segments have %d bytes (%v), want at most %d: %v", address, size, err, Max, limited)
		}
	}
}
