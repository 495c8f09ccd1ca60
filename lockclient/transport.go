package lockclient

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// dialer turns dial into a dialer for go-redis. A connection without a purpose ends with life.
func dialer(life context.Context, dial func(ctx context.Context, p *purpose, network, addr string) (net.Conn, error)) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		p, ok := ctx.Value(purposeKey{}).(*purpose)
		if !ok {
			p = &purpose{life: life}
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(p.life, cancel)()
		conn, err := dial(ctx, p, network, addr)
		if err != nil {
			// After an error go-redis's pool would start to dial by itself.
			return failedConn{err}, nil
		}
		p.conn = conn
		return conn, nil
	}
}

// A transport is the way to all servers of one Redis.
type transport struct {
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
	tls  *tls.Config // nil without TLS
}

// open returns a connection to addr, which is closed when one of lives ends.
func (t transport) open(ctx context.Context, network, addr string, lives ...context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := t.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	conn = newGreetedConn(conn, lives...)
	cfg := t.tls
	if cfg == nil {
		return conn, nil
	}
	if cfg.ServerName == "" {
		cfg = cfg.Clone()
		cfg.ServerName, _, _ = net.SplitHostPort(addr)
	}
	secure := tls.Client(conn, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		if _, said := replyIn(err); said {
			return nil, err
		}
		return nil, &handshakeError{err}
	}
	return secure, nil
}

// A failedConn stands for a failed dial: each use returns its error.
type failedConn struct{ err error }

func (c failedConn) Read([]byte) (int, error)         { return 0, c.err }
func (c failedConn) Write([]byte) (int, error)        { return 0, c.err }
func (c failedConn) Close() error                     { return nil }
func (c failedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c failedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c failedConn) SetDeadline(time.Time) error      { return nil }
func (c failedConn) SetReadDeadline(time.Time) error  { return nil }
func (c failedConn) SetWriteDeadline(time.Time) error { return nil }

// A handshakeError is the error of a TLS handshake. It does not unwrap, because go-redis
// would keep only the inner error.
type handshakeError struct{ err error }

func (e *handshakeError) Error() string { return "tls handshake: " + e.err.Error() }
