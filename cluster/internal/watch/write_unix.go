//go:build unix

package watch

import (
	"net"
	"syscall"
)

// socketWriter writes to a socket as much as the kernel accepts without blocking. A
// deadline would work too, but its timer wakes the process for nothing at every
// heartbeat.
type socketWriter struct {
	raw syscall.RawConn
	b   []byte
	n   int
	do  func(fd uintptr) bool // made once, so that a write allocates nothing
}

// newSocketWriter returns nil if conn is not a socket.
func newSocketWriter(conn net.Conn) *socketWriter {
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	a := &socketWriter{raw: raw}
	a.do = func(fd uintptr) bool {
		if n, err := syscall.Write(int(fd), a.b); err == nil {
			a.n = n
		}
		return true // do not wait: the rest is written with the next frame
	}
	return a
}

// write returns how many bytes of b were written. It is not safe for concurrent use.
func (a *socketWriter) write(b []byte) int {
	a.b = b
	a.n = 0
	_ = a.raw.Write(a.do) // the reader gets the error too, and reports it
	a.b = nil
	return a.n
}
