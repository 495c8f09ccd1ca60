package port

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
)

func TestKnockFindsAClosedPortAndEndsWithAReset(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	addr := netip.MustParseAddrPort(l.Addr().String())

	// Sending a byte completes the handshake, so that the listener sees how the connection ends.
	d := net.Dialer{Control: resetInsteadOfAck}
	conn, err := d.DialContext(t.Context(), "tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Write([]byte{0})
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	accepted.Read(make([]byte, 1))
	conn.Close()
	if _, err := accepted.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection ended with %v, want a reset", err)
	}

	if err := (systemNetwork{}).knock(t.Context(), addr); err != nil {
		t.Errorf("knocking at an open port failed: %v", err)
	}
	closed := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), addr.Port())
	if err := (systemNetwork{}).knock(t.Context(), closed); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("knocking at a closed port returned %v, want a refusal", err)
	}
}
