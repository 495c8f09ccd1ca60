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

// guardedConn is a memberlist stream that the guard counts. It carries one message in
// each direction. The received message is checked and decrypted completely before Read
// returns any of it; what is written is encrypted.
type guardedConn struct {
	net.Conn
	g      *guard
	source netip.Addr  // the invalid Addr for a stream that this peer opened
	trace  *trace      // of a stream that this peer opened, or nil
	unlink func() bool // of the same: it no longer closes with the port

	// Used by one goroutine at a time.
	in    *intake // nil until reading has begun
	plain []byte  // the decrypted message with its label; nil if it was not encrypted
	by    Key     // the key that it was encrypted with, nil if none
	at    int     // how many bytes of the message Read has returned
	err   error   // why there is no message
	seal  Key     // encrypts what is written; nil for plain text

	// g.mu guards all below.
	held      int // bytes that its message may take
	owed      int // bytes that it held when it was evicted; 0 again once they are free
	evicted   bool
	forgotten bool // no longer counted
}

// release stops counting c, but leaves its socket open.
func (c *guardedConn) release() {
	if c.unlink != nil {
		c.unlink()
	}
	c.g.mu.Lock()
	defer c.g.mu.Unlock()
	c.g.forget(c)
}

// Close may only be called by the goroutine that reads the stream.
func (c *guardedConn) Close() error {
	c.release()
	if c.in != nil {
		c.in.drop()
	}
	c.freed()
	return c.Conn.Close()
}

// freed tells the guard that the memory of an evicted stream is free.
func (c *guardedConn) freed() {
	c.g.mu.Lock()
	defer c.g.mu.Unlock()
	c.g.owed -= c.owed
	c.owed = 0
}

// Write is called once with a label, and once with a message. If it fails it closes the
// socket: memberlist forgets to, when the label could not be sent.
func (c *guardedConn) Write(b []byte) (int, error) {
	out := b
	if header, message, _ := cutLabel(b); c.seal != nil && (header == nil || len(message) > 0) {
		out = sealStream(c.seal, b, c.g.label)
	}
	if _, err := c.Conn.Write(out); err != nil {
		c.release()
		c.freed()
		c.Conn.Close()
		return 0, err
	}
	return len(b), nil
}

// Read returns bytes of the message. On a stream that this peer opened the first call
// receives the whole message.
func (c *guardedConn) Read(b []byte) (n int, err error) {
	if c.in == nil {
		c.in = &intake{r: c.Conn, limits: c.g.limits, hold: c.hold}
		kind, err := c.in.message()
		if err == nil {
			err = c.decrypt(kind, 0)
		}
		c.err = err
		if c.trace != nil {
			c.trace.answered(c.in, err)
			if err == nil {
				c.trace.keepState(c.message())
			}
		}
	}
	switch {
	case c.err != nil:
		return 0, c.err
	case c.plain != nil:
		n = copy(b, c.plain[c.at:])
	default:
		n = c.in.copyAt(b, c.at)
	}
	c.at += n
	if n == 0 && len(b) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// readAll reads and checks the message on an accepted stream, within readTimeout. first
// was read from the stream already. If it returns nil, memberlist may have the stream. A
// peer with the wrong label or key is told so.
func (c *guardedConn) readAll(first []byte) error {
	_ = c.Conn.SetDeadline(time.Now().Add(readTimeout))
	c.in = &intake{r: io.MultiReader(bytes.NewReader(first), c.Conn), limits: c.g.limits, hold: c.hold}
	label, err := c.in.label()
	if err != nil {
		return err
	}
	if label != c.g.label {
		if label != "" {
			c.refuse(refusedLabel)
		}
		return nil // memberlist logs the wrong label
	}
	start := c.in.pos
	kind, err := c.in.peek()
	keys := c.g.keys
	switch {
	case err != nil:
		return err
	case kind == msgEncrypted && keys.Primary() == "":
		c.refuse(refusedSealed)
		return errNoKey
	case (kind == msgPushPull || kind == msgUser || kind == msgPing) && !keys.TakesPlain():
		c.refuse(refusedPlain)
		return errPlain
	}
	if _, err := c.in.message(); err != nil {
		return err
	}
	if err = c.decrypt(kind, start); errors.Is(err, errSealed) {
		c.refuse(refusedKey)
	}
	return err
}

// decrypt decrypts and checks the message of type kind that was read, and begins at start.
// The answer will be encrypted with the same key.
func (c *guardedConn) decrypt(kind byte, start int) error {
	keys := c.g.keys
	if kind != msgEncrypted {
		if c.source.IsValid() {
			c.seal = nil
		}
		if !keys.TakesPlain() {
			return errPlain
		}
		return nil
	}
	if keys.Primary() == "" {
		return errNoKey
	}
	end := c.in.pos
	if err := c.hold(2 * end); err != nil {
		return err
	}
	sealed := make([]byte, end)
	c.in.copyAt(sealed, 0)
	with := append(sealed[start:start+5:start+5], c.g.label...)
	plain, by, err := keys.Open(netip.AddrPort{}, sealed[:start], sealed[start+5:], with)
	if err != nil {
		return errSealed
	}
	if !keys.Fresh(sealed[start+5:]) {
		return errRepeated
	}
	inner := intake{whole: plain, pos: start, limits: c.g.limits}
	if _, err := inner.message(); err != nil {
		return err
	}
	c.plain = plain[:inner.pos]
	c.by = by
	if c.source.IsValid() {
		c.seal = by
	}
	return nil
}

// refuse sends the reason why, and waits until the other side has read it: closing a
// socket with unread bytes would cut the answer short. Anybody may read it, so it
// contains no secret.
func (c *guardedConn) refuse(why string) {
	_ = c.Conn.SetDeadline(time.Now().Add(drainFor))
	if _, err := c.Conn.Write(errorMessage(why)); err != nil {
		return
	}
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		_ = h.CloseWrite()
	}
	_, _ = io.CopyN(io.Discard, c.Conn, drainBytes)
}

// closeAtEnd closes the socket when ctx ends. The returned function cancels that, and
// reports whether it was in time.
func (c *guardedConn) closeAtEnd(ctx context.Context) func() bool {
	return context.AfterFunc(ctx, func() { c.Conn.Close() })
}

// message returns the whole message, decrypted.
func (c *guardedConn) message() []byte {
	if c.plain != nil {
		return c.plain
	}
	b := make([]byte, c.in.size)
	return b[:c.in.copyAt(b, 0)]
}
