package port

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// WatchMagic is the first byte of the heartbeat streams and datagrams of package watch, which
	// share the port with memberlist. memberlist's messages begin with 244 (a label header) or a
	// message type below 15.
	WatchMagic = 0xE7

	// firstByteTimeout is how long an accepted stream may take to send its first byte.
	firstByteTimeout = 5 * time.Second
)

// accept accepts streams until Shutdown, and routes each on a goroutine of its own.
func (p *Port) accept() {
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			if p.ctx.Err() != nil || !p.backOff(err) {
				return
			}
			continue
		}
		c := p.limiter.admit(conn)
		p.wg.Go(func() { p.route(c) })
	}
}

// route passes a stream on to its protocol, which the first byte identifies.
func (p *Port) route(c *limitedConn) {
	stop := c.closeOnDone(p.ctx)
	var first [1]byte
	_ = c.Conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	_, err := io.ReadFull(c.Conn, first[:])
	if err == nil && first[0] == WatchMagic && p.cfg.OnWatchStream != nil {
		if stop() {
			_ = c.Conn.SetReadDeadline(time.Time{})
			p.cfg.OnWatchStream(c.Conn)
		}
		c.release()
		return
	}
	if err == nil {
		err = c.readRequest(first[:])
		if err != nil && !errors.Is(err, errEvicted) {
			from, _ := netip.ParseAddrPort(c.RemoteAddr().String())
			p.log.logRefused(from, err)
		}
	}
	if !stop() || err != nil {
		c.Close()
		return
	}
	if c.recvKey != nil && c.recvKey.IsOld() {
		p.cfg.OnOldKey(c.recvKey.Fingerprint(), netip.AddrPort{}, userState(c.decrypted))
	}
	select {
	case p.streams <- c:
	case <-p.ctx.Done():
		c.Close()
	}
}

// Dial opens a raw TCP connection to another member's gossip port within timeout. The port
// neither encrypts it nor counts it against the stream limits.
func (p *Port) Dial(to netip.AddrPort, timeout time.Duration) (net.Conn, error) {
	return p.dial(context.Background(), to, timeout)
}

func (p *Port) dial(ctx context.Context, to netip.AddrPort, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	return p.cfg.Network.Dial(ctx, to)
}

// DialTimeout opens a stream for memberlist. It waits at most 2 s, or timeout if shorter.
func (p *Port) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return p.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout is like DialTimeout. addr.Name does not affect where it dials. If it is the
// Name of a JoinAttempt, the dial and the answer are recorded for that attempt. Writes fail once
// timeout has passed after the dial.
func (p *Port) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr.Addr)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr.Addr, err)
	}
	var t *joinTrace
	if v, ok := p.traces.Load(addr.Name); ok {
		t = v.(*joinTrace)
	}
	conn, err := p.Dial(to, min(timeout, maxDialTime))
	t.recordDial(err)
	if err != nil {
		return nil, err
	}
	// memberlist sets no deadline for a user message, so a member that does not read would block
	// the sender for ever. On its other streams memberlist overrides this deadline.
	_ = conn.SetWriteDeadline(time.Now().Add(timeout))
	c := p.limiter.addDialled(conn, t)
	c.sendKey = p.cfg.Keys.SendKey(to)
	// Close the stream at Shutdown, or a remote member that hangs would delay the shutdown.
	c.stopAutoClose = c.closeOnDone(p.ctx)
	return c, nil
}

// Send sends frame as a user message to the member at addr, over a new stream. It is encrypted with
// key, which need not be one of the current keys. Send takes at most 2 s to dial and 2 s to write.
// The error explains the cause of a failed dial.
func (p *Port) Send(ctx context.Context, addr netip.AddrPort, frame []byte, key Encrypter) error {
	conn, err := p.dial(ctx, addr, maxDialTime)
	if err != nil {
		return explainDial(err)
	}
	defer conn.Close() //nolint:errcheck // only the error of Write matters
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(maxDialTime))
	labelHeader := append([]byte{msgLabel, byte(len(p.cfg.Label))}, p.cfg.Label...)
	_, err = conn.Write(append(labelHeader, sealStream(key, userMessage(frame), p.cfg.Label)...))
	return err
}

// Pull returns the user state of the member at addr: the application's part of memberlist's
// push/pull exchange. It sends a push/pull without nodes and state, so that the other side learns
// nothing. An error names the likely cause and a fix.
func (p *Port) Pull(addr netip.AddrPort) ([]byte, error) {
	a := p.NewJoinAttempt()
	defer a.Done()
	conn, err := p.DialAddressTimeout(memberlist.Address{Addr: addr.String(), Name: a.Name}, maxDialTime)
	if err != nil {
		return nil, a.Explain(addr, err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(readTimeout))
	err = memberlist.AddLabelHeaderToStream(conn, p.cfg.Label)
	if err == nil {
		_, err = conn.Write([]byte{msgPushPull, 0x80}) // an empty header
	}
	var answer []byte
	if err == nil {
		answer, err = io.ReadAll(conn)
	}
	if state := userState(answer); state != nil {
		return state, nil
	}
	return nil, a.Explain(addr, cmp.Or(err, errMalformed))
}

// userMessage encodes frame as memberlist's user message: the type byte, the MessagePack map
// {"UserMsgLen": uint32}, and frame.
func userMessage(frame []byte) []byte {
	b := append([]byte{msgUser, 0x81, 0xaa}, "UserMsgLen"...)
	b = binary.BigEndian.AppendUint32(append(b, 0xce), uint32(len(frame)))
	return append(b, frame...)
}
