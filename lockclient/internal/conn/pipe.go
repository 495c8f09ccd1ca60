package conn

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// direct is the most bytes without a reply that a caller writes itself: they fit into
	// any socket buffer, so the caller is not blocked.
	direct = 8 << 10
	// keepBuffer is the largest buffer that a connection keeps for later use.
	keepBuffer = 64 << 10
)

// A pipe is one connection.
type pipe struct {
	mux     *Mux
	conn    net.Conn
	born    time.Time
	several atomic.Bool // its Mux has other connections
	in      []byte      // received and not delivered; used only by the caller that reads
	parser  parser      // of in

	mu          sync.Mutex
	calls       []*Call // commands without a reply, in the order in which they were sent
	store       []*Call // the array of calls, for reuse
	out, spare  []byte  // out has the commands to write; spare is the buffer to use next
	open        int     // bytes of the commands in calls
	writing     bool
	reader      *Call     // the caller that reads for all; nil if there is none
	heard       time.Time // when the last reply arrived
	readBefore  time.Time // the read deadline of conn
	writeBefore time.Time // the write deadline of conn
	served      bool      // a command has succeeded
	demoted     bool      // its server has become a replica
	err         error
}

func newPipe(m *Mux, c net.Conn, replies int) *pipe {
	t := time.Now()
	p := &pipe{mux: m, conn: c, born: t, heard: t}
	for range replies {
		p.calls = append(p.calls, &Call{pipe: p, sent: t, gone: true})
	}
	return p
}

// A Call is a command that was sent, with its reply once that has arrived.
type Call struct {
	pipe   *pipe
	sent   time.Time
	size   int
	reply  any
	err    error
	done   bool // reply or err is set
	parked bool // its caller waits for wake
	left   bool // its caller must stop waiting
	gone   bool // its caller has stopped waiting
	wake   chan struct{}
	leave  time.Time // when its caller stops waiting; zero until its context is done
}

// Before reports whether c was sent before later over the same connection, so that the
// server runs it before later. It is false if either is nil.
func (c *Call) Before(later *Call) bool { return c != nil && later != nil && c.pipe == later.pipe }

// usable reports whether p can be used for new commands.
func (p *pipe) usable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil && !p.demoted && (len(p.calls) > 0 || time.Since(p.heard) <= maxIdle)
}

// silentSince returns when the oldest command was sent that has no reply yet, or the present
// time if there is none.
func (p *pipe) silentSince() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.calls) > 0 {
		return p.calls[0].sent
	}
	return time.Now()
}

func (p *pipe) broken() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err != nil
}

// retire ends p if it owes no reply, or one to a command sent before t.
func (p *pipe) retire(t time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.calls) == 0 || p.calls[0].sent.Before(t) {
		p.end(errSilent)
	}
}

// send appends commands to the buffer, and writes it unless a write is in progress. It
// returns false if p is broken.
func (p *pipe) send(calls []*Call, commands [][]any) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return false
	}
	t := time.Now()
	for i, c := range calls {
		n := len(p.out)
		p.out = appendCommand(p.out, commands[i])
		c.pipe, c.sent, c.size = p, t, len(p.out)-n
		p.open += c.size
	}
	if len(p.calls) == 0 {
		p.calls = append(p.store[:0], calls...)
		p.store = p.calls
	} else {
		p.calls = append(p.calls, calls...)
	}
	switch {
	case p.writing:
	case p.open <= direct:
		p.write()
	default:
		p.writing = true
		p.mux.tasks.Go(func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.write()
		})
	}
	return true
}

// write writes the buffer until it is empty. The caller holds p.mu, which write releases
// while it writes.
func (p *pipe) write() {
	p.writing = true
	for len(p.out) > 0 && p.err == nil {
		b := p.out
		p.out = p.spare[:0]
		if t, stale := p.deadline(p.writeBefore, time.Now()); stale {
			p.writeBefore = t
			p.conn.SetWriteDeadline(t)
		}
		p.mu.Unlock()
		_, err := p.conn.Write(b)
		p.mu.Lock()
		if p.spare = b; cap(b) > keepBuffer {
			p.spare = nil
		}
		if err != nil {
			p.end(err)
		}
	}
	p.writing = false
}

// deadline returns the deadline for an operation that began at begun, and whether the
// present deadline, set, differs too much from it. Changing a deadline costs a tenth of a
// call.
func (p *pipe) deadline(set, begun time.Time) (t time.Time, stale bool) {
	t = begun.Add(p.mux.cfg.Timeout)
	return t, set.After(t) || t.Sub(set) > p.mux.cfg.Timeout/10
}

// wait returns the reply to c, as Mux.Do does. It must be called exactly once, because a
// waiting caller may have to read for all.
func (c *Call) wait(ctx context.Context, grace time.Duration) (any, error) {
	p := c.pipe
	p.mu.Lock()
	defer p.mu.Unlock()
	for !c.done && !c.left {
		if p.reader == nil {
			p.read(c, ctx, grace)
			continue
		}
		if c.wake == nil {
			c.wake = make(chan struct{}, 1)
		}
		c.parked = true
		p.mu.Unlock()
		stays := await(c.wake, ctx, grace, &c.leave)
		p.mu.Lock()
		c.parked = false
		c.left = !stays
	}
	switch e, refused := c.reply.(Error); {
	case !c.done:
		c.gone = true
		p.ensureReader()
		return nil, ErrLeft
	case refused:
		return nil, e
	}
	return c.reply, c.err
}

