//go:build unix

package watch

import (
	"net"
	"syscall"
)

// socketWriter writes to a socket as much as the kernel accepts without blocking. A write deadline
// would also prevent blocking, but its timer would wake the idle process once more after every
// heartbeat.
type socketWriter struct {
	raw       syscall.RawConn
	buf       []byte                // the input of writeFunc
	written   int                   // the result of writeFunc
	writeFunc func(fd uintptr) bool // made once, so that a write allocates nothing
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
	w := &socketWriter{raw: raw}
	w.writeFunc = func(fd uintptr) bool {
		if n, err := syscall.Write(int(fd), w.buf); err == nil {
			w.written = n
		}
		return true // do not wait: the rest is written with the next frame
	}
	return w
}

// write returns how many bytes of b were written. It is not safe for concurrent use.
func (w *socketWriter) write(b []byte) int {
	w.buf = b
	w.written = 0
	_ = w.raw.Write(w.writeFunc) // the goroutine that reads the socket reports a failure
	w.buf = nil
	return w.written
}
