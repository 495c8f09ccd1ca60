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

// limitedConn is a TCP stream of memberlist. A streamLimiter caps the number and the memory of such
// streams, and evicts (closes) one when a cap is exceeded. The stream carries one message in each
// direction. A request may begin with a label, the name of the sender's cluster. The received
// message is checked and decrypted completely before Read returns any of it, and Write encrypts.
type limitedConn struct {
	net.Conn
	limiter *streamLimiter
	source  netip.Addr // the remote IP (for IPv6 its /64); zero if this side dialled

	// These fields are set for dialled streams only.
	trace         *joinTrace  // records the answer to explain a failed join; nil for other streams
	stopAutoClose func() bool // cancels the closing of the stream at Shutdown

	// These fields are used by one goroutine at a time.
	reader    *messageReader // nil until reading has begun
	decrypted []byte         // the decrypted message with its label; nil if it was not encrypted
	recvKey   Key            // the key that decrypted the message, nil if none
	readPos   int            // how many bytes of the message Read has returned
	recvErr   error          // why the message could not be received
	sendKey   Key            // the key that Write encrypts with; nil to write unencrypted

	// limiter.mu guards these fields.
	reserved    int  // bytes of memory reserved for the message
	pendingFree int  // bytes of memory not yet freed after the eviction
	evicted     bool // the limiter has closed the stream to make room
	untracked   bool // the stream no longer counts against the limits
}

// release removes c from the limiter, but leaves its socket open.
func (c *limitedConn) release() {
	if c.stopAutoClose != nil {
		c.stopAutoClose()
	}
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.untrack(c)
}

// Close frees the message's memory and closes the socket. Only the goroutine that reads the stream
// may call it.
func (c *limitedConn) Close() error {
	c.release()
	if c.reader != nil {
		c.reader.release()
	}
	c.markFreed()
	return c.Conn.Close()
}

// markFreed tells the limiter that the memory of an evicted stream is free.
func (c *limitedConn) markFreed() {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.pendingFree -= c.pendingFree
	c.pendingFree = 0
}

// Write encrypts and sends b. memberlist calls it once with the label header, which is not
// encrypted, and once with the message. Write closes the socket after an error, because memberlist
// leaks the connection if sending the label fails.
func (c *limitedConn) Write(b []byte) (int, error) {
	out := b
	header, message, _ := cutLabel(b)
	onlyLabel := header != nil && len(message) == 0
	if c.sendKey != nil && !onlyLabel {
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

// Read returns bytes of the checked and decrypted message. On a dialled stream the first call
// receives the whole message.
func (c *limitedConn) Read(b []byte) (n int, err error) {
	if c.reader == nil {
		c.reader = &messageReader{r: c.Conn, limits: c.limiter.limits, reserve: c.reserve}
		kind, err := c.reader.readMessage()
		if err == nil {
			err = c.decrypt(kind, 0)
		}
		c.recvErr = err
		if c.trace != nil {
			c.trace.recordAnswer(c.reader, err)
			if err == nil {
				c.trace.recordState(c.message())
			}
		}
	}
	switch {
	case c.recvErr != nil:
		return 0, c.recvErr
	case c.decrypted != nil:
		n = copy(b, c.decrypted[c.readPos:])
	default:
		n = c.reader.copyAt(b, c.readPos)
	}
	c.readPos += n
	if n == 0 && len(b) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// readRequest reads and checks the message on an accepted stream, within readTimeout. first
// contains the bytes that were already read from the stream. If it returns nil, the stream may be
// passed to memberlist. A sender with the wrong label or key gets an error message.
func (c *limitedConn) readRequest(first []byte) error {
	_ = c.Conn.SetDeadline(time.Now().Add(readTimeout))
	c.reader = &messageReader{r: io.MultiReader(bytes.NewReader(first), c.Conn), limits: c.limiter.limits, reserve: c.reserve}
	label, err := c.reader.readLabel()
	if err != nil {
		return err
	}
	if label != c.limiter.label {
		if label != "" {
			c.refuse(reasonWrongLabel)
		}
		return nil // memberlist logs the wrong label
	}
	start := c.reader.pos
	kind, err := c.reader.peek()
	keys := c.limiter.keys
	unencryptedRequest := kind == msgPushPull || kind == msgUser || kind == msgPing
	switch {
	case err != nil:
		return err
	case kind == msgEncrypted && keys.PrimaryFingerprint() == "":
		c.refuse(reasonNoKey)
		return errNoKey
	case unencryptedRequest && !keys.AcceptsUnencrypted():
		c.refuse(reasonKeyRequired)
		return errNotEncrypted
	}
	if _, err := c.reader.readMessage(); err != nil {
		return err
	}
	err = c.decrypt(kind, start)
	if errors.Is(err, errWrongKey) {
		c.refuse(reasonWrongKey)
	}
	return err
}

// decrypt decrypts and checks the received message, which has the type kind and begins at offset
// start. On an accepted stream the answer will be encrypted with the same key.
func (c *limitedConn) decrypt(kind byte, start int) error {
	keys := c.limiter.keys
	if kind != msgEncrypted {
		if c.source.IsValid() {
			c.sendKey = nil
		}
		if !keys.AcceptsUnencrypted() {
			return errNotEncrypted
		}
		return nil
	}
	if keys.PrimaryFingerprint() == "" {
		return errNoKey
	}
	end := c.reader.pos
	if err := c.reserve(2 * end); err != nil { // room for the ciphertext and the decrypted copy
		return err
	}
	sealed := make([]byte, end)
	c.reader.copyAt(sealed, 0)
	bodyStart := start + encryptedHeaderSize
	ad := append(sealed[start:bodyStart:bodyStart], c.limiter.label...)
	decrypted, key, err := keys.Open(netip.AddrPort{}, sealed[:start], sealed[bodyStart:], ad)
	if err != nil {
		return errWrongKey
	}
	if !keys.RecordIfNew(sealed[bodyStart:]) {
		return errReplayed
	}
	inner := messageReader{buffered: decrypted, pos: start, limits: c.limiter.limits}
	if _, err := inner.readMessage(); err != nil {
		return err
	}
	c.decrypted = decrypted[:inner.pos]
	c.recvKey = key
	if c.source.IsValid() {
		c.sendKey = key
	}
	return nil
}

// refuse sends reason as an error message, and waits until the other side has read it: closing a
// socket with unread bytes would cut the answer short. The message is not encrypted, so reason must
// contain no secret.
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

// closeOnDone closes the socket when ctx ends. The returned function cancels the closing; it
// reports false if the closing has already begun.
func (c *limitedConn) closeOnDone(ctx context.Context) func() bool {
	return context.AfterFunc(ctx, func() { c.Conn.Close() })
}

// message returns the whole message, decrypted.
func (c *limitedConn) message() []byte {
	if c.decrypted != nil {
		return c.decrypted
	}
	b := make([]byte, c.reader.size)
	return b[:c.reader.copyAt(b, 0)]
}
