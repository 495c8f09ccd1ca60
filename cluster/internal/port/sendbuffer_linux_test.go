package port

import (
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"
)

// A heartbeat is dropped rather than blocking on a full send buffer, which happens while datagrams
// to dead hosts wait for ARP. The test fills the buffer with an unfinished datagram (MSG_MORE).
func TestHeartbeatIsDroppedWhenSendBufferIsFull(t *testing.T) {
	c, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	self := c.LocalAddr().(*net.UDPAddr).AddrPort()
	p := &Port{udp: c, canSend: newSendBufferCheck(c)}
	p.SendWatchPacket([]byte("beat"), self)
	_ = c.SetReadDeadline(time.Now().Add(20 * time.Second))
	if n, err := c.Read(make([]byte, 10)); n != 4 {
		t.Fatalf("with an empty buffer: got %d bytes, %v, want the 4-byte heartbeat", n, err)
	}
	if n := testing.AllocsPerRun(100, func() { p.canSend() }); n != 0 {
		t.Errorf("canSend made %v allocations, want 0", n)
	}

	_ = c.SetWriteBuffer(1)
	raw, _ := c.SyscallConn()
	_ = raw.Control(func(fd uintptr) {
		to := &syscall.SockaddrInet4{Addr: self.Addr().As4(), Port: int(self.Port())}
		err = syscall.Sendto(int(fd), make([]byte, 30_000), syscall.MSG_MORE, to)
	})
	if err != nil {
		t.Skipf("this kernel does not hold a datagram back: %v", err)
	}
	if p.canSend() {
		t.Fatal("canSend() = true with a full buffer, want false")
	}
	p.SendWatchPacket([]byte("beat"), self) // a write here would complete the datagram or block
	if p.canSend() {
		t.Error("the heartbeat was written to a full buffer, want it dropped")
	}
}
