package watch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/base/neterr"
)

const (
	// handshakeTimeout bounds a dial, including its handshake and all retries. It leaves time for the
	// kernel to repeat a lost SYN, which happens after a second.
	handshakeTimeout = 1500 * time.Millisecond
	// staleDialAfter is the age at which a dial in progress no longer prevents a second one: its
	// SYN may be lost, and the kernel repeats that only after a second.
	staleDialAfter = 250 * time.Millisecond
	// A dial that is reset is retried after redialWait, up to maxRedials times. The kernel resets
	// connections while it closes the sockets of a dead process, and a reset proves nothing. A few
	// milliseconds later it refuses connections, which proves the crash. Without retries, the
	// slowest crash detections took 472 ms instead of 25.
	redialWait = 5 * time.Millisecond
	maxRedials = 10
)

// dialAttempt is a dial in progress.
type dialAttempt struct {
	peer   *peer
	to     netip.AddrPort
	probe  bool // only check that the peer answers, and keep no stream
	began  time.Time
	cancel context.CancelFunc

	// Watcher.mu guards all below.
	abandoned bool            // the result is no longer wanted
	conn      net.Conn        // closed if the attempt is abandoned; nil once confirmed
	confirmed bool            // the confirmation, which ends the handshake, is being or was sent
	leaveWait *sync.WaitGroup // set if Leave waits for the attempt to end
}

// Dial opens a stream, an authenticated TCP connection for heartbeats, to the peer id. If probe is
// true, it only checks that the peer answers, and keeps no stream. It returns at once;
// Config.OnEvent gets the result. It does nothing while another dial to the peer is in progress,
// unless that dial is older than 250 ms, or is a probe while a stream is wanted.
func (w *Watcher) Dial(id uint64, to netip.AddrPort, probe bool) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || w.left {
		return
	}
	p := w.peerFor(id)
	for _, a := range p.dials {
		servesRequest := probe || !a.probe // a probe cannot stand in for a stream
		if now.Sub(a.began) < staleDialAfter && servesRequest {
			return
		}
	}
	ctx, cancel := context.WithTimeout(w.ctx, handshakeTimeout)
	a := &dialAttempt{peer: p, to: to, probe: probe, began: now, cancel: cancel}
	p.dials = append(p.dials, a)
	w.wg.Go(func() { w.dial(ctx, a) })
}

// abandonDials cancels the dials of p, and its probes if probes is true. It returns the
// connections to close. The caller holds Watcher.mu.
func (p *peer) abandonDials(probes bool) (conns []net.Conn) {
	p.dials = slices.DeleteFunc(p.dials, func(a *dialAttempt) bool {
		if a.probe && !probes {
			return false
		}
		a.abandoned = true
		a.cancel()
		if a.conn != nil {
			conns = append(conns, a.conn)
		}
		return true
	})
	return conns
}

// dial carries out an attempt and reports its result.
func (w *Watcher) dial(ctx context.Context, a *dialAttempt) {
	defer a.cancel()
	for try := 0; ; try++ {
		s, err := w.connect(ctx, a)
		e := Event{Peer: a.peer.id, Kind: Failed, Err: err}
		switch {
		case err == nil && a.probe:
			e.Kind = Answered
		case err == nil:
			w.installDialled(s, a)
			return
		case neterr.Refused(err), errors.Is(err, ErrWrongPeer):
			e.Kind = Refused
		case try < maxRedials && mayRetry(err):
			t := time.NewTimer(redialWait)
			select {
			case <-t.C:
				continue
			case <-ctx.Done():
				t.Stop()
			}
		}
		if w.endAttempt(a) {
			w.log.Debug("dialled", "member", memberID(a.peer.id), "addr", a.to, "cause", e.Kind, "err", err)
			w.cfg.OnEvent(e)
		}
		return
	}
}

// mayRetry reports whether another try may succeed after err.
func mayRetry(err error) bool {
	var ne net.Error
	timedOut := errors.As(err, &ne) && ne.Timeout()
	incompatible := errors.Is(err, ErrAuth) || errors.Is(err, ErrVersion)
	return !timedOut && !incompatible && !errors.Is(err, context.Canceled)
}

