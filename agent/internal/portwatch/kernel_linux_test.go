package portwatch

import (
	"net"
	"net/netip"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Two listeners share a port with SO_REUSEPORT. The port is open until both have stopped listening.
func TestKernelReportsPortOpenUntilItsLastListenerCloses(t *testing.T) {
	var kernel Kernel
	defer kernel.Close()
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			if err := unix.BindToDevice(int(fd), "lo"); err != nil { // hides wildcard listeners from the network
				t.Error(err)
			}
			if err := unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1); err != nil {
				t.Error(err)
			}
		})
	}}
	for _, tt := range []struct{ network, bind, lookup string }{
		{"tcp4", "127.0.0.87:0", "127.0.0.87"},
		{"tcp4", "0.0.0.0:0", "127.0.0.87"},
		{"tcp", "[::]:0", "127.0.0.87"},
		{"tcp6", "[::]:0", "::1"},
		{"tcp6", "[::1]:0", "::1"},
	} {
		t.Run(tt.network+" "+tt.bind, func(t *testing.T) {
			first, err := config.Listen(t.Context(), tt.network, tt.bind)
			if err != nil {
				t.Skipf("this host cannot listen there: %v", err)
			}
			defer first.Close()
			second, err := config.Listen(t.Context(), tt.network, first.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			addr := netip.AddrPortFrom(netip.MustParseAddr(tt.lookup), first.Addr().(*net.TCPAddr).AddrPort().Port())
			for _, l := range []net.Listener{first, second} {
				if listens, err := kernel.Listens(addr); !listens {
					t.Errorf("the listener was not found: %v", err)
				}
				l.Close()
			}
			if listens, err := kernel.Listens(addr); listens || err != nil {
				t.Errorf("Listens after closing = %v, %v; want false, nil", listens, err)
			}
		})
	}
}

func TestKernelReportsOnlyThisHostsAddressesAsLocal(t *testing.T) {
	var kernel Kernel
	all, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		if !kernel.Owns(netip.MustParsePrefix(a.String()).Addr()) {
			t.Errorf("Owns(%s) = false for a local address, want true", a)
		}
	}
	if kernel.Owns(netip.MustParseAddr("203.0.113.87")) {
		t.Error("Owns = true for another host's address, want false")
	}
}

func TestKernelFindsAUDPSocketOnlyAtItsAddress(t *testing.T) {
	var kernel Kernel
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			if err := unix.BindToDevice(int(fd), "lo"); err != nil { // hides wildcard sockets from the network
				t.Error(err)
			}
		})
	}}
	for _, tt := range []struct {
		network, bind, lookup string
		want                  bool
	}{
		{"udp4", "127.0.0.87:0", "127.0.0.87", true},
		{"udp4", "127.0.0.87:0", "127.0.0.86", false},
		{"udp4", "0.0.0.0:0", "127.0.0.87", true},
		{"udp", "[::]:0", "127.0.0.87", true},
		{"udp6", "[::1]:0", "::1", true},
		{"udp6", "[::1]:0", "127.0.0.87", false},
	} {
		t.Run(tt.bind+" at "+tt.lookup, func(t *testing.T) {
			conn, err := config.ListenPacket(t.Context(), tt.network, tt.bind)
			if err != nil {
				t.Skipf("this host cannot bind there: %v", err)
			}
			addr := netip.AddrPortFrom(netip.MustParseAddr(tt.lookup), conn.LocalAddr().(*net.UDPAddr).AddrPort().Port())
			if got := kernel.Receives(addr); got != tt.want {
				t.Errorf("Receives = %v, want %v", got, tt.want)
			}
			conn.Close()
			if kernel.Receives(addr) {
				t.Error("Receives after closing = true, want false")
			}
		})
	}
}
