package dns

import (
	"context"
	"net"
	"time"
)

const (
	maxConns     = 512                    // at a time, so that the agent does not run out of descriptors
	writeTimeout = 5 * time.Second        // for one answer
	lastWrite    = 100 * time.Millisecond // for an answer while the server closes
)

// listener accepts connections whose writes end. The dns library sets no deadline for them,
// in spite of its WriteTimeout, so a client that does not read would block Close for ever.
type listener struct {
	net.Listener
	closing context.Context
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return conn{c, l.closing}, nil
}

type conn struct {
	net.Conn
	closing context.Context
}

// Write closes the connection if it fails: a part of an answer may have been sent.
func (c conn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout))
	stop := context.AfterFunc(c.closing, func() { _ = c.SetWriteDeadline(time.Now().Add(lastWrite)) })
	defer stop()
	n, err := c.Conn.Write(b)
	if err != nil {
		c.Close()
	}
	return n, err
}