// endAttempt ends an attempt without a stream, and reports whether its result is still
// wanted.
func (w *Watcher) endAttempt(a *dialAttempt) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.removeAttempt(a)
	return !a.abandoned && !w.closed
}

// removeAttempt removes a from the dials of its peer. The caller holds w.mu.
func (w *Watcher) removeAttempt(a *dialAttempt) {
	if a.leaveWait != nil {
		a.leaveWait.Done()
		a.leaveWait = nil
	}
	p := a.peer
	if i := slices.Index(p.dials, a); i >= 0 {
		p.dials = slices.Delete(p.dials, i, i+1)
	}
	if w.peers[p.id] == p {
		w.removeIfIdle(p)
	}
}

// connect dials and does the handshake. A probe returns no stream.
func (w *Watcher) connect(ctx context.Context, a *dialAttempt) (*stream, error) {
	conn, err := w.cfg.Dial(ctx, a.to)
	if err != nil {
		return nil, err
	}
	if !w.track(conn) || !w.setConn(a, conn) {
		w.closeConn(conn)
		return nil, context.Canceled
	}
	end, _ := ctx.Deadline()
	_ = conn.SetDeadline(end)
	s, err := w.dialHandshake(conn, a)
	if s == nil {
		w.setConn(a, nil)
		w.closeConn(conn)
	}
	return s, err
}

// setConn sets the connection to close when a is abandoned, nil for none. It reports
// false if a is abandoned already.
func (w *Watcher) setConn(a *dialAttempt, conn net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	a.conn = conn
	return !a.abandoned
}

// markConfirmed marks a as confirmed, just before the handshake's last message is sent. The remote
// side keeps the stream once it gets that message. Simply closing the connection would then look
// like a crash, so from now on abandoning a sends a Goodbye or Leaving frame first. It reports
// false if a is abandoned already.
func (w *Watcher) markConfirmed(a *dialAttempt) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	a.conn = nil
	a.confirmed = !a.abandoned
	return a.confirmed
}

// dialHandshake is the dialler's half of the handshake.
func (w *Watcher) dialHandshake(conn net.Conn, a *dialAttempt) (*stream, error) {
	key := w.secrets(a.to)[0]
	h := hello{versions: w.cfg.Versions, kind: kindWatch, from: w.cfg.Self, wantID: a.peer.id, nonce: newNonce()}
	if a.probe {
		h.kind = kindProbe
	}
	helloBytes := h.encode(&key)
	if _, err := conn.Write(helloBytes); err != nil {
		return nil, err
	}
	replyBytes, err := readMessage(conn, replyBodySize)
	if err != nil {
		return nil, err
	}
	r, err := parseReply(replyBytes, &key, helloBytes)
	switch {
	case err != nil:
		w.badMACs.Add(1)
		return nil, err
	case r.id != a.peer.id:
		return nil, fmt.Errorf("%w: %s", ErrWrongPeer, memberID(r.id))
	case a.probe:
		return nil, nil
	case r.version == 0 || r.version != commonVersion(w.cfg.Versions, r.versions):
		return nil, versionError(w.cfg.Versions, r.versions)
	case !w.markConfirmed(a):
		return nil, context.Canceled
	}
	if _, err := conn.Write(key.mac("confirm", helloBytes, replyBytes)); err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Time{})
	s := newStream(conn, true, &key, h.nonce, r.nonce)
	s.datagrams.to = a.to
	return s, nil
}

// secrets returns the secrets derived from the current keys. The first one signs the handshake with
// the peer at the address to.
func (w *Watcher) secrets(to netip.AddrPort) []secret {
	keys := w.cfg.Keys(to)
	if len(keys) == 0 {
		keys = [][]byte{nil}
	}
	out := make([]secret, len(keys))
	for i, k := range keys {
		out[i] = newSecret(k, w.cfg.Label)
	}
	return out
}

// memberID formats id for logs and errors.
func memberID(id uint64) string { return fmt.Sprintf("%016x", id) }