// read reads for all until c has its reply or must stop waiting; for a c that was never
// sent, until no reply is missing. The caller holds p.mu, which read releases while it
// reads.
func (p *pipe) read(c *Call, ctx context.Context, grace time.Duration) {
	p.reader = c
	if ctx.Done() != nil {
		defer context.AfterFunc(ctx, func() { p.interrupt(c, grace) })()
	}
	for !c.done && !c.left && len(p.calls) > 0 && p.err == nil {
		if t, stale := p.deadline(p.readBefore, p.calls[0].sent); stale {
			p.readBefore = t
			p.conn.SetReadDeadline(t)
		}
		p.mu.Unlock()
		err := p.readOnce()
		if err == nil && p.several.Load() {
			p.mux.answered(p)
		}
		p.mu.Lock()
		if bad := p.deliver(); bad != nil {
			err = bad
		}
		if err != nil && !(errors.Is(err, os.ErrDeadlineExceeded) && p.readBefore.IsZero()) {
			p.end(err)
		}
	}
	p.reader = nil
	if p.err != nil {
		p.in, p.parser = nil, parser{}
	}
	p.ensureReader()
}

// interrupt makes the reading caller c stop waiting after grace.
func (p *pipe) interrupt(c *Call, grace time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reader != c || c.done {
		return
	}
	if c.leave.IsZero() {
		c.leave = time.Now().Add(grace)
	}
	if more := time.Until(c.leave); more > 0 {
		time.AfterFunc(more, func() { p.interrupt(c, 0) })
		return
	}
	c.left = true
	p.readBefore = time.Time{} // marks this deadline as ours, not as a timeout
	p.conn.SetReadDeadline(time.Unix(1, 0))
}

// readOnce reads from the connection once.
func (p *pipe) readOnce() error {
	if cap(p.in)-len(p.in) < 512 {
		p.in = append(make([]byte, 0, max(4<<10, 2*cap(p.in))), p.in...)
	}
	n, err := p.conn.Read(p.in[len(p.in):cap(p.in)])
	p.in = p.in[:len(p.in)+n]
	if n > 0 {
		return nil
	}
	return err
}

// deliver parses the replies that have arrived and gives them to their callers. The
// caller holds p.mu.
func (p *pipe) deliver() error {
	rest := p.in
	defer func() {
		switch {
		case len(rest) == len(p.in):
		case cap(p.in) > keepBuffer:
			p.in = append([]byte(nil), rest...)
		default:
			p.in = p.in[:copy(p.in, rest)]
		}
	}()
	for len(rest) > 0 {
		reply, n, err := p.parser.parse(rest)
		if n == 0 || err != nil {
			return err
		}
		rest = rest[n:]
		if len(p.calls) == 0 {
			return errProtocol // a reply without a command
		}
		c := p.calls[0]
		p.calls[0] = nil
		p.calls = p.calls[1:]
		p.heard = time.Now()
		p.mux.took.Store(int64(p.heard.Sub(c.sent)))
		p.open -= c.size
		switch e, refused := reply.(Error); {
		case !refused:
			p.served = p.served || c.size > 0
		case Demoted(e):
			p.demoted = true
			if p.served {
				reply = ErrDemoted
			}
		}
		c.reply = reply
		c.finish()
	}
	return nil
}

// finish wakes c's caller, for whom reply or err is set. The caller holds the pipe's mu.
func (c *Call) finish() {
	c.done = true
	c.wakeCaller()
}

// wakeCaller wakes c's caller. The caller holds the pipe's mu.
func (c *Call) wakeCaller() {
	if c.parked {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

// ensureReader makes sure that somebody reads while replies are missing: a waiting
// caller, or a goroutine if there is none. The caller holds p.mu.
func (p *pipe) ensureReader() {
	if p.reader != nil || p.err != nil || len(p.calls) == 0 {
		return
	}
	for _, c := range p.calls {
		if c.parked {
			c.wakeCaller()
			return
		}
		if !c.gone {
			return // its caller will wait soon, and read
		}
	}
	p.mux.tasks.Go(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.reader == nil {
			p.read(&Call{}, context.Background(), 0)
		}
	})
}

// fail is end for callers that do not hold p.mu.
func (p *pipe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end(err)
}

// end closes p. Calls that have waited for nearly the whole timeout get err; for the
// others the connection broke. The caller holds p.mu.
func (p *pipe) end(err error) {
	if p.err != nil {
		return
	}
	p.err = err
	for _, c := range p.calls {
		c.err = err
		if errors.Is(err, os.ErrDeadlineExceeded) && time.Since(c.sent) < p.mux.cfg.Timeout*8/10 {
			c.err = io.ErrUnexpectedEOF
		}
		c.finish()
	}
	reset := len(p.calls) > 0 && err != ErrClosed
	p.calls, p.out = nil, nil
	p.mux.tasks.Go(func() {
		if reset {
			discardUnsent(p.conn)
		}
		p.conn.Close()
	})
}

// discardUnsent makes Close drop what the network has not delivered yet. Otherwise the
// kernel would go on sending it for minutes after an outage. The callers have repeated
// these commands elsewhere by then, and the server would run them again.
func discardUnsent(c net.Conn) {
	switch c := c.(type) {
	case interface{ SetLinger(sec int) error }:
		_ = c.SetLinger(0)
	case interface{ NetConn() net.Conn }: // a wrapper, such as TLS
		discardUnsent(c.NetConn())
	}
}
