package backend

import (
	"bytes"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// clockOrigin is the zero point of the monotonic times that are stored in atomic integers.
var clockOrigin = time.Now()

// A socket is a network connection below TLS. It records when it last received data, so that dead
// connections can be found and closed.
type socket struct {
	net.Conn
	dialer       *dialer
	server, host string        // Cluster node or Sentinel address (else empty); dialled host
	pubSub       bool          // the connection belongs to a subscription
	stopFuncs    []func() bool // unregister the context.AfterFuncs that close it; guarded by dialer.mu

	lastRead      atomic.Int64 // time of the dial or the last read, in ns since clockOrigin
	gotFirstReply atomic.Bool
	stale         atomic.Bool // a reply is overdue
	retired       atomic.Bool // go-redis must close it instead of using it again
	closed        atomic.Bool
}

// Read returns a *greetingError if the first reply rejects the connection, as with too many
// clients. go-redis would take that for the reply to HELLO, whose errors it ignores.
func (s *socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if n == 0 {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			s.stale.Store(true)
		}
		return n, err
	}
	s.lastRead.Store(int64(time.Since(clockOrigin)))
	s.stale.Store(false)
	if !s.gotFirstReply.Swap(true) {
		line, _, _ := bytes.Cut(b[:n], []byte("\r\n"))
		if bytes.HasPrefix(line, []byte("-ERR max number of clients")) || bytes.HasPrefix(line, []byte("-DENIED")) {
			return 0, &greetingError{string(line[1:])}
		}
	}
	return n, err
}

// Close closes the connection, and discards the unsent data of a stale one. The kernel would go on
// sending that data for minutes, and the server would run commands that have been repeated
// elsewhere.
func (s *socket) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	s.dialer.mu.Lock()
	delete(s.dialer.sockets, s)
	for _, stop := range s.stopFuncs {
		stop()
	}
	s.dialer.mu.Unlock()
	if l, ok := s.Conn.(interface{ SetLinger(sec int) error }); ok && s.stale.Load() {
		_ = l.SetLinger(0)
	}
	return s.Conn.Close()
}

// A pooledConn is the connection that go-redis gets for its pool: a socket, with TLS if configured.
type pooledConn struct {
	net.Conn
	socket   *socket
	target   target
	answered atomic.Bool // the server has sent at least one byte
}

func (c *pooledConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.answered.Load() {
		c.answered.Store(true)
	}
	return n, c.asDialError(err)
}

func (c *pooledConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.asDialError(err)
}

// errRetired means that a connection was retired after go-redis had taken it from the pool, and
// before the command was written to it.
var errRetired = errors.New("the connection was retired before the command was sent")

func (c *pooledConn) SetWriteDeadline(t time.Time) error {
	// SyscallConn rejects a retired connection, but go-redis does not always call it.
	if c.socket.retired.Load() && c.answered.Load() {
		return errRetired
	}
	return c.asDialError(c.Conn.SetWriteDeadline(t))
}

// asDialError wraps err in a *dialError if it occurs before the first reply. Such a connection
// never worked: a proxy without a server accepts and then closes, and TLS 1.3 rejects a client
// certificate only after the handshake.
func (c *pooledConn) asDialError(err error) error {
	if err == nil || c.answered.Load() || c.socket.closed.Load() {
		return err
	}
	op, _ := errors.AsType[*net.OpError](err)
	err = &dialError{addr: c.target.addr, handshake: op != nil && op.Op == "remote error", err: err}
	if c.target.rateLimited {
		c.socket.dialer.limiter.recordFailure(err)
	}
	return err
}

// SyscallConn lets go-redis check an idle connection before it uses it, also one with TLS. A
// connection that has just received data skips the system call.
func (c *pooledConn) SyscallConn() (syscall.RawConn, error) {
	if c.socket.closed.Load() || c.socket.retired.Load() {
		return nil, net.ErrClosed
	}
	idle := time.Since(clockOrigin) - time.Duration(c.socket.lastRead.Load())
	if raw, ok := c.socket.Conn.(syscall.Conn); ok && idle > localRoundTrip {
		return raw.SyscallConn()
	}
	return noDescriptor{}, nil
}

// noDescriptor is a syscall.RawConn whose Read does nothing, so that go-redis's check of an idle
// connection passes without a system call.
type noDescriptor struct{ syscall.RawConn }

func (noDescriptor) Read(func(uintptr) bool) error { return nil }

// A failedConn is given to go-redis in place of a dial error. Its Read and Write return that error.
type failedConn struct{ err error }

func (c failedConn) Read([]byte) (int, error)         { return 0, c.err }
func (c failedConn) Write([]byte) (int, error)        { return 0, c.err }
func (c failedConn) Close() error                     { return nil }
func (c failedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c failedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c failedConn) SetDeadline(time.Time) error      { return nil }
func (c failedConn) SetReadDeadline(time.Time) error  { return nil }
func (c failedConn) SetWriteDeadline(time.Time) error { return nil }

// SyscallConn fails go-redis's check of an idle connection. If a caller stops waiting for a dial,
// go-redis puts the connection into its pool. A later call must not get the old error from it.
func (c failedConn) SyscallConn() (syscall.RawConn, error) { return nil, c.err }
