package dns

import (
	"context"
	"net"
	"time"
)

const (
	// maxConns limits open TCP connections, so that the agent does not run out of file
	// descriptors.
	maxConns = 512
	// writeTimeout bounds writing one answer.
	writeTimeout = 5 * time.Second
	// closingWriteTimeout replaces writeTimeout once the server is closing.
	closingWriteTimeout = 100 * time.Millisecond
)

// A deadlineListener accepts connections whose writes have a deadline. The dns library sets
// none, in spite of its WriteTimeout, so a client that does not read would block Server.Close
// forever.
type deadlineListener struct {
	net.Listener
	closing context.Context // done when the server begins to close
}

func (l deadlineListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return deadlineConn{c, l.closing}, nil
}

// A deadlineConn is a connection that sets a deadline for each write.
type deadlineConn struct {
	net.Conn
	closing context.Context // done when the server begins to close
}

// Write writes b with a deadline. If that fails it closes the connection, because part of an
// answer may have been sent.
func (c deadlineConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout))
	stop := context.AfterFunc(c.closing, func() { _ = c.SetWriteDeadline(time.Now().Add(closingWriteTimeout)) })
	defer stop()
	n, err := c.Conn.Write(b)
	if err != nil {
		c.Close()
	}
	return n, err
}
