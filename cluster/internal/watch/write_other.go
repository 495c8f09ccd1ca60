//go:build !unix

package watch

import "net"

// socketWriter is a stub: non-blocking socket writes are implemented on Unix systems only.
// newSocketWriter returns nil, so streams write with a deadline instead.
type socketWriter struct{}

func newSocketWriter(net.Conn) *socketWriter { return nil }

func (*socketWriter) write([]byte) int { return 0 }
