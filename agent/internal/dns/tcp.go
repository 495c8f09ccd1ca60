package dns

import (
	"context"
	"net"
	"time"
)

const (
	maxConns            = 512                    // at a time, so that the agent does not run out of descriptors
	writeTimeout        = 5 * time.Second        // for one answer
	closingWriteTimeout = 100 * time.Millisecond // for an answer while the server closes
)

// deadlineListener accepts connections whose writes end. The dns library sets no deadline for them,
// in spite of its WriteTimeout, so a client that does not read would block Close for ever.
type deadlineListener struct {
	net.Listener
	closing context.Context
}

func (l deadlineListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return deadlineConn{c, l.closing}, nil
}

type deadlineConn struct {
	net.Conn
	closing context.Context
}

// Write closes the connection if it fails: a part of an answer may have been sent.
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
