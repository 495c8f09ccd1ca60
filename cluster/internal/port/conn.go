package port

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"
)

// limitedConn is a memberlist stream that the guard counts. It carries one message in
// each direction. The received message is checked and decrypted completely before Read
// returns any of it; what is written is encrypted.
type limitedConn struct {
	net.Conn
	limiter       *streamLimiter
	source        netip.Addr  // the invalid Addr for a stream that this peer opened
	trace         *joinTrace  // of a stream that this peer opened, or nil
	stopAutoClose func() bool // of the same: it no longer closes with the port

	// Used by one goroutine at a time.
	in      *messageReader // nil until reading has begun
	plain   []byte         // the decrypted message with its label; nil if it was not encrypted
	recvKey Key            // the key that it was encrypted with, nil if none
	readPos int            // how many bytes of the message Read has returned
	err     error          // why there is no message
	sendKey Key            // encrypts what is written; nil for plain text

	// g.mu guards all below.
	reserved    int // bytes that its message may take
	pendingFree int // bytes that it held when it was evicted; 0 again once they are free
	evicted     bool
	untracked   bool // no longer counted
}

// release stops counting c, but leaves its socket open.
func (c *limitedConn) release() {
	if c.stopAutoClose != nil {
		c.stopAutoClose()
	}
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.untrack(c)
}

// Close may only be called by the goroutine that reads the stream.
func (c *limitedConn) Close() error {
	c.release()
	if c.in != nil {
		c.in.release()
	}
	c.markFreed()
	return c.Conn.Close()
}

// markFreed tells the guard that the memory of an evicted stream is free.
func (c *limitedConn) markFreed() {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.pendingFree -= c.pendingFree
	c.pendingFree = 0
}

// Write is called once with a label, and once with a message. If it fails it closes the
// socket: memberlist forgets to, when the label could not be sent.
func (c *limitedConn) Write(b []byte) (int, error) {
	out := b
	if header, message, _ := cutLabel(b); c.sendKey != nil && (header == nil || len(message) > 0) {
		out = sealStream(c.sendKey, b, c.limiter.label)
	}
	if _, err := c.Conn.Write(out); err != nil {
		c.release()
		c.markFreed()
		c.Conn.Close()
		return 0, err
	}
	return len(b), nil
}

// Read returns bytes of the message. On a stream that this peer opened the first call
// receives the whole message.
func (c *limitedConn) Read(b []byte) (n int, err error) {
	if c.in == nil {
		c.in = &messageReader{r: c.Conn, limits: c.limiter.limits, reserve: c.reserve}
		kind, err := c.in.readMessage()
		if err == nil {
			err = c.decrypt(kind, 0)
		}
		c.err = err
		if c.trace != nil {
			c.trace.recordAnswer(c.in, err)
			if err == nil {
				c.trace.recordState(c.message())
			}
		}
	}
	switch {
	case c.err != nil:
		return 0, c.err
	case c.plain != nil:
		n = copy(b, c.plain[c.readPos:])
	default:
		n = c.in.copyAt(b, c.readPos)
	}
	c.readPos += n
	if n == 0 && len(b) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// readRequest reads and checks the message on an accepted stream, within readTimeout. first
// was read from the stream already. If it returns nil, memberlist may have the stream. A
// peer with the wrong label or key is told so.
func (c *limitedConn) readRequest(first []byte) error {
	_ = c.Conn.SetDeadline(time.Now().Add(readTimeout))
	c.in = &messageReader{r: io.MultiReader(bytes.NewReader(first), c.Conn), limits: c.limiter.limits, reserve: c.reserve}
	label, err := c.in.readLabel()
	if err != nil {
		return err
	}
	if label != c.limiter.label {
		if label != "" {
			c.refuse(refusedLabel)
		}
		return nil // memberlist logs the wrong label
	}
	start := c.in.pos
	kind, err := c.in.peek()
	keys := c.limiter.keys
	switch {
	case err != nil:
		return err
	case kind == msgEncrypted && keys.Primary() == "":
		c.refuse(refusedSealed)
		return errNoKey
	case (kind == msgPushPull || kind == msgUser || kind == msgPing) && !keys.TakesPlain():
		c.refuse(refusedPlain)
		return errNotEncrypted
	}
	if _, err := c.in.readMessage(); err != nil {
		return err
	}
	if err = c.decrypt(kind, start); errors.Is(err, errWrongKey) {
		c.refuse(refusedKey)
	}
	return err
}

// decrypt decrypts and checks the message of type kind that was read, and begins at start.
// The answer will be encrypted with the same key.
func (c *limitedConn) decrypt(kind byte, start int) error {
	keys := c.limiter.keys
	if kind != msgEncrypted {
		if c.source.IsValid() {
			c.sendKey = nil
		}
		if !keys.TakesPlain() {
			return errNotEncrypted
		}
		return nil
	}
	if keys.Primary() == "" {
		return errNoKey
	}
	end := c.in.pos
	if err := c.reserve(2 * end); err != nil {
		return err
	}
	sealed := make([]byte, end)
	c.in.copyAt(sealed, 0)
	ad := append(sealed[start:start+5:start+5], c.limiter.label...)
	plain, key, err := keys.Open(netip.AddrPort{}, sealed[:start], sealed[start+5:], ad)
	if err != nil {
		return errWrongKey
	}
	if !keys.Fresh(sealed[start+5:]) {
		return errReplayed
	}
	inner := messageReader{buffered: plain, pos: start, limits: c.limiter.limits}
	if _, err := inner.readMessage(); err != nil {
		return err
	}
	c.plain = plain[:inner.pos]
	c.recvKey = key
	if c.source.IsValid() {
		c.sendKey = key
	}
	return nil
}

// refuse sends the reason why, and waits until the other side has read it: closing a
// socket with unread bytes would cut the answer short. Anybody may read it, so it
// contains no secret.
func (c *limitedConn) refuse(reason string) {
	_ = c.Conn.SetDeadline(time.Now().Add(drainTimeout))
	if _, err := c.Conn.Write(errorMessage(reason)); err != nil {
		return
	}
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		_ = h.CloseWrite()
	}
	_, _ = io.CopyN(io.Discard, c.Conn, drainBytes)
}

// closeOnDone closes the socket when ctx ends. The returned function cancels that, and
// reports whether it was in time.
func (c *limitedConn) closeOnDone(ctx context.Context) func() bool {
	return context.AfterFunc(ctx, func() { c.Conn.Close() })
}

// message returns the whole message, decrypted.
func (c *limitedConn) message() []byte {
	if c.plain != nil {
		return c.plain
	}
	b := make([]byte, c.in.size)
	return b[:c.in.copyAt(b, 0)]
}
