package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	defaultSendBuffer = 64 << 10 // see stream.sendBuffer
	receiveBuffer     = 64 << 10 // unread bytes at which the sender must wait

	minRTO     = 200 * time.Millisecond // initial retransmission timeout (Linux's TCP_RTO_MIN)
	maxRTO     = 2 * time.Minute        // the timeout doubles up to this limit (TCP_RTO_MAX)
	maxRetries = 15                     // retransmissions before ETIMEDOUT (tcp_retries2)
)

// stream is one end of a TCP-like connection.
//
// Written data waits in queue until it can be sent, is in inFlight while it travels, and
// arrives in the peer's inbox. A lost segment delays all later ones and is sent again
// after rto, which doubles each time.
type stream struct {
	n             *Net
	host          *Host
	local, remote netip.AddrPort
	peer          *stream

	// n.mu guards all below.
	changed                     *sync.Cond // wakes blocked readers and writers
	readDeadline, writeDeadline deadline

	inbox  []byte
	eof    bool  // the peer has sent FIN
	err    error // set when the connection was reset or timed out
	closed bool  // the process has closed this end; queued data may still be sent

	writeClosed     bool // nothing more may be written
	queue           []segment
	inFlight        []segment
	unacked         int           // bytes in queue and inFlight
	sendBuffer      int           // bytes that Write accepts before it blocks
	rto             time.Duration // current retransmission timeout
	retries         int
	retransmitTimer *time.Timer // pending while a lost segment waits to be sent again
	arrivalTimer    *time.Timer // fires when the first segment of inFlight arrives
	lastArrival     time.Time   // later segments may not arrive earlier, which keeps the order
}

type segment struct {
	data    []byte
	fin     bool
	arrival time.Time // set when the segment is sent
}

// newStreams returns the two ends of a connection. The caller holds n.mu.
func newStreams(n *Net, client *Host, from netip.AddrPort, server *Host, to netip.AddrPort) (c, s *stream) {
	c = &stream{n: n, host: client, local: from, remote: to, sendBuffer: defaultSendBuffer, rto: minRTO, changed: sync.NewCond(&n.mu)}
	s = &stream{n: n, host: server, local: to, remote: from, sendBuffer: defaultSendBuffer, rto: minRTO, changed: sync.NewCond(&n.mu)}
	c.peer = s
	s.peer = c
	client.streams[c] = struct{}{}
	server.streams[s] = struct{}{}
	return c, s
}

// Read waits for bytes, EOF or the deadline.
func (c *stream) Read(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	expiredOnEntry := c.readDeadline.passed()
	for {
		switch {
		case c.closed:
			return 0, c.error("read", net.ErrClosed)
		case c.host.paused:
			// Wait on the host's Cond, not the stream's: a stream that is reset during the pause
			// is removed from its host, so Resume would not wake it.
			c.host.changed.Wait()
			continue
		case expiredOnEntry:
			return 0, c.error("read", os.ErrDeadlineExceeded)
		case len(c.inbox) > 0:
			k := copy(b, c.inbox)
			c.inbox = c.inbox[k:]
			c.peer.transmit() // the receive buffer has room again
			return k, nil
		case c.err != nil:
			return 0, c.error("read", c.err)
		case c.eof:
			return 0, io.EOF
		case len(b) == 0:
			return 0, nil
		case c.readDeadline.passed():
			return 0, c.error("read", os.ErrDeadlineExceeded)
		}
		c.changed.Wait()
	}
}

// Write returns when all of b is in the send buffer. The data may not have arrived yet.
func (c *stream) Write(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	written := 0
	expiredOnEntry := c.writeDeadline.passed()
	for {
		room := c.sendBuffer - c.unacked
		switch {
		case c.closed:
			return written, c.error("write", net.ErrClosed)
		case c.err != nil:
			return written, c.error("write", c.err)
		case c.writeClosed:
			return written, c.error("write", syscall.EPIPE)
		case !c.host.paused && (expiredOnEntry || c.writeDeadline.passed()):
			return written, c.error("write", os.ErrDeadlineExceeded)
		case written == len(b):
			return written, nil
		case room > 0:
			k := min(room, len(b)-written)
			c.host.counters.StreamBytes += uint64(k)
			c.enqueue(segment{data: slices.Clone(b[written : written+k])})
			written += k
			if written == len(b) {
				return written, nil
			}
			continue
		}
		c.changed.Wait()
	}
}

// SetWriteBuffer sets the size of the send buffer, like that of a *net.TCPConn.
func (c *stream) SetWriteBuffer(bytes int) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.sendBuffer = bytes
	c.changed.Broadcast()
	return nil
}

// CloseWrite sends FIN. Reading is still possible.
func (c *stream) CloseWrite() error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	switch {
	case c.closed:
		return c.error("close", net.ErrClosed)
	case c.err != nil:
		return c.error("close", syscall.ENOTCONN)
	}
	c.sendFIN()
	return nil
}

// Close unblocks pending calls. Data that was already written is still delivered.
func (c *stream) Close() error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if c.closed {
		return c.error("close", net.ErrClosed)
	}
	c.close()
	return nil
}

// LocalAddr returns a *net.TCPAddr.
func (c *stream) LocalAddr() net.Addr { return tcpAddr(c.local) }

// RemoteAddr returns a *net.TCPAddr.
func (c *stream) RemoteAddr() net.Addr { return tcpAddr(c.remote) }

// SetDeadline sets both deadlines, also for calls that already wait.
func (c *stream) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, &c.readDeadline, &c.writeDeadline)
}

// SetReadDeadline sets the deadline of reads.
func (c *stream) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.readDeadline) }

// SetWriteDeadline sets the deadline of writes.
func (c *stream) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeDeadline) }

