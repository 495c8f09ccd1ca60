package httpserver

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/base/neterr"
)

// A connLimiter is a listener that limits its connections. A connection that gets a slot in
// Config.Conns is pooled: only the server's timeouts close it. Any other is an overflow connection,
// which serves one request, so that no client reuses a connection that may be evicted. The one
// exception is described at Conn.KeepForLock.
//
// At most max overflow connections are open. When that many are, the limiter
// evicts (closes) the longest-idle one to make room for a new one. A connection is idle
// while the server waits for the client: for a request, for the rest of one, or for the client
// to read the response. So stalled clients, however many, cannot delay a health probe for long.
//
// A connection is not evicted while its request is being handled, during its first minIdle of
// idleness, or while it has unread input. If none can be evicted, new connections wait. Long-running
// requests (blocking reads, and requests that wait for or hold a distributed lock) are limited
// elsewhere, so their connections are exempt from max.
type connLimiter struct {
	net.Listener
	max        int
	unixSocket bool // the listener is a unix socket
	server     *Server

	mu        sync.Mutex
	slotFreed *sync.Cond
	open      int       // open overflow connections that are not exempt
	idle      list.List // holds the idle overflow connections (*Conn), the longest idle first
	closed    bool
}

func newConnLimiter(l net.Listener, limit int, unixSocket bool, s *Server) *connLimiter {
	cl := &connLimiter{Listener: l, max: limit, unixSocket: unixSocket, server: s}
	cl.slotFreed = sync.NewCond(&cl.mu)
	return cl
}

// Accept returns the next connection once there is room for it.
func (l *connLimiter) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if neterr.TooManyFiles(err) {
		l.server.RecordLimit(access.OpenFiles) // net/http retries
	}
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: nc, limiter: l, caller: callerOn(nc)}
	c.user = l.server.userOf(c, "")
	c.pooled = l.server.cfg.Conns.TryAcquire(c.user)
	if c.pooled {
		l.server.metrics.conns.Inc()
		return c, nil
	}
	l.server.RecordLimit(access.Connections)
	l.mu.Lock()
	for l.open >= l.max && !l.closed {
		if !l.evictIdle() {
			l.slotFreed.Wait()
		}
	}
	if l.closed {
		l.mu.Unlock()
		nc.Close()
		return nil, net.ErrClosed
	}
	l.open++
	c.markIdle()
	l.mu.Unlock()
	l.server.metrics.conns.Inc()
	return c, nil
}

// evictIdle closes the longest-idle connection that may be evicted. If there is none, it returns
// false and schedules a signal on l.slotFreed for when there may be one. The caller holds l.mu.
func (l *connLimiter) evictIdle() bool {
	retryIn := minIdle
	for e := l.idle.Front(); e != nil; e = e.Next() {
		c := e.Value.(*Conn)
		retryIn = minIdle - time.Since(c.idleSince)
		if retryIn > 0 {
			break
		}
		if !c.hasPendingInput() {
			l.drop(c)
			l.server.metrics.evicted.Inc()
			c.sendRefusal()
			c.Conn.Close() // does not block; a later c.Close finds c dropped
			return true
		}
		retryIn = minIdle
	}
	time.AfterFunc(retryIn, l.slotFreed.Signal)
	return false
}

// Close closes the listener. Its connections stay open.
func (l *connLimiter) Close() error {
	l.mu.Lock()
	l.closed = true
	l.slotFreed.Broadcast()
	l.mu.Unlock()
	return l.Listener.Close()
}

// drop removes c from the count of open connections and from the idle list. The caller holds l.mu.
func (l *connLimiter) drop(c *Conn) {
	if c.dropped {
		return
	}
	c.dropped = true
	c.markBusy()
	if c.pooled {
		l.server.cfg.Conns.Release(c.user)
	} else if c.keptForLock {
		l.server.lockConns.Release(c.lockUser())
	} else if !c.exempt {
		l.open--
		l.slotFreed.Signal()
	}
	l.server.metrics.conns.Dec()
}

