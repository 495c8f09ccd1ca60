package watch

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"time"
)

const (
	// A peer's heartbeat connection (stream) may arrive before the gossip that announces that peer.
	// The accepting side therefore calls Config.IsKnown every knownPeerPoll for up to
	// knownPeerWait.
	knownPeerWait = time.Second
	knownPeerPoll = 25 * time.Millisecond
)

// Accept takes over an accepted connection whose first byte, Magic, has been read. The handshake
// runs on the caller's goroutine and takes at most 2.5 s, so that the caller can limit the number
// of unauthenticated connections. If the handshake succeeds and the peer is known, a goroutine of
// the Watcher goes on reading the stream.
func (w *Watcher) Accept(conn net.Conn) {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		conn.Close()
		return
	}
	w.wg.Add(1)
	w.conns[conn] = struct{}{}
	w.mu.Unlock()
	defer w.wg.Done()

	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	s, from, err := w.acceptHandshake(conn)
	if err != nil {
		if errors.Is(err, ErrAuth) {
			w.badMACs.Add(1)
		}
		w.log.Debug("stream not accepted", "addr", conn.RemoteAddr(), "err", err)
	}
	if s == nil {
		w.closeConn(conn)
		return
	}
	_ = conn.SetDeadline(time.Time{})
	w.admit(s, from)
}

// acceptHandshake is the accepting side's half of the handshake: it reads a hello, writes a reply
// and reads a confirmation. from is the ID of the dialling peer. It returns no stream for a probe,
// a dial that only checks which peer answers.
func (w *Watcher) acceptHandshake(conn net.Conn) (s *stream, from uint64, err error) {
	helloBytes, err := readMessage(conn, helloBodySize, Magic)
	if err != nil {
		return nil, 0, err
	}
	h, key, err := parseHello(helloBytes, w.secrets(netip.AddrPort{}))
	if err != nil {
		return nil, 0, err
	}
	r := reply{version: commonVersion(h.versions, w.cfg.Versions), versions: w.cfg.Versions, id: w.cfg.Self, nonce: newNonce()}
	replyBytes := r.encode(key, helloBytes)
	if _, err := conn.Write(replyBytes); err != nil {
		return nil, 0, err
	}
	var confirm [macSize]byte
	_, err = io.ReadFull(conn, confirm[:])
	switch {
	case h.kind != kindWatch || h.wantID != w.cfg.Self:
		return nil, 0, nil // a probe, or a dial meant for another peer: keep no stream
	case r.version == 0:
		return nil, 0, versionError(w.cfg.Versions, h.versions)
	case err != nil:
		return nil, 0, err
	case !key.verify(confirm[:], "confirm", helloBytes, replyBytes):
		return nil, 0, ErrAuth
	}
	return newStream(conn, false, key, h.nonce, r.nonce), h.from, nil
}

// admit starts to use s if Config.IsKnown accepts peerID within knownPeerWait, and closes s
// otherwise.
func (w *Watcher) admit(s *stream, peerID uint64) {
	known := w.cfg.IsKnown(peerID)
	if !known {
		poll := time.NewTicker(knownPeerPoll)
		defer poll.Stop()
		deadline := time.Now().Add(knownPeerWait)
		for !known && time.Now().Before(deadline) {
			select {
			case <-poll.C:
			case <-w.ctx.Done():
				w.closeConn(s.conn)
				return
			}
			known = w.cfg.IsKnown(peerID)
		}
	}
	w.installAccepted(s, peerID, known)
}