func (c *stream) setDeadlines(t time.Time, ds ...*deadline) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if c.closed {
		return c.error("set", net.ErrClosed)
	}
	for _, d := range ds {
		d.set(t, c.changed)
	}
	return nil
}

func (c *stream) error(op string, err error) error {
	return opError(op, "tcp", tcpAddr(c.local), tcpAddr(c.remote), err)
}

// The methods below simulate the kernel's side of TCP. Their callers hold n.mu.

// close runs when the process closes the stream or dies. It sends the queued data and a FIN, or
// RST if received data was left unread.
func (c *stream) close() {
	if c.closed {
		return
	}
	c.closed = true
	c.readDeadline.stop()
	c.writeDeadline.stop()
	c.changed.Broadcast()
	switch {
	case c.err != nil:
		c.teardown()
	case len(c.inbox) > 0:
		c.teardown()
		c.sendRST(c.peer)
	default:
		c.sendFIN()
	}
}

// closeSilently is like close, but sends nothing to the peer.
func (c *stream) closeSilently() {
	c.closed = true
	c.readDeadline.stop()
	c.writeDeadline.stop()
	c.teardown()
	c.changed.Broadcast()
}

// reset aborts the connection with err, and discards all unread and unsent data.
func (c *stream) reset(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	c.inbox = nil
	c.teardown()
	c.changed.Broadcast()
}

// teardown discards c's undelivered data, stops its timers, and removes c from its host.
func (c *stream) teardown() {
	c.queue = nil
	c.inFlight = nil
	c.unacked = 0
	for _, t := range []*time.Timer{c.retransmitTimer, c.arrivalTimer} {
		if t != nil {
			t.Stop()
		}
	}
	c.retransmitTimer = nil
	c.arrivalTimer = nil
	c.writeClosed = true
	delete(c.host.streams, c)
}

// sendRST sends one RST from c's host to target. A lost RST is not retransmitted.
func (c *stream) sendRST(target *stream) {
	if f := c.n.route(c.local.Addr(), c.remote.Addr(), true); !f.lost {
		c.n.after(f.delay, func() { target.reset(syscall.ECONNRESET) })
	}
}

func (c *stream) sendFIN() {
	if !c.writeClosed {
		c.writeClosed = true
		c.enqueue(segment{fin: true})
	}
}

func (c *stream) enqueue(s segment) {
	c.queue = append(c.queue, s)
	c.unacked += len(s.data)
	c.transmit()
}

// transmit sends queued segments until one is lost or the peer's receive window is full. A paused
// process sends nothing, unless it has already closed the stream.
func (c *stream) transmit() {
	for len(c.queue) > 0 && c.retransmitTimer == nil && (!c.host.paused || c.closed) {
		s := c.queue[0]
		inFlightBytes := 0
		for _, w := range c.inFlight {
			inFlightBytes += len(w.data)
		}
		if len(s.data) > 0 && !c.peer.closed && len(c.peer.inbox)+inFlightBytes >= receiveBuffer {
			return // the receive window is full; the peer's Read calls transmit again
		}
		f := c.n.route(c.local.Addr(), c.remote.Addr(), true)
		switch {
		case f.lost:
			c.scheduleRetransmit()
			return
		case f.refused:
			c.n.after(f.delay, func() { c.reset(syscall.ECONNRESET) })
			return
		}
		c.rto = minRTO
		c.retries = 0
		c.queue = c.queue[1:]
		s.arrival = time.Now().Add(f.delay)
		if s.arrival.Before(c.lastArrival) {
			s.arrival = c.lastArrival
		}
		c.lastArrival = s.arrival
		c.inFlight = append(c.inFlight, s)
		if len(c.inFlight) == 1 {
			c.deliverDue()
		}
	}
}

// scheduleRetransmit sends the head of the queue again after rto, and doubles rto.
func (c *stream) scheduleRetransmit() {
	c.retries++
	if c.retries > maxRetries {
		c.reset(syscall.ETIMEDOUT)
		return
	}
	var t *time.Timer
	t = c.n.after(c.rto, func() {
		if c.retransmitTimer == t {
			c.retransmitTimer = nil
			c.transmit()
		}
	})
	c.retransmitTimer = t
	c.rto = min(2*c.rto, maxRTO)
}

// deliverDue delivers the segments whose arrival time has come, and sets a timer for the next one.
func (c *stream) deliverDue() {
	for len(c.inFlight) > 0 {
		s := c.inFlight[0]
		if wait := time.Until(s.arrival); wait > 0 {
			var t *time.Timer
			t = c.n.after(wait, func() {
				if c.arrivalTimer == t {
					c.arrivalTimer = nil
					c.deliverDue()
				}
			})
			c.arrivalTimer = t
			return
		}
		if c.peer.host.state == hostOff {
			// The peer's host is off: this segment and all later ones are lost.
			c.queue = append(c.inFlight, c.queue...)
			c.inFlight = nil
			if c.retransmitTimer == nil {
				c.scheduleRetransmit()
			}
			return
		}
		c.inFlight = c.inFlight[1:]
		c.unacked -= len(s.data)
		c.deliver(s)
	}
	if c.closed && len(c.queue) == 0 && len(c.inFlight) == 0 {
		c.teardown()
	}
	c.changed.Broadcast() // the send buffer has room again
	c.transmit()
}

// deliver hands one segment to the peer.
func (c *stream) deliver(s segment) {
	p := c.peer
	switch {
	case p.closed || p.err != nil:
		if !s.fin {
			p.sendRST(c)
		}
		return
	case s.fin:
		p.eof = true
	default:
		p.inbox = append(p.inbox, s.data...)
	}
	p.changed.Broadcast()
}