// A Conn is a client connection accepted by a connLimiter. Handlers use it to learn about the
// client; only net/http reads, writes and closes it.
type Conn struct {
	net.Conn
	limiter  *connLimiter
	caller   access.Caller // Level is unset: it is determined for each request
	user     access.User   // whose share of Config.Conns applies
	pooled   bool          // c has a slot in Config.Conns
	reading  atomic.Bool   // a Read is in progress
	timedOut atomic.Bool   // TCP retransmission to the client has failed; set by recordError
	// clientPID is the client's own process, once a request has named it. To look it up again would
	// cost a tenth of the agent's time for a lock. Only the goroutine that serves c uses it.
	clientPID pidPair
	// cancelClose undoes closeAtShutdown. Only connState uses it.
	cancelClose func() bool
	// Guarded by limiter.mu.
	idleElem    *list.Element // element of limiter.idle; nil while a request is being handled
	idleSince   time.Time     // when idleElem was set
	dropped     bool          // closed or evicted, so no longer counted
	writing     bool          // a Write is in progress
	written     bool          // Write has been called
	exempt      bool          // not counted in limiter.open
	keptForLock bool          // c has a slot in Server.lockConns, and is neither counted nor evicted
	longRunning bool          // exempt was set at some point of the current or last request
}

// Read reads from the connection, and sets c.reading meanwhile.
func (c *Conn) Read(b []byte) (int, error) {
	c.reading.Store(true)
	defer c.reading.Store(false)
	n, err := c.Conn.Read(b)
	return n, c.recordError(err)
}

// recordError returns err. It sets c.timedOut if err means that TCP has given up retransmitting.
// The kernel reports this as ETIMEDOUT or as the last ICMP error, such as EHOSTUNREACH. So every
// system error counts, except a close or reset by the client.
func (c *Conn) recordError(err error) error {
	if e, ok := errors.AsType[syscall.Errno](err); ok && !neterr.Reset(e) {
		c.timedOut.Store(true)
	}
	return err
}

// Write writes to the connection. The connection counts as idle meanwhile, so that a client that
// does not read can be evicted.
func (c *Conn) Write(b []byte) (int, error) {
	c.limiter.mu.Lock()
	c.writing = true
	c.written = true
	wasBusy := c.idleElem == nil && !c.dropped && !c.exempt
	if wasBusy {
		c.markIdle()
	}
	c.limiter.mu.Unlock()
	defer func() {
		c.limiter.mu.Lock()
		defer c.limiter.mu.Unlock()
		c.writing = false
		if wasBusy {
			c.markBusy()
		}
	}()
	n, err := c.Conn.Write(b)
	return n, c.recordError(err)
}

// hasPendingInput reports whether the server still has to read or process data from the client,
// in which case c only looks idle and must not be evicted. The caller holds limiter.mu.
func (c *Conn) hasPendingInput() bool {
	if c.writing {
		return false
	}
	return !c.reading.Load() || hasUnreadData(c.Conn)
}

// beginRequest marks that a complete request has arrived, so that c is not evicted. It returns
// false if c has been evicted already.
func (c *Conn) beginRequest() bool {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.longRunning = false
	c.markBusy()
	return !c.dropped
}

// endRequest marks c as idle: the server waits for the client again.
func (c *Conn) endRequest() {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	if !c.dropped && c.idleElem == nil {
		c.markIdle()
	}
}

// IsUnixSocket reports whether c is a connection to the unix socket.
func (c *Conn) IsUnixSocket() bool { return c.limiter.unixSocket }

// TimedOut reports whether TCP has given up on an unresponsive client. Such a client may not know
// that the connection has ended.
func (c *Conn) TimedOut() bool { return c.timedOut.Load() }

// SendQueueBytes returns how many bytes written to c the client has not yet acknowledged (TCP) or read
// (unix socket), or 0 if the operating system does not report it.
func (c *Conn) SendQueueBytes() int { return unsentBytes(c.Conn) }

// A pidPair is one process, in the PID namespace of a client and in that of the agent.
type pidPair struct{ sent, translated int }

// TranslatePID translates pid, which the client sent, into the agent's PID namespace. It returns
// 0 unless the kernel confirms that this is the client's process or one of its ancestors.
func (c *Conn) TranslatePID(pid int) int {
	if !c.IsUnixSocket() || pid <= 0 {
		return 0
	}
	if pid == c.clientPID.sent {
		return c.clientPID.translated
	}
	translated, isClient := translateClientPID(c.Conn, pid)
	if isClient { // an ancestor may end while the connection stays open
		c.clientPID = pidPair{pid, translated}
	}
	return translated
}

// ExemptFromLimit keeps c from counting towards its listener's maximum until done is called. It is for
// long-running requests whose number the handler limits by other means.
func (c *Conn) ExemptFromLimit() (done func()) {
	c.setCounted(false)
	return func() { c.setCounted(true) }
}

