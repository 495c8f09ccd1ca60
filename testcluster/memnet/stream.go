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
	sendBuffer    = 64 << 10 // bytes that Write takes before it waits
	receiveBuffer = 64 << 10 // bytes kept for a reader that does not read

	minRTO     = 200 * time.Millisecond // retransmission, doubling (Linux's TCP_RTO_MIN)
	maxRTO     = 2 * time.Minute        // its ceiling (TCP_RTO_MAX)
	maxRetries = 15                     // after that many the stream is ETIMEDOUT (tcp_retries2)
)

// stream is one end of a TCP-like connection.
//
// Written data waits in queue until it can be sent, is on wire while it travels, and
// arrives in the peer's inbox. A lost segment delays all later ones and is sent again
// after rto, which doubles each time.
type stream struct {
	n             *Net
	host          *Host
	local, remote netip.AddrPort
	peer          *stream

	// n.mu guards all below.
	changed                     *sync.Cond // anything a reader or writer waits for
	readDeadline, writeDeadline deadline

	inbox  []byte
	eof    bool  // the peer has sent FIN
	err    error // reset, timed out
	closed bool  // by this end's process; its kernel may still be sending

	writeClosed     bool // nothing more may be written
	queue           []segment
	inFlight        []segment
	unacked         int // bytes in queue and wire
	rto             time.Duration
	retries         int
	retransmitTimer *time.Timer // for the next try
	arrivalTimer    *time.Timer // for the head of wire
	lastArrival     time.Time
}

type segment struct {
	data    []byte
	fin     bool
	arrival time.Time // of arrival, once on the wire
}

// newStreams returns the two ends of a connection. The caller holds n.mu.
func newStreams(n *Net, client *Host, from netip.AddrPort, server *Host, to netip.AddrPort) (c, s *stream) {
	c = &stream{n: n, host: client, local: from, remote: to, rto: minRTO, changed: sync.NewCond(&n.mu)}
	s = &stream{n: n, host: server, local: to, remote: from, rto: minRTO, changed: sync.NewCond(&n.mu)}
	c.peer, s.peer = s, c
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
			c.host.changed.Wait() // a stream that ends meanwhile is no longer among the host's
			continue
		case expiredOnEntry:
			return 0, c.error("read", os.ErrDeadlineExceeded)
		case len(c.inbox) > 0:
			k := copy(b, c.inbox)
			c.inbox = c.inbox[k:]
			c.peer.transmit() // there is room again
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

// Write returns when the kernel has taken all of b, which says nothing about
// its arrival.
func (c *stream) Write(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	written := 0
	expiredOnEntry := c.writeDeadline.passed()
	for {
		room := sendBuffer - c.unacked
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
			if written += k; written == len(b) {
				return written, nil
			}
			continue
		}
		c.changed.Wait()
	}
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

// Close ends all calls that wait. What was written is still delivered.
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

// All below is the kernel's part. The caller holds n.mu.

// close is what the kernel does for a process that closes a stream or dies:
// the queue and a FIN still go out, or RST when something was left unread.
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

// reset ends c from outside: nothing is left to read or to send.
func (c *stream) reset(err error) {
	if c.err != nil {
		return
	}
	c.err = err
	c.inbox = nil
	c.teardown()
	c.changed.Broadcast()
}

// teardown drops what c would still send, and c from its host.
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

// sendRST sends RST from c's host to the end at, once: it may be lost.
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

// transmit puts on the wire what may go there now.
func (c *stream) transmit() {
	for len(c.queue) > 0 && c.retransmitTimer == nil && (!c.host.paused || c.closed) {
		s := c.queue[0]
		inFlightBytes := 0
		for _, w := range c.inFlight {
			inFlightBytes += len(w.data)
		}
		if len(s.data) > 0 && !c.peer.closed && len(c.peer.inbox)+inFlightBytes >= receiveBuffer {
			return // the window is shut; the peer's Read pumps again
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

// scheduleRetransmit sends the head of the queue again after a while.
func (c *stream) scheduleRetransmit() {
	if c.retries++; c.retries > maxRetries {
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

// deliverDue delivers all that has arrived, and comes back for the rest.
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
	c.changed.Broadcast() // there is room again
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
