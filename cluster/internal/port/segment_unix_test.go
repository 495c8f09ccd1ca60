//go:build unix

package port_test

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/cluster/internal/port"
)

// Some tunnels silently drop large TCP segments. Both ends must use small segments, even if only
// one of them sets the limit.
func TestTCPSegmentSizeFitsTunnelMTU(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		l, err := port.Machine().Listen(netip.AddrPortFrom(netip.MustParseAddr(host), 0))
		if err != nil {
			t.Logf("%s: %v", host, err)
			continue
		}
		defer l.Close()
		foreign, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			t.Fatal(err)
		}
		defer foreign.Close()
		plain := func(addr netip.AddrPort) (net.Conn, error) { return net.Dial("tcp", addr.String()) }
		ours := func(addr netip.AddrPort) (net.Conn, error) { return port.Machine().Dial(t.Context(), addr) }
		for _, tt := range []struct {
			why  string
			l    net.Listener
			dial func(netip.AddrPort) (net.Conn, error)
		}{{"dialled", foreign, ours}, {"accepted", l, plain}} {
			out, err := tt.dial(tt.l.Addr().(*net.TCPAddr).AddrPort())
			if err != nil {
				t.Fatal(err)
			}
			defer out.Close()
			in, err := tt.l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer in.Close()
			for _, end := range []net.Conn{out, in} {
				if got := segment(t, end); got > 1220 { // the minimum IPv6 MTU of 1,280, less headers
					t.Errorf("host %s, %s: TCP segment size = %d bytes, want at most 1220 to fit a tunnel's MTU", host, tt.why, got)
				}
			}
		}
	}
}

// segment returns the size of the segments that c sends.
func segment(t *testing.T, c net.Conn) (size int) {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { size, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) })
	}
	if err != nil || size == 0 {
		t.Fatal("failed to read TCP_MAXSEG; size and error:", size, err)
	}
	return size
}