// KeepForLock keeps an overflow connection open for one more request, because its client holds a lock
// that it must renew or release. Call it before writing the response to w.
//
// A holder that had to reconnect would compete with all other new connections. A busy event loop also
// takes longer than minIdle between connecting and sending, so it would be evicted on every attempt.
func (c *Conn) KeepForLock(w http.ResponseWriter) {
	if c.pooled {
		return
	}
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if !c.keptForLock && !c.dropped {
		c.keptForLock = l.server.lockConns.TryAcquire(c.lockUser())
		if c.keptForLock && !c.exempt {
			l.open--
			l.slotFreed.Signal()
		}
	}
	if c.keptForLock {
		w.Header().Del("Connection")
	}
}

// lockUser returns whose share of Server.lockConns applies. Even an operator gets only half, so that
// a client that leaks connections cannot take all slots.
func (c *Conn) lockUser() access.User { return access.User{UID: c.user.UID} }

// setCounted sets whether c counts towards its limiter's maximum. A new connection does.
func (c *Conn) setCounted(counted bool) {
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.dropped || c.exempt == !counted {
		return
	}
	c.exempt = !counted
	c.longRunning = true
	if c.pooled || c.keptForLock {
		return
	}
	if counted {
		l.open++ // may exceed max: Accept then evicts or waits
		return
	}
	l.open--
	l.slotFreed.Signal()
}

// wasLongRunning reports whether c was exempt from the connection limit at any time during its current
// or last request, which marks that request as long-running.
func (c *Conn) wasLongRunning() bool {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	return c.longRunning
}

// markIdle appends c to the idle list, if c may be evicted. The caller holds limiter.mu.
func (c *Conn) markIdle() {
	if c.pooled || c.keptForLock {
		return
	}
	c.idleSince = time.Now()
	c.idleElem = c.limiter.idle.PushBack(c)
	c.limiter.slotFreed.Signal()
}

// markBusy undoes markIdle. The caller holds limiter.mu.
func (c *Conn) markBusy() {
	if c.idleElem != nil {
		c.limiter.idle.Remove(c.idleElem)
		c.idleElem = nil
	}
}

// Close closes the connection and frees its slot in the limiter.
func (c *Conn) Close() error {
	c.limiter.mu.Lock()
	c.limiter.drop(c)
	c.limiter.mu.Unlock()
	return c.Conn.Close()
}

// minIdle is how long a connection must be idle before it may be evicted: a new one
// may be about to send its request.
const minIdle = 100 * time.Millisecond

// AcquireWaitSlot acquires one of the Config.ReadWaiters slots for r, a blocking read (long poll), and
// exempts its connection from the connection limit. The caller calls done when the wait is over. ok
// is false if no slot is free for r's user.
func AcquireWaitSlot(r *http.Request) (done func(), ok bool) {
	c := ConnOf(r.Context())
	user := access.CallerOf(r.Context()).User()
	if !c.limiter.server.waitSlots.TryAcquire(user) {
		c.limiter.server.RecordLimit(access.ReadWaiters)
		return nil, false
	}
	c.setCounted(false)
	return func() {
		c.setCounted(true)
		c.limiter.server.waitSlots.Release(user)
	}, true
}

type connKey struct{}

// connContext adds the connection to the context of its requests.
func connContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, unwrapConn(c))
}

// connState is called by net/http when the state of c changes.
func connState(c net.Conn, state http.ConnState) {
	conn := unwrapConn(c)
	switch state {
	case http.StateNew:
		conn.cancelClose = conn.closeAtShutdown()
	case http.StateActive, http.StateClosed:
		conn.cancelClose()
	case http.StateIdle:
		conn.endRequest()
	}
}

// closeAtShutdown arranges for the new connection c to be closed when the server shuts down.
// Otherwise net/http would wait five seconds for a TLS handshake or a first request, which it would
// not serve anyway.
//
// The client still gets minIdle after connecting to send its request. Go's HTTP client reports a
// connection that is closed before that with an error that callers cannot recognize as a restart.
func (c *Conn) closeAtShutdown() (cancel func() bool) {
	earliest := time.Now().Add(minIdle)
	return context.AfterFunc(c.limiter.server.refusing, func() {
		time.AfterFunc(time.Until(earliest), func() { c.Close() })
	})
}

// unwrapConn returns the *Conn that c is, or that c wraps in TLS.
func unwrapConn(c net.Conn) *Conn {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	return c.(*Conn)
}

// ConnOf returns the connection of the request that ctx belongs to.
func ConnOf(ctx context.Context) *Conn { return ctx.Value(connKey{}).(*Conn) }
